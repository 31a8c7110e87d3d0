//! Whether a stream had better go to another node: the one that its calls are passed on to each time.

use std::time::Duration;

use tokio::time::Instant;

/// Answers in a row by way of one other node, before the stream moves there.
const IN_A_ROW: u32 = 32;
/// They come within this time, else there is too little to do for a move to be worth it.
const WITHIN: Duration = Duration::from_secs(5);

/// Nodes may disagree about where the work is best done. So a stream moves once in this time, on average.
const MOVE_EVERY: Duration = Duration::from_secs(30);
/// Moves that it may make ahead of that: leaders change several times in a row when a cluster starts or is upgraded.
const MOVES_AHEAD: u32 = 3;

/// The answers in a row that took the same detour, of the streams that follow one another.
#[derive(Debug, Default)]
pub(crate) struct Detours {
    by: String,
    count: u32,
    since: Option<Instant>,
    /// When its moves so far would be over, at one in [`MOVE_EVERY`].
    paid_at: Option<Instant>,
}

impl Detours {
    /// Notes by which other node an answer came, empty if by none; true when it is time to go there.
    pub(crate) fn note(&mut self, by: &str, now: Instant) -> bool {
        if by != self.by || self.since.is_none_or(|since| now - since > WITHIN) {
            *self = Self { by: by.to_owned(), count: 0, since: Some(now), paid_at: self.paid_at };
        }
        self.count += 1;
        !by.is_empty() && self.count >= IN_A_ROW && self.paid_at.is_none_or(|at| at <= now + MOVE_EVERY * MOVES_AHEAD)
    }

    /// The next stream is at the other node.
    pub(crate) fn moved(&mut self, now: Instant) {
        let paid_at = self.paid_at.map_or(now, |at| at.max(now)) + MOVE_EVERY;
        *self = Self { paid_at: Some(paid_at), ..Self::default() };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// After how many answers a stream moves that are so many milliseconds apart.
    fn moves(apart_ms: u64, by: impl Fn(u64) -> &'static str) -> Option<u64> {
        let (mut detours, begin) = (Detours::default(), Instant::now());
        (1..1_000).find(|n| detours.note(by(*n), begin + Duration::from_millis(n * apart_ms)))
    }

    #[test]
    fn a_stream_moves_when_one_other_node_does_all_its_work() {
        assert_eq!(moves(1, |_| "b:1"), Some(32));
        assert_eq!(moves(1, |n| if n <= 10 { "c:1" } else { "b:1" }), Some(42));
        assert_eq!(moves(1, |_| ""), None, "this node does it");
        assert_eq!(moves(1, |n| if n % 30 == 0 { "" } else { "b:1" }), None, "some of it is done here");
        assert_eq!(moves(1_000, |_| "b:1"), None, "it has little to do");
    }

    #[test]
    fn a_stream_follows_a_leader_that_changes_right_after_a_move() {
        let (mut detours, now) = (Detours::default(), Instant::now());
        for leader in ["a:1", "b:1", "c:1"] {
            assert_eq!((1..1_000).find(|_| detours.note(leader, now)), Some(32), "{leader}");
            detours.moved(now);
        }
    }

    #[test]
    fn two_nodes_that_send_it_to_each_other_do_not_keep_it_moving() {
        let (mut detours, begin) = (Detours::default(), Instant::now());
        let mut moves = 0;
        for ms in 0..600_000 {
            let now = begin + Duration::from_millis(ms);
            if detours.note(if moves % 2 == 0 { "b:1" } else { "a:1" }, now) {
                detours.moved(now);
                moves += 1;
            }
        }
        assert_eq!(moves, 20 + MOVES_AHEAD, "two a minute");
    }
}

//! What a line knows of one partition: what its leader told, and what is being asked of it.
//!
//! The leader counts jobs as ready until their lease is applied. So the jobs of asks under way are taken off its count:
//! another ask for them would hold a worker's credit for a round, and put a lease into the log that finds nothing.

use std::time::Duration;

use bravo_cluster::protocol::Delivery;
use tokio::time::Instant;

use super::rendezvous::Slots;

/// Asks under way to one partition. Each brings a long poll the jobs of one worker, so that with few of them others wait for a
/// round though jobs are there.
const ASKS_MAX: usize = 32;
/// After a failed ask the partition is left alone for this long.
const FAILED_PAUSE: Duration = Duration::from_millis(25);

/// What a partition's leader told last.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Stock {
    /// Nobody asked yet.
    #[default]
    Unknown,
    /// So many were ready there.
    Has(u64),
    /// Nothing: its leader will tell.
    Hungry,
    /// Nothing before then.
    Until(Instant),
    /// Nothing before then but for workers that jobs of these slots look for.
    Kept(Slots, Instant),
}

impl Stock {
    /// When time alone will change it.
    pub(super) fn until(&self) -> Option<Instant> {
        match self {
            Self::Until(at) | Self::Kept(_, at) => Some(*at),
            _ => None,
        }
    }
}

#[derive(Default)]
pub(super) struct Shelf {
    pub(super) stock: Stock,
    /// Which of the line's asks was the last one here.
    pub(super) last: u64,
    /// Asks under way.
    asks: usize,
    /// The jobs that they may bring.
    claimed: u64,
    /// How often the leader told of jobs by itself.
    notices: u64,
}

/// An ask that is under way.
pub(super) struct UnderWay {
    /// The jobs that it may bring; none if it only looks.
    pub(super) jobs: u32,
    notices_before: u64,
}

impl Shelf {
    /// The leader tells that jobs became ready.
    pub(super) fn told(&mut self, ready: u64) {
        (self.stock, self.notices) = (Stock::Has(ready.max(1)), self.notices + 1);
    }

    /// How many jobs are worth another ask now, if any are.
    pub(super) fn unclaimed(&self) -> Option<u64> {
        match self.stock {
            Stock::Has(ready) if ready > self.claimed && self.asks < ASKS_MAX => Some(ready - self.claimed),
            _ => None,
        }
    }

    /// The slots whose workers may ask now for jobs that are kept for them.
    pub(super) fn kept(&self) -> Option<Slots> {
        match self.stock {
            Stock::Kept(slots, _) if self.asks < ASKS_MAX => Some(slots),
            _ => None,
        }
    }

    /// An ask for so many jobs begins.
    pub(super) fn ask(&mut self, jobs: u32) -> UnderWay {
        if !matches!(self.stock, Stock::Has(_)) {
            self.stock = Stock::Hungry;
        }
        self.asks += 1;
        self.claimed += u64::from(jobs);
        UnderWay { jobs, notices_before: self.notices }
    }

    /// An ask has come back; without an answer if it failed.
    pub(super) fn answered(&mut self, ask: UnderWay, answer: Option<&Delivery>, now: Instant) {
        self.asks -= 1;
        self.claimed -= u64::from(ask.jobs);
        let Some(answer) = answer else {
            self.stock = Stock::Until(now + FAILED_PAUSE);
            return;
        };
        let kept = Slots { any: answer.kept, alike: answer.kept_alike };
        let is_overtaken = ask.notices_before != self.notices;
        self.stock = match (answer.retry_in_ms.map(|ms| now + Duration::from_millis(ms)), self.stock) {
            // A notice overtook this answer, and the leader does not repeat it.
            (Some(_), stock @ Stock::Has(_)) if is_overtaken => stock,
            (Some(until), _) if kept != Slots::default() => Stock::Kept(kept, until),
            (Some(until), _) => Stock::Until(until),
            _ if answer.ready_left > 0 => Stock::Has(answer.ready_left),
            (None, Stock::Has(_)) if !is_overtaken => Stock::Hungry,
            (None, stock) => stock,
        };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with(ready: u64) -> Shelf {
        let mut shelf = Shelf::default();
        shelf.told(ready);
        shelf
    }

    fn answer(shelf: &mut Shelf, ask: UnderWay, ready_left: u64) {
        shelf.answered(ask, Some(&Delivery { ready_left, ..Delivery::default() }), Instant::now());
    }

    #[test]
    fn jobs_are_asked_for_once_however_many_answers_and_notices_tell_of_them() {
        let mut shelf = with(2);
        let (first, second) = (shelf.ask(1), shelf.ask(1));
        assert_eq!(shelf.unclaimed(), None);
        answer(&mut shelf, first, 3);
        assert_eq!(shelf.unclaimed(), Some(2));
        let _third = shelf.ask(2);
        answer(&mut shelf, second, 3);
        assert_eq!(shelf.unclaimed(), Some(1));
        let _fourth = shelf.ask(1);
        shelf.told(3);
        assert_eq!(shelf.unclaimed(), None);
    }

    #[test]
    fn an_answer_without_jobs_left_ends_the_asking_unless_a_notice_overtook_it() {
        let mut shelf = with(1);
        let ask = shelf.ask(20);
        shelf.told(1);
        answer(&mut shelf, ask, 0);
        assert_eq!(shelf.unclaimed(), Some(1));
        let ask = shelf.ask(1);
        answer(&mut shelf, ask, 0);
        assert_eq!(shelf.stock, Stock::Hungry);
    }

    #[test]
    fn a_notice_that_overtook_an_answer_counts_although_that_names_a_later_time() {
        let (mut shelf, later) = (with(1), Delivery { retry_in_ms: Some(1_000), ..Delivery::default() });
        for (is_overtaken, unclaimed) in [(true, Some(1)), (false, None)] {
            let ask = shelf.ask(1);
            if is_overtaken {
                shelf.told(1);
            }
            shelf.answered(ask, Some(&later), Instant::now());
            assert_eq!(shelf.unclaimed(), unclaimed);
        }
    }

    #[test]
    fn an_answer_does_not_undo_that_the_partition_must_be_looked_at() {
        let mut shelf = with(1);
        let ask = shelf.ask(1);
        shelf.stock = Stock::Unknown;
        answer(&mut shelf, ask, 0);
        assert_eq!(shelf.stock, Stock::Unknown);
    }

    #[test]
    fn a_failed_ask_gives_its_jobs_free_and_the_partition_a_pause() {
        let (mut shelf, now) = (with(5), Instant::now());
        let ask = shelf.ask(5);
        shelf.answered(ask, None, now);
        assert_eq!((shelf.unclaimed(), shelf.stock.until()), (None, Some(now + FAILED_PAUSE)));
        shelf.told(5);
        assert_eq!(shelf.unclaimed(), Some(5));
    }

    #[test]
    fn asks_under_way_are_bounded() {
        let mut shelf = with(1_000);
        assert_eq!(std::iter::from_fn(|| shelf.unclaimed().map(|_| shelf.ask(1))).count(), ASKS_MAX);
    }
}

//! What a run knows: its journal, what its code waits for, and what it hears next.

use std::collections::{BTreeMap, HashMap};
use std::task::{Poll, Waker};

use bravo_api::{limits, proto};
use bytes::Bytes;
use proto::journal_entry::What;
use tokio::time::Instant;

use super::key::{Names, is_inside};

/// What the journal says of a call that ended because the run was cancelled.
pub(super) const CANCELLED: &[u8] = br#"{"cancelled":true}"#;

/// What the code waits for at the cluster.
#[derive(Clone, Debug)]
pub(super) struct Expected {
    /// As the cluster is told, but for the time that is left.
    pub(super) wait: proto::Wait,
    /// By this program's clock.
    pub(super) end: Option<Instant>,
}

struct Open {
    expected: Expected,
    /// Waits are told in the order in which they came.
    place: u64,
    waker: Option<Waker>,
}

/// Something that is written before the same code begins anything else.
struct Note {
    /// The step whose code it concerns; empty: the run's.
    step: String,
    entry: proto::JournalEntry,
}

/// Why the code is to go no further.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum End {
    /// The lease is over.
    Lost,
    /// The cluster does not take what the run does, now or later.
    Refused(String),
}

#[derive(Default)]
pub(super) struct State {
    entries: HashMap<String, proto::JournalEntry>,
    /// The highest number of an entry.
    last: u32,
    pub(super) names: Names,
    waits: HashMap<String, Open>,
    opened: u64,
    /// Calls whose entries are there. They hear of them one at a time and in the journal's order, so that a race ends in a
    /// replay as it did the first time.
    asked: BTreeMap<(u32, String), Option<Waker>>,
    turn: Option<String>,
    notes: Vec<Note>,
    /// Keys of the steps whose functions are under way.
    attempts: Vec<String>,
    begun: u64,
    /// Calls of the cluster that are under way.
    pub(super) calls: usize,
    pub(super) cleans_up: bool,
    pub(super) is_cancelled: bool,
    /// The code has heard of the cancel.
    has_raised: bool,
    pub(super) end: Option<End>,
    /// The cluster no longer has children that the journal says were started.
    pub(super) has_lost_children: bool,
}

impl State {
    /// Takes in what the cluster has, or has taken.
    pub(super) fn add(&mut self, entries: impl IntoIterator<Item = proto::JournalEntry>) {
        for mut entry in entries {
            if entry.number == 0 {
                entry.number = self.last + 1;
            }
            self.last = self.last.max(entry.number);
            if matches!(&entry.what, Some(What::Error(text)) if text == CANCELLED) {
                (self.is_cancelled, self.has_raised) = (true, true);
            }
            if !is_open(&entry)
                && let Some(open) = self.waits.remove(&entry.key)
            {
                self.asked.insert((entry.number, entry.key.clone()), open.waker);
            }
            self.entries.insert(entry.key.clone(), entry);
        }
    }

    /// What the journal has under a key.
    pub(super) fn find(&self, key: &str) -> Option<&proto::JournalEntry> {
        self.entries.get(key)
    }

    /// Entries whose keys begin like this.
    pub(super) fn begin_with(&self, start: &str) -> impl Iterator<Item = &proto::JournalEntry> {
        self.entries.values().filter(move |entry| entry.key.starts_with(start))
    }

    /// Goes on as if the journal had no such entries.
    pub(super) fn ignore(&mut self, start: &str) {
        self.entries.retain(|key, _| !key.starts_with(start));
    }

    /// A call asks for the entry of a key, and waits for it if there is none. Whoever has a waker of its own is woken by it.
    pub(super) fn ask(
        &mut self,
        key: &str,
        expected: Option<&Expected>,
        waker: Option<Waker>,
    ) -> Poll<proto::JournalEntry> {
        match self.entries.get(key).filter(|entry| !is_open(entry)) {
            Some(entry) if self.turn.as_deref() == Some(key) => {
                self.turn = None;
                return Poll::Ready(entry.clone());
            }
            Some(entry) => drop(self.asked.insert((entry.number, key.to_owned()), waker)),
            None => {
                if let Some(expected) = expected {
                    self.opened += 1;
                    let place = self.waits.get(key).map_or(self.opened, |open| open.place);
                    self.waits.insert(key.to_owned(), Open { expected: expected.clone(), place, waker });
                }
            }
        }
        Poll::Pending
    }

    /// A call does not ask any more.
    pub(super) fn forget(&mut self, key: &str) {
        self.waits.remove(key);
        if let Some(entry) = self.entries.get(key) {
            self.asked.remove(&(entry.number, key.to_owned()));
        }
        if self.turn.as_deref() == Some(key) {
            self.turn = None;
        }
    }

    /// Gives the next entry its turn, if none has it. Whoever asked for it is to be polled.
    pub(super) fn deliver(&mut self) -> bool {
        if self.turn.is_some() {
            return false;
        }
        let Some(((_, key), waker)) = self.asked.pop_first() else { return false };
        self.turn = Some(key);
        waker.inspect(Waker::wake_by_ref);
        true
    }

    /// Something to write before the code of a step, or of the run itself, begins anything else.
    pub(super) fn note(&mut self, step: &str, key: &str, what: What) {
        let entry = proto::JournalEntry { key: key.into(), what: Some(what), ..Default::default() };
        self.notes.push(Note { step: step.into(), entry });
    }

    pub(super) fn take_notes(&mut self, step: &str) -> Vec<proto::JournalEntry> {
        self.notes.extract_if(.., |note| note.step == step).map(|note| note.entry).collect()
    }

    /// A step's function begins: the number of this attempt.
    pub(super) fn begin(&mut self, step: &str) -> u64 {
        self.names.forget(step);
        self.attempts.push(step.to_owned());
        self.begun += 1;
        self.begun
    }

    /// It ended: what failed inside of it is no matter any more.
    pub(super) fn leave(&mut self, step: &str) {
        self.attempts.retain(|key| key != step);
        self.notes.retain(|note| note.step != step);
    }

    /// Tells the code that somebody cancelled the run: what it waits for ends.
    pub(super) fn cancel(&mut self) {
        self.is_cancelled = true;
        self.wake();
    }

    /// Has calls polled that something else than the run polls.
    pub(super) fn wake(&self) {
        let wakers = self.waits.values().map(|open| &open.waker).chain(self.asked.values());
        wakers.flatten().for_each(Waker::wake_by_ref);
    }

    /// Whether a call that begins now has the code told of a cancel before.
    pub(super) fn has_heard(&self) -> bool {
        self.is_cancelled && self.has_raised
    }

    /// A call ended because of the cancel.
    pub(super) fn interrupt(&mut self, step: &str, key: &str) {
        self.has_raised = true;
        self.note(step, key, What::Error(Bytes::from_static(CANCELLED)));
    }

    /// Whether the code works on something that ends by itself.
    pub(super) fn computes(&self) -> bool {
        let waits = |step: &String| self.waits.keys().any(|key| is_inside(key, step));
        self.calls > 0 || !self.attempts.iter().all(waits)
    }

    /// Whether the function of a step is under way.
    pub(super) fn is_under_way(&self, step: &str) -> bool {
        self.attempts.iter().any(|key| key == step)
    }

    /// Whether the code could begin anew without harm: it has heard of all older entries and would hear of the newest one
    /// next, and no step is under way that must not be done twice.
    pub(super) fn is_between_steps(&self) -> bool {
        let is_once = |step: &String| self.entries.get(step).is_some_and(is_open);
        let is_newest = self.asked.first_key_value().is_some_and(|((number, _), _)| *number == self.last);
        is_newest && self.notes.is_empty() && !self.attempts.iter().any(is_once)
    }

    /// Whether something else than the run polls its calls.
    pub(super) fn has_strangers(&self) -> bool {
        self.waits.values().any(|open| open.waker.is_some())
    }

    pub(super) fn waits_for_nothing(&self) -> bool {
        self.waits.is_empty()
    }

    /// When the first of the waits ends, or of those that are for a time alone.
    pub(super) fn next_end(&self, only_times: bool) -> Option<Instant> {
        let open = self.waits.values().filter(|open| !only_times || open.expected.wait.on.is_none());
        open.filter_map(|open| open.expected.end).min()
    }

    /// Entries of those that are over. None came in time: JSON null.
    pub(super) fn ended(&self, now: Instant) -> Vec<proto::JournalEntry> {
        let over = self.waits.iter().filter(|(_, open)| open.expected.end.is_some_and(|end| end <= now));
        over.map(|(key, _)| proto::JournalEntry { key: key.clone(), ..Default::default() }).collect()
    }

    /// All that the code waits for, as the cluster is told.
    pub(super) fn waits(&self, now: Instant) -> Vec<proto::Wait> {
        let mut open: Vec<_> = self.waits.iter().collect();
        open.sort_unstable_by_key(|(_, open)| open.place);
        let wait = |(key, open): (&String, &Open)| {
            let left = open.expected.end.map(|end| end.saturating_duration_since(now));
            let end = left.map(|left| proto::wait::End::DelayMs(crate::job::millis(left).min(limits::HORIZON_MS_MAX)));
            proto::Wait { key: key.clone(), end, ..open.expected.wait.clone() }
        };
        open.into_iter().take(limits::RUN_WAITS_MAX).map(wait).collect()
    }
}

/// Whether an entry only says that a step began.
pub(super) fn is_open(entry: &proto::JournalEntry) -> bool {
    matches!(entry.what, Some(What::Began(true)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(key: &str, number: u32) -> proto::JournalEntry {
        proto::JournalEntry { key: key.into(), number, ..Default::default() }
    }

    fn timer() -> Expected {
        Expected { wait: proto::Wait::default(), end: Some(Instant::now()) }
    }

    #[test]
    fn calls_hear_of_their_entries_in_the_order_of_the_journal() {
        let mut state = State::default();
        state.add([entry("late", 2), entry("early", 1)]);
        assert!(state.ask("late", None, None).is_pending() && state.ask("early", None, None).is_pending());
        assert!(state.deliver() && !state.deliver(), "one at a time");
        assert!(state.ask("late", None, None).is_pending());
        assert_eq!(state.ask("early", None, None), Poll::Ready(entry("early", 1)));
        assert!(state.deliver());
        state.forget("late");
        assert!(!state.deliver(), "nobody asks any more");
    }

    #[test]
    fn what_comes_ends_the_wait_for_it() {
        let mut state = State::default();
        assert!(state.ask("a", Some(&timer()), None).is_pending() && state.ask("b", Some(&timer()), None).is_pending());
        assert_eq!(state.waits(Instant::now()).iter().map(|wait| &*wait.key).collect::<Vec<_>>(), ["a", "b"]);
        state.add([entry("a", 0)]);
        assert_eq!(state.ended(Instant::now()), [entry("b", 0)]);
        assert!(state.deliver());
        assert_eq!(state.ask("a", Some(&timer()), None), Poll::Ready(entry("a", 1)));
    }

    #[test]
    fn a_step_computes_unless_it_waits_itself() {
        let mut state = State::default();
        assert!(!state.computes());
        state.begin("step");
        assert!(state.computes());
        assert!(state.ask("step/ask", Some(&timer()), None).is_pending());
        assert!(!state.computes());
        state.begin("other");
        assert!(state.computes());
    }

    #[test]
    fn a_failure_inside_of_a_step_is_forgotten_with_it() {
        let mut state = State::default();
        state.begin("outer");
        state.note("outer", "outer/inner", What::Error("1".into()));
        state.note("", "outer", What::Error("2".into()));
        state.leave("outer");
        assert!(state.take_notes("outer").is_empty());
        assert_eq!((state.take_notes("").len(), state.take_notes("").len()), (1, 0));
    }
}

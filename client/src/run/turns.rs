//! Calls whose entries are there hear of them one at a time and in the journal's order, so that a race ends in a replay as
//! it did the first time.

use std::collections::BTreeMap;
use std::task::Waker;

/// Who polls a call.
#[derive(Default)]
pub(super) struct Asker {
    /// None: the run itself, with nothing between that has wakers of its own.
    pub(super) waker: Option<Waker>,
    /// Another task than the run's.
    pub(super) is_apart: bool,
}

#[derive(Default)]
pub(super) struct Turns {
    asked: BTreeMap<(u32, String), Asker>,
    /// The key whose turn it is, and whether another task asked for it.
    turn: Option<(String, bool)>,
}

impl Turns {
    pub(super) fn ask(&mut self, number: u32, key: &str, asker: Asker) {
        self.asked.insert((number, key.to_owned()), asker);
    }

    /// Ends the turn, if it is this key's.
    pub(super) fn take(&mut self, key: &str) -> bool {
        self.turn.take_if(|(turn, _)| turn == key).is_some()
    }

    pub(super) fn forget(&mut self, number: u32, key: &str) {
        self.asked.remove(&(number, key.to_owned()));
        self.take(key);
    }

    /// Gives the next entry its turn, if none has it. Whoever asked for it is to be polled.
    pub(super) fn give(&mut self) -> bool {
        if self.turn.is_some() {
            return false;
        }
        let Some(((_, key), asker)) = self.asked.pop_first() else { return false };
        self.turn = Some((key, asker.is_apart));
        asker.waker.inspect(Waker::wake_by_ref);
        true
    }

    /// The code was polled and left the turn: it holds that call, but awaits something else. The call asks again later.
    pub(super) fn pass(&mut self) {
        self.turn.take_if(|(_, is_apart)| !*is_apart);
    }

    /// The number of the entry that is next.
    pub(super) fn next(&self) -> Option<u32> {
        self.asked.first_key_value().map(|((number, _), _)| *number)
    }

    pub(super) fn renumbered(self, number: impl Fn(&str) -> u32) -> Self {
        let asked = self.asked.into_iter().map(|((_, key), asker)| ((number(&key), key), asker));
        Self { asked: asked.collect(), turn: self.turn }
    }

    pub(super) fn askers(&self) -> impl Iterator<Item = &Asker> {
        self.asked.values()
    }
}

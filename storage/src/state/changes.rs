//! Which parts of a state were written to since some moment, so that a snapshot need not write the others again.

use std::sync::Arc;

use bravo_model::Key;

use super::hint::Hint;
use super::written::Written;

/// So many writes to a part are listed for a snapshot. With more, writing its piece anew costs little for each.
const LISTED_MAX: u16 = 256;
/// The lists take at most this part of a store's budget, beside it.
const LISTS_PART: u64 = 16;

/// A moment in the life of one store, later than those before it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Moment(u64);

/// The last changes of some keys.
#[derive(Clone, Copy, Default)]
pub(super) struct Latest {
    pub(super) any: Moment,
    /// Of a row that was there. Only a hint: one that is replaced from a newer layer passes for new.
    pub(super) altered: Moment,
    /// Of one whose key is not listed.
    pub(super) unlisted: Moment,
}

/// The key space in parts, each with the moments of its last changes.
#[derive(Clone)]
pub(super) struct Changes {
    /// The first key of each part, ascending; the first part begins with the lowest key there is.
    starts: Arc<[Key]>,
    changed: Vec<Latest>,
    /// How many writes to each were listed.
    listed: Vec<u16>,
    pub(super) written: Written,
    now: Moment,
    /// The first moment that the snapshot which was begun last does not have, and how many parts had a row altered since.
    unsaved: Moment,
    pub(super) parts_altered: u32,
    /// The two parts that were written to last, by the first byte of the key: a command moves rows from one to the other.
    recent: [[u32; 2]; 256],
    /// Where the last range ended that was asked for. A snapshot asks for one after the other.
    asked: Hint,
}

impl Default for Changes {
    fn default() -> Self {
        Self {
            starts: [Key::LOWEST].into(),
            changed: vec![Latest::default()],
            listed: vec![0],
            written: Written::default(),
            now: Moment(0),
            unsaved: Moment(0),
            parts_altered: 0,
            recent: [[0; 2]; 256],
            asked: Hint::default(),
        }
    }
}

impl Changes {
    /// The row at `key` is written or removed, in a store with this budget of memory.
    pub(super) fn note(&mut self, key: &Key, is_new: bool, budget: u64) {
        let tag = usize::from(key.tag());
        let [latest, earlier] = self.recent[tag];
        if !self.covers(latest as usize, key) {
            self.recent[tag] = [self.part(key, earlier as usize) as u32, latest];
        }
        let number = self.recent[tag][0] as usize;
        let part = &mut self.changed[number];
        part.any = self.now;
        if !is_new {
            self.parts_altered += u32::from(part.altered < self.unsaved);
            part.altered = self.now;
        }
        if part.unlisted != self.now {
            self.list(number, key, budget);
        }
    }

    fn list(&mut self, part: usize, key: &Key, budget: u64) {
        if self.listed[part] < LISTED_MAX && self.written.bytes() < budget / LISTS_PART {
            self.listed[part] += 1;
            self.written.push(key);
        } else {
            self.changed[part].unlisted = self.now;
        }
    }

    /// A snapshot begins: what is listed and counted from now on is for the next one.
    pub(super) fn list_anew(&mut self) {
        self.listed.fill(0);
        (self.unsaved, self.parts_altered) = (self.now, 0);
    }

    /// Nothing is as it was.
    pub(super) fn note_all(&mut self) {
        self.changed.fill(Latest { any: self.now, altered: self.now, unlisted: self.now });
    }

    /// The moment that ends here: what is noted from now on came after it.
    pub(super) fn moment(&mut self) -> Moment {
        let now = self.now;
        self.written.close(now);
        self.now = Moment(now.0 + 1);
        now
    }

    /// Whether anything with `from <= key`, and `key < to` if there is such an end, may have changed after `moment`.
    pub(super) fn is_changed(&self, from: &Key, to: Option<&Key>, moment: Moment) -> bool {
        self.latest(from, to).any > moment
    }

    /// From now on the parts begin with these keys, which must ascend. A part of which `is_changed` says that it was
    /// written to after `then` counts as changed now, any other one as what was known then.
    pub(super) fn divide(
        &mut self,
        starts: impl Iterator<Item = Key>,
        then: &Self,
        is_changed: impl Fn(&Key, Option<&Key>) -> bool,
    ) {
        let starts: Arc<[Key]> = std::iter::once(Key::LOWEST).chain(starts.skip(1)).collect();
        let part = |part: usize| {
            let (from, to) = (&starts[part], starts.get(part + 1));
            let any = if is_changed(from, to) { self.now } else { then.latest(from, to).any };
            Latest { any, ..self.latest(from, to) }
        };
        let changed = (0..starts.len()).map(part).collect();
        (self.listed, self.recent) = (vec![0; starts.len()], [[0; 2]; 256]);
        (self.starts, self.changed, self.asked) = (starts, changed, Hint::default());
    }

    /// The last changes of any part that has keys of this range.
    pub(super) fn latest(&self, from: &Key, to: Option<&Key>) -> Latest {
        let begin = self.part(from, self.asked.get());
        let end =
            begin + 1 + self.starts[begin + 1..].iter().take_while(|start| to.is_none_or(|to| *start < to)).count();
        self.asked.set(end);
        let later = |all: Latest, part: &Latest| Latest {
            any: all.any.max(part.any),
            altered: all.altered.max(part.altered),
            unlisted: all.unlisted.max(part.unlisted),
        };
        self.changed[begin..end].iter().fold(Latest::default(), later)
    }

    fn part(&self, key: &Key, guess: usize) -> usize {
        if self.covers(guess, key) { guess } else { self.starts.partition_point(|start| start <= key) - 1 }
    }

    #[inline]
    fn covers(&self, part: usize, key: &Key) -> bool {
        self.starts.get(part).is_some_and(|start| start <= key)
            && self.starts.get(part + 1).is_none_or(|next| key < next)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(n: u8) -> Key {
        Key::new(&[n])
    }

    #[test]
    fn what_changed_is_known_by_part_and_survives_another_division() {
        let mut changes = Changes::default();
        changes.note(&key(9), true, 0);
        let then = changes.clone();
        let first = changes.moment();
        changes.divide([3, 5, 7].map(key).into_iter(), &then, |_, _| false);
        assert!(!changes.is_changed(&Key::LOWEST, None, first));
        changes.note(&key(6), true, 0);
        assert!(changes.is_changed(&key(5), Some(&key(7)), first));
        assert!(!changes.is_changed(&Key::LOWEST, Some(&key(5)), first));
        assert!(!changes.is_changed(&key(7), None, first));
        let then = changes.clone();
        let second = changes.moment();
        changes.note(&key(9), true, 0);
        changes.divide([3, 6, 8].map(key).into_iter(), &then, |from, _| *from == key(8));
        assert!(changes.is_changed(&key(3), Some(&key(6)), first), "it lay in the old part from 5 to 7");
        assert!(changes.is_changed(&key(6), Some(&key(8)), first));
        assert!(!changes.is_changed(&Key::LOWEST, Some(&key(8)), second));
        assert!(changes.is_changed(&key(8), None, second), "it was written to while the parts were found");
        changes.note(&Key::LOWEST, true, 0);
        assert!(changes.is_changed(&Key::LOWEST, Some(&key(6)), second));
        assert!(!changes.is_changed(&key(6), Some(&key(8)), second));
        changes.note_all();
        assert!(changes.is_changed(&key(6), None, second));
    }

    #[test]
    fn lists_stay_within_their_part_of_the_budget_until_a_snapshot_frees_them() {
        let mut changes = Changes::default();
        let first = changes.moment();
        (0..=100).for_each(|n| changes.note(&key(n), true, 100 * LISTS_PART));
        assert_eq!(changes.written.bytes(), 100);
        assert!(changes.latest(&Key::LOWEST, None).unlisted > first);
        let second = changes.moment();
        assert_eq!(changes.written.since(first, 7), Some(vec![&[7][..]]));
        changes.written.forget_until(second);
        assert_eq!((changes.written.bytes(), changes.written.since(first, 7)), (0, None));
    }
}

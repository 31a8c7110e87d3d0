//! The exact keys of one page, kept in memory.
//!
//! Knowing them exactly means that a put, a delete or a read of an absent key never touches the
//! engine. Neighbouring keys share most of their bytes, so that few bytes per row are kept.

use std::cmp::Ordering;
use std::ops::{Deref, Range};

use bravo_model::Key;

/// Keys between two that are kept whole, where keys are kept by what differs from the one before.
const RESTART: usize = 16;
/// Tails up to this length are kept as they are: what differs would take as much.
const SHORT: usize = 3;

/// Sorted keys: their common prefix once, then what is left of each.
pub struct PageKeys {
    prefix: Key,
    tails: Box<[u8]>,
    count: usize,
    form: Form,
}

enum Form {
    /// Tails of one length, one after the other.
    Plain(usize),
    /// Each as three parts: how many bytes it shares with the one before, how many follow, and these. One of
    /// [`RESTART`] shares nothing; this is where they begin.
    Front(Box<[u32]>),
}

impl PageKeys {
    /// The keys in ascending order.
    pub(super) fn new(keys: &[Key]) -> Self {
        Self::of_bytes(&keys.iter().map(Key::as_slice))
    }

    /// The same, by the bytes of each.
    pub(super) fn of_bytes<'a>(keys: &(impl DoubleEndedIterator<Item = &'a [u8]> + ExactSizeIterator + Clone)) -> Self {
        let first = keys.clone().next().unwrap_or_default();
        let shared = common_prefix(first, keys.clone().next_back().unwrap_or_default());
        let (prefix, width) = (Key::new(&first[..shared]), first.len() - shared);
        let rests = || keys.clone().map(|key| &key[shared..]);
        let (mut tails, mut starts) = (Vec::with_capacity(keys.len() * (2 + width)), Vec::new());
        let form = if width <= SHORT && rests().all(|rest| rest.len() == width) {
            rests().for_each(|rest| tails.extend_from_slice(rest));
            Form::Plain(width)
        } else {
            let mut before: &[u8] = &[];
            for (position, tail) in rests().enumerate() {
                let kept = if position % RESTART == 0 {
                    starts.push(tails.len() as u32);
                    0
                } else {
                    common_prefix(before, tail)
                };
                tails.extend([kept as u8, (tail.len() - kept) as u8]);
                tails.extend(&tail[kept..]);
                before = tail;
            }
            Form::Front(starts.into())
        };
        // A copy, since the allocator keeps a block that shrinks by less than half.
        Self { prefix, tails: tails.as_slice().into(), count: keys.len(), form }
    }

    pub(super) fn len(&self) -> usize {
        self.count
    }

    /// The key at `position`, which must be below [`Self::len`].
    pub(super) fn key(&self, position: usize) -> Key {
        Walk::new(self).key(position)
    }

    pub(super) fn iter(&self) -> impl ExactSizeIterator<Item = Key> {
        let mut walk = Walk::new(self);
        (0..self.count).map(move |position| walk.key(position))
    }

    /// The position of `key`, or of the first key above it.
    pub(super) fn find(&self, key: &Key) -> Result<usize, usize> {
        let prefix = self.prefix.as_slice();
        let bytes = key.as_slice();
        let head = &bytes[..prefix.len().min(bytes.len())];
        match order(head, prefix) {
            Ordering::Less => return Err(0),
            Ordering::Greater => return Err(self.len()),
            Ordering::Equal => {}
        }
        let wanted = &bytes[prefix.len()..];
        match &self.form {
            Form::Plain(width) => {
                let (mut low, mut high) = (0, self.count);
                while low < high {
                    let middle = (low + high) / 2;
                    match order(&self.tails[middle * width..(middle + 1) * width], wanted) {
                        Ordering::Equal => return Ok(middle),
                        Ordering::Less => low = middle + 1,
                        Ordering::Greater => high = middle,
                    }
                }
                Err(low)
            }
            Form::Front(starts) => {
                let above =
                    starts.partition_point(|start| order(parts(&self.tails[*start as usize..]).1, wanted).is_le());
                let Some(block) = above.checked_sub(1) else { return Err(0) };
                let positions = block * RESTART..self.count.min(above * RESTART);
                find_in_block(&self.tails[starts[block] as usize..], positions, wanted)
            }
        }
    }

    /// Bytes on the heap.
    pub(crate) fn heap_bytes(&self) -> u64 {
        let starts = match &self.form {
            Form::Plain(_) => 0,
            Form::Front(starts) => starts.len() * 4,
        };
        (self.tails.len() + starts) as u64
    }
}

/// A way through the keys of a page, quickest in their order.
pub(super) struct Walk<K> {
    keys: K,
    /// The one before `next`.
    key: Building,
    /// Where the one after it is among the tails.
    rest: usize,
    next: usize,
}

impl<K: Deref<Target = PageKeys>> Walk<K> {
    pub(super) fn new(keys: K) -> Self {
        Self { key: Building::new(&keys.prefix), keys, rest: 0, next: 0 }
    }

    /// The key at `position`, which must be below the number of keys.
    pub(super) fn key(&mut self, position: usize) -> Key {
        let tails = &self.keys.tails;
        match &self.keys.form {
            Form::Plain(width) => self.key.set(0, &tails[position * width..(position + 1) * width]),
            Form::Front(starts) => {
                let block = position / RESTART;
                if !(block * RESTART + 1..=position + 1).contains(&self.next) {
                    self.rest = starts[block] as usize;
                    self.next = block * RESTART;
                }
                while self.next <= position {
                    self.rest = tails.len() - self.key.read(&tails[self.rest..]).len();
                    self.next += 1;
                }
            }
        }
        self.key.key()
    }
}

/// A key that is put together behind a prefix.
struct Building {
    bytes: [u8; Key::BYTES_MAX],
    prefix: usize,
    len: usize,
}

impl Building {
    fn new(prefix: &Key) -> Self {
        let (mut bytes, prefix) = ([0; Key::BYTES_MAX], prefix.as_slice());
        bytes[..prefix.len()].copy_from_slice(prefix);
        Self { bytes, prefix: prefix.len(), len: prefix.len() }
    }

    /// The bytes behind the first `kept` ones of the tail.
    fn set(&mut self, kept: usize, tail: &[u8]) {
        let start = self.prefix + kept;
        self.len = start + tail.len();
        self.bytes[start..self.len].copy_from_slice(tail);
    }

    /// Goes on to the next key of a block; answers what follows it.
    fn read<'a>(&mut self, tails: &'a [u8]) -> &'a [u8] {
        let (kept, own, rest) = parts(tails);
        self.set(kept, own);
        rest
    }

    fn key(&self) -> Key {
        Key::new(&self.bytes[..self.len])
    }
}

/// Of the first tail: how many bytes it shares with the one before, and its own ones. Then the other tails.
fn parts(tails: &[u8]) -> (usize, &[u8], &[u8]) {
    let (own, rest) = tails[2..].split_at(usize::from(tails[1]));
    (usize::from(tails[0]), own, rest)
}

/// Searches the tails of one block without putting them together.
fn find_in_block(mut tails: &[u8], positions: Range<usize>, wanted: &[u8]) -> Result<usize, usize> {
    // What `wanted` shares with the tail before, which is lower. One that keeps more of that tail is lower too.
    let mut shared = 0;
    for position in positions.clone() {
        let (kept, own, rest) = parts(tails);
        if kept <= shared {
            shared = kept + common_prefix(own, &wanted[kept..]);
            match own.get(shared - kept).cmp(&wanted.get(shared)) {
                Ordering::Less => {}
                Ordering::Equal => return Ok(position),
                Ordering::Greater => return Err(position),
            }
        }
        tails = rest;
    }
    Err(positions.end)
}

/// Few bytes decide, which takes less time than a call of `memcmp`.
fn order(one: &[u8], other: &[u8]) -> Ordering {
    one.iter().cmp(other)
}

fn common_prefix(one: &[u8], other: &[u8]) -> usize {
    one.iter().zip(other).take_while(|(a, b)| a == b).count()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use rand::rngs::StdRng;
    use rand::{RngExt, SeedableRng};

    use super::*;

    #[test]
    fn keys_are_found_exactly_whatever_their_lengths() {
        let many: Vec<String> = (0..500).map(|n| format!("p/{:05}/{}", n / 7, "x".repeat(n % 7))).collect();
        let plain: Vec<String> = (0..500).map(|n| format!("q{n:03}")).collect();
        let few = [vec!["a"], vec!["ab1", "ab2", "ab4"], vec!["p", "p1", "p22", "q"], vec![""]];
        let few = few.map(|texts| texts.into_iter().map(str::to_owned).collect());
        for texts in few.into_iter().chain([many, plain]) {
            let keys: Vec<Key> = texts.iter().map(|text| Key::new(text.as_bytes())).collect();
            let packed = PageKeys::new(&keys);
            assert_eq!(packed.len(), keys.len());
            let between = keys.iter().map(|key| Key::new(&[key.as_slice(), b"!"].concat()));
            let words = ["", "a", "ab", "ab0", "ab1", "ab3", "ab5", "p", "p0", "p22", "p3", "p/", "q", "q4", "z"];
            for probe in words.map(|word| Key::new(word.as_bytes())).into_iter().chain(keys.clone()).chain(between) {
                assert_eq!(packed.find(&probe), keys.binary_search(&probe), "{texts:?} {probe:?}");
            }
            for (position, key) in keys.iter().enumerate() {
                assert_eq!(packed.key(position), *key);
            }
            let mut walk = Walk::new(&packed);
            for position in (0..keys.len()).chain((0..keys.len()).step_by(3)).chain((0..keys.len()).rev()) {
                assert_eq!(walk.key(position), keys[position]);
            }
        }
    }

    #[test]
    fn keys_that_share_much_are_found_as_in_a_sorted_list() {
        let mut rng = StdRng::seed_from_u64(1);
        let mut key = || Key::new(&(0..rng.random_range(0..8)).map(|_| rng.random_range(0..3)).collect::<Vec<u8>>());
        for count in 1..200 {
            let keys = Vec::from_iter((0..count).map(|_| key()).collect::<BTreeSet<_>>());
            let packed = PageKeys::new(&keys);
            for probe in (0..200).map(|_| key()) {
                assert_eq!(packed.find(&probe), keys.binary_search(&probe), "{keys:?} {probe:?}");
            }
        }
    }

    #[test]
    fn neighbours_take_few_bytes() {
        let of = |keys: Vec<Vec<u8>>| {
            let keys: Vec<Key> = keys.iter().map(|key| Key::new(key)).collect();
            PageKeys::new(&keys).heap_bytes() as f64 / keys.len() as f64
        };
        let numbers = (0..1024_u64).map(|n| [&[0x10][..], &(n + 77_000).to_be_bytes()].concat()).collect();
        assert!(of(numbers) <= 2.0);
        let parts =
            (0..1024_u64).map(|n| [&[0x6b][..], &(n / 20).to_be_bytes(), &((n % 20) as u32).to_be_bytes()].concat());
        assert!(of(parts.collect()) < 5.0);
    }
}

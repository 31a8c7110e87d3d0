//! A job's record as commands read and write it: each replica does so at the enqueue, the lease and the ack.
//!
//! The bytes are postcard's, which debug builds check at each call. Here the usual fields are inlined, and names and metadata
//! are shared with the job before if they are the same.

use std::collections::BTreeMap;

use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::encoding;
use crate::id::Name;
use crate::job::{Job, JobState, Keeping, Place};
use crate::txn::Value;

/// What was read last.
#[derive(Default)]
pub(crate) struct Recent {
    /// Room for a job's queue, project, worker and workflow.
    names: [Option<Name>; 4],
    bytes: Bytes,
}

/// The same job as [`crate::row::decode`] gives. Its metadata keeps a row in memory, so it is not for who keeps many.
#[inline]
pub(crate) fn decode(row: &Value, recent: &mut Recent) -> Option<Box<Job>> {
    let mut from = Reader { row, rest: row, recent, names: 0 };
    let job = Job::read(&mut from).map(Box::new);
    debug_assert!(crate::row::decode::<Box<Job>>(row).is_none_or(|derived| Some(derived) == job));
    if from.rest.is_empty() { job } else { None }
}

/// The row of a job, by way of a buffer.
pub(crate) fn encode(job: &Job, scratch: &mut Vec<u8>) -> Value {
    scratch.clear();
    job.write(scratch);
    debug_assert_eq!(postcard::to_vec(job).ok().as_ref(), Some(&*scratch));
    Value::copy_from_slice(scratch)
}

struct Reader<'a> {
    row: &'a Value,
    rest: &'a [u8],
    recent: &'a mut Recent,
    /// How many names of this row were read.
    names: usize,
}

impl<'a> Reader<'a> {
    #[inline(never)]
    fn by_postcard<T: DeserializeOwned>(&mut self) -> Option<T> {
        let (value, rest) = postcard::take_from_bytes(self.rest).ok()?;
        self.rest = rest;
        Some(value)
    }

    /// The bytes behind a length.
    #[inline(always)]
    fn sized(&mut self) -> Option<&'a [u8]> {
        let length = usize::try_from(u64::read(self)?).ok()?;
        self.rest.split_off(..length)
    }
}

#[inline(always)]
fn write_sized(bytes: &[u8], to: &mut Vec<u8>) {
    (bytes.len() as u64).write(to);
    to.extend_from_slice(bytes);
}

/// A part of the record. Unless it says otherwise, postcard does the work.
trait Field: Serialize + DeserializeOwned {
    #[inline(always)]
    fn read(from: &mut Reader<'_>) -> Option<Self> {
        from.by_postcard()
    }

    #[inline(always)]
    fn write(&self, to: &mut Vec<u8>) {
        // Postcard fails on types without a length alone; no field is one.
        let _ = encoding::append(to, self);
    }
}

impl Field for String {}
impl Field for JobState {}
impl Field for Place {}

impl Field for BTreeMap<String, String> {
    #[inline(always)]
    fn read(from: &mut Reader<'_>) -> Option<Self> {
        if from.rest.first() == Some(&0) { u8::read(from).map(|_| Self::new()) } else { from.by_postcard() }
    }
}

impl Field for u8 {
    #[inline(always)]
    fn read(from: &mut Reader<'_>) -> Option<Self> {
        from.rest.split_off_first().copied()
    }
}

impl Field for bool {
    #[inline(always)]
    fn read(from: &mut Reader<'_>) -> Option<Self> {
        u8::read(from).filter(|byte| *byte <= 1).map(|byte| byte == 1)
    }
}

/// The bit of each byte of a number which says that another byte follows.
const MORE: u64 = u64::from_le_bytes([0x80; 8]);

/// Times take six bytes, and a record has up to seven. So up to eight bytes are handled as one word: their groups of seven bits
/// are joined, or spread, in pairs.
impl Field for u64 {
    #[inline(always)]
    fn read(from: &mut Reader<'_>) -> Option<Self> {
        if *from.rest.first()? < 0x80 {
            return u8::read(from).map(Self::from);
        }
        let word = from.rest.first_chunk().map(|bytes| Self::from_le_bytes(*bytes));
        let Some(word) = word.filter(|word| word & MORE != MORE) else { return from.by_postcard() };
        let bits = (!word & MORE).trailing_zeros() + 1;
        from.rest = &from.rest[bits as usize / 8..];
        let word = word & (Self::MAX >> (64 - bits));
        let word = word & 0x007f_007f_007f_007f | (word & 0x7f00_7f00_7f00_7f00) >> 1;
        let word = word & 0x0000_3fff_0000_3fff | (word & 0x3fff_0000_3fff_0000) >> 2;
        Some(word & 0x0000_0000_0fff_ffff | (word & 0x0fff_ffff_0000_0000) >> 4)
    }

    #[inline(always)]
    fn write(&self, to: &mut Vec<u8>) {
        match *self {
            small @ ..0x80 => to.push(small as u8),
            word @ 0x80..0x0100_0000_0000_0000 => {
                let more = word.ilog2() as usize / 7;
                let word = word & 0x0000_0000_0fff_ffff | (word << 4) & 0x0fff_ffff_0000_0000;
                let word = word & 0x0000_3fff_0000_3fff | (word << 2) & 0x3fff_0000_3fff_0000;
                let word = word & 0x007f_007f_007f_007f | (word << 1) & 0x7f00_7f00_7f00_7f00;
                let end = to.len() + more + 1;
                to.extend_from_slice(&(word | MORE >> (64 - 8 * more)).to_le_bytes());
                to.truncate(end);
            }
            _ => drop(encoding::append(to, self)),
        }
    }
}

impl Field for u32 {
    #[inline(always)]
    fn read(from: &mut Reader<'_>) -> Option<Self> {
        u64::read(from)?.try_into().ok()
    }

    #[inline(always)]
    fn write(&self, to: &mut Vec<u8>) {
        u64::from(*self).write(to);
    }
}

impl<T: Field> Field for Option<T> {
    #[inline(always)]
    fn read(from: &mut Reader<'_>) -> Option<Self> {
        if bool::read(from)? { T::read(from).map(Some) } else { Some(None) }
    }

    #[inline(always)]
    fn write(&self, to: &mut Vec<u8>) {
        to.push(self.is_some().into());
        if let Some(value) = self {
            value.write(to);
        }
    }
}

impl Field for Name {
    #[inline(always)]
    fn read(from: &mut Reader<'_>) -> Option<Self> {
        let text = from.sized()?;
        let recent = from.recent.names.get_mut(from.names)?;
        from.names += 1;
        if recent.as_ref().is_none_or(|name| name.as_str().as_bytes() != text) {
            *recent = Self::parse("name", str::from_utf8(text).ok()?).ok();
        }
        recent.clone()
    }

    #[inline(always)]
    fn write(&self, to: &mut Vec<u8>) {
        write_sized(self.as_str().as_bytes(), to);
    }
}

impl Field for Bytes {
    #[inline(always)]
    fn read(from: &mut Reader<'_>) -> Option<Self> {
        let bytes = from.sized()?;
        if bytes.is_empty() {
            return Some(Self::new());
        }
        if from.recent.bytes != bytes {
            from.recent.bytes = from.row.slice_ref(bytes);
        }
        Some(from.recent.bytes.clone())
    }

    #[inline(always)]
    fn write(&self, to: &mut Vec<u8>) {
        write_sized(self, to);
    }
}

/// A struct, by all its fields in the order in which it declares them.
macro_rules! fields {
    ($of:ty: $($field:ident)*) => {
        impl Field for $of {
            #[inline(always)]
            fn read(from: &mut Reader<'_>) -> Option<Self> {
                Some(Self { $($field: Field::read(from)?),* })
            }

            #[inline(always)]
            fn write(&self, to: &mut Vec<u8>) {
                $(self.$field.write(to);)*
            }
        }
    };
}

fields! {
    Job: seq queue project state priority attempt max_attempts enqueued_at run_at deadline started_at finished_at lease_token
    lease_expires_at lease_ms worker cancel_requested acked_token progress error metadata workflow order_key concurrency_key
    fairness_key unique_key requirements sticky_key ready_seq keeping
}
fields! { Keeping: queue_number place lane ready_at charged attempts_granted payload_bytes keep_until dead_letter_of }

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::name;

    #[test]
    fn metadata_is_shared_and_only_a_whole_row_is_read() {
        let job = Job { metadata: r#"{"a":1}"#.into(), ..Job::new(name("p"), 4) };
        let (row, recent) = (encode(&job, &mut Vec::new()), &mut Recent::default());
        for same in [row.clone(), encode(&job, &mut Vec::new())] {
            let read = decode(&same, recent).unwrap();
            assert_eq!(*read, job);
            assert!(row.as_ptr_range().contains(&read.metadata.as_ptr()));
        }
        assert!((0..row.len()).all(|end| decode(&row.slice(..end), recent).is_none()));
        assert_eq!(decode(&[&row[..], &[0]].concat().into(), recent), None);
    }

    #[test]
    fn numbers_of_all_lengths_and_names_that_change_are_as_postcard_has_them() {
        let recent = &mut Recent::default();
        for number in (0..64).flat_map(|bits| [1 << bits, u64::MAX >> bits]) {
            let (text, is_odd) = (number.to_string(), number % 2 == 1);
            let job = Job {
                seq: number,
                attempt: number as u32,
                deadline: Some(number),
                worker: is_odd.then(|| name("worker")),
                workflow: Some(name(&text)),
                progress: Some(text.clone().into()),
                metadata: text.repeat(20).into(),
                error: Some(text.clone()),
                requirements: [(text.clone(), text.clone())].into(),
                cancel_requested: is_odd,
                keeping: Keeping { dead_letter_of: Some(number), ..Keeping::default() },
                ..Job::new(name(&text), 9)
            };
            let row = encode(&job, &mut Vec::new());
            assert_eq!(row, postcard::to_vec(&job).unwrap());
            assert_eq!(decode(&row, recent), Some(job.into()));
        }
    }
}

//! Reads a job's record without a copy of its metadata, for commands: each replica reads it at the lease and at the ack.

use postcard::de_flavors::Slice;
use serde::Deserialize;

use crate::job::Job;
use crate::txn::Value;

type Fields<'a> = postcard::Deserializer<'a, Slice<'a>>;

/// The same job as [`crate::row::decode`] gives. Its metadata keeps the row in memory, so it is not for who keeps many.
pub(crate) fn decode(row: &Value) -> Option<Job> {
    let mut fields = Fields::from_bytes(row);
    let from = &mut fields;
    // In the order in which `Job` declares them.
    let job = Job {
        seq: next(from)?,
        queue: next(from)?,
        project: next(from)?,
        state: next(from)?,
        priority: next(from)?,
        attempt: next(from)?,
        max_attempts: next(from)?,
        enqueued_at: next(from)?,
        run_at: next(from)?,
        deadline: next(from)?,
        started_at: next(from)?,
        finished_at: next(from)?,
        lease_token: next(from)?,
        lease_expires_at: next(from)?,
        lease_ms: next(from)?,
        worker: next(from)?,
        cancel_requested: next(from)?,
        acked_token: next(from)?,
        progress: next(from)?,
        error: next(from)?,
        metadata: row.slice_ref(next(from)?),
        workflow: next(from)?,
        order_key: next(from)?,
        concurrency_key: next(from)?,
        fairness_key: next(from)?,
        unique_key: next(from)?,
        requirements: next(from)?,
        sticky_key: next(from)?,
        ready_seq: next(from)?,
        keeping: next(from)?,
    };
    debug_assert!(crate::row::decode::<Job>(row).is_none_or(|derived| derived == job));
    fields.finalize().ok()?.is_empty().then_some(job)
}

#[inline]
fn next<'a, T: Deserialize<'a>>(from: &mut Fields<'a>) -> Option<T> {
    T::deserialize(from).ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Name;

    #[test]
    fn metadata_is_a_part_of_the_row_and_only_a_whole_row_is_read() {
        let job = Job { metadata: r#"{"a":1}"#.into(), ..Job::new(Name::parse("name", "p").unwrap(), 4) };
        let row = Value::from(postcard::to_stdvec(&job).unwrap());
        let read = decode(&row).unwrap();
        assert_eq!(read, job);
        assert!(row.as_ptr_range().contains(&read.metadata.as_ptr()));
        assert!((0..row.len()).all(|end| decode(&row.slice(..end)).is_none()));
        assert_eq!(decode(&[&row[..], &[0]].concat().into()), None);
    }
}

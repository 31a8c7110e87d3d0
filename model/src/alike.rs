//! The jobs of one enqueue in the log, where most are alike: what they share is stored, sent and decoded once.

use std::borrow::Cow;

use serde::{Deserialize, Serialize};

use crate::command::{Eta, NewJob};
use crate::job::Payload;
use crate::{encoding, limits};

/// A job leaves out at most so many times the bytes of its payload. Entries and the log between snapshots are bounded by
/// their bytes, so those must stay a measure of the work.
const LEFT_OUT_MAX: usize = 4;

/// One job in the log.
#[derive(Serialize, Deserialize)]
#[expect(clippy::large_enum_variant, reason = "one at a time, on the stack")]
enum Item<'a> {
    Whole(Cow<'a, NewJob>),
    /// As the job before it, but for these.
    Alike {
        payload: Cow<'a, Payload>,
        unique_key: Option<Cow<'a, str>>,
        eta: Option<Eta>,
    },
}

/// All fields that [`Item::Alike`] leaves out.
fn shared(job: &NewJob) -> impl PartialEq + Serialize {
    #[rustfmt::skip]
    let NewJob {
        payload: _, unique_key: _, eta: _,
        queue, project, priority, run_at, deadline, max_attempts, unique_for_ms,
        order_key, concurrency_key, fairness_key, metadata, workflow, requirements, sticky_key,
    } = job;
    (
        (queue, project, priority, run_at, deadline, max_attempts, unique_for_ms),
        (order_key, concurrency_key, fairness_key, metadata, workflow, requirements, sticky_key),
    )
}

/// Appends the number of the jobs, and each one.
pub(crate) fn append(buffer: &mut Vec<u8>, jobs: &[NewJob]) -> Result<(), encoding::Error> {
    encoding::append(buffer, &jobs.len())?;
    for run in jobs.chunk_by(|one, next| shared(one) == shared(next)) {
        let left_out = postcard::serialized_size(&shared(&run[0]))?;
        for (place, job) in run.iter().enumerate() {
            let item = if place > 0 && left_out <= LEFT_OUT_MAX * job.payload.bytes.len() {
                let unique_key = job.unique_key.as_deref().map(Cow::Borrowed);
                Item::Alike { payload: Cow::Borrowed(&job.payload), unique_key, eta: job.eta }
            } else {
                Item::Whole(Cow::Borrowed(job))
            };
            encoding::append(buffer, &item)?;
        }
    }
    Ok(())
}

/// The jobs that these bytes stand for, if that is all they have.
pub(crate) fn decode(bytes: &[u8]) -> Option<Vec<NewJob>> {
    let mut from = postcard::Deserializer::from_bytes(bytes);
    let count = usize::deserialize(&mut from).ok().filter(|count| *count <= limits::ENQUEUE_JOBS_MAX)?;
    let mut jobs: Vec<NewJob> = Vec::with_capacity(count);
    // Without a payload, whose clone would allocate.
    let mut pattern: Option<NewJob> = None;
    for _ in 0..count {
        match Item::deserialize(&mut from).ok()? {
            Item::Whole(job) => {
                pattern = None;
                jobs.push(job.into_owned());
            }
            Item::Alike { payload, unique_key, eta } => {
                let before = jobs.last()?;
                let bare = || NewJob {
                    payload: Payload { json: false, bytes: bytes::Bytes::new() },
                    unique_key: None,
                    ..before.clone()
                };
                jobs.push(pattern.get_or_insert_with(bare).clone());
                let job = jobs.last_mut()?;
                (job.payload, job.unique_key, job.eta) = (payload.into_owned(), unique_key.map(Cow::into_owned), eta);
            }
        }
    }
    from.finalize().ok()?.is_empty().then_some(jobs)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{name, new_job};

    fn encoded(jobs: &[NewJob]) -> Vec<u8> {
        let mut bytes = Vec::new();
        append(&mut bytes, jobs).unwrap();
        bytes
    }

    fn job(payload: &str, metadata: &str) -> NewJob {
        let payload = Payload { json: true, bytes: payload.to_owned().into() };
        NewJob { payload, metadata: metadata.to_owned().into(), ..new_job() }
    }

    #[test]
    fn jobs_come_back_as_they_were_whatever_their_neighbours() {
        let usual = job("1234567890", "{}");
        let kinds = [
            job("1", "{}"),
            job("9876543210", ""),
            NewJob { unique_key: Some("u".into()), ..usual.clone() },
            NewJob { eta: Some(Eta { p50_ms: 1, p95_ms: 2 }), ..usual.clone() },
            NewJob { queue: name("other"), ..usual.clone() },
            usual,
        ];
        for number in 0..kinds.len().pow(4) {
            let jobs = [0, 1, 2, 3].map(|place| kinds[number / kinds.len().pow(place) % kinds.len()].clone());
            assert_eq!(decode(&encoded(&jobs)).unwrap(), jobs);
        }
    }

    #[test]
    fn the_bytes_stay_as_logs_have_them_and_no_others_are_read() {
        let first = job("1234567890", "{}");
        let second = NewJob { unique_key: Some("u".into()), eta: Some(Eta { p50_ms: 5, p95_ms: 6 }), ..first.clone() };
        let alike = b"\x01\x01\x0a1234567890\x01\x01u\x01\x05\x06";
        let bytes = [&[2, 0][..], &postcard::to_vec(&first).unwrap(), alike].concat();
        assert_eq!(encoded(&[first, second]), bytes);
        assert!((0..bytes.len()).all(|end| decode(&bytes[..end]).is_none()));
        assert_eq!(decode(&[&bytes[..], &[0]].concat()), None);
        assert_eq!(decode(&[&[1][..], alike].concat()), None, "no job is before the first");
    }

    #[test]
    fn few_bytes_never_stand_for_very_many() {
        assert!(encoded(&vec![job("1234567890", &"m".repeat(1_000)); 100]).len() > 100_000);
    }
}

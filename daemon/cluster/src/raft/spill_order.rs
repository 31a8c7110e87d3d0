//! Which rows of a group's state move to disk when memory is short, the first ones first: history, then what
//! workflows were made of, then the end of a backlog. This is for rows that no snapshot has yet.

use bravo_model::table::{self, tag};
use bravo_model::{JobState, Key, Value, view};
use bravo_storage::state::{SpillTable, StateStore};

/// So many jobs that are over are worth looking for among those that wait.
const OVER_WORTH: usize = 4_096;

/// The tables in the order in which they are called upon.
pub fn tables() -> Vec<SpillTable> {
    vec![
        SpillTable::oldest(tag::PACKED),
        SpillTable::oldest(tag::EVENT),
        SpillTable::last(tag::ANSWER),
        SpillTable::last(tag::ARTIFACT_VERSION),
        SpillTable::last(tag::CODED),
        SpillTable::oldest(tag::JOURNAL).only(is_journal_of_job_over).when(are_jobs_over),
        SpillTable::oldest(tag::RESULT),
        SpillTable::oldest(tag::FAILED),
        SpillTable::oldest(tag::JOB).only(is_job_over).when(are_jobs_over),
        SpillTable::oldest(tag::PAYLOAD).only(is_payload_of_job_over).when(are_jobs_over),
        SpillTable::oldest(tag::STATE).only(is_state_final).when(are_jobs_over),
        // The farthest in the future: when history is to go.
        SpillTable::last(tag::DUE),
        SpillTable::oldest(tag::WORKFLOW).only(is_workflow_over),
        // The key orders them newest first.
        SpillTable::last(tag::BY_STATUS),
        SpillTable::last(tag::BY_PROJECT),
        SpillTable::last(tag::BY_TEMPLATE),
        SpillTable::oldest(tag::WORKFLOW_METADATA),
        SpillTable::oldest(tag::JOB_ATTRIBUTE),
        SpillTable::oldest(tag::MARKS),
        SpillTable::oldest(tag::WORKFLOW_ATTRIBUTE),
        // Of all keys, as they are hashes: a page takes what came since into its range.
        SpillTable::oldest(tag::KEPT),
        SpillTable::last(tag::PAYLOAD),
        SpillTable::oldest(tag::JOURNAL),
        SpillTable::oldest(tag::SPEC),
        SpillTable::oldest(tag::INPUT),
        SpillTable::oldest(tag::OUTPUT),
        SpillTable::oldest(tag::EDGE),
        SpillTable::oldest(tag::TASK_BY_ID),
        // What says which job is next, when nothing else is left.
        SpillTable::last(tag::STATE),
        SpillTable::last(tag::JOB),
        SpillTable::last(tag::READY),
        SpillTable::last(tag::PARKED),
        SpillTable::last(tag::CHAINED),
        SpillTable::last(tag::TURN),
        SpillTable::oldest(tag::UNIQUE),
        SpillTable::oldest(tag::RELEASED),
        SpillTable::oldest(tag::HEAD),
        SpillTable::oldest(tag::SLOT),
        SpillTable::oldest(tag::KEY_BACKLOG),
        SpillTable::oldest(tag::CHAIN),
        SpillTable::last(tag::RUN),
        SpillTable::last(tag::WAIT),
        SpillTable::last(tag::TASK_OF_JOB),
        SpillTable::last(tag::TASK),
        SpillTable::last(tag::WORKFLOW),
    ]
}

/// Whether so many jobs in memory are over that they are worth looking for among those that wait. STATE has them apart.
fn are_jobs_over(rows: &StateStore) -> bool {
    let end = Key::new(&[tag::STATE + 1]);
    let (mut from, mut over) = (Key::new(&[tag::STATE]), 0);
    // Of very many queues not each one is asked.
    for _ in 0..OVER_WORTH {
        let Some(next) = rows.in_memory(&from, &end).next() else { return false };
        let queue = next.as_slice().get(1..5).and_then(|number| number.try_into().ok()).map_or(0, u32::from_be_bytes);
        from = queue.checked_add(1).map_or(end, |next| table::state(next, JobState::Blocked, 0));
        over += rows.in_memory(&table::state(queue, JobState::Succeeded, 0), &from).take(OVER_WORTH).count();
        if over >= OVER_WORTH {
            return true;
        }
    }
    true
}

fn is_job_over(_: &StateStore, _: &Key, row: &Value) -> bool {
    view::is_job_over(row)
}

/// The job's record has moved to disk already, or its job is over.
fn is_payload_of_job_over(rows: &StateStore, key: &Key, _: &Value) -> bool {
    is_over(rows, table::last_u64(key))
}

/// JOURNAL has the job's number, then what stands for the entry's key.
fn is_journal_of_job_over(rows: &StateStore, key: &Key, _: &Value) -> bool {
    let seq = key.as_slice().get(1..9).and_then(|bytes| bytes.try_into().ok()).map_or(0, u64::from_be_bytes);
    is_over(rows, seq)
}

fn is_over(rows: &StateStore, seq: u64) -> bool {
    rows.resident(&table::by_seq(tag::JOB, seq)).is_none_or(view::is_job_over)
}

/// STATE has the queue's number, then the state.
fn is_state_final(_: &StateStore, key: &Key, _: &Value) -> bool {
    key.as_slice().get(5).is_some_and(|state| *state >= JobState::Succeeded as u8)
}

fn is_workflow_over(_: &StateStore, _: &Key, row: &Value) -> bool {
    view::is_workflow_over(row)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use bravo_model::command::{Ack, Command, Entry, Envelope, Lease, NewJob};
    use bravo_model::{Name, Payload, Reply, apply};
    use bravo_storage::state::{MemoryEngine, Place, StateOptions};

    use super::*;

    const BATCH: u32 = 1_000;

    fn run(store: &mut StateStore, command: Command) -> Reply {
        let entry = Entry { at: 1_000, commands: vec![Envelope::plain(command).encode()] };
        apply(store, 0, &entry).remove(0).reply
    }

    fn enqueue(store: &mut StateStore, queue: &Name) {
        let payload = Payload { json: true, bytes: vec![b'1'; 200].into() };
        let job = NewJob::new(queue.clone(), Name::parse("project", "p").unwrap(), payload);
        run(store, Command::Enqueue(vec![job; BATCH as usize]));
    }

    fn work(store: &mut StateStore, queue: &Name) {
        let lease = Lease::new(queue.clone(), Name::parse("worker", "w").unwrap(), BATCH);
        let Reply::Leased(leased) = run(store, Command::Lease(lease)) else { panic!("a lease") };
        let acks = leased.jobs.iter().map(|job| Ack { seq: job.seq, token: job.token, result: None });
        run(store, Command::Ack(acks.collect()));
    }

    #[test]
    fn jobs_that_are_over_are_looked_for_only_where_there_are_some() {
        let options = StateOptions { spill_order: tables(), memory_bytes_max: 4 << 20, ..StateOptions::default() };
        let mut store = StateStore::new(Arc::new(MemoryEngine::new()), options);
        let [waits, done] = ["waits", "done"].map(|name| Name::parse("queue", name).unwrap());
        let spilled = |store: &StateStore, tag: u8| {
            let (mut rows, mut spilled) = (0, 0);
            bravo_model::Read::scan(store, &Key::new(&[tag]), &Key::new(&[tag + 1]), &mut |key, _| {
                rows += 1;
                spilled += usize::from(matches!(store.place(key), Place::Engine(_)));
                true
            });
            (rows, spilled)
        };
        for _ in 0..20 {
            enqueue(&mut store, &waits);
            while store.maintain().more {}
        }
        assert!(!are_jobs_over(&store));
        let (payloads, moved) = spilled(&store, tag::PAYLOAD);
        assert!(moved > payloads * 9 / 10, "{moved} of {payloads} payloads of a backlog");
        assert!(store.bytes() <= 4 << 20, "{} bytes", store.bytes());
        let is_here = |store: &StateStore, seq: u64| store.resident(&table::by_seq(tag::JOB, seq)).is_some();
        assert!((1..=1_000).all(|seq| is_here(&store, seq)), "who is next is needed");

        for _ in 0..5 {
            enqueue(&mut store, &done);
            work(&mut store, &done);
        }
        assert!(are_jobs_over(&store));
        while store.maintain().more {}
        assert!(!are_jobs_over(&store));
        let moved = (20_001..=25_000).filter(|seq| !is_here(&store, *seq)).count();
        assert!(moved > 4_000, "{moved} of 5000 records of jobs that are over");
    }
}

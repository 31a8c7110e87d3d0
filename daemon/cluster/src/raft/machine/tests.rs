use bravo_model::command::NewJob;
use bravo_model::{Command, Envelope, Name, Payload};
use bravo_storage::log::testing::MemDisk;
use bravo_storage::log::{LogOptions, SharedLog};
use bravo_storage::state::StateOptions;

use super::*;
use crate::raft::payloads::tests::replica_with;
use crate::raft::spill_order;

const BUDGET: u64 = 2_000_000;

#[tokio::test]
async fn a_replica_keeps_more_beyond_its_budget_while_it_starts_than_afterwards() {
    let dir = tempfile::tempdir().unwrap();
    let options = StateOptions {
        memory_bytes_max: BUDGET,
        spill_order: spill_order::tables(),
        spill_batch: 32,
        ..StateOptions::default()
    };
    let replica = replica_with(dir.path(), options).await;
    let log = SharedLog::open_on(Arc::new(MemDisk::new()), LogOptions::default()).unwrap();
    let machine = Machine::new(replica.clone(), RaftLog::new(log.group(1)), dir.path().into());
    let name = Name::parse("name", "q").unwrap();
    let job = NewJob::new(name.clone(), name, Payload { json: false, bytes: vec![7; 1_000].into() });
    let batch = Batch::encode(1, &[Envelope::plain(Command::Enqueue(vec![job; 4])).encode()]);
    let kept_after = |entries: std::ops::Range<u64>| {
        entries.for_each(|index| drop(machine.apply_batch(index, &batch).unwrap()));
        replica.state.read().bytes() as f64 / BUDGET as f64
    };
    let starting = kept_after(1..1_000);
    replica.usage.bytes.store(BUDGET, Ordering::Relaxed);
    let maintained = kept_after(1_000..2_000);
    assert!((1.15..=1.25).contains(&starting) && maintained <= 1.0625, "{starting} {maintained}");
}

//! Invariants of chains.

use std::collections::BTreeMap;

use super::Census;
use crate::chain::Chain;
use crate::job::Place;
use crate::row;
use crate::table;
use crate::txn::Key;

/// A chain counts its jobs and knows the first, whose seq is in the row that stands for it.
pub(super) fn chains_match(census: &Census) -> Vec<String> {
    let mut recount: BTreeMap<Key, Chain> = BTreeMap::new();
    let mut wrong = Vec::new();
    for job in census.jobs.values().filter(|job| job.keeping.place == Place::Chained) {
        let Some(row) = census.footprints.get(&job.seq).and_then(|rows| rows.place) else { continue };
        let lane = census.chain(job).and_then(|chain| chain.lane);
        let found = Chain { jobs: 0, first: job.ready_seq, priority: job.priority, lane };
        let chain = recount.entry(table::chain_of(&row)).or_insert(found);
        (chain.jobs, chain.first) = (chain.jobs + 1, chain.first.min(job.ready_seq));
    }
    if recount != census.chains {
        wrong.push(format!("counted {:?}, found {recount:?}", census.chains));
    }
    for (job, row) in census.fronts() {
        let named = census.tables.get(&row.tag()).and_then(|table| row::decode::<u64>(table.get(&row)?));
        if named != Some(job.seq) {
            wrong.push(format!("job {} is the first of its chain, whose row names {named:?}", job.seq));
        }
    }
    wrong
}

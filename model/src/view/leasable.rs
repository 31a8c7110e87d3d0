//! What a lease would be given, found out without giving it: the command is applied to a scratch copy of the rows. So labels,
//! projects, keys, deadlines and limits count exactly as they do for a real one.

use std::collections::BTreeMap;
use std::ops::Add;

use crate::command::{Command, Entry, Envelope, Lease};
use crate::reply::{LeasedJob, Reply};
use crate::txn::{Key, Read, Txn, Value};
use crate::{Time, limits, row};

/// How much a lease call waits for: so many jobs or so many bytes, whichever is there first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Minimum {
    /// Jobs; no more than the call takes.
    pub jobs: u32,
    /// Bytes of their payloads.
    pub payload_bytes: Option<u32>,
}

/// What one lease call would be given.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Leasable {
    /// Jobs.
    pub jobs: u32,
    /// Bytes of their payloads.
    pub payload_bytes: u64,
    /// Bytes of their metadata, progress and errors.
    other_bytes: u64,
    /// There are more, and one command does not get to them.
    is_cut: bool,
}

impl Leasable {
    /// Whether a call with this minimum should wait no longer: it is met, or an answer has no room for more.
    pub fn meets(&self, minimum: Minimum) -> bool {
        let room = u64::from(limits::LEASE_BYTES_MAX).saturating_sub(self.payload_bytes + self.other_bytes);
        self.jobs >= minimum.jobs
            || minimum.payload_bytes.is_some_and(|bytes| self.payload_bytes >= bytes.into())
            || self.is_cut
            || room < limits::PAYLOAD_BYTES_MAX as u64
    }
}

impl Add for Leasable {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        Self {
            jobs: self.jobs.saturating_add(other.jobs),
            payload_bytes: self.payload_bytes.saturating_add(other.payload_bytes),
            other_bytes: self.other_bytes.saturating_add(other.other_bytes),
            is_cut: self.is_cut || other.is_cut,
        }
    }
}

/// What a partition would give for this lease at that time. Costs as much as the lease would.
pub fn leasable(rows: &impl Read, partition: u16, lease: Lease, now: Time) -> Leasable {
    let max = lease.max;
    // Limits that hold at the queue's home are for the caller to count.
    let command = Command::Lease(Lease { held_max: u64::MAX, ..lease });
    let entry = Entry { at: now, commands: vec![Envelope::plain(command).encode()] };
    let outcome = crate::apply(&mut Scratch { rows, changes: BTreeMap::new() }, partition, &entry).pop();
    let Some(Reply::Leased(leased)) = outcome.map(|outcome| outcome.reply) else { return Leasable::default() };
    let mut found = Leasable::default();
    for LeasedJob { seq, metadata, progress, error, .. } in &leased.jobs {
        found.jobs += 1;
        found.payload_bytes += row::job(rows, *seq).map_or(0, |job| u64::from(job.keeping.payload_bytes));
        found.other_bytes += LeasedJob::bytes_beside(metadata, progress.as_deref(), error.as_deref()) as u64;
    }
    Leasable { is_cut: leased.more && found.jobs < max, ..found }
}

/// Rows with changes that nobody else sees; none is a row that was deleted.
struct Scratch<'a, R> {
    rows: &'a R,
    changes: BTreeMap<Key, Option<Value>>,
}

impl<R: Read> Read for Scratch<'_, R> {
    fn get(&self, key: &Key) -> Option<Value> {
        match self.changes.get(key) {
            Some(changed) => changed.clone(),
            None => self.rows.get(key),
        }
    }

    fn scan(&self, from: &Key, to: &Key, visit: &mut dyn FnMut(&Key, &Value) -> bool) {
        if from >= to {
            return;
        }
        let mut changes = self.changes.range(*from..*to).peekable();
        let mut goes_on = true;
        self.rows.scan(from, to, &mut |key, value| {
            let mut is_changed = false;
            while goes_on && let Some((changed, new)) = changes.next_if(|(changed, _)| *changed <= key) {
                is_changed = changed == key;
                goes_on = new.as_ref().is_none_or(|new| visit(changed, new));
            }
            goes_on = goes_on && (is_changed || visit(key, value));
            goes_on
        });
        while goes_on && let Some((changed, new)) = changes.next() {
            goes_on = new.as_ref().is_none_or(|new| visit(changed, new));
        }
    }

    fn unreadable(&self, what: String) {
        self.rows.unreadable(what);
    }
}

impl<R: Read> Txn for Scratch<'_, R> {
    fn put(&mut self, key: Key, value: Value) {
        self.changes.insert(key, Some(value));
    }

    fn delete(&mut self, key: &Key) {
        self.changes.insert(*key, None);
    }
}

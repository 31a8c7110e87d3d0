//! Writes the audit log: what administrators change before it is answered, and soon after who was turned away or
//! answered a question.
//!
//! Anybody can be turned away as often as they like, so that many refusals of one kind are one entry, four entries a second
//! are written of them, and three a minute once there were some hundred; how many were left out is an entry too.

use std::sync::Arc;
use std::time::{Duration, Instant};

use bravo_cluster::{Cluster, Repeat};
use bravo_common::ids::META_GROUP;
use bravo_common::telemetry::events::AuditLost;
use bravo_model::audit::NewEntry;
use bravo_model::{Command, Envelope};
use tokio::sync::mpsc;

/// How long one waits for an entry to be written.
const PATIENCE: Duration = Duration::from_secs(5);
/// And how long a node that stops does: the others may stop too, so that nobody is left to write it.
const LAST_PATIENCE: Duration = Duration::from_secs(1);
/// Refusals that come this soon after the first are written with it.
const GATHERED: Duration = Duration::from_secs(1);
/// For each entry of a batch the next one comes so much later.
const PAUSE: Duration = Duration::from_millis(250);
/// And so much later where they go on for long: floods must not push out what administrators did.
const LONG_PAUSE: Duration = Duration::from_secs(20);
/// Entries that are written before that, after a time without any.
const BURST: u32 = 500;
/// Entries of one batch, of calls that were denied and of callers who are nobody. The rest is counted.
const BATCH_MAX: usize = 20;
/// Entries of one kind in one batch: each names another target, and the last one stands for all further ones.
const KIND_MAX: usize = 5;
/// Refusals on their way.
const QUEUED_MAX: usize = 1_024;

/// Where entries are handed in.
pub(crate) struct Audit {
    refusals: mpsc::Sender<NewEntry>,
    waiting: parking_lot::Mutex<Option<mpsc::Receiver<NewEntry>>>,
}

impl Default for Audit {
    fn default() -> Self {
        let (refusals, waiting) = mpsc::channel(QUEUED_MAX);
        Self { refusals, waiting: parking_lot::Mutex::new(Some(waiting)) }
    }
}

impl Audit {
    /// Writes an entry; what it tells of has happened already, so that a failure is only told.
    pub(crate) async fn write(&self, cluster: &Arc<Cluster>, entry: NewEntry) {
        append(cluster, vec![entry], PATIENCE).await;
    }

    /// Hands in what callers can repeat at will: that they were turned away, or answered a question.
    pub(crate) fn write_later(&self, entry: NewEntry) {
        if self.refusals.try_send(entry).is_err() {
            AuditLost { entries: 1, detail: "too many refusals at once" }.emit();
        }
    }

    /// Writes refusals as they come, and at the end, when nobody is served any more, those that are left.
    pub(crate) async fn run(&self, cluster: &Arc<Cluster>, end: impl Future<Output = ()>) {
        let Some(mut waiting) = self.waiting.lock().take() else { return };
        tokio::pin!(end);
        let mut not_before = tokio::time::Instant::now();
        // When all that were written would have been, with the long pause between them.
        let mut worked_off = not_before;
        loop {
            let mut batch = Batch::default();
            let more = tokio::select! {
                more = batch.gather(&mut waiting, not_before) => more,
                () = &mut end => false,
            };
            if !more {
                while let Ok(entry) = waiting.try_recv() {
                    batch.add(entry);
                }
                return append(cluster, batch.entries(), LAST_PATIENCE).await;
            }
            let entries = batch.entries();
            let (now, count) = (tokio::time::Instant::now(), entries.len() as u32);
            worked_off = worked_off.max(now) + LONG_PAUSE * count;
            let pause = if worked_off - now > LONG_PAUSE * BURST { LONG_PAUSE } else { PAUSE };
            not_before = now + pause * count;
            append(cluster, entries, PATIENCE).await;
        }
    }
}

/// Refusals that are written together: the first of each kind, and how many more there were like the last of them.
#[derive(Default)]
struct Batch {
    kinds: Vec<(NewEntry, u64)>,
    /// Of further kinds.
    left_out: u64,
}

impl Batch {
    /// Waits for a first one, and for more until it is time to write. False: there will be none.
    async fn gather(&mut self, waiting: &mut mpsc::Receiver<NewEntry>, not_before: tokio::time::Instant) -> bool {
        let Some(first) = waiting.recv().await else { return false };
        self.add(first);
        let due = not_before.max(tokio::time::Instant::now() + GATHERED);
        while let Ok(Some(entry)) = tokio::time::timeout_at(due, waiting.recv()).await {
            self.add(entry);
        }
        true
    }

    fn add(&mut self, entry: NewEntry) {
        let same = |of: &NewEntry| (&of.actor, &of.action, &of.result) == (&entry.actor, &entry.action, &entry.result);
        let is_like = |(of, _): &&(NewEntry, u64)| of.result == entry.result;
        let of_kind: Vec<usize> = (0..self.kinds.len()).filter(|place| same(&self.kinds[*place].0)).collect();
        let again = of_kind.iter().find(|place| self.kinds[**place].0 == entry);
        let has_room = self.kinds.iter().filter(is_like).count() < BATCH_MAX;
        match again.or(of_kind.last().filter(|_| of_kind.len() >= KIND_MAX || !has_room)) {
            Some(place) => self.kinds[*place].1 += 1,
            None if has_room => self.kinds.push((entry, 0)),
            None => self.left_out += 1,
        }
    }

    fn entries(self) -> Vec<NewEntry> {
        let others = NewEntry {
            actor: String::new(),
            action: "refusals".into(),
            target: format!("{} more", self.left_out),
            result: "not_noted".into(),
        };
        let kinds = self.kinds.into_iter().map(|(entry, more)| match more {
            0 => entry,
            more => NewEntry { target: format!("{more} more and {}", entry.target), ..entry },
        });
        kinds.chain((self.left_out > 0).then_some(others)).collect()
    }
}

async fn append(cluster: &Arc<Cluster>, entries: Vec<NewEntry>, patience: Duration) {
    if entries.is_empty() {
        return;
    }
    let count = entries.len() as u64;
    let envelope = Envelope::plain(Command::AppendAudit(entries));
    let written = cluster.propose(META_GROUP, &envelope, Repeat::Never, Instant::now() + patience).await;
    if let Err(refusal) = written {
        AuditLost { entries: count, detail: &refusal.detail }.emit();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(actor: &str, target: &str) -> NewEntry {
        let (action, result) = ("authenticate".into(), "unauthenticated".into());
        NewEntry { actor: actor.into(), action, target: target.into(), result }
    }

    #[test]
    fn whoever_is_turned_away_again_and_again_is_one_entry() {
        let mut batch = Batch::default();
        (0..100).for_each(|_| batch.add(of("address:192.0.2.1", "GET /0")));
        batch.add(of("address:192.0.2.2", "GET /"));
        assert_eq!(batch.entries(), [of("address:192.0.2.1", "99 more and GET /0"), of("address:192.0.2.2", "GET /")]);
    }

    #[test]
    fn whoever_tries_out_what_it_may_not_have_is_named_with_what_it_tried_first() {
        let mut batch = Batch::default();
        (0..100).for_each(|n| batch.add(of("key:a", &format!("GET /{n}"))));
        let targets: Vec<String> = batch.entries().into_iter().map(|entry| entry.target).collect();
        assert_eq!(targets, ["GET /0", "GET /1", "GET /2", "GET /3", "95 more and GET /4"]);
    }

    #[test]
    fn of_a_flood_of_refusals_the_first_are_written_and_the_rest_is_counted() {
        let mut batch = Batch::default();
        (0..100).for_each(|n| batch.add(of(&n.to_string(), "GET /")));
        let entries = batch.entries();
        assert_eq!(entries.len(), BATCH_MAX + 1);
        assert_eq!((entries[0].actor.as_str(), entries[BATCH_MAX].target.as_str()), ("0", "80 more"));
    }

    #[test]
    fn a_flood_of_wrong_keys_leaves_room_for_calls_that_were_denied() {
        let mut batch = Batch::default();
        (0..100).for_each(|n| batch.add(of(&n.to_string(), "GET /")));
        let denied = NewEntry { result: "permission_denied".into(), ..of("key:a", "x") };
        batch.add(denied.clone());
        assert!(batch.entries().contains(&denied));
    }
}

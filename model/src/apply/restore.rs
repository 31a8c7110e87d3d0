//! Fills a group from a backup, step by step; see [`crate::restore`].

use bytes::Bytes;

use super::{Answer, invalid};
use crate::code::{Code, Refusal};
use crate::command::Command;
use crate::reply::{Effect, Reply};
use crate::restore::{BackupId, Restore, Restored, SEQS_PER_MS, Step};
use crate::row::{self, Meta};
use crate::rules;
use crate::state::State;
use crate::table::{self, tag};
use crate::template::Templates;
use crate::txn::Key;

/// Tables that are empty while nobody has used the cluster, and what is in them.
const USED: [(u8, &str); 11] = [
    (tag::JOB, "jobs"),
    (tag::WORKFLOW, "workflows"),
    (tag::SCHEDULE, "schedules"),
    (tag::ARTIFACT, "artifacts"),
    (tag::DEFINITION, "queues"),
    (tag::WEBHOOK, "webhooks"),
    (tag::LIFECYCLE, "lifecycle rules"),
    (tag::QUOTA, "quotas"),
    (tag::SCALING, "scaling policies"),
    (tag::SCALING_EVENT, "events for scaling"),
    (tag::PLACEMENT, "placement rules"),
];

/// What a cluster says of itself and takes from no other.
const OWN: [u8; 7] = [tag::NODE, tag::CLUSTER, tag::RESTORED, tag::LOANS, tag::RULES, tag::PAUSED, tag::LINK_SECRET];

impl State<'_> {
    /// Refuses what must wait until the group is filled.
    pub(super) fn refuse_unfilled(&self, command: &Command) -> Result<(), Refusal> {
        let goes_on = matches!(
            command,
            Command::Restore(_)
                | Command::PutNode(_)
                | Command::DeleteNode(_)
                | Command::FormCluster(_)
                | Command::Marker(_)
                | Command::PauseGroup(_)
        );
        if goes_on || self.restored.is_none_or(|restored| restored.is_over) {
            return Ok(());
        }
        Err(Refusal::retry_after(Code::Shed, "the cluster is being restored from a backup", 1_000))
    }

    pub(super) fn restore(&mut self, Restore { backup, step }: Restore, effects: &mut Vec<Effect>) -> Answer {
        match (self.restored.filter(|of| of.backup == backup), step) {
            (Some(of), _) if of.is_over && self.is_meta() => Err(conflict("this backup was restored here already")),
            // Meta is the last one to be over: whoever repeats a restore that broke off before that finds partitions so.
            (Some(of), _) if of.is_over => Ok(Reply::Done),
            (Some(_), Step::Check | Step::Begin) => Ok(Reply::Done),
            (Some(_), Step::Rows(rows)) => self.put_rows(rows),
            (Some(_), Step::End) => Ok(self.end_restore(backup, effects)),
            (None, Step::Check) => self.must_be_fresh().map(|()| Reply::Done),
            (None, Step::Begin) => {
                self.must_be_fresh()?;
                self.begin_restore(backup);
                Ok(Reply::Done)
            }
            (None, Step::Rows(_) | Step::End) => Err(conflict("the cluster is not being restored from this backup")),
        }
    }

    fn is_meta(&self) -> bool {
        self.partition == u16::MAX
    }

    fn must_be_fresh(&self) -> Result<(), Refusal> {
        if self.restored.is_some_and(|restored| !restored.is_over) {
            let detail = "the cluster is half restored from another backup: go on with that one, or start from empty \
                          data folders";
            return Err(conflict(detail));
        }
        let used = USED.iter().find(|(table, _)| row::front(self.rows(), &table::key(*table, &[])).is_some());
        match used {
            Some((_, what)) => Err(conflict(format!("only an empty cluster is restored, and this one has {what}"))),
            None => Ok(()),
        }
    }

    fn begin_restore(&mut self, backup: BackupId) {
        let mut gone = Vec::new();
        self.txn.scan(&Key::new(&[]), &Key::new(&[0xff; Key::BYTES_MAX]), &mut |key, _| {
            if !OWN.contains(&key.tag()) {
                gone.push(*key);
            }
            true
        });
        gone.iter().for_each(|key| self.txn.delete(key));
        self.forget_held();
        self.note_restored(Restored { backup, is_over: false, at: self.now() });
    }

    fn put_rows(&mut self, rows: Vec<(Bytes, Bytes)>) -> Answer {
        if rows.iter().any(|(key, _)| !(1..=Key::BYTES_MAX).contains(&key.len())) {
            return invalid("rows: a key is too long, or empty");
        }
        if let Some(of) = rules::among(&rows).filter(|of| of.number > self.rules) {
            let detail = format!(
                "the backup is of a cluster with rules {}, and this one goes by rules {}: upgrade it first (bravo cluster \
                 upgrade)",
                of.number, self.rules
            );
            return Err(conflict(detail));
        }
        for (key, value) in rows {
            let key = Key::new(&key);
            match key.tag() {
                tag::META => {
                    let there: Meta = row::parse(self.rows(), &key, &value).unwrap_or_default();
                    self.meta = Meta { now: self.now().max(there.now), partition: self.partition, ..there };
                }
                tag if OWN.contains(&tag) => {}
                _ => self.txn.put(key, value),
            }
        }
        Ok(Reply::Done)
    }

    fn end_restore(&mut self, backup: BackupId, effects: &mut Vec<Effect>) -> Reply {
        let at = self.now();
        self.note_restored(Restored { backup, is_over: true, at });
        if self.is_meta() {
            // Nodes that read the templates before must not take these for the same.
            let key = table::key(tag::TEMPLATES, &[]);
            let all: Templates = self.read(&key).unwrap_or_default();
            self.put(key, &Templates { changes: all.changes.max(at), ..all });
            effects.push(Effect::DefinitionsChanged);
            return Reply::Done;
        }
        let first = at.saturating_mul(SEQS_PER_MS);
        self.meta.last_seq = self.meta.last_seq.max(first);
        let key = table::key(tag::LAST_WORKFLOW, &[]);
        let last: u64 = self.read(&key).unwrap_or(0);
        self.put(key, &last.max(first));
        self.wake_all();
        if self.rules >= rules::TIMETABLES {
            self.begin_timetables();
        }
        Reply::Done
    }

    fn note_restored(&mut self, restored: Restored) {
        self.restored = Some(restored);
        self.put(table::restored(), &restored);
    }
}

fn conflict(detail: impl Into<String>) -> Refusal {
    Refusal::new(Code::Conflict, detail)
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use crate::command::{Ack, Command, NodeRecord};
    use crate::job::JobState;
    use crate::restore::{Restore, Step};
    use crate::table::{self, tag};
    use crate::testing::{World, name, new_job, refusal};
    use crate::{Code, Entry, Envelope, Key, QueueConfig, Reply, apply, invariant, view};

    fn step(backup: u8, step: Step) -> Command {
        Command::Restore(Restore { backup: [backup; 16], step })
    }

    /// A world with a job in each state that jobs come to by themselves.
    fn used() -> World {
        let mut world = World::new();
        world.set(QueueConfig::default());
        let done = world.add(|_| {});
        world.lease(1);
        world.ack(done).unwrap();
        let dead = world.add(|_| {});
        world.lease(1);
        world.nack(dead, None, true).unwrap();
        world.add(|job| job.order_key = Some("o".into()));
        world.lease(1);
        world.add(|job| job.order_key = Some("o".into()));
        world.add(|job| job.run_at = Some(crate::command::When::In(5_000)));
        world.add(|job| job.unique_key = Some("u".into()));
        world
    }

    fn rows_of(world: &World) -> Vec<(Bytes, Bytes)> {
        let row = |(key, value): (&Key, &Bytes)| (Bytes::copy_from_slice(key.as_slice()), value.clone());
        world.rows.iter().map(row).collect()
    }

    /// What is half filled is not all that it should be.
    fn unchecked() -> World {
        let mut world = World::new();
        world.check = false;
        world
    }

    fn filled(from: &World) -> World {
        let mut world = unchecked();
        assert_eq!(world.ask(step(1, Step::Begin)), Reply::Done);
        for rows in rows_of(from).chunks(3) {
            assert_eq!(world.ask(step(1, Step::Rows(rows.to_vec()))), Reply::Done);
        }
        world
    }

    #[test]
    fn a_group_that_was_filled_holds_the_same_and_goes_on_behind_it() {
        let old = used();
        let mut world = filled(&old);
        world.check = true;
        assert!(world.wakes(step(1, Step::End)), "workers that wait are told");
        let unlike = |rows: &World| {
            let own = [table::meta(), table::restored(), table::key(tag::LAST_WORKFLOW, &[])];
            rows.rows.iter().filter(|(key, _)| !own.contains(key)).map(|(k, v)| (*k, v.clone())).collect::<Vec<_>>()
        };
        assert_eq!(unlike(&world), unlike(&old));
        let last = old.rows.iter().filter(|(key, _)| key.tag() == tag::JOB).count() as u64;
        assert!(world.add(|_| {}) > last + 1_000_000, "ids that the old cluster gave out since are not used again");
        world.tick(5_000);
        assert!(!world.lease(10).is_empty());
    }

    #[test]
    fn a_lease_of_the_old_cluster_does_not_count_once_the_job_has_a_new_one() {
        let mut old = used();
        let mut world = filled(&old);
        world.ask(step(1, Step::End));
        let open = old.lease(1)[0];
        let token = old.job(open).lease_token;
        assert_eq!(world.lease(1), [open]);
        assert!(world.job(open).lease_token > token);
        assert_eq!(
            world.item(Command::Ack(vec![Ack { seq: open, token, result: None }])).unwrap_err(),
            Code::LeaseLost
        );
        world.ack(open).unwrap();
        assert_eq!(invariant::check(&world.rows), []);
    }

    #[test]
    fn time_does_not_go_back_whichever_cluster_is_ahead() {
        for at in [500_000, 2_000_000] {
            let old = used();
            let mut world = unchecked();
            world.at = at;
            world.ask(step(1, Step::Begin));
            world.ask(step(1, Step::Rows(rows_of(&old))));
            world.ask(step(1, Step::End));
            assert_eq!(view::now(&world.rows), at.max(old.at));
        }
    }

    #[test]
    fn a_group_that_is_being_filled_does_nothing_else() {
        let mut world = filled(&used());
        let before = world.rows.clone();
        world.at += 3_600_000;
        assert_eq!(view::next_due(&world.rows), None);
        for command in [Command::Enqueue(vec![new_job()]), Command::Tick, Command::Purge(name("q"))] {
            assert_eq!(refusal(&world.ask(command)), Some(Code::Shed));
        }
        let but_meta = |rows: &std::collections::BTreeMap<Key, Bytes>| {
            rows.iter().filter(|(key, _)| **key != table::meta()).map(|(k, v)| (*k, v.clone())).collect::<Vec<_>>()
        };
        assert_eq!(but_meta(&world.rows), but_meta(&before));
        assert_eq!(refusal(&world.ask(step(2, Step::Begin))), Some(Code::Conflict), "another backup");
        assert_eq!(world.ask(step(1, Step::Begin)), Reply::Done, "the same again");
        world.ask(step(1, Step::End));
        assert!(view::next_due(&world.rows).is_some());
    }

    #[test]
    fn only_an_empty_group_is_filled_and_what_it_had_by_itself_gives_way() {
        let mut world = used();
        assert_eq!(refusal(&world.ask(step(1, Step::Check))), Some(Code::Conflict));
        assert_eq!(refusal(&world.ask(step(1, Step::Begin))), Some(Code::Conflict));
        assert_eq!(refusal(&world.ask(step(1, Step::Rows(Vec::new())))), Some(Code::Conflict));

        let mut world = World::new();
        world.set(QueueConfig::default());
        let version = String::new();
        let node = NodeRecord { id: 1, peer: "a".into(), public: "b".into(), version, incarnation: "c".into() };
        world.ask(Command::PutNode(node.clone()));
        assert_eq!(world.ask(step(1, Step::Begin)), Reply::Done);
        assert_eq!(view::nodes(&world.rows), [node]);
        assert_eq!(view::queues(&world.rows).len(), 0);
    }

    /// What one entry holds decoded must not be written over the rows that it was filled with.
    #[test]
    fn a_group_can_be_used_and_filled_in_one_entry() {
        let old = used();
        let mut world = unchecked();
        let steps = [
            Command::Lease(crate::command::Lease::new(name("q"), name("w"), 1)),
            step(1, Step::Begin),
            step(1, Step::Rows(rows_of(&old))),
            step(1, Step::End),
            Command::Lease(crate::command::Lease::new(name("q"), name("w"), 1)),
        ];
        let commands = steps.map(|command| Envelope::plain(command).encode()).to_vec();
        let replies = apply(&mut world.rows, 1, &Entry { at: world.at, commands });
        assert!(matches!(&replies[4].reply, Reply::Leased(leased) if leased.jobs.len() == 1));
        assert_eq!(invariant::check(&world.rows), []);
        let leased = |world: &World| view::queue(&world.rows, &name("q")).unwrap().count(JobState::Leased);
        assert_eq!(leased(&world), leased(&old) + 1);
    }

    #[test]
    fn meta_is_filled_once_and_partitions_as_often_as_is_asked() {
        for (partition, again) in [(3, None), (u16::MAX, Some(Code::Conflict))] {
            let mut rows = std::collections::BTreeMap::new();
            let mut ask = |what: Step| {
                let commands = vec![Envelope::plain(step(1, what)).encode()];
                apply(&mut rows, partition, &Entry { at: 5, commands }).remove(0).reply
            };
            assert_eq!((ask(Step::Begin), ask(Step::End)), (Reply::Done, Reply::Done));
            for what in [Step::Check, Step::Begin, Step::Rows(Vec::new()), Step::End] {
                assert_eq!(refusal(&ask(what)), again);
            }
        }
    }
}

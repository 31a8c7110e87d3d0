//! Which partition a new workflow goes to, and how a start under a key stays one workflow when placement rules change.
//!
//! The key's home is asked first, always. It starts the workflow itself, or keeps a plan that names the partition which does;
//! whoever repeats the call finds the one or the other there.

use bravo_cluster::protocol::queries;
use bravo_cluster::{Repeat, homes};
use bravo_common::ids::partition_group;
use bravo_model::command::Idempotency;
use bravo_model::placement::Plan;
use bravo_model::{Command, Envelope, Name, Refusal, Reply};

use crate::app::App;
use crate::call::Call;
use crate::service::enqueue::{REFUSED_MS, TRIES, under_way};
use crate::service::placement::by_weight;
use crate::service::placement_rules::placing;
use crate::service::wrong_reply;

/// The start of one workflow.
pub(super) struct Placed<'a> {
    app: &'a App,
    call: &'a Call,
    project: &'a Name,
    /// The caller's key, or one for this call alone.
    pub(super) key: Idempotency,
    /// The partition that keeps the key.
    pub(super) home: u16,
    /// Where the workflow is to be, unless an earlier call under the key has decided that.
    wanted: u16,
}

impl<'a> Placed<'a> {
    pub(super) fn new(app: &'a App, call: &'a Call, project: &'a Name, digest: [u8; 16]) -> Self {
        let (rules, partitions) = (app.placement_rules.get(&app.cluster), app.cluster.partitions());
        let rule = rules.as_ref().and_then(|rules| placing(rules, project.as_str()));
        let (home, wanted) = match (&call.key, rule) {
            (Some(key), rule) => {
                let home = homes::key_home(project.as_str(), key.text(), partitions);
                (home, rule.map(|rule| homes::placed(rule, project.as_str(), key.text(), home, partitions)))
            }
            (None, Some(rule)) => (by_weight(&app.cluster, rule), None),
            (None, None) => (app.placement.free_partition(&app.cluster, 0), None),
        };
        Self {
            app,
            call,
            project,
            key: call.remembered(project.as_str(), digest),
            home,
            wanted: wanted.unwrap_or(home),
        }
    }

    /// Starts the workflow, or finds the one that was started under the key: its partition, and what that answered.
    pub(super) async fn start(&self, command: Command) -> Result<(u16, Reply), Refusal> {
        let mut start = self.call.envelope(None, command);
        for _ in 0..TRIES {
            let first = if self.wanted == self.home {
                start.idempotency = Some(self.key);
                self.propose(self.home, &start).await?
            } else {
                let plan = Plan { number: rand::random(), partitions: vec![self.wanted] };
                self.propose(self.home, &self.call.envelope(Some(self.key), Command::BeginPlaced(plan))).await?
            };
            let Reply::Placed(plan) = first else { return Ok((self.home, first)) };
            let (partition, key) = self.follow(&plan)?;
            start.idempotency = Some(key);
            let (reply, refusal) = match self.propose(partition, &start).await {
                Ok(reply) => (reply, None),
                Err(refusal) if refusal.code.changed_nothing() => {
                    // A refused call leaves its key free. First the plan is closed to a repetition that is under way,
                    // unless that has started the workflow meanwhile.
                    let key = Idempotency { kept_ms: key.kept_ms.min(REFUSED_MS), ..key };
                    match self.propose(partition, &Envelope::new(Some(key), Command::Reserve)).await {
                        Ok(reply) => (reply, Some(refusal)),
                        Err(_) => return Err(refusal.after_a_write()),
                    }
                }
                Err(refusal) => return Err(refusal),
            };
            if reply != Reply::Done {
                return Ok((partition, reply));
            }
            let release = Command::Release { idempotency: self.key, number: plan.number };
            self.propose(self.home, &Envelope::plain(release)).await?;
            if let Some(refusal) = refusal {
                return Err(refusal);
            }
        }
        Err(under_way())
    }

    /// What an earlier start under the key was answered, and by which partition; none if there was none.
    pub(super) async fn first_answer(&self) -> Result<Option<(u16, Reply)>, Refusal> {
        let kept = async |partition: u16, key: Idempotency| {
            let read = self.app.cluster.read(partition_group(partition), queries::Kept { key }, self.call.deadline);
            match read.await? {
                None | Some(Reply::Done) => Ok(None),
                Some(Reply::Refused(refusal)) => Err(refusal),
                Some(reply) => Ok(Some((partition, reply))),
            }
        };
        match kept(self.home, self.key).await? {
            Some((_, Reply::Placed(plan))) => {
                let (partition, key) = self.follow(&plan)?;
                kept(partition, key).await
            }
            answer => Ok(answer),
        }
    }

    /// The partition that a plan names, and the key under which that starts the workflow.
    fn follow(&self, plan: &Plan) -> Result<(u16, Idempotency), Refusal> {
        let key = self.call.idempotency(self.project.as_str(), self.key.body, &format!("part {}", plan.number));
        plan.partitions.first().copied().zip(key).ok_or_else(|| wrong_reply(&Reply::Placed(plan.clone())))
    }

    async fn propose(&self, partition: u16, envelope: &Envelope) -> Result<Reply, Refusal> {
        self.app.cluster.propose(partition_group(partition), envelope, Repeat::Safe, self.call.deadline).await
    }
}

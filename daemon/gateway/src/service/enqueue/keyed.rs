//! A call under an idempotency key: repeated, it gets the first answer.
//!
//! The key has a home among the partitions. If all jobs go there, one command finds out all there is. Else the call begins
//! there, and gets a number; under the key and this number each partition takes its portion.
//!
//! The home keeps with the number where each job goes. A repetition follows what it finds there, so it does not matter which
//! placement rules and limits of queues its node knows. A cluster that has no placement yet keeps the number alone.

use std::collections::BTreeSet;
use std::sync::Arc;

use bravo_api::proto;
use bravo_cluster::protocol::queries;
use bravo_cluster::{Repeat, homes};
use bravo_common::ids::{META_GROUP, partition_group};
use bravo_model::command::{Idempotency, NewJob};
use bravo_model::placement::Plan;
use bravo_model::{Command, Envelope, Refusal, Reply, rules};

use super::all_or_none::{self, Outcome};
use super::permit::Permit;
use super::portions::{by_rules, partition_of, split};
use super::{configured_anew, repeated, response, under_way};
use crate::app::App;
use crate::call::Call;
use crate::service::{quotas, wrong_reply};

/// How often a call begins anew that was taken back.
pub(crate) const TRIES: usize = 3;

/// A call with its key.
pub(super) struct Keyed<'a> {
    app: &'a Arc<App>,
    call: &'a Call,
    /// The project of its first job: projects have keys of their own.
    scope: String,
    /// The partition in which the key lives.
    home: u16,
    digest: [u8; 16],
}

impl<'a> Keyed<'a> {
    /// None if the call has no key.
    pub(super) fn of(
        app: &'a Arc<App>,
        call: &'a Call,
        jobs: &[NewJob],
        digest: impl FnOnce() -> [u8; 16],
    ) -> Option<Self> {
        let key = call.key.as_ref()?;
        let scope = jobs.first().map_or_else(String::new, |job| job.project.to_string());
        let home = homes::idempotency_home(&scope, key.text(), app.cluster.partitions());
        Some(Self { app, call, scope, home, digest: digest() })
    }

    /// A permit for the call. One that was taken before needs none: it makes no jobs.
    pub(super) async fn permit(&self, jobs: &[NewJob]) -> Result<Permit, Refusal> {
        match Permit::get(self.app, jobs) {
            Ok(permit) if permit.is_charged() && self.is_done_here(jobs).await => {
                permit.give_back(self.app);
                Ok(Permit::default())
            }
            Ok(permit) => Ok(permit),
            // It gets the first answer, however much there is to do: those jobs are accepted.
            Err(_) if self.is_known().await? => Ok(Permit::default()),
            Err(refusal) => Box::pin(repeated::permit_the_others(self.app, self.call, jobs, refusal)).await,
        }
    }

    /// Takes the jobs in, or finds out what became of them.
    pub(super) async fn enqueue(&self, jobs: Vec<NewJob>) -> Result<proto::EnqueueResponse, Refusal> {
        let usual = self.usual(&jobs);
        let placed = self.placed(&jobs).filter(|placed| *placed != usual);
        if placed.is_none() && self.is_at_home(&usual) {
            return self.at_home(jobs).await;
        }
        // Meta is raised last, and a new node's replicas of the partitions may still be empty.
        let may_plan = self.app.cluster.group(META_GROUP).is_some_and(|meta| meta.replica.rules() >= rules::PLACEMENT);
        // Rare ways are boxed, or the future of every call would have their size.
        Box::pin(self.in_several(&jobs, &usual, placed.or_else(|| may_plan.then(|| usual.clone())))).await
    }

    /// The partition of each job where there are no placement rules.
    fn usual(&self, jobs: &[NewJob]) -> Vec<u16> {
        let partition_of = partition_of(self.app);
        jobs.iter().map(|job| partition_of(job).unwrap_or(self.home)).collect()
    }

    /// The same under the rules that this node knows, if there are any. One producer's jobs stay together.
    fn placed(&self, jobs: &[NewJob]) -> Option<Vec<u16>> {
        let (key, partitions) = (self.call.key.as_ref()?.text(), self.app.cluster.partitions());
        let placed = by_rules(self.app, jobs, |project, rule| {
            homes::placed(rule, project.as_str(), homes::producer(key), self.home, partitions)
        });
        Some(placed?.into_iter().map(|partition| partition.unwrap_or(self.home)).collect())
    }

    fn is_at_home(&self, partitions: &[u16]) -> bool {
        partitions.iter().all(|partition| *partition == self.home)
    }

    async fn at_home(&self, jobs: Vec<NewJob>) -> Result<proto::EnqueueResponse, Refusal> {
        let envelope = self.call.envelope(self.idempotency(""), Command::Enqueue(jobs));
        match (self.propose(&envelope).await?, &envelope.command) {
            (Reply::Enqueued(jobs), _) => Ok(response(jobs.into_iter().map(|job| (self.home, job)))),
            (Reply::Version(_), _) => Err(configured_anew()),
            // The same call came under other rules before. Should that be taken back, this one stays at the home.
            (Reply::Placed(_), Command::Enqueue(jobs)) => {
                let here = vec![self.home; jobs.len()];
                Box::pin(self.in_several(jobs, &here, Some(here.clone()))).await
            }
            (other, _) => Err(wrong_reply(&other)),
        }
    }

    async fn in_several(
        &self,
        jobs: &[NewJob],
        usual: &[u16],
        placed: Option<Vec<u16>>,
    ) -> Result<proto::EnqueueResponse, Refusal> {
        for _ in 0..TRIES {
            let number = uuid::Uuid::new_v4().as_u64_pair().0;
            let begin = match placed.clone() {
                Some(partitions) => Command::BeginPlaced(Plan { number, partitions }),
                None => Command::Begin(number),
            };
            let Plan { number, partitions } =
                match self.propose(&self.call.envelope(self.idempotency(""), begin)).await? {
                    Reply::Placed(plan) => plan,
                    Reply::Version(_) if self.is_at_home(usual) => return Err(configured_anew()),
                    Reply::Version(number) => Plan { number, partitions: usual.to_vec() },
                    // The same call went to the home alone before, as its queue or its project's rule was another.
                    Reply::Enqueued(jobs) => return Ok(response(jobs.into_iter().map(|job| (self.home, job)))),
                    other => return Err(wrong_reply(&other)),
                };
            let Some(key) = self.portion_key(number) else { break };
            let mut partitions = partitions.into_iter();
            let portions = split(jobs.to_vec(), |_| partitions.next(), || self.home);
            let refusal = match all_or_none::enqueue(self.app, self.call, portions, key, false).await {
                Outcome::All(jobs) => return Ok(response(jobs)),
                Outcome::Unknown(refusal) => refusal,
                Outcome::None(refusal) => {
                    if let Some(idempotency) = self.idempotency("") {
                        self.propose(&Envelope::plain(Command::Release { idempotency, number })).await?;
                    }
                    refusal
                }
            };
            // None: the same call came in meanwhile, or was taken back before; then this one begins anew.
            if let Some(refusal) = refusal {
                return Err(refusal);
            }
        }
        Err(under_way())
    }

    /// Whether the key came before, and its call was not refused. A plan alone says nothing: it is kept before any job is.
    async fn is_known(&self) -> Result<bool, Refusal> {
        let kept = async |partition: u16, key: Option<Idempotency>| match key {
            Some(key) => {
                self.app.cluster.read(partition_group(partition), queries::Kept { key }, self.call.deadline).await
            }
            None => Ok(None),
        };
        let first = kept(self.home, self.idempotency("")).await?;
        let Some(Reply::Placed(plan)) = first else { return Ok(first.is_some()) };
        for partition in BTreeSet::from_iter(plan.partitions) {
            if kept(partition, self.portion_key(plan.number)).await?.is_some() {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Whether all that the call makes was made before, as far as this node's replicas know.
    async fn is_done_here(&self, jobs: &[NewJob]) -> bool {
        let kept = async |partition: u16, key: Option<Idempotency>| {
            quotas::kept_here(self.app, partition_group(partition), key?).await
        };
        let Plan { number, partitions } = match kept(self.home, self.idempotency("")).await {
            Some(Reply::Enqueued(_)) => return true,
            Some(Reply::Version(number)) => Plan { number, partitions: self.usual(jobs) },
            Some(Reply::Placed(plan)) => plan,
            _ => return false,
        };
        for partition in BTreeSet::from_iter(partitions) {
            if !matches!(kept(partition, self.portion_key(number)).await, Some(Reply::Enqueued(_))) {
                return false;
            }
        }
        true
    }

    fn idempotency(&self, part: &str) -> Option<Idempotency> {
        self.call.idempotency(&self.scope, self.digest, part)
    }

    /// The key of each portion of a call that began with this number.
    fn portion_key(&self, number: u64) -> Option<Idempotency> {
        self.idempotency(&format!("part {number}"))
    }

    async fn propose(&self, envelope: &Envelope) -> Result<Reply, Refusal> {
        self.app.cluster.propose(partition_group(self.home), envelope, Repeat::Safe, self.call.deadline).await
    }
}

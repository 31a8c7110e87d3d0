//! Webhooks: put, disable and delete (meta), what partitions are told of them, and how an event becomes
//! a delivery in the entry that made it.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;

use super::Answer;
use crate::code::{Code, Refusal};
use crate::command::NewJob;
use crate::happened::Happened;
use crate::id::Name;
use crate::job::{Job, Payload};
use crate::limits;
use crate::reply::{Effect, Reply};
use crate::row;
use crate::rules;
use crate::state::State;
use crate::table::{self, tag};
use crate::webhook::{self, Notice, PutWebhook, Subscription, Webhook};

/// What one entry has found out of webhooks, and the deliveries that the present command is to make.
#[derive(Default)]
pub(crate) struct Hooks {
    /// Whether the partition has subscriptions at all.
    any: Option<bool>,
    of: BTreeMap<Name, Arc<[Subscription]>>,
    /// Project, webhook and payload of each.
    due: Vec<(Name, Name, Bytes)>,
}

impl State<'_> {
    pub(super) fn put_webhook(&mut self, put: PutWebhook, effects: &mut Vec<Effect>) -> Answer {
        put.validate()?;
        let key = table::webhook(tag::WEBHOOK, &put.project, &put.name);
        let old: Option<Webhook> = self.read(&key);
        if old.is_none() {
            self.check_webhooks(&put.project)?;
        }
        let now = self.now();
        self.meta.version += 1;
        let version = self.meta.version;
        let secret = match &old {
            Some(old) if put.secret_is_made_up => old.secret.clone(),
            _ => put.secret,
        };
        let created_at = old.as_ref().map_or(now, |old| old.created_at);
        let PutWebhook { project, name, url, events, queue, disabled, .. } = put;
        let new = Webhook { project, name, version, url, events, queue, disabled, secret, created_at, updated_at: now };
        self.put(key, &new);
        if old.is_none() {
            self.count_row(tag::WEBHOOKS, true);
        }
        effects.push(Effect::DefinitionsChanged);
        Ok(Reply::WebhookPut { version, created: old.is_none() })
    }

    /// Disables a webhook whose receiver wants nothing more, if it is still the one that was asked.
    pub(super) fn disable_webhook(
        &mut self,
        project: &Name,
        name: &Name,
        version: u64,
        effects: &mut Vec<Effect>,
    ) -> Answer {
        let key = table::webhook(tag::WEBHOOK, project, name);
        let Some(mut webhook) = self.read::<Webhook>(&key) else { return Err(no_webhook(name)) };
        if webhook.version == version && !webhook.disabled {
            self.meta.version += 1;
            (webhook.version, webhook.disabled, webhook.updated_at) = (self.meta.version, true, self.now());
            self.put(key, &webhook);
            effects.push(Effect::DefinitionsChanged);
        }
        Ok(Reply::Version(webhook.version))
    }

    pub(super) fn delete_webhook(&mut self, project: &Name, name: &Name, effects: &mut Vec<Effect>) -> Answer {
        let key = table::webhook(tag::WEBHOOK, project, name);
        if !self.txn.contains(&key) {
            return Err(no_webhook(name));
        }
        self.txn.delete(&key);
        self.count_row(tag::WEBHOOKS, false);
        self.meta.version += 1;
        effects.push(Effect::DefinitionsChanged);
        Ok(Reply::Version(self.meta.version))
    }

    fn check_webhooks(&self, project: &Name) -> Result<(), Refusal> {
        let all: u64 = self.read(&table::key(tag::WEBHOOKS, &[])).unwrap_or(0);
        let prefix = table::webhooks(tag::WEBHOOK, project);
        let mut own = 0;
        row::walk(self.rows(), &prefix, &prefix, &mut |_, _| {
            own += 1;
            true
        });
        for (count, max, of) in
            [(own, limits::WEBHOOKS_OF_PROJECT_MAX, "project"), (all, limits::WEBHOOKS_MAX, "cluster")]
        {
            if count >= max {
                let detail = format!("the {of} has {count} webhooks, and no more may be made");
                return Err(Refusal::retry_after(Code::RateLimited, detail, 60_000));
            }
        }
        Ok(())
    }

    /// A partition keeps the newest version that it was told.
    pub(super) fn set_webhook(&mut self, new: Subscription) -> Reply {
        let key = table::webhook(tag::SUBSCRIPTION, &new.project, &new.name);
        match self.read::<Subscription>(&key) {
            Some(old) if old.version >= new.version => return Reply::Done,
            Some(_) => {}
            None => self.count_row(tag::SUBSCRIPTIONS, true),
        }
        self.put(key, &new);
        self.hooks = Hooks::default();
        Reply::Done
    }

    /// Forgets a webhook that was deleted; deliveries that wait are for their worker to drop.
    pub(super) fn forget_webhook(&mut self, project: &Name, name: &Name, version: u64) -> Reply {
        let key = table::webhook(tag::SUBSCRIPTION, project, name);
        if self.read::<Subscription>(&key).is_some_and(|old| old.version <= version) {
            self.txn.delete(&key);
            self.count_row(tag::SUBSCRIPTIONS, false);
            self.hooks = Hooks::default();
        }
        Reply::Done
    }

    /// Whether anybody, webhook or watcher, may ask for what happens.
    pub(crate) fn is_followed(&mut self) -> bool {
        self.happened.is_some() || self.has_hooks()
    }

    fn has_hooks(&mut self) -> bool {
        if let Some(any) = self.hooks.any {
            return any;
        }
        let any = self.read::<u64>(&table::key(tag::SUBSCRIPTIONS, &[])).is_some_and(|count| count > 0);
        self.hooks.any = Some(any);
        any
    }

    /// Makes room for so many, since a list that grows copies those before.
    pub(super) fn expect_events(&mut self, count: usize) {
        if let Some(all) = &mut self.happened {
            all.reserve(count);
        }
    }

    /// Notes what happened for those who watch, and for the webhooks that ask for it.
    pub(crate) fn note(&mut self, happened: Happened) {
        // A delivery that told of deliveries would have no end.
        if self.has_hooks() && !happened.queue().is_some_and(webhook::is_queue) {
            self.hook(&happened);
        }
        if let Some(all) = &mut self.happened {
            all.push(happened);
        }
    }

    fn hook(&mut self, happened: &Happened) {
        let project = happened.project();
        for subscription in self.subscriptions(project).iter().filter(|one| one.wants(happened)) {
            let (webhook, version) = (subscription.name.clone(), subscription.version);
            let notice = Notice { webhook: webhook.clone(), version, happened: happened.clone() };
            // Nothing in a notice fails to be JSON.
            let Ok(payload) = serde_json::to_vec(&notice) else { continue };
            self.hooks.due.push((project.clone(), webhook, payload.into()));
        }
    }

    fn subscriptions(&mut self, project: &Name) -> Arc<[Subscription]> {
        if let Some(known) = self.hooks.of.get(project) {
            return known.clone();
        }
        let prefix = table::webhooks(tag::SUBSCRIPTION, project);
        let mut found: Vec<Subscription> = Vec::new();
        row::walk(self.rows(), &prefix, &prefix, &mut |key, value| {
            let subscription = row::parse::<Subscription>(self.rows(), key, value);
            found.extend(subscription.filter(|one| one.project == *project));
            true
        });
        let found: Arc<[Subscription]> = found.into();
        self.hooks.of.insert(project.clone(), found.clone());
        found
    }

    /// Makes the deliveries of what the command did. Beyond the bound of one webhook they are dropped,
    /// and the leader says so.
    pub(super) fn make_deliveries(&mut self) {
        let mut dropped = 0;
        for (project, webhook, payload) in std::mem::take(&mut self.hooks.due) {
            let waiting: u64 = self.read(&table::webhook(tag::DELIVERIES, &project, &webhook)).unwrap_or(0);
            if waiting >= limits::DELIVERIES_MAX {
                dropped += 1;
                continue;
            }
            let Ok(queue) = Name::parse("queue", webhook::QUEUE) else { continue };
            let job = NewJob {
                // A lane of its own for each webhook: a slow receiver pays for the time that it takes.
                fairness_key: Some(lane(&project, &webhook)),
                concurrency_key: Some(webhook.as_str().to_owned()),
                max_attempts: (self.rules >= rules::TWO_SECRETS).then_some(webhook::ATTEMPTS),
                ..NewJob::new(queue, project, Payload { json: true, bytes: payload })
            };
            self.take_in(job);
        }
        if dropped > 0 {
            self.noted.push(Effect::DeliveriesDropped(dropped));
        }
    }

    /// Counts the deliveries of a webhook that are not over.
    pub(crate) fn count_delivery(&mut self, old: Option<&Job>, new: Option<&Job>) {
        let waits = |job: Option<&Job>| job.is_some_and(|job| !job.state.is_final());
        let (was, is) = (waits(old), waits(new));
        let Some(job) = new.or(old).filter(|job| was != is && webhook::is_queue(&job.queue)) else { return };
        let Some(name) = &job.concurrency_key else { return };
        let key = table::webhook_text(tag::DELIVERIES, &job.project, name);
        let mut count: u64 = self.read(&key).unwrap_or(0);
        row::step(&mut count, is);
        if count == 0 {
            self.txn.delete(&key);
        } else {
            self.put(key, &count);
        }
    }

    pub(super) fn count_row(&mut self, tag: u8, up: bool) {
        let key = table::key(tag, &[]);
        let mut count: u64 = self.read(&key).unwrap_or(0);
        row::step(&mut count, up);
        self.put(key, &count);
    }
}

fn lane(project: &Name, webhook: &Name) -> String {
    table::h16(&[project.as_str(), webhook.as_str()]).iter().map(|byte| format!("{byte:02x}")).collect()
}

fn no_webhook(name: &Name) -> Refusal {
    Refusal::new(Code::NotFound, format!("there is no webhook {name}"))
}

#[cfg(test)]
mod tests;

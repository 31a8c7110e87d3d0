//! Journals and waits of runs.

use bravo_model::run::{Journal, Park};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use super::raw::{self, RawJson};
use crate::convert::leases::Item;
use crate::convert::{At, Trust, runs};
use crate::proto::journal_entry::What;
use crate::proto::wait::{End, On};
use crate::{Refusal, Timestamp, proto};

/// Writes down what runs have done, and prolongs their leases.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct JournalBody {
    /// Up to 1,000.
    pub journals: Vec<JournalItem>,
}

/// Entries for the journal of one run.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct JournalItem {
    /// The job.
    pub id: String,
    /// The lease.
    pub lease_token: u64,
    /// How long the lease lasts from now; its own length if absent.
    #[serde(default)]
    pub lease_ms: Option<u64>,
    /// In order. The first entry of a key counts.
    pub entries: Vec<NewEntry>,
}

/// Something that a run has done. Of its result one field at most; null was given if none is there.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
pub struct NewEntry {
    /// What the worker knows it by: 1 to 500 bytes.
    pub key: String,
    /// How long it took.
    pub took_ms: Option<u32>,
    /// What it gave: JSON up to 256 KiB.
    pub value: Option<RawJson>,
    /// It failed for good: any JSON.
    pub error: Option<RawJson>,
    /// What it gave is kept as an artifact of the run's project.
    pub artifact: Option<KeptValue>,
    /// It began; its end takes the place of this entry.
    pub began: bool,
}

/// A version of an artifact.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct KeptValue {
    /// Its path.
    pub path: String,
    /// Which version.
    pub version: u32,
}

impl JournalBody {
    /// The items, checked; answer them with [`RunsAnswer::new`] over [`Self::ids`].
    pub fn into_model(self) -> Result<Vec<Item<Journal>>, Refusal> {
        let message = |(index, item): (usize, JournalItem)| {
            let at = At::Item("journals", index);
            let entries =
                item.entries.into_iter().map(|entry| entry.into_message(at)).collect::<Result<_, Refusal>>()?;
            Ok(proto::Journal { id: item.id, lease_token: item.lease_token, lease_ms: item.lease_ms, entries })
        };
        runs::journals_of(
            self.journals.into_iter().enumerate().map(message).collect::<Result<_, Refusal>>()?,
            Trust::Parsed,
        )
    }

    /// The items' job ids, in order, as they were written.
    pub fn ids(&self) -> Vec<String> {
        self.journals.iter().map(|item| item.id.clone()).collect()
    }
}

impl NewEntry {
    fn into_message(self, at: At) -> Result<proto::JournalEntry, Refusal> {
        let mut told = [
            self.value.map(|value| What::Value(proto::Payload { data: value.0, json: true })),
            self.error.map(|error| What::Error(error.0)),
            self.artifact.map(|KeptValue { path, version }| What::Artifact(proto::KeptValue { path, version })),
            self.began.then_some(What::Began(true)),
        ]
        .into_iter()
        .flatten();
        let what = told.next();
        if told.next().is_some() {
            return Err(at.invalid("entries", "an entry has one of value, error, artifact and began"));
        }
        Ok(proto::JournalEntry { key: self.key, took_ms: self.took_ms, what, ..proto::JournalEntry::default() })
    }
}

/// Gives leases back until something is there that the runs wait for.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ParkBody {
    /// Up to 1,000.
    pub parks: Vec<ParkItem>,
}

/// A run that waits.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ParkItem {
    /// The job.
    pub id: String,
    /// The lease.
    pub lease_token: u64,
    /// All that the run waits for now: 1 to 1,000. What it waited for before and does not name is forgotten.
    pub waits: Vec<WaitBody>,
    /// Cancelled while it waits, the run has a worker once more.
    #[serde(default)]
    pub cleans_up: bool,
    /// The code knows that the run is cancelled, and waits all the same.
    #[serde(default)]
    pub cancel_known: bool,
}

/// Something that a run waits for: a signal, a child, or else a time.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
pub struct WaitBody {
    /// The entry that it will leave: 1 to 500 bytes.
    pub key: String,
    /// A signal of this name.
    pub signal: Option<String>,
    /// The end of the child with the same key.
    pub child: bool,
    /// Not for longer than to this time.
    pub until: Option<Timestamp>,
    /// Not for longer than this, from the first time that the run waits for the key.
    pub delay_ms: Option<u64>,
    /// A person is to send the signal.
    pub question: Option<QuestionBody>,
}

/// What a person is asked.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
pub struct QuestionBody {
    /// In a line.
    pub title: Option<String>,
    /// What the answer depends on: any JSON.
    pub data: Option<RawJson>,
    /// What the answer must be: a JSON schema.
    pub schema: Option<RawJson>,
}

impl ParkBody {
    /// The items, checked; answer them with [`RunsAnswer::new`] over [`Self::ids`].
    pub fn into_model(self) -> Result<Vec<Item<Park>>, Refusal> {
        let message = |(index, item): (usize, ParkItem)| {
            let at = At::Item("parks", index);
            let waits = item.waits.into_iter().map(|wait| wait.into_message(at)).collect::<Result<_, Refusal>>()?;
            let ParkItem { id, lease_token, cleans_up, cancel_known, .. } = item;
            Ok(proto::Park { id, lease_token, waits, cleans_up, cancel_known })
        };
        runs::parks_of(self.parks.into_iter().enumerate().map(message).collect::<Result<_, Refusal>>()?, Trust::Parsed)
    }

    /// The items' job ids, in order, as they were written.
    pub fn ids(&self) -> Vec<String> {
        self.parks.iter().map(|item| item.id.clone()).collect()
    }
}

impl WaitBody {
    fn into_message(self, at: At) -> Result<proto::Wait, Refusal> {
        let on = match (self.signal, self.child) {
            (Some(_), true) => return Err(at.invalid("waits", "a wait is for a signal or for a child")),
            (Some(name), false) => Some(On::Signal(name)),
            (None, true) => Some(On::Child(true)),
            (None, false) => None,
        };
        let end = match (self.until, self.delay_ms) {
            (Some(_), Some(_)) => return Err(at.invalid("waits", "a wait has until or delay_ms")),
            (Some(time), None) => Some(End::UntilMs(time.0)),
            (None, Some(ms)) => Some(End::DelayMs(ms)),
            (None, None) => None,
        };
        let text = |json: Option<RawJson>| json.map(|json| json.0).unwrap_or_default();
        let question = self.question.map(|question| proto::Question {
            title: question.title.unwrap_or_default(),
            data: text(question.data),
            schema: text(question.schema),
        });
        Ok(proto::Wait { key: self.key, on, end, question })
    }
}

/// The answer to a journal or park: one per item, in order.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RunsAnswer {
    /// What became of each.
    pub results: Vec<RunAnswer>,
}

/// What became of one journal or park.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RunAnswer {
    /// The job, as it was written.
    pub id: String,
    /// It was done.
    pub ok: bool,
    /// Why it was not done; null if it was.
    pub code: Option<String>,
    /// The lease is given back.
    pub parked: bool,
    /// A caller wants the run cancelled.
    pub cancel_requested: bool,
    /// When the lease now ends.
    pub lease_expires_at: Option<Timestamp>,
    /// Of a journal those that were there already, of a park those that meet its waits: as many as fit into 512 KiB.
    pub entries: Vec<EntryAnswer>,
}

impl RunsAnswer {
    /// Puts the ids of the items to the results.
    pub fn new(ids: Vec<String>, results: Vec<proto::RunResult>) -> Self {
        let item = |(id, result): (String, proto::RunResult)| {
            let code = Some(result.code).filter(|code| !code.is_empty());
            RunAnswer {
                id,
                ok: code.is_none(),
                code,
                parked: result.parked,
                cancel_requested: result.cancel_requested,
                lease_expires_at: result.lease_expires_at_ms.map(Timestamp),
                entries: result.entries.into_iter().map(EntryAnswer::from).collect(),
            }
        };
        Self { results: ids.into_iter().zip(results).map(item).collect() }
    }
}

/// Something that a run has done, or that came to it. It has one of the fields from `value` on.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct EntryAnswer {
    /// Its place in the journal, from 1.
    pub number: u32,
    /// What the worker knows it by.
    pub key: String,
    /// When it was written.
    pub at: Timestamp,
    /// The lease under which it was written; 0: no worker wrote it.
    pub lease_token: u64,
    /// How long it took, as the worker says.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub took_ms: Option<u32>,
    /// It gave this: JSON.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value: Option<RawJson>,
    /// It gave this: bytes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value_base64: Option<String>,
    /// It failed for good.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<RawJson>,
    /// What it gave is kept there.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub artifact: Option<KeptValue>,
    /// It began, and nobody knows whether it was done.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub began: bool,
    /// What was waited for did not come in time.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub timed_out: bool,
}

impl From<proto::JournalEntry> for EntryAnswer {
    fn from(entry: proto::JournalEntry) -> Self {
        let mut answer = Self {
            number: entry.number,
            key: entry.key,
            at: Timestamp(entry.at_ms),
            lease_token: entry.lease_token,
            took_ms: entry.took_ms,
            value: None,
            value_base64: None,
            error: None,
            artifact: None,
            began: false,
            timed_out: false,
        };
        match entry.what {
            Some(What::Value(payload)) => (answer.value, answer.value_base64) = raw::split(Some(payload)),
            Some(What::Error(text)) => answer.error = Some(RawJson(text)),
            Some(What::Artifact(proto::KeptValue { path, version })) => {
                answer.artifact = Some(KeptValue { path, version });
            }
            Some(What::Began(began)) => answer.began = began,
            Some(What::TimedOut(timed_out)) => answer.timed_out = timed_out,
            None => answer.value = Some(RawJson(Bytes::from_static(b"null"))),
        }
        answer
    }
}

/// A part of a journal.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct JournalAnswer {
    /// In order.
    pub entries: Vec<EntryAnswer>,
    /// The number to read on after; null: these were the last.
    pub next: Option<u32>,
}

impl From<proto::JournalPart> for JournalAnswer {
    fn from(part: proto::JournalPart) -> Self {
        Self { entries: part.entries.into_iter().map(EntryAnswer::from).collect(), next: part.next }
    }
}

/// The query of `GET /api/v1/jobs/{id}/journal`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, IntoParams)]
#[serde(deny_unknown_fields, default)]
#[into_params(parameter_in = Query)]
pub struct JournalQuery {
    /// Entries after this number.
    pub after: Option<u32>,
}

/// Where a run begins anew; nothing: it goes on with the journal that it has.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
pub struct RetryBody {
    /// The key of the first entry that is forgotten; all later ones go with it.
    pub from: Option<String>,
}

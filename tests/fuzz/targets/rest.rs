//! Bodies of REST calls, from their JSON to what the model takes.

use std::fmt::Debug;

use bravo_api::json::{self, Put};
use bravo_api::{Code, Refusal, convert};
use bravo_model::{Command, Envelope, JobId, Name};
use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;

const JOB: JobId = JobId { partition: 0, seq: 1 };

type Call = fn(&[u8]) -> Result<(), Refusal>;

/// A corpus names these by their places, so new ones go last.
const CALLS: [Call; 27] = [
    |body| post::<json::EnqueueBody>(body)?.into_model().map(Command::Enqueue).map(replicated),
    |body| post::<json::LeaseBody>(body)?.into_model("queue".into()).map(drop),
    |body| post::<json::AckBody>(body)?.into_model().map(drop),
    |body| post::<json::NackBody>(body)?.into_model().map(drop),
    |body| post::<json::ExtendBody>(body)?.into_model().map(drop),
    |body| post::<json::JournalBody>(body)?.into_model().map(drop),
    |body| post::<json::ParkBody>(body)?.into_model().map(drop),
    |body| post::<json::ChildrenBody>(body)?.into_model(JOB).map(stored),
    |body| post::<json::ChildWorkflowBody>(body).map(|body| drop(body.into_message(JOB))),
    |body| post::<json::EmitBody>(body)?.into_events(JOB).map(drop),
    |body| post::<json::StartWorkflowBody>(body).map(|body| drop(body.into_message())),
    |body| post::<json::AddTasksBody>(body).map(drop),
    |body| post::<json::RetryWorkflowBody>(body).map(drop),
    |body| convert::search::bulk(post::<json::BulkBody>(body)?.into()).map(drop),
    |body| post::<json::BackfillBody>(body).map(drop),
    |body| post::<json::KeyBody>(body).map(drop),
    |body| post::<json::PlacementBody>(body).map(drop),
    |body| post::<json::AddMemberBody>(body).map(drop),
    |body| post::<json::TransferBody>(body).map(drop),
    |body| {
        let history = post::<json::ScalingHistoryBody>(body)?.into_message("agent".into()).history;
        convert::scaling::history(history.unwrap_or_default()).map(drop)
    },
    |body| put::<json::QueueConfigBody>(body)?.into_model().map(stored),
    |body| put::<json::LifecycleBody>(body)?.into_rules().map(stored),
    |body| {
        put::<json::QuotaBody>(body).and_then(|quota| Ok(quota.into_model(Name::parse("project", "shop")?))).map(stored)
    },
    |body| put::<json::ScheduleBody>(body)?.into_message("nightly".into()).map(drop),
    |body| {
        let policy = put::<json::ScalingBody>(body)?.into_message("agent".into()).policy;
        convert::scaling::policy(policy.unwrap_or_default()).map(stored)
    },
    |body| {
        let request = put::<json::ScalingEventBody>(body)?.into_message("agent".into(), "sale".into());
        convert::scaling_events::announcement(&request).map(stored)
    },
    |body| {
        let request = put::<json::WebhookBody>(body)?.into_message("hook".into(), None)?;
        convert::webhooks::put(request, Bytes::from_static(&[7; 32])).map(stored)
    },
];

/// The first byte picks the call. What is accepted is JSON and can be replicated, and no refusal blames the node.
pub(super) fn body(input: &[u8]) -> bool {
    let Some((call, body)) = input.split_first() else { return false };
    let answer = CALLS.get(usize::from(*call)).map(|call| call(body));
    answer.is_some_and(|answer| answer.inspect_err(|refusal| assert_ne!(refusal.code, Code::Internal)).is_ok())
}

fn post<T: DeserializeOwned>(body: &[u8]) -> Result<T, Refusal> {
    json::parse(body).inspect(|_| is_json(body))
}

fn put<T: Put>(body: &[u8]) -> Result<T, Refusal> {
    json::parse_put(body).inspect(|_| is_json(body))
}

fn is_json(body: &[u8]) {
    assert!(body.trim_ascii().is_empty() || serde_json::from_slice::<serde::de::IgnoredAny>(body).is_ok());
}

fn replicated(command: Command) {
    let envelope = Envelope::plain(command);
    if let Some(short) = envelope.encode_short(bravo_model::rules::NEWEST) {
        assert_eq!(Envelope::decode(&short).as_ref(), Some(&envelope));
    }
    assert_eq!(Envelope::decode(&envelope.encode()), Some(envelope));
}

/// A replica that cannot read what its leader accepted would end.
pub(super) fn stored<T: Serialize + DeserializeOwned + PartialEq + Debug>(value: T) {
    assert_eq!(postcard::from_bytes(&postcard::to_vec(&value).unwrap()), Ok(value));
}

//! The key table: what is stored, under which key, for how long.
//!
//! Numbers in keys are big-endian, so that the front of a table is always the next thing to do.
//! `#q` is a queue's number (u32), `h16` the first 16 bytes of BLAKE3 over the strings that it
//! stands for. Two strings with one `h16` would take 2^64 hashes to find on purpose, so the strings
//! themselves are not compared. Values are postcard. A tag is never used again for something else.
//!
//! | tag | key | value | lives |
//! |---|---|---|---|
//! | 01 META | - | [`Meta`]: clock, counters | for ever |
//! | 02 NUMBER | h16(queue) | `u32` the queue's number here | as the queue |
//! | 03 QUEUE | #q | [`QueueDefinition`], version 0 if nobody defined it | until forgotten |
//! | 07 DELETED | #q | `u64` jobs that had arrived ([`Flow`]) when it was deleted with finished jobs in it | as the queue |
//! | 08 LOANS | #q | [`Loans`]: leases of other partitions that count here | as the queue |
//! | 05 LAST_WORKFLOW | - | `u64` the last workflow's seq | for ever |
//! | 04 STATS | #q | [`Stats`]: counts, token bucket, lane 0 | as the queue |
//! | 10 JOB | seq | [`Job`] | until purged or retention ends |
//! | 11 PAYLOAD | seq | [`crate::Payload`], never rewritten | as the job |
//! | 12 RESULT | seq | [`crate::Payload`] | as the job |
//! | 15 FAILED | seq | [`FailedAttempt`]s, and the hashes of the progress that there was | as the job, once an attempt failed |
//! | 14 SHARED | seq | - | as the job, once another call was answered with it |
//! | 13 STATE | #q state seq | - | as the job is in that state |
//! | 16 JOB_ATTRIBUTE | h16(name, value) seq | - | as the job, if it came by rules 5 |
//! | 17 BULK | seq | [`Mandate`](crate::bulk::Mandate) | as the job |
//! | 18 MARKS | seq / 1,024 | not postcard: two bytes of h16(project) for each seq, less repeats at the end | while MARKED has the stretch |
//! | 19 MARKED | seq / 1,024 | `u32` how many jobs with a mark the stretch has | while it has any |
//! | 0d FIRST_MARKED | - | `u64` the seq of the first job with a mark | for ever, from rules 15 on |
//! | 20 READY | #q 9-priority lane(u64) slot ready_seq | `u64` seq | while the job is [`Place::Open`], or the first of an open chain |
//! | 21 PARKED | #q h16(project, key) 9-priority ready_seq | `u64` seq | while it is [`Place::Parked`], or the first of a parked chain |
//! | 22 SLOT | #q h16(project, key) | [`Slot`] | while jobs of the key are leased, parked or returned |
//! | 23 TURN | #q h16(project, key) seq | - | from enqueue until the job is final |
//! | 24 HEAD | #q h16(project, key) | `u64` seq whose turn it is | while the key has jobs |
//! | 25 LANE | #q lane | [`Lane`] | until idle and not ahead |
//! | 26 NEXT | #q 9-priority class vtime lane | - | while the lane has open jobs of that priority |
//! | 27 IDLE | #q class vtime lane | - | while the lane is kept only since it is ahead |
//! | 28 OWN | #q 9-priority half of h16(project) vtime lane | - | as NEXT, for those who ask for one project's jobs |
//! | 29 KEY_BACKLOG | #q 12 of h16(project, key) 9-priority !class, or lane before rules 18 | `u64` open jobs of the concurrency key, of a sample | while it has any, from rules 16 on |
//! | 2a CHAIN | #q 14 of a hash of key and lane, priority, slot | how many they are, the first, and their lane unless they are parked | while it has jobs, from rules 17 on |
//! | 2b CHAINED | the same, and ready_seq | `u64` seq | while the job is [`Place::Chained`] |
//! | 30 DUE | time 01 seq | from rules 14 on whose it is, unless the job is leased | one per job that time will change |
//! | 30 DUE | time 02 #q h16(project, key) | - | as the unique window |
//! | 30 DUE | time 03 idempotency key | - | as the kept answer |
//! | 0c OVERTAKING | - | how long ticks are behind, where their second reader is, and whom it passes | while they are, from rules 13 on |
//! | 40 UNIQUE | #q h16(project, key) | [`Unique`] | until the job is final, or its window ends |
//! | 43 RELEASED | #q h16(project, key) | what ended for the key, and UNIQUE does not show yet | until the sweep comes by |
//! | 0b UNIQUES | - | how many rows both have, and where that sweep is | for ever, from rules 10 on |
//! | 41 KEPT | idempotency key | [`Kept`], or the time under which ANSWER has it | `kept_ms` |
//! | 42 ANSWER | time idempotency key | a long [`Kept`] | as its key, if it came by rules 7 |
//! | 30 DUE | time 04 wf | from rules 15 on whose it is | the workflow's deadline, then its removal |
//! | 30 DUE | time 05 wf task item | likewise | a task's timer or timeout, or that it is to begin |
//! | 30 DUE | time 06 h16(schedule) | - | the schedule's next tick, or a look at what waits |
//! | 56 SCHEDULE | h16(name) | [`ScheduleRow`] | until deleted |
//! | 57 SCHEDULE_TARGET | h16(name) | [`Target`] and the text it came from | as the schedule |
//! | 58 SCHEDULES | - | `u64` how many there are | for ever |
//! | 59 TICKS_WANTED | h16(schedule) | - | while its leader is to work out more ticks |
//! | 5a SCHEDULE_RUN | h16(schedule) newest-first(its number among the runs) | [`Started`](crate::schedule::Started) | as the schedule, until too many came after it |
//! | 60 WORKFLOW | wf | [`Workflow`] | until removed, with all its rows |
//! | 61 INPUT | wf | JSON text | as the workflow |
//! | 62 SPEC | wf task | [`NewTask`], never rewritten | as the workflow |
//! | 63 TASK | wf task item | [`Task`] | as the workflow; of an item from when it begins |
//! | 64 TASK_BY_ID | wf h16(id) | `u32` task | as the workflow |
//! | 65 EDGE | wf task dependent | - | as the workflow |
//! | 66 TASK_OF_JOB | seq | [`TaskRef`] | until the job ends |
//! | 67 ITEM | wf task item | JSON text | as the workflow |
//! | 68 OUTPUT | wf task item | JSON text: the result | as the workflow; of an item until the list is made |
//! | 69 SIGNAL | wf h16(name) n | JSON text | until a task takes it |
//! | 6a WAITS | wf h16(name) task | - | while the task waits for the signal |
//! | 6b EVENT | wf n | [`Event`] | as the workflow |
//! | 6c HELD | wf task item | - | while it could begin and may not |
//! | 6d RUNNING | wf task item | - | while it is under way |
//! | 6e UNDO | wf last-first | `u32` task | until it was undone |
//! | 6f PACKED | wf | all rows from 61 INPUT to 6e UNDO, see `workflow::packed` | instead of them when the workflow is over |
//! | 70 BY_STATUS | status newest-first(wf) | - | as a workflow that is no other's part has the status |
//! | 71 BY_PROJECT | h16(project) status newest-first(wf) | - | likewise |
//! | 72 BY_TEMPLATE | h16(template) status newest-first(wf) | - | likewise |
//! | 73 UNPREPARED | wf task item | JSON text: a sub-workflow's input | until its template has said what it makes of it |
//! | 74 WORKFLOW_METADATA | wf | JSON text | as the workflow, if it has any |
//! | 75 WORKFLOW_ATTRIBUTE | h16(name, value) wf | - | as its metadata |
//! | 76 APPROVAL | 0(u64) wf task, and half of h16(project) wf task | - | as an approval's row of WAITS, from FIRST_APPROVAL on |
//! | 77 LAGGING | wf | - | until the sub-workflow is paused, resumed or stopped as the one above was; from rules 21 on |
//! | 30 DUE | time 0c | - | while LAGGING has rows |
//! | 0e FIRST_APPROVAL | - | `u64` the first workflow that was made by rules 16 | for ever |
//! | 50 NODE | id | [`crate::command::NodeRecord`] | meta group; until deleted |
//! | 51 CLUSTER | - | its number | meta group; for ever |
//! | 52 DEFINITION | h16(queue) | [`QueueDefinition`] | meta group; until deleted |
//! | 53 TEMPLATE | h16(template) | [`Template`] | meta group; a deleted one until too many are remembered |
//! | 54 TEMPLATE_VERSION | h16(template) version(u32) | [`TemplateVersion`] | meta group; until too many came after it |
//! | 55 TEMPLATES | - | [`Templates`] | meta group; for ever |
//! | 30 DUE | time 07 h16(project, path) | - | versions are to be swept, or a deleted artifact's number forgotten |
//! | 80 ARTIFACT | h16(project, path) | [`Artifact`] | a deleted one until no cache shows its versions |
//! | 81 ARTIFACT_VERSION | h16(project, path) version(u32) | [`ArtifactVersion`] | until too many came after it; then until swept |
//! | 82 ARTIFACT_LIST | 14 of h16(project) h16(project, path) | the path | while the artifact is there |
//! | 83 CHUNK_REFS | 30 of the hash | [`ChunkRefs`] | while a version has the chunk |
//! | 84 ARTIFACTS | h16(project) | `u64` how many are there | while there are any |
//! | 85 ARTIFACT_NUMBERS | - | `u64` how many rows ARTIFACT has | while it has any |
//! | 86 WEBHOOK | 14 of h16(project) h16(project, name) | [`Webhook`] | meta group; until deleted |
//! | 87 WEBHOOKS | - | `u64` how many there are | meta group; for ever |
//! | 88 SUBSCRIPTION | 14 of h16(project) h16(project, name) | [`Subscription`] | until forgotten |
//! | 89 SUBSCRIPTIONS | - | `u64` how many there are | for ever |
//! | 8a DELIVERIES | 14 of h16(project) h16(project, webhook) | `u64` how many are not over | while there are any |
//! | 30 DUE | time 08 h16(project, path) version(u32) | - | a version is to be looked at for its age |
//! | 30 DUE | time 09 h16(project) | - | while the project's versions are looked at, since its rules changed |
//! | 8b LIFECYCLE | h16(project) | [`Lifecycle`] | meta group, and pushed to each partition; until deleted |
//! | 8c LIFECYCLES | - | `u64` how many there are | meta group; for ever |
//! | 8d LIFE | h16(project, path) version(u32) | [`Life`] | as the version, where a rule counts or it was moved |
//! | 8e MOVE | h16(project, path) version(u32) | [`Class`] to be moved to | until it is there |
//! | 8f REVIEW | h16(project) | h16 of the last artifact that was looked at | as its DUE row |
//! | 90 CODED | 30 of [`Coded::id`](crate::artifact::Coded::id) | [`CodedRefs`] | while a version keeps the chunk in these shards |
//! | 91 SHARD_REFS | 30 of the hash | `u64` in how many places of CODED rows it stands | while it is in any |
//! | 92 API_KEY | h16(id) | [`ApiKey`] | meta group; until deleted |
//! | 93 API_KEYS | - | `u64` how many there are | meta group; for ever |
//! | 96 FLOW | #q | [`Flow`]: what has gone through the queue | as the queue |
//! | 97 QUOTA | h16(project) | [`Quota`] | meta group; until deleted |
//! | 98 QUOTAS | - | `u64` how many there are | meta group; for ever |
//! | 99 USAGE | h16(project) | [`Usage`]: what it has here | while it has any |
//! | 94 AUDIT | seq | [`audit::Entry`] | meta group; while it is one of the newest |
//! | 95 AUDIT_HEAD | - | [`audit::Head`] | meta group; for ever |
//! | b0 RUN | seq | [`Run`](crate::run::Run) | as the job, from its first entry, wait, signal or child on |
//! | b1 JOURNAL | seq h16(key) | [`Entry`](crate::run::Entry) | as the job, or until it is forgotten |
//! | b2 WAIT | seq h16(key) | [`Wait`](crate::run::Wait) | until it is met, or the run waits for other things |
//! | b3 TOLD | seq h16(signal) n(u32) | [`Signal`](crate::run::Signal) | until a wait takes it |
//! | b4 ASKED | seq h16(signal) | the key of the wait that asked last | as the job, or until a wait without a question |
//! | b5 CHILD | seq h16(key) | [`Child`](crate::run::Child) | as the parent |
//! | b6 PARENT | seq | [`Parent`](crate::run::Parent) | until the child is over |
//! | b7 QUESTION | half of h16(project) time seq wait(u32) | h16(key) | as its wait |
//! | b8 RUNS | - | `u64` rows of RUN | for ever |
//! | b9 WORKFLOW_PARENT | the workflow's seq | [`Parent`](crate::run::Parent) | until the workflow is over |
//! | ba LINK_SECRET | - | [`LinkSecret`](crate::run::LinkSecret) | meta group; for ever, from the first link on |
//! | 30 DUE | time 0a seq | from rules 15 on whose it is | the first end of what a parked run waits for |
//! | 30 DUE | time 0b seq | - | while a cancelled run has children to be cancelled |
//! | 06 RESTORED | - | [`Restored`] | from when the group is filled from a backup |
//! | 09 RULES | - | [`Rules`] | from when they are raised above the first |
//! | 0a PAUSED | - | - | while nothing is delivered or becomes due |
//! | a0 SCALING | h16(agent type) | [`ScalingPolicy`] | meta group; until deleted |
//! | a1 SCALINGS | - | `u64` how many there are | meta group; for ever |
//! | a2 SCALING_MEMORY | h16(agent type) | [`ScalingMemory`] | meta group; until forgotten |
//! | a3 SCALING_MEMORIES | - | `u64` how many there are | meta group; for ever |
//! | a4 SCALING_EVENT | 14 of h16(agent type) h16(agent type, name) | [`ScalingEvent`](crate::scaling_event::ScalingEvent) | meta group; until withdrawn, or 30 days after its end |
//! | a5 PLACEMENT | - | [`RuleSet`](crate::placement::RuleSet) | meta group; while there are rules |
//!
//! [`ApiKey`]: crate::key::ApiKey
//! [`Artifact`]: crate::artifact::Artifact
//! [`ArtifactVersion`]: crate::artifact::ArtifactVersion
//! [`ChunkRefs`]: crate::artifact::ChunkRefs
//! [`Class`]: crate::lifecycle::Class
//! [`CodedRefs`]: crate::artifact::CodedRefs
//! [`Event`]: crate::workflow::Event
//! [`FailedAttempt`]: crate::job::FailedAttempt
//! [`Flow`]: crate::row::Flow
//! [`Job`]: crate::job::Job
//! [`Kept`]: crate::row::Kept
//! [`Lane`]: crate::row::Lane
//! [`Life`]: crate::lifecycle::Life
//! [`Lifecycle`]: crate::lifecycle::Lifecycle
//! [`Loans`]: crate::row::Loans
//! [`Meta`]: crate::row::Meta
//! [`NewTask`]: crate::workflow::NewTask
//! [`Place::Chained`]: crate::job::Place::Chained
//! [`Place::Open`]: crate::job::Place::Open
//! [`Place::Parked`]: crate::job::Place::Parked
//! [`QueueDefinition`]: crate::command::QueueDefinition
//! [`Quota`]: crate::quota::Quota
//! [`Restored`]: crate::restore::Restored
//! [`Rules`]: crate::rules::Rules
//! [`ScalingMemory`]: crate::scaling::ScalingMemory
//! [`ScalingPolicy`]: crate::scaling::ScalingPolicy
//! [`ScheduleRow`]: crate::schedule::ScheduleRow
//! [`Slot`]: crate::row::Slot
//! [`Stats`]: crate::row::Stats
//! [`Subscription`]: crate::webhook::Subscription
//! [`Target`]: crate::schedule::Target
//! [`Task`]: crate::workflow::Task
//! [`TaskRef`]: crate::workflow::TaskRef
//! [`Template`]: crate::template::Template
//! [`TemplateVersion`]: crate::template::TemplateVersion
//! [`Templates`]: crate::template::Templates
//! [`Unique`]: crate::row::Unique
//! [`Usage`]: crate::quota::Usage
//! [`Webhook`]: crate::webhook::Webhook
//! [`Workflow`]: crate::workflow::Workflow
//! [`audit::Entry`]: crate::audit::Entry
//! [`audit::Head`]: crate::audit::Head

mod artifact;
mod job;
mod meta;
pub(crate) mod run;
mod workflow;

use crate::Time;
use crate::txn::Key;

pub(crate) use artifact::*;
pub use job::*;
pub use meta::*;
pub(crate) use workflow::*;

/// A hash that stands for strings in keys.
pub type H16 = [u8; 16];

/// First bytes of keys.
pub mod tag {
    #![allow(missing_docs)]
    pub const META: u8 = 0x01;
    pub const NUMBER: u8 = 0x02;
    pub const QUEUE: u8 = 0x03;
    pub const STATS: u8 = 0x04;
    pub const LAST_WORKFLOW: u8 = 0x05;
    pub const RESTORED: u8 = 0x06;
    pub const DELETED: u8 = 0x07;
    pub const LOANS: u8 = 0x08;
    pub const RULES: u8 = 0x09;
    pub const PAUSED: u8 = 0x0a;
    pub const UNIQUES: u8 = 0x0b;
    pub const OVERTAKING: u8 = 0x0c;
    pub const FIRST_MARKED: u8 = 0x0d;
    pub const FIRST_APPROVAL: u8 = 0x0e;
    pub const JOB: u8 = 0x10;
    pub const PAYLOAD: u8 = 0x11;
    pub const RESULT: u8 = 0x12;
    pub const STATE: u8 = 0x13;
    pub const SHARED: u8 = 0x14;
    pub const FAILED: u8 = 0x15;
    pub const JOB_ATTRIBUTE: u8 = 0x16;
    pub const BULK: u8 = 0x17;
    pub const MARKS: u8 = 0x18;
    pub const MARKED: u8 = 0x19;
    pub const READY: u8 = 0x20;
    pub const PARKED: u8 = 0x21;
    pub const SLOT: u8 = 0x22;
    pub const TURN: u8 = 0x23;
    pub const HEAD: u8 = 0x24;
    pub const LANE: u8 = 0x25;
    pub const NEXT: u8 = 0x26;
    pub const IDLE: u8 = 0x27;
    pub const OWN: u8 = 0x28;
    pub const KEY_BACKLOG: u8 = 0x29;
    pub const CHAIN: u8 = 0x2a;
    pub const CHAINED: u8 = 0x2b;
    pub const DUE: u8 = 0x30;
    pub const UNIQUE: u8 = 0x40;
    pub const KEPT: u8 = 0x41;
    pub const ANSWER: u8 = 0x42;
    pub const RELEASED: u8 = 0x43;
    pub const NODE: u8 = 0x50;
    pub const CLUSTER: u8 = 0x51;
    pub const DEFINITION: u8 = 0x52;
    pub const TEMPLATE: u8 = 0x53;
    pub const TEMPLATE_VERSION: u8 = 0x54;
    pub const TEMPLATES: u8 = 0x55;
    pub const SCHEDULE: u8 = 0x56;
    pub const SCHEDULE_TARGET: u8 = 0x57;
    pub const SCHEDULES: u8 = 0x58;
    pub const TICKS_WANTED: u8 = 0x59;
    pub const SCHEDULE_RUN: u8 = 0x5a;
    pub const WORKFLOW: u8 = 0x60;
    pub const INPUT: u8 = 0x61;
    pub const SPEC: u8 = 0x62;
    pub const TASK: u8 = 0x63;
    pub const TASK_BY_ID: u8 = 0x64;
    pub const EDGE: u8 = 0x65;
    pub const TASK_OF_JOB: u8 = 0x66;
    pub const ITEM: u8 = 0x67;
    pub const OUTPUT: u8 = 0x68;
    pub const SIGNAL: u8 = 0x69;
    pub const WAITS: u8 = 0x6a;
    pub const EVENT: u8 = 0x6b;
    pub const HELD: u8 = 0x6c;
    pub const RUNNING: u8 = 0x6d;
    pub const UNDO: u8 = 0x6e;
    pub const PACKED: u8 = 0x6f;
    pub const BY_STATUS: u8 = 0x70;
    pub const BY_PROJECT: u8 = 0x71;
    pub const BY_TEMPLATE: u8 = 0x72;
    pub const UNPREPARED: u8 = 0x73;
    pub const WORKFLOW_METADATA: u8 = 0x74;
    pub const WORKFLOW_ATTRIBUTE: u8 = 0x75;
    pub const APPROVAL: u8 = 0x76;
    pub const LAGGING: u8 = 0x77;
    pub const ARTIFACT: u8 = 0x80;
    pub const ARTIFACT_VERSION: u8 = 0x81;
    pub const ARTIFACT_LIST: u8 = 0x82;
    pub const CHUNK_REFS: u8 = 0x83;
    pub const ARTIFACTS: u8 = 0x84;
    pub const ARTIFACT_NUMBERS: u8 = 0x85;
    pub const WEBHOOK: u8 = 0x86;
    pub const WEBHOOKS: u8 = 0x87;
    pub const SUBSCRIPTION: u8 = 0x88;
    pub const SUBSCRIPTIONS: u8 = 0x89;
    pub const DELIVERIES: u8 = 0x8a;
    pub const LIFECYCLE: u8 = 0x8b;
    pub const LIFECYCLES: u8 = 0x8c;
    pub const LIFE: u8 = 0x8d;
    pub const MOVE: u8 = 0x8e;
    pub const REVIEW: u8 = 0x8f;
    pub const CODED: u8 = 0x90;
    pub const SHARD_REFS: u8 = 0x91;
    pub const API_KEY: u8 = 0x92;
    pub const API_KEYS: u8 = 0x93;
    pub const AUDIT: u8 = 0x94;
    pub const AUDIT_HEAD: u8 = 0x95;
    pub const FLOW: u8 = 0x96;
    pub const QUOTA: u8 = 0x97;
    pub const QUOTAS: u8 = 0x98;
    pub const USAGE: u8 = 0x99;
    pub const SCALING: u8 = 0xa0;
    pub const SCALINGS: u8 = 0xa1;
    pub const SCALING_MEMORY: u8 = 0xa2;
    pub const SCALING_MEMORIES: u8 = 0xa3;
    pub const SCALING_EVENT: u8 = 0xa4;
    pub const PLACEMENT: u8 = 0xa5;
    pub const RUN: u8 = 0xb0;
    pub const JOURNAL: u8 = 0xb1;
    pub const WAIT: u8 = 0xb2;
    pub const TOLD: u8 = 0xb3;
    pub const ASKED: u8 = 0xb4;
    pub const CHILD: u8 = 0xb5;
    pub const PARENT: u8 = 0xb6;
    pub const QUESTION: u8 = 0xb7;
    pub const RUNS: u8 = 0xb8;
    pub const WORKFLOW_PARENT: u8 = 0xb9;
    pub const LINK_SECRET: u8 = 0xba;
}

/// Kinds of due rows.
pub mod due {
    #![allow(missing_docs)]
    pub const JOB: u8 = 1;
    pub const UNIQUE: u8 = 2;
    pub const KEPT: u8 = 3;
    pub const WORKFLOW: u8 = 4;
    pub const TASK: u8 = 5;
    pub const SCHEDULE: u8 = 6;
    pub const ARTIFACT: u8 = 7;
    pub const LIFE: u8 = 8;
    pub const REVIEW: u8 = 9;
    pub const WAITS: u8 = 10;
    pub const CHILDREN: u8 = 11;
    pub const LAGGING: u8 = 12;
}

/// The hash of one string, or of a project and a key.
pub fn h16(parts: &[&str]) -> H16 {
    let mut hasher = blake3::Hasher::new();
    for part in parts {
        hasher.update(part.as_bytes());
        // No name holds a zero byte, so the parts cannot be cut elsewhere.
        hasher.update(&[0]);
    }
    let mut short = [0; 16];
    short.copy_from_slice(&hasher.finalize().as_bytes()[..16]);
    short
}

/// The hash of what a worker said of its progress.
pub(crate) fn hash_of(progress: &[u8]) -> H16 {
    h16(&[&String::from_utf8_lossy(progress)])
}

/// Half of the hash of strings, as a number; never 0.
pub(crate) fn half(parts: &[&str]) -> u64 {
    h16(parts).first_chunk().map_or(1, |half| u64::from_be_bytes(*half)).max(1)
}

/// A key of a tag and parts.
#[inline(always)] // The lengths of the parts are constants where it is called.
pub(crate) fn key(tag: u8, parts: &[&[u8]]) -> Key {
    let mut bytes = [0; Key::BYTES_MAX];
    bytes[0] = tag;
    let mut len = 1;
    for part in parts {
        let room = &mut bytes[len..];
        let fits = part.len().min(room.len());
        debug_assert_eq!(fits, part.len(), "a key layout outgrew Key::BYTES_MAX");
        room[..fits].copy_from_slice(&part[..fits]);
        len += fits;
    }
    Key::new(&bytes[..len])
}

/// The first key after all that begin with `prefix`.
pub(crate) fn after(prefix: &Key) -> Key {
    let mut bytes = [0; Key::BYTES_MAX];
    if let Some(last) = prefix.as_slice().iter().rposition(|byte| *byte < u8::MAX) {
        bytes[..=last].copy_from_slice(&prefix.as_slice()[..=last]);
        bytes[last] += 1;
        return Key::new(&bytes[..=last]);
    }
    Key::new(&[0xff; Key::BYTES_MAX])
}

/// The last eight bytes of a key, as a number (a seq, a lane).
pub fn last_u64(key: &Key) -> u64 {
    key.as_slice().last_chunk().map_or(0, |bytes| u64::from_be_bytes(*bytes))
}

/// META.
pub fn meta() -> Key {
    key(tag::META, &[])
}

/// RESTORED.
pub(crate) fn restored() -> Key {
    key(tag::RESTORED, &[])
}

/// RULES.
pub(crate) fn rules() -> Key {
    key(tag::RULES, &[])
}

/// PAUSED.
pub(crate) fn paused() -> Key {
    key(tag::PAUSED, &[])
}

/// A table whose key is one number: JOB, PAYLOAD, RESULT, FAILED, NODE, AUDIT.
pub fn by_seq(tag: u8, seq: u64) -> Key {
    key(tag, &[&seq.to_be_bytes()])
}

/// A table whose key is a hash: NUMBER, KEPT, DEFINITION.
pub fn by_hash(tag: u8, hash: &H16) -> Key {
    key(tag, &[hash])
}

/// ANSWER.
pub(crate) fn answer(until: Time, hash: &H16) -> Key {
    key(tag::ANSWER, &[&until.to_be_bytes(), hash])
}

/// DUE: what is due at a time.
pub fn due(at: Time, kind: u8, what: &[u8]) -> Key {
    key(tag::DUE, &[&at.to_be_bytes(), &[kind], what])
}

/// Time, kind and the rest of a DUE key.
pub(crate) fn split_due(key: &Key) -> Option<(Time, u8, &[u8])> {
    let (at, rest) = key.as_slice().get(1..)?.split_first_chunk::<8>()?;
    let (kind, what) = rest.split_first()?;
    Some((u64::from_be_bytes(*at), *kind, what))
}

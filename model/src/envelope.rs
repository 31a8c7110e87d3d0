//! A command on its way into the log: who sent it, under which key, and which rules it needs.
//!
//! Its first byte is the format. A format that comes later, or content that older rules would misread, is told by what stands
//! before all else, so that a leader can refuse it without decoding the rest.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::alike;
use crate::command::{Command, NewJob, UNIQUE_WHILE_KEPT};
use crate::encoding;
use crate::id::Name;
use crate::limits;
use crate::row;
use crate::rules;
use crate::schedule::Target;
use crate::workflow::NewTask;

/// One command with the circumstances it came under.
#[derive(Clone, Debug, PartialEq)]
pub struct Envelope {
    /// The project that the caller is bound to: what belongs to others is not there for it.
    pub scope: Option<Name>,
    /// Repeating a write under one key returns the first answer.
    pub idempotency: Option<Idempotency>,
    /// What is asked.
    pub command: Command,
}

/// An idempotency key, hashed with its scope, and the hash of what was asked under it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Idempotency {
    /// First 16 bytes of BLAKE3 over scope, path and key.
    pub key: [u8; 16],
    /// First 16 bytes of BLAKE3 over the request's body.
    pub body: [u8; 16],
    /// How long the answer is kept; at most [`crate::limits::IDEMPOTENCY_KEPT_MS`].
    pub kept_ms: u64,
}

/// Format of an encoded envelope: key and command.
pub(crate) const ENVELOPE_VERSION: u8 = 1;
/// Format of one whose caller is bound to a project, which comes first.
const ENVELOPE_VERSION_SCOPED: u8 = 2;
/// Before either of them: what is in the command needs these rules, though its number does not.
const ENVELOPE_RULES: u8 = 3;
/// Format of an enqueue of several jobs: scope, key, and the jobs as [`alike`] has them.
const ENVELOPE_ALIKE: u8 = 4;

impl Command {
    /// Enough for most envelopes of it, since a buffer that grows copies the payloads again.
    fn likely_bytes(&self) -> usize {
        let of_job = |job: &NewJob| job.payload.bytes.len() + job.metadata.len() + job.queue.as_str().len() + 40;
        128 + match self {
            Self::Enqueue(jobs) => jobs.iter().map(of_job).sum(),
            Self::Ack(acks) => acks.iter().map(|ack| ack.result.as_ref().map_or(0, |it| it.bytes.len()) + 16).sum(),
            _ => 0,
        }
    }

    /// The rules that its content needs, beside those of its number.
    fn needs(&self) -> u32 {
        let is_kept = |job: &NewJob| job.unique_for_ms == Some(UNIQUE_WHILE_KEPT);
        let (needs, rules) = match self {
            Self::Enqueue(jobs) => (jobs.iter().any(is_kept), rules::RUNS),
            Self::StartWorkflow(new) => (new.plan.has_marked(), rules::CHECKED_EXPRESSIONS),
            Self::AddTasks(add) => (add.tasks.iter().any(NewTask::has_marked), rules::CHECKED_EXPRESSIONS),
            Self::PutSchedule(new) => match &new.target {
                Target::Job(job) => (is_kept(job), rules::RUNS),
                Target::Workflow(new) => (new.plan.has_marked(), rules::CHECKED_EXPRESSIONS),
            },
            Self::PutWebhook(put) => (put.secret.each().len() > 1, rules::TWO_SECRETS),
            _ => (false, rules::OLDEST),
        };
        if needs { rules } else { rules::OLDEST }
    }
}

impl Envelope {
    /// An envelope of a caller who is bound to nothing.
    pub fn new(idempotency: Option<Idempotency>, command: Command) -> Self {
        Self { scope: None, idempotency, command }
    }

    /// The same without an idempotency key.
    pub fn plain(command: Command) -> Self {
        Self::new(None, command)
    }

    /// Encodes for the log.
    pub fn encode(&self) -> Bytes {
        let rest = (&self.idempotency, &self.command);
        let needs = self.command.needs();
        let mut begun = Vec::with_capacity(self.command.likely_bytes());
        if needs > rules::OLDEST {
            begun.extend([ENVELOPE_RULES, needs as u8]);
        }
        let encoded = match &self.scope {
            None => {
                begun.push(ENVELOPE_VERSION);
                encoding::append(&mut begun, &rest)
            }
            Some(scope) => {
                begun.push(ENVELOPE_VERSION_SCOPED);
                encoding::append(&mut begun, &(scope, rest))
            }
        };
        match encoded {
            Ok(()) => begun.into(),
            // Postcard fails on types without a length alone; there are none in an envelope.
            Err(error) => unreachable!("an envelope always encodes: {error}"),
        }
    }

    /// Encodes in fewer bytes for a group that goes by these rules; none if they have no such form for it.
    pub fn encode_short(&self, rules: u32) -> Option<Bytes> {
        let Command::Enqueue(jobs) = &self.command else { return None };
        let fits = (self.command.needs()..=rules).contains(&rules::ALIKE_JOBS);
        if !fits || !(2..=limits::ENQUEUE_JOBS_MAX).contains(&jobs.len()) {
            return None;
        }
        let mut bytes = Vec::with_capacity(self.command.likely_bytes());
        encoding::append(&mut bytes, &(ENVELOPE_ALIKE, &self.scope, &self.idempotency)).ok()?;
        alike::append(&mut bytes, jobs).ok().map(|()| bytes.into())
    }

    /// Decodes from the log; none if this build does not know all of it.
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        match split_needs(bytes).1.split_first()? {
            (&ENVELOPE_VERSION, rest) => {
                let (idempotency, command) = row::decode(rest)?;
                Some(Self { scope: None, idempotency, command })
            }
            (&ENVELOPE_VERSION_SCOPED, rest) => {
                let (scope, (idempotency, command)) = row::decode(rest)?;
                Some(Self { scope: Some(scope), idempotency, command })
            }
            (&ENVELOPE_ALIKE, rest) => {
                let ((scope, idempotency), jobs) = postcard::take_from_bytes(rest).ok()?;
                Some(Self { scope, idempotency, command: Command::Enqueue(alike::decode(jobs)?) })
            }
            _ => None,
        }
    }

    /// How many jobs an envelope in the [short form](Self::encode_short) has, by its beginning; none for all others.
    pub fn jobs_of_short(bytes: &[u8]) -> Option<u16> {
        type Head<'a> = (Option<&'a str>, Option<Idempotency>, u16);
        let ((_, _, jobs), _) = postcard::take_from_bytes::<Head<'_>>(bytes.strip_prefix(&[ENVELOPE_ALIKE])?).ok()?;
        Some(jobs)
    }

    /// The rules from which on an encoded command may be proposed, by its beginning; none if this build does not know it.
    pub fn rules_of(bytes: &[u8]) -> Option<u32> {
        type Head = (Option<Idempotency>, u32);
        let (needs, bytes) = split_needs(bytes);
        let (_, number) = match bytes.split_first()? {
            (&ENVELOPE_VERSION, rest) => postcard::take_from_bytes::<Head>(rest).ok()?.0,
            (&ENVELOPE_VERSION_SCOPED, rest) => postcard::take_from_bytes::<(&str, Head)>(rest).ok()?.0.1,
            (&ENVELOPE_ALIKE, _) => return Some(rules::ALIKE_JOBS.max(needs)),
            _ => return None,
        };
        rules::of_command(number).map(|rules| rules.max(needs))
    }
}

/// The rules that stand before an encoded envelope, and the rest.
fn split_needs(bytes: &[u8]) -> (u32, &[u8]) {
    match bytes {
        [ENVELOPE_RULES, needs, rest @ ..] => (u32::from(*needs), rest),
        _ => (rules::OLDEST, bytes),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command::AddTasks;
    use crate::testing::{name, new_job, task};
    use crate::webhook::{PutWebhook, Secret};
    use crate::workflow::expression;

    #[test]
    fn an_envelope_comes_back_as_it_was_with_a_scope_and_without() {
        for scope in [None, Some(name("p"))] {
            let envelope = Envelope { scope, ..Envelope::plain(Command::Cancel(7)) };
            assert_eq!(Envelope::decode(&envelope.encode()), Some(envelope));
        }
    }

    #[test]
    fn the_short_form_of_an_enqueue_is_for_rules_that_know_it() {
        let idempotency = Some(Idempotency { key: [9; 16], body: [8; 16], kept_ms: 7 });
        for (scope, idempotency) in [(None, None), (Some(name("p")), idempotency)] {
            let envelope = Envelope { scope, idempotency, command: Command::Enqueue(vec![new_job(); 300]) };
            assert_eq!(envelope.encode_short(rules::ALIKE_JOBS - 1), None);
            let bytes = envelope.encode_short(rules::NEWEST).unwrap();
            assert_eq!(Envelope::rules_of(&bytes), Some(rules::ALIKE_JOBS));
            assert_eq!(Envelope::jobs_of_short(&bytes), Some(300));
            assert_eq!(Envelope::jobs_of_short(&envelope.encode()), None);
            assert_eq!(Envelope::decode(&bytes), Some(envelope));
        }
        let too_many = Command::Enqueue(vec![new_job(); limits::ENQUEUE_JOBS_MAX + 1]);
        assert_eq!(Envelope::plain(too_many).encode_short(rules::NEWEST), None, "no replica would read it");
    }

    #[test]
    fn what_rules_a_command_takes_is_read_off_its_beginning() {
        let idempotency = Some(Idempotency { key: [9; 16], body: [9; 16], kept_ms: u64::MAX });
        for scope in [None, Some(name("a-project"))] {
            for idempotency in [None, idempotency] {
                let envelope = Envelope { scope: scope.clone(), idempotency, command: Command::Enqueue(Vec::new()) };
                let mut bytes = envelope.encode().to_vec();
                assert_eq!(Envelope::rules_of(&bytes), Some(rules::OLDEST));
                let number = bytes.len() - 2;
                bytes[number] = 127;
                assert_eq!(Envelope::rules_of(&bytes), None, "of a later build");
            }
        }
        assert_eq!(Envelope::rules_of(&[]), None);
        assert_eq!(Envelope::rules_of(&[5, 0, 0]), None);
    }

    #[test]
    fn a_command_that_older_rules_would_misread_names_those_that_it_needs() {
        for (input, needs) in [(r#"{"text":"{{ 1 }}"}"#, 3), (r#"{"text":"1"}"#, rules::OLDEST)] {
            let mut plain = task("a", &[]);
            plain.input = expression::as_is(&Bytes::from_static(input.as_bytes()));
            let command =
                Command::AddTasks(Box::new(AddTasks { seq: 1, job: None, task: None, token: 1, tasks: vec![plain] }));
            for scope in [None, Some(name("p"))] {
                let envelope = Envelope { scope, ..Envelope::plain(command.clone()) };
                assert_eq!(Envelope::rules_of(&envelope.encode()), Some(needs));
                assert_eq!(Envelope::decode(&envelope.encode()), Some(envelope));
            }
        }
    }
    #[test]
    fn two_secrets_of_a_webhook_are_for_rules_that_know_them() {
        let command = |secret| {
            let put = PutWebhook {
                project: name("p"),
                name: name("w"),
                url: "https://example.org/".into(),
                events: vec!["*".into()],
                queue: None,
                disabled: false,
                secret,
                secret_is_made_up: false,
            };
            assert_eq!(put.validate(), Ok(()));
            Envelope::plain(Command::PutWebhook(Box::new(put))).encode()
        };
        assert_eq!(Envelope::rules_of(&command(Secret::pair(&[1; 24], &[2; 24]))), Some(rules::TWO_SECRETS));
        assert_eq!(Envelope::rules_of(&command(Secret(Bytes::from_static(&[1; 64])))), Some(rules::OLDEST));
    }
}

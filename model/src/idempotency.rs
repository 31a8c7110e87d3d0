//! Idempotency keys: the first answer under a key is kept, and repeated as it was.
//!
//! Keys are hashes, so their table changes everywhere at once and each snapshot writes all of it again. From
//! [`rules::ANSWERS_APART`] on it holds only the time of a long answer. The answer lies in the order of that time, where it is
//! written once.

use crate::Time;
use crate::code::{Code, Refusal};
use crate::command::Idempotency;
use crate::limits;
use crate::reply::Reply;
use crate::row::{self, Kept};
use crate::rules;
use crate::state::State;
use crate::table::{self, H16, due, tag};
use crate::txn::{Read, Value};

/// A shorter row is not worth a second one.
const INLINE_BYTES_MAX: usize = 64;

/// What is kept under a key, wherever it lies.
pub(crate) fn kept(rows: &(impl Read + ?Sized), hash: &H16) -> Option<Kept> {
    let key = table::by_hash(tag::KEPT, hash);
    let value = rows.peek(&key)?;
    let Some(until) = apart_until(&value) else { return row::parse(rows, &key, &value) };
    let answer = row::read(rows, &table::answer(until, hash));
    if answer.is_none() {
        rows.unreadable(format!("the answer of the row {key:?}"));
    }
    answer
}

/// The time that a row of KEPT holds in place of its answer. A [`Kept`] is longer than any number.
pub(crate) fn apart_until(value: &Value) -> Option<Time> {
    row::decode(value)
}

impl State<'_> {
    /// The kept answer to this key, or a refusal; none: this is the first time.
    pub(crate) fn recall(&mut self, idempotency: &Idempotency) -> Option<Reply> {
        match kept(self.rows(), &idempotency.key) {
            Some(kept) => kept.answer(idempotency, self.now()),
            None if self.is_full_of_keys() && idempotency.kept_ms > limits::IDEMPOTENCY_OWN_MS => {
                let detail = "this partition keeps as many idempotency keys as it may";
                Some(refuse(Code::RateLimited, detail, Some(1_000)))
            }
            _ => None,
        }
    }

    fn is_full_of_keys(&self) -> bool {
        self.meta.kept >= limits::IDEMPOTENCY_KEYS_MAX
    }

    /// Keeps an answer. A refusal is not kept: nothing was changed, so it may be asked again.
    pub(crate) fn keep(&mut self, idempotency: &Idempotency, reply: &Reply) {
        if matches!(reply, Reply::Refused(_)) {
            return;
        }
        let Idempotency { key: hash, body, kept_ms } = *idempotency;
        let until = self.forget_at(kept_ms.min(limits::IDEMPOTENCY_KEPT_MS));
        if !self.forget_kept(&hash) && self.is_full_of_keys() && matches!(reply, Reply::Items(_)) {
            // Done again, it is refused item by item. What was taken in must be found, to be taken back.
            return;
        }
        // The fields of a `Kept`, without a copy of the reply.
        let Some(answer) = self.encode(&(body, until, reply)) else { return };
        let key = table::by_hash(tag::KEPT, &hash);
        if self.rules >= rules::ANSWERS_APART && answer.len() > INLINE_BYTES_MAX {
            self.txn.put(table::answer(until, &hash), answer);
            self.put(key, &until);
        } else {
            self.txn.put(key, answer);
        }
        self.mark(table::due(until, due::KEPT, &hash));
        self.meta.kept = self.meta.kept.saturating_add(1);
    }

    /// Forgets an answer whose time is over.
    pub(crate) fn expire_kept(&mut self, hash: &H16, at: Time) {
        if self.kept_until(hash) == Some(at) {
            self.remove_kept(hash, at);
        }
    }

    /// Forgets an answer, as if its key had never come; false if there is none.
    pub(crate) fn forget_kept(&mut self, hash: &H16) -> bool {
        self.kept_until(hash).inspect(|until| self.remove_kept(hash, *until)).is_some()
    }

    fn kept_until(&self, hash: &H16) -> Option<Time> {
        let key = table::by_hash(tag::KEPT, hash);
        let value = self.rows().peek(&key)?;
        apart_until(&value).or_else(|| row::parse::<Kept>(self.rows(), &key, &value).map(|kept| kept.until))
    }

    fn remove_kept(&mut self, hash: &H16, until: Time) {
        for key in [table::due(until, due::KEPT, hash), table::by_hash(tag::KEPT, hash), table::answer(until, hash)] {
            self.txn.delete(&key);
        }
        self.meta.kept = self.meta.kept.saturating_sub(1);
    }
}

impl Kept {
    /// What repeating the request is answered; none if the time of the answer is over.
    pub(crate) fn answer(self, idempotency: &Idempotency, now: Time) -> Option<Reply> {
        if self.until <= now {
            return None;
        }
        if self.body == idempotency.body {
            return Some(self.reply);
        }
        Some(refuse(Code::IdempotencyKeyReuse, "this idempotency key came before with another request", None))
    }
}

fn refuse(code: Code, detail: &str, retry_after_ms: Option<u64>) -> Reply {
    Reply::Refused(Refusal { code, detail: detail.into(), retry_after_ms })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command::{Command, NewJob};
    use crate::testing::{World, new_job, refusal};

    fn batch() -> Command {
        Command::Enqueue(vec![new_job(); 64])
    }

    fn bytes_in(world: &World, tag: u8) -> usize {
        world.rows.iter().filter(|(key, _)| key.tag() == tag).map(|(_, value)| value.len()).sum()
    }

    #[test]
    fn a_long_answer_is_repeated_replaced_and_forgotten_by_all_rules() {
        for mut world in World::by_all_rules() {
            let first = world.keyed(1, 1, batch());
            let is_apart = rules::of(&world.rows).number >= rules::ANSWERS_APART;
            assert_eq!((bytes_in(&world, tag::KEPT) < 10, bytes_in(&world, tag::ANSWER) > 0), (is_apart, is_apart));
            world.raise(rules::NEWEST);
            assert_eq!(world.keyed(1, 1, batch()), first);
            assert_eq!(refusal(&world.keyed(1, 2, batch())), Some(Code::IdempotencyKeyReuse));
            world.at += 10_000;
            assert_eq!(world.keyed(1, 2, Command::Reserve), Reply::Done);
            assert_eq!(bytes_in(&world, tag::ANSWER), 0);
            world.keyed(2, 1, batch());
            world.tick(10_000);
            assert_eq!((bytes_in(&world, tag::KEPT), bytes_in(&world, tag::ANSWER)), (0, 0));
        }
    }

    #[test]
    fn a_long_batch_is_taken_back_by_all_rules() {
        for mut world in World::by_all_rules() {
            world.keyed(1, 1, batch());
            world.ask(Command::Withdraw {
                idempotency: Idempotency { key: [1; 16], body: [1; 16], kept_ms: 10_000 },
                undo: true,
            });
            assert_eq!((bytes_in(&world, tag::JOB), bytes_in(&world, tag::ANSWER)), (0, 0));
        }
    }

    #[test]
    fn a_repetition_gets_the_first_answer_as_it_was() {
        let mut world = World::new();
        let enqueue = || Command::Enqueue(vec![new_job()]);
        let first = world.keyed(1, 1, enqueue());
        world.lease(1);
        assert_eq!(world.keyed(1, 1, enqueue()), first, "the state that it tells is the first one");
        assert_eq!(refusal(&world.keyed(1, 2, enqueue())), Some(Code::IdempotencyKeyReuse));
        assert_ne!(world.keyed(2, 1, enqueue()), first);
    }

    #[test]
    fn an_answer_is_kept_for_its_time() {
        let mut world = World::new();
        let first = world.keyed(1, 1, Command::Enqueue(vec![new_job()]));
        world.at += 9_999;
        assert_eq!(world.keyed(1, 1, Command::Enqueue(vec![new_job()])), first);
        world.at += 1;
        assert_eq!(world.keyed(1, 2, Command::Reserve), Reply::Done, "over, tick or not");
        world.tick(10_000);
        assert!(crate::view::next_due(&world.rows).is_none());
    }

    #[test]
    fn a_refusal_is_not_kept() {
        let mut world = World::new();
        let bad = NewJob { priority: 10, ..new_job() };
        assert_eq!(refusal(&world.keyed(1, 1, Command::Enqueue(vec![bad]))), Some(Code::InvalidArgument));
        assert!(matches!(world.keyed(1, 2, Command::Enqueue(vec![new_job()])), Reply::Enqueued(_)));
    }
}

//! Placement rules (meta): replaced as a whole.

use super::Answer;
use crate::code::{Code, Refusal};
use crate::placement::{self, Rule, RuleSet};
use crate::reply::Reply;
use crate::state::State;
use crate::table::{self, tag};

impl State<'_> {
    pub(super) fn put_placement(&mut self, rules: Vec<Rule>, expected: Option<u64>) -> Answer {
        placement::check(&rules)?;
        let key = table::key(tag::PLACEMENT, &[]);
        let version = self.read::<RuleSet>(&key).map_or(0, |kept| kept.version);
        if let Some(expected) = expected.filter(|expected| *expected != version) {
            let detail = format!("version: the rules are at version {version}, not {expected}; read them again");
            return Err(Refusal::new(Code::Conflict, detail));
        }
        if rules.is_empty() {
            self.txn.delete(&key);
            return Ok(Reply::Version(0));
        }
        self.meta.version += 1;
        let version = self.meta.version;
        self.put(key, &RuleSet { version, rules });
        Ok(Reply::Version(version))
    }
}

//! Placement rules: which partitions get the new jobs and workflows of which projects.
//!
//! The meta group keeps the rules, and each gateway follows those that its own replica has. No promise rests on them: the home
//! of a key never moves, and keeps a [`Plan`] of where the first call under the key was sent.

use serde::{Deserialize, Serialize};

use crate::code::{Code, Refusal};
use crate::id::Name;
use crate::limits;

/// All rules of a cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RuleSet {
    /// Grows with every change; 0 while there are no rules.
    pub version: u64,
    /// The first one that names a project counts.
    pub rules: Vec<Rule>,
}

/// Where the work of some projects goes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rule {
    /// Names, or beginnings of names followed by `*`.
    pub projects: Vec<String>,
    /// Empty: wherever it goes without a rule.
    pub partitions: Vec<Share>,
    /// All their reads that may be stale go to replicas that do not lead.
    pub replica_reads: bool,
}

/// A partition's part in a rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Share {
    /// The partition.
    pub partition: u16,
    /// Its weight beside the rule's other partitions.
    pub weight: u32,
}

/// Where a call under an idempotency key was sent. Its repetitions follow this, whatever the rules say by then.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Plan {
    /// Tells this try from one that was taken back, like the number of [`Command::Begin`](crate::Command::Begin).
    pub number: u64,
    /// The partition of each job of the call, or of its workflow.
    pub partitions: Vec<u16>,
}

impl RuleSet {
    /// The rule that counts for a project.
    pub fn of(&self, project: &str) -> Option<&Rule> {
        let names = |pattern: &String| pattern.strip_suffix('*').map_or(pattern == project, |s| project.starts_with(s));
        self.rules.iter().find(|rule| rule.projects.iter().any(names))
    }
}

impl Rule {
    /// The partition for work that would else go to `home`, one of `partitions`; `draw` is a random number or a hash.
    ///
    /// Over many homes and draws each partition gets its share by weight. As much as that allows stays at its home, where
    /// a call under a key takes one command in place of two.
    pub fn partition(&self, home: u16, partitions: u16, draw: u64) -> u16 {
        // In these units each partition is home to `total`, and is to get `due`.
        let total: u64 = self.partitions.iter().map(|share| u64::from(share.weight)).sum();
        let due = |share: &Share| u64::from(share.weight) * u64::from(partitions);
        let at_home = self.partitions.iter().find(|share| share.partition == home).map_or(0, due);
        if draw.checked_rem(total).is_none_or(|drawn| drawn < at_home) {
            return home;
        }
        let lacks = |share: &Share| due(share).saturating_sub(total);
        let mut drawn = (draw / total).checked_rem(self.partitions.iter().map(lacks).sum()).unwrap_or(0);
        for share in &self.partitions {
            match drawn.checked_sub(lacks(share)) {
                Some(rest) => drawn = rest,
                None => return share.partition,
            }
        }
        home
    }
}

/// Refuses rules that are out of bounds, by the field that is wrong. How many partitions there are is not known here.
pub fn check(rules: &[Rule]) -> Result<(), Refusal> {
    let refuse = |detail: String| Err(Refusal::new(Code::InvalidArgument, detail));
    if rules.len() > limits::PLACEMENT_RULES_MAX {
        return refuse(format!("rules: at most {}, these are {}", limits::PLACEMENT_RULES_MAX, rules.len()));
    }
    if rules.iter().map(|rule| rule.projects.len()).sum::<usize>() > limits::PLACEMENT_PROJECTS_MAX {
        return refuse(format!("rules: at most {} projects and patterns in all", limits::PLACEMENT_PROJECTS_MAX));
    }
    for (place, rule) in rules.iter().enumerate() {
        if rule.projects.is_empty() {
            return refuse(format!("rules[{place}].projects: at least one; \"*\" stands for all"));
        }
        for (index, pattern) in rule.projects.iter().enumerate().filter(|(_, pattern)| *pattern != "*") {
            Name::parse(&format!("rules[{place}].projects[{index}]"), pattern.strip_suffix('*').unwrap_or(pattern))?;
        }
        for (index, share) in rule.partitions.iter().enumerate() {
            let field = format!("rules[{place}].partitions[{index}]");
            if !(1..=limits::PLACEMENT_WEIGHT_MAX).contains(&share.weight) {
                return refuse(format!("{field}.weight: 1 to {}", limits::PLACEMENT_WEIGHT_MAX));
            }
            if rule.partitions.iter().take(index).any(|earlier| earlier.partition == share.partition) {
                return refuse(format!("{field}.partition: {} is in this rule twice", share.partition));
            }
        }
    }
    Ok(())
}

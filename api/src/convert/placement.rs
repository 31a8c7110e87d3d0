//! Placement rules: from what was asked to what the model keeps, and back.

use bravo_model::placement::{self, Rule, RuleSet, Share};

use super::invalid;
use crate::{Refusal, proto};

/// Rules for a cluster of so many partitions, checked.
pub fn rules(asked: Vec<proto::PlacementRule>, partitions: u16) -> Result<Vec<Rule>, Refusal> {
    let rule = |(place, rule): (usize, proto::PlacementRule)| {
        let share = |(index, share): (usize, proto::PartitionShare)| match u16::try_from(share.partition) {
            Ok(partition) if partition < partitions => Ok(Share { partition, weight: share.weight.unwrap_or(1) }),
            _ => {
                let last = partitions.saturating_sub(1);
                Err(invalid(format!("rules[{place}].partitions[{index}].partition: this cluster has 0 to {last}")))
            }
        };
        let partitions = rule.partitions.into_iter().enumerate().map(share).collect::<Result<_, _>>()?;
        Ok(Rule { projects: rule.projects, partitions, replica_reads: rule.replica_reads })
    };
    let rules = asked.into_iter().enumerate().map(rule).collect::<Result<Vec<_>, Refusal>>()?;
    placement::check(&rules)?;
    Ok(rules)
}

/// Rules as callers are told of them.
pub fn told(RuleSet { version, rules }: RuleSet) -> proto::Placement {
    let share =
        |Share { partition, weight }| proto::PartitionShare { partition: partition.into(), weight: Some(weight) };
    let rule = |Rule { projects, partitions, replica_reads }| proto::PlacementRule {
        projects,
        partitions: partitions.into_iter().map(share).collect(),
        replica_reads,
    };
    proto::Placement { rules: rules.into_iter().map(rule).collect(), version }
}

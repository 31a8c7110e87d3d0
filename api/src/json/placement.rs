//! `/api/v1/placement`.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::proto;

/// The body of `PUT /api/v1/placement`: all rules of the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct PlacementBody {
    /// Up to 100; the first one that names a project counts. An empty list removes all rules.
    pub rules: Vec<PlacementRuleBody>,
    /// The version that they replace: the call is refused with `conflict` if it is another by now. Any, if absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<u64>,
}

/// Where the new jobs and workflows of some projects go.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct PlacementRuleBody {
    /// Names of projects, or beginnings of names followed by `*`.
    pub projects: Vec<String>,
    /// If there are none, the work goes where it goes without a rule.
    #[serde(default)]
    pub partitions: Vec<PartitionShareBody>,
    /// Replicas that do not lead answer all reads of these projects that may be stale.
    #[serde(default)]
    pub replica_reads: bool,
}

/// A partition's part in a rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct PartitionShareBody {
    /// Its number, from 0.
    #[schema(maximum = 255)]
    pub partition: u32,
    /// Its weight beside the rule's other partitions; 1 if absent.
    #[serde(default)]
    #[schema(minimum = 1, maximum = 1000)]
    pub weight: Option<u32>,
}

/// The placement rules of the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct PlacementAnswer {
    /// The first one that names a project counts.
    pub rules: Vec<PlacementRuleBody>,
    /// Grows with every change; 0 while there are no rules.
    pub version: u64,
}

impl From<PlacementBody> for proto::PutPlacementRequest {
    fn from(PlacementBody { rules, version }: PlacementBody) -> Self {
        let share = |PartitionShareBody { partition, weight }| proto::PartitionShare { partition, weight };
        let rule = |PlacementRuleBody { projects, partitions, replica_reads }| proto::PlacementRule {
            projects,
            partitions: partitions.into_iter().map(share).collect(),
            replica_reads,
        };
        Self { rules: rules.into_iter().map(rule).collect(), version }
    }
}

impl From<proto::Placement> for PlacementAnswer {
    fn from(proto::Placement { rules, version }: proto::Placement) -> Self {
        let share = |proto::PartitionShare { partition, weight }| PartitionShareBody { partition, weight };
        let rule = |proto::PlacementRule { projects, partitions, replica_reads }| PlacementRuleBody {
            projects,
            partitions: partitions.into_iter().map(share).collect(),
            replica_reads,
        };
        Self { rules: rules.into_iter().map(rule).collect(), version }
    }
}

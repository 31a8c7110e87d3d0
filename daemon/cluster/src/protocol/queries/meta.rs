//! What may be asked of the meta group.

use bravo_model::{Name, Time};
use serde::{Deserialize, Serialize};

/// One queue's definition, if it has one.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Definition {
    /// The queue.
    pub name: Name,
}

/// All queue definitions.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Definitions;

/// The nodes.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Nodes;

/// All templates, unless they are as the asker knows them.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Templates {
    /// How many changes the asker knows of.
    pub known_changes: u64,
}

/// One version of a template.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Template {
    /// The template.
    pub name: Name,
    /// The newest if none is named.
    pub version: Option<u32>,
}

/// One webhook, if it is there.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Webhook {
    /// Its project.
    pub project: Name,
    /// Its name.
    pub name: Name,
}

/// The webhooks of a project.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Webhooks {
    /// The project.
    pub project: Name,
}

/// What partitions are to know of all webhooks.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct AllWebhooks;

/// A project's lifecycle rules, if it has any.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Lifecycle {
    /// The project.
    pub project: Name,
}

/// One API key, if it is there.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Key {
    /// The key.
    pub id: Name,
}

/// All API keys.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Keys;

/// A project's quota, if it has one.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Quota {
    /// The project.
    pub project: Name,
}

/// All quotas.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Quotas;

/// A page of the audit log.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Audit {
    /// Behind this number.
    pub after: u64,
    /// Not before this time.
    pub since: Time,
    /// Of this actor only.
    pub actor: Option<String>,
    /// At most this many.
    pub limit: u32,
}

/// All scaling policies.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Scalings;

/// The events that were announced to scaling.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ScalingEvents {
    /// Of one type of agents, or of all.
    pub agent_type: Option<Name>,
}

/// What signs links.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct LinkSecret;

//! Keys of what the meta group keeps, and of projects.

use super::{by_hash, h16, key, tag};
use crate::id::Name;
use crate::txn::Key;

/// TEMPLATE.
pub fn template(name: &Name) -> Key {
    by_hash(tag::TEMPLATE, &h16(&[name.as_str()]))
}

/// The prefix of TEMPLATE_VERSION for one template.
pub(crate) fn template_versions(name: &Name) -> Key {
    by_hash(tag::TEMPLATE_VERSION, &h16(&[name.as_str()]))
}

/// TEMPLATE_VERSION.
pub fn template_version(name: &Name, version: u32) -> Key {
    key(tag::TEMPLATE_VERSION, &[&h16(&[name.as_str()]), &version.to_be_bytes()])
}

/// QUOTA and USAGE.
pub(crate) fn of_project(tag: u8, project: &Name) -> Key {
    by_hash(tag, &h16(&[project.as_str()]))
}

/// API_KEY.
pub(crate) fn api_key(id: &Name) -> Key {
    by_hash(tag::API_KEY, &h16(&[id.as_str()]))
}

/// SCALING and SCALING_MEMORY.
pub(crate) fn scaling(tag: u8, agent_type: &Name) -> Key {
    by_hash(tag, &h16(&[agent_type.as_str()]))
}

/// The prefix of SCALING_EVENT for one type of agents.
pub(crate) fn scaling_events(agent_type: &Name) -> Key {
    key(tag::SCALING_EVENT, &[&h16(&[agent_type.as_str()])[..14]])
}

/// SCALING_EVENT.
pub(crate) fn scaling_event(agent_type: &Name, name: &Name) -> Key {
    key(tag::SCALING_EVENT, &[&h16(&[agent_type.as_str()])[..14], &h16(&[agent_type.as_str(), name.as_str()])])
}

/// The prefix of WEBHOOK, SUBSCRIPTION and DELIVERIES for one project.
pub(crate) fn webhooks(tag: u8, project: &Name) -> Key {
    key(tag, &[&h16(&[project.as_str()])[..14]])
}

/// WEBHOOK, SUBSCRIPTION and DELIVERIES.
pub(crate) fn webhook(tag: u8, project: &Name, name: &Name) -> Key {
    webhook_text(tag, project, name.as_str())
}

/// The same, with the webhook's name as a delivery carries it.
pub(crate) fn webhook_text(tag: u8, project: &Name, name: &str) -> Key {
    key(tag, &[&h16(&[project.as_str()])[..14], &h16(&[project.as_str(), name])])
}

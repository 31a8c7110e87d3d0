//! Scaling policies, memories and events (meta group).

use crate::id::Name;
use crate::row;
use crate::scaling::{ScalingMemory, ScalingPolicy};
use crate::scaling_event::ScalingEvent;
use crate::table::{self, tag};
use crate::txn::Read;

/// All policies, by agent type.
pub fn scalings(rows: &impl Read) -> Vec<ScalingPolicy> {
    let prefix = table::key(tag::SCALING, &[]);
    let mut found: Vec<ScalingPolicy> = Vec::new();
    row::walk(rows, &prefix, &prefix, &mut |key, value| {
        found.extend(row::parse::<ScalingPolicy>(rows, key, value));
        true
    });
    found.sort_by(|a, b| a.agent_type.cmp(&b.agent_type));
    found
}

/// What the controller of an agent type had learned.
pub fn scaling_memory(rows: &impl Read, agent_type: &Name) -> Option<ScalingMemory> {
    row::read(rows, &table::scaling(tag::SCALING_MEMORY, agent_type))
}

/// The agent types of which something is remembered.
pub fn scaling_memories(rows: &impl Read) -> Vec<Name> {
    let prefix = table::key(tag::SCALING_MEMORY, &[]);
    let mut found = Vec::new();
    row::walk(rows, &prefix, &prefix, &mut |key, value| {
        found.extend(row::parse::<ScalingMemory>(rows, key, value).map(|memory| memory.agent_type));
        true
    });
    found
}

/// The events that were announced for one type or for all, by their beginning.
pub fn scaling_events(rows: &(impl Read + ?Sized), agent_type: Option<&Name>) -> Vec<ScalingEvent> {
    let prefix = agent_type.map_or_else(|| table::key(tag::SCALING_EVENT, &[]), table::scaling_events);
    let mut found: Vec<ScalingEvent> = Vec::new();
    row::walk(rows, &prefix, &prefix, &mut |key, value| {
        found.extend(row::parse::<ScalingEvent>(rows, key, value));
        true
    });
    found.sort_by_cached_key(|ScalingEvent { announced: of, .. }| (of.from, of.agent_type.clone(), of.name.clone()));
    found
}

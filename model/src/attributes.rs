//! Keeps the rows by which jobs and workflows are found by their attributes.

use bytes::Bytes;

use crate::state::State;
use crate::table::{self, tag};
use crate::txn::Key;
use crate::{metadata, rules};

/// The rows of one job or workflow in its table of attributes.
pub(crate) fn keys(tag: u8, seq: u64, metadata: &[u8]) -> impl Iterator<Item = Key> + use<> {
    metadata::hashes(metadata).into_iter().map(move |hash| table::key(tag, &[&hash, &seq.to_be_bytes()]))
}

impl State<'_> {
    /// Writes the rows of one that comes, or removes those of one that goes.
    pub(crate) fn index_attributes(&mut self, tag: u8, seq: u64, metadata: &[u8], comes: bool) {
        if !metadata::may_have_attributes(metadata) || self.rules < rules::ATTRIBUTES {
            return;
        }
        for key in keys(tag, seq, metadata) {
            if comes { self.mark(key) } else { self.txn.delete(&key) }
        }
    }

    /// A workflow's metadata; empty if it has none.
    pub(crate) fn workflow_metadata(&self, seq: u64) -> Bytes {
        self.txn.get(&table::by_seq(tag::WORKFLOW_METADATA, seq)).unwrap_or_default()
    }

    /// Gives a workflow that was just made its metadata.
    pub(crate) fn describe_workflow(&mut self, seq: u64, metadata: Bytes) {
        if !metadata.is_empty() {
            self.index_attributes(tag::WORKFLOW_ATTRIBUTE, seq, &metadata, true);
            self.txn.put(table::by_seq(tag::WORKFLOW_METADATA, seq), metadata);
        }
    }

    /// Removes the metadata of a workflow that goes.
    pub(crate) fn forget_workflow_metadata(&mut self, seq: u64) {
        let metadata = self.workflow_metadata(seq);
        if !metadata.is_empty() {
            self.index_attributes(tag::WORKFLOW_ATTRIBUTE, seq, &metadata, false);
            self.txn.delete(&table::by_seq(tag::WORKFLOW_METADATA, seq));
        }
    }

    /// The metadata of a child, in the trace of its parent where the rules have that.
    pub(crate) fn in_trace_of(&self, parent: &[u8], own: Bytes) -> Bytes {
        if self.rules < rules::ATTRIBUTES { own } else { metadata::in_trace_of(parent, own) }
    }
}

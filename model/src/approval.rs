//! The index of the tasks that wait for an approval, so that a list finds them among any number of other waits.

use crate::id::Name;
use crate::row;
use crate::rules;
use crate::state::State;
use crate::table::{self, tag};
use crate::txn::{Key, Read};
use crate::workflow::{TaskRef, Workflow};

/// The first workflow whose approvals are in the index. Those of all later ones are.
pub(crate) fn first_indexed(rows: &(impl Read + ?Sized)) -> Option<u64> {
    row::read(rows, &table::key(tag::FIRST_APPROVAL, &[]))
}

/// The rows of one approval: among all, and among those of its project.
pub(crate) fn keys(at: TaskRef, project: &Name) -> [Key; 2] {
    [None, Some(project)].map(|project| table::approval(project, at.workflow, at.task))
}

impl State<'_> {
    /// A workflow is made.
    pub(crate) fn index_approvals_from(&mut self, seq: u64) {
        if self.rules >= rules::APPROVAL_INDEX && first_indexed(self.rows()).is_none() {
            self.put(table::key(tag::FIRST_APPROVAL, &[]), &seq);
        }
    }

    /// An approval begins to wait, or ends to.
    pub(crate) fn index_approval(&mut self, at: TaskRef, waits: bool) {
        if first_indexed(self.rows()).is_none_or(|first| at.workflow < first) {
            return;
        }
        let workflow = self.read::<Workflow>(&table::by_seq(tag::WORKFLOW, at.workflow));
        for key in workflow.into_iter().flat_map(|workflow| keys(at, &workflow.project)) {
            if waits { self.mark(key) } else { self.txn.delete(&key) }
        }
    }
}

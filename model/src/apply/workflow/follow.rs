//! Follow: sub-workflows are paused, resumed and stopped with the workflow above.
//!
//! A tree of workflows may have millions of tasks. One command goes over about as many as a single workflow may have. The
//! parts beyond these lag, and ticks bring them in step. They share one timer, so that others wait for one such tick at most.

use crate::state::State;
use crate::table::{self, due, tag};
use crate::workflow::{Status, Workflow};
use crate::{limits, row, rules};

impl State<'_> {
    /// Counts a workflow over whose tasks the present command goes.
    pub(super) fn reach(&mut self, workflow: &Workflow) {
        self.reached = self.reached.saturating_add(workflow.parts);
    }

    /// Whether the present command goes into no more sub-workflows.
    pub(super) fn has_reached_enough(&self) -> bool {
        self.rules >= rules::LAGGING_PARTS && self.reached >= limits::WORKFLOW_PARTS_MAX
    }

    /// Does something to a workflow without going into its parts.
    pub(super) fn without_parts<T>(&mut self, work: impl FnOnce(&mut Self) -> T) -> T {
        let reached = std::mem::replace(&mut self.reached, limits::WORKFLOW_PARTS_MAX);
        let done = work(self);
        self.reached = reached;
        done
    }

    /// Leaves it to a tick to bring this part in step.
    pub(super) fn let_lag(&mut self, part: u64) {
        if self.first_lagging().is_none() {
            self.call_lagging();
        }
        self.mark(table::by_seq(tag::LAGGING, part));
    }

    pub(super) fn first_lagging(&self) -> Option<u64> {
        row::front(self.rows(), &table::key(tag::LAGGING, &[])).map(|(key, _)| table::last_u64(&key))
    }

    fn call_lagging(&mut self) {
        self.mark(table::due(self.now().saturating_add(1), due::LAGGING, &[]));
    }

    /// Brings some parts in step.
    pub(in crate::apply) fn lagging_due(&mut self) {
        let mut tasks = 0;
        while let Some(part) = self.first_lagging() {
            if tasks >= limits::SWEEP_MAX {
                return self.call_lagging();
            }
            tasks += self.workflow(part).map_or(1, |part| part.parts);
            self.without_parts(|state| state.follow(part));
        }
    }

    /// Brings a workflow in step, and first those above it: what is asked of it now must not be undone by what was asked before.
    pub(super) fn catch_up(&mut self, workflow: &Workflow) {
        let Some(at) = workflow.parent else { return };
        if let Some(above) = self.workflow(at.workflow) {
            self.catch_up(&above);
        }
        if self.txn.contains(&table::by_seq(tag::LAGGING, workflow.seq)) {
            self.follow(workflow.seq);
        }
    }

    /// Does to a part what follows from how the workflow above stands now.
    fn follow(&mut self, seq: u64) {
        if let Some(part) = self.workflow(seq)
            && let Some(at) = part.parent
        {
            match self.workflow(at.workflow).filter(|_| self.is_forward(at.workflow)) {
                Some(above) => self.switch_workflow(part, above.status == Status::Paused),
                None => self.stop_part(at, seq),
            }
        }
        // Last, so that its own parts find the timer set.
        self.txn.delete(&table::by_seq(tag::LAGGING, seq));
    }
}

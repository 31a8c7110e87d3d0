//! The housekeeping that is done between applied batches, in steps of a few milliseconds at most.

use std::sync::Arc;

use bravo_model::Key;

use super::engine::EngineError;
use super::page_index::PageMeta;
use super::reader;
use super::store::StateStore;

/// Dead pages deleted from the engine by one call.
const DELETE_BATCH: usize = 64;
/// Pages that one call moves off files that are to go, unless it has to read one.
const RENEW_BATCH: usize = 256;

/// A writer merges a row for so many bytes that it adds: far less than any row weighs, so that merging comes to an end.
const BYTES_FOR_A_MERGE: u64 = 32;
/// For each byte that it adds to a store well beyond its budget, a writer spills that and so many more. Nothing can be spilled
/// while a snapshot is written: if it only made up for its own rows, what grew meanwhile would stay, and the next one add to it.
const REPAID_BYTES: u64 = 3;

/// What one call of [`StateStore::maintain`] did.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub struct Maintenance {
    /// Rows merged from one layer into the next.
    pub merged_rows: usize,
    /// Rows that left memory.
    pub spilled_rows: usize,
    /// Rows taken back from pages that had few left.
    pub restored_rows: usize,
    /// Pages deleted from the engine.
    pub deleted_pages: usize,
    /// Whether another call now would find something to do.
    pub more: bool,
}

impl StateStore {
    /// From now on rows are spilled beyond this many bytes in memory.
    pub fn limit_memory(&mut self, bytes_max: u64) {
        self.options.memory_bytes_max = bytes_max;
    }

    /// For whoever has just written to a store that held `before` bytes: while memory is short, rows go that a snapshot has.
    /// Beyond the budget by more than a quarter, as while a log is replayed and nobody calls [`StateStore::maintain`], others
    /// are spilled too, until it holds less than `before`.
    pub fn give_back(&mut self, before: u64) {
        self.give_back_beyond(self.crowded(), before);
    }

    /// As [`StateStore::give_back`], for a writer that goes on for good: it spills from a sixteenth beyond the budget on, which
    /// leaves room for what grows during the next snapshot.
    pub fn give_back_early(&mut self, before: u64) {
        self.give_back_beyond(self.budget_and(16), before);
    }

    fn give_back_beyond(&mut self, limit: u64, before: u64) {
        self.growth.note(before, self.bytes());
        let goal = before.saturating_sub(self.bytes().saturating_sub(before) * REPAID_BYTES);
        self.keep_pace(before);
        while self.bytes() > goal.max(limit) {
            // A step among rows that all stay moves none, and the next one goes on behind them.
            let done = self.maintain();
            if done.merged_rows + done.spilled_rows == 0 && !(self.is_settled() && self.is_making_room()) {
                break;
            }
        }
    }

    /// Whether it holds over a quarter more than its budget. That lasts while a view is held, as for a snapshot.
    pub fn is_crowded(&self) -> bool {
        self.bytes() > self.crowded()
    }

    /// A quarter beyond the budget.
    fn crowded(&self) -> u64 {
        self.budget_and(4)
    }

    /// The budget and one such part of it.
    fn budget_and(&self, part: u64) -> u64 {
        self.options.memory_bytes_max.saturating_add(self.options.memory_bytes_max / part)
    }

    /// While memory is short, a writer makes room for what it added, as far as that needs no write. Else a fast one would outrun
    /// maintenance, and the next snapshot would find the budget used up.
    fn keep_pace(&mut self, before: u64) {
        let added = self.bytes().saturating_sub(before);
        if added == 0 || !self.is_short_of_memory() {
            return;
        }
        self.drain((added / BYTES_FOR_A_MERGE) as usize);
        // Twice as much, since nothing could go while the last snapshot was written.
        while self.bytes() > before.saturating_sub(added) && self.is_settled() && self.is_shedding() {
            if self.health().is_err() || self.shed_or_fail() == 0 {
                break;
            }
        }
    }

    /// Whether the next step moves rows out of memory, or looks for some.
    fn is_making_room(&self) -> bool {
        self.health().is_ok() && (self.is_shedding() || self.is_spilling())
    }

    /// Whether rows can be spilled: all are in one layer, and no view reads the pages.
    fn is_settled(&self) -> bool {
        self.frozen.is_empty() && self.draining.is_none() && Arc::strong_count(&self.pages) == 1
    }

    /// Merges layers that no view holds any more, and moves cold rows to the engine when memory is
    /// beyond its budget. Call it after every applied batch, and when idle while it asks for more. Look at
    /// [`StateStore::health`] afterwards: an engine that refuses a write does not recover.
    pub fn maintain(&mut self) -> Maintenance {
        let mut done = Maintenance { merged_rows: self.drain(self.options.merge_batch), ..Maintenance::default() };
        self.bury_retired();
        if self.health().is_err() {
            return done;
        }
        done.deleted_pages = self.delete_dead();
        let settled = self.is_settled();
        if settled {
            done.restored_rows = self.restore_sparse();
            self.renew();
            done.spilled_rows = if self.is_shedding() { self.shed_or_fail() } else { 0 };
            if !self.is_shedding() {
                done.spilled_rows += self.spill();
            }
        }
        done.more = self.draining.is_some()
            || (!self.dead.is_empty() && done.deleted_pages > 0)
            || (settled && (!self.sparse.is_empty() || self.has_stale_pages() || self.is_making_room()));
        done
    }

    /// Pages of earlier contents can go once the views that read them are gone.
    fn bury_retired(&mut self) {
        let dead = &mut self.dead;
        self.retired.retain(|pages| {
            let held = Arc::strong_count(pages) > 1;
            if !held {
                dead.extend(pages.all().filter(|page| page.piece().is_none()).map(|page| page.id));
            }
            held
        });
    }

    fn delete_dead(&mut self) -> usize {
        if self.dead.is_empty() {
            return 0;
        }
        let from = self.dead.len().saturating_sub(DELETE_BATCH);
        let batch: Vec<_> = self.dead[from..].iter().map(|id| (id.engine_key(), None)).collect();
        match self.reader.engine.batch(&batch, self.applied) {
            Ok(()) => {
                self.dead.truncate(from);
                batch.len()
            }
            Err(error) => {
                self.reader.poison(error);
                0
            }
        }
    }

    /// Takes the last rows of a sparse page back into memory; they are spilled again with new
    /// neighbours if they stay cold.
    fn restore_sparse(&mut self) -> usize {
        let Some(first) = self.sparse.pop_first() else { return 0 };
        if !self.pages.at(&first).is_some_and(PageMeta::is_sparse) {
            return 0;
        }
        self.restore(&first).unwrap_or_else(|error| {
            self.reader.poison(error);
            0
        })
    }

    /// Takes the rows of the page that begins with `first` back into memory; answers how many there were.
    pub(super) fn restore(&mut self, first: &Key) -> Result<usize, EngineError> {
        let Some(meta) = self.pages.at(first) else { return Ok(0) };
        let rows = reader::live_rows(meta, &*self.reader.page(meta)?)?;
        self.forget_page(first);
        let count = rows.len();
        for (key, value) in rows {
            self.active.put(key, Some(value));
        }
        Ok(count)
    }

    fn shed_or_fail(&mut self) -> usize {
        self.shed().map_err(|error| self.reader.poison(error)).unwrap_or(0)
    }

    fn renew(&mut self) {
        for _ in 0..RENEW_BATCH {
            match (self.has_stale_pages() && !self.has_outgrown_pages()).then(|| self.renew_stale()) {
                Some(Ok(false)) => {}
                Some(Err(error)) => return self.reader.poison(error),
                Some(Ok(true)) | None => return,
            }
        }
    }
}

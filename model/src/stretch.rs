//! Whose the jobs of each stretch of seqs are, so that a search for a project passes the others without reading them.
//!
//! A stretch has two bytes of its project's hash for each job, its *mark*. Rows are written in the order of seqs, however many
//! projects take turns. A job that goes leaves its mark, and the stretch goes with its last job.

use std::collections::BTreeMap;

use crate::id::Name;
use crate::job::Job;
use crate::row;
use crate::rules;
use crate::state::State;
use crate::table::{self, tag};
use crate::txn::{Key, Read, Value};

/// Seqs in a stretch.
pub(crate) const SEQS: u64 = 1_024;

/// Stands for a project, and for one in 65,535 of the others.
pub(crate) type Mark = [u8; 2];

/// Stands for no project: for the seqs before the first job that a row knows.
const NOBODY: Mark = [0, 0];

pub(crate) fn mark_of(project: &str) -> Mark {
    let [high, low, ..] = table::h16(&[project]);
    [high, low].max([0, 1])
}

pub(crate) fn marks_key(stretch: u64) -> Key {
    table::by_seq(tag::MARKS, stretch)
}

fn count_key(stretch: u64) -> Key {
    table::by_seq(tag::MARKED, stretch)
}

/// The first job that got a mark. All later ones have.
pub(crate) fn first_marked(rows: &(impl Read + ?Sized)) -> Option<u64> {
    row::read(rows, &table::key(tag::FIRST_MARKED, &[]))
}

/// The value of a row of MARKS. Its last mark holds for the rest of the stretch.
#[derive(Clone, Copy)]
pub(crate) struct Marks<'a>(&'a [Mark]);

impl<'a> Marks<'a> {
    pub(crate) fn of(value: &'a [u8]) -> Self {
        Self(value.as_chunks().0)
    }

    pub(crate) fn at(self, seq: u64) -> Mark {
        self.0.get((seq % SEQS) as usize).or(self.0.last()).copied().unwrap_or(NOBODY)
    }

    pub(crate) fn any(self, is_wanted: impl FnMut(&Mark) -> bool) -> bool {
        self.0.iter().any(is_wanted)
    }
}

/// What an entry holds of stretches, to write each row once.
#[derive(Default)]
pub(crate) struct Stretches {
    open: Option<Open>,
    /// Jobs with a mark in each stretch that gained or lost some.
    counts: BTreeMap<u64, u32>,
    /// [`first_marked`], once it was read.
    first: Option<Option<u64>>,
    last_project: Option<(Name, Mark)>,
}

/// The stretch that new jobs come into.
struct Open {
    stretch: u64,
    marks: Vec<u8>,
    stored_bytes: usize,
}

impl Open {
    fn add(&mut self, seq: u64, mark: Mark) {
        let last = Marks::of(&self.marks).at(seq);
        if last != mark {
            let between = ((seq % SEQS) as usize).saturating_sub(self.marks.len() / size_of::<Mark>());
            self.marks.extend(std::iter::repeat_n(last, between).chain([mark]).flatten());
        }
    }
}

impl Stretches {
    fn mark_of(&mut self, project: &Name) -> Mark {
        match &self.last_project {
            Some((last, mark)) if last == project => *mark,
            _ => self.last_project.insert((project.clone(), mark_of(project.as_str()))).1,
        }
    }
}

impl State<'_> {
    /// Gives a new job its mark. Jobs come in the order of their seqs.
    pub(crate) fn mark_project(&mut self, job: &Job) {
        if self.rules < rules::PROJECT_MARKS {
            return;
        }
        let (stretch, mark) = (job.seq / SEQS, self.stretches.mark_of(&job.project));
        if self.stretches.open.as_ref().is_none_or(|open| open.stretch != stretch) {
            self.open_stretch(job.seq);
        }
        self.stretches.open.iter_mut().for_each(|open| open.add(job.seq, mark));
        *self.marked(stretch) += 1;
    }

    /// A job is gone.
    pub(crate) fn unmark_project(&mut self, seq: u64) {
        if self.rules < rules::PROJECT_MARKS || self.first_marked().is_none_or(|first| seq < first) {
            return;
        }
        let stretch = seq / SEQS;
        let count = self.marked(stretch);
        *count = count.saturating_sub(1);
        if *count == 0 {
            self.stretches.open.take_if(|open| open.stretch == stretch);
            self.txn.delete(&marks_key(stretch));
        }
    }

    /// Writes what the entry held.
    pub(crate) fn close_stretches(&mut self) {
        self.write_marks();
        for (stretch, count) in std::mem::take(&mut self.stretches.counts) {
            if count == 0 { self.txn.delete(&count_key(stretch)) } else { self.put(count_key(stretch), &count) }
        }
    }

    fn open_stretch(&mut self, seq: u64) {
        self.write_marks();
        let marks = self.txn.peek(&marks_key(seq / SEQS)).map(|marks| marks.to_vec()).unwrap_or_default();
        if marks.is_empty() && self.first_marked().is_none() {
            self.put(table::key(tag::FIRST_MARKED, &[]), &seq);
            self.stretches.first = Some(Some(seq));
        }
        self.stretches.open = Some(Open { stretch: seq / SEQS, stored_bytes: marks.len(), marks });
    }

    fn write_marks(&mut self) {
        if let Some(open) = self.stretches.open.take().filter(|open| open.marks.len() != open.stored_bytes) {
            self.txn.put(marks_key(open.stretch), Value::copy_from_slice(&open.marks));
        }
    }

    fn first_marked(&mut self) -> Option<u64> {
        *self.stretches.first.get_or_insert_with(|| first_marked(&*self.txn))
    }

    fn marked(&mut self, stretch: u64) -> &mut u32 {
        self.stretches.counts.entry(stretch).or_insert_with(|| row::read(&*self.txn, &count_key(stretch)).unwrap_or(0))
    }
}

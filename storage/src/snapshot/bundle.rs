//! Bundles: many neighbouring pieces under one line of the index.
//!
//! A bundle's list is written like a piece. Its keys are the first keys of the members, and its values their records,
//! each followed by the sum of its rows if that is known.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use super::error::SnapshotError;
use super::format;
use super::frames::Rows;
use super::piece::Piece;
use super::record::{Bundled, Extra, InFile, Line, Record};
use super::source::Source;
use crate::state::RowSum;

/// What memory has of a bundle's members.
#[derive(Debug)]
pub(super) struct Bundle {
    pub(super) members: u16,
    /// How many bytes they take in which file.
    pub(super) files: Box<[(Arc<Source>, u64)]>,
}

/// The list of a bundle that is being made.
pub(super) struct List {
    /// What its frame is made of.
    pub(super) rows: Rows,
    members: u16,
    rows_of_members: u64,
    files: BTreeMap<InFile, u64>,
    has_sums: bool,
    /// There while each member has one.
    sum: Option<RowSum>,
}

impl List {
    /// For a snapshot of this version.
    pub(super) fn new(version: u32) -> Self {
        let (has_sums, sum) = (version >= format::VERSION, Some(RowSum::default()));
        Self { rows: Rows::default(), members: 0, rows_of_members: 0, files: BTreeMap::new(), has_sums, sum }
    }

    pub(super) fn push(&mut self, member: &Record) -> io::Result<()> {
        let mut value = postcard::to_vec(member).map_err(io::Error::other)?;
        value.extend(member.sum.filter(|_| self.has_sums).into_iter().flat_map(RowSum::to_bytes));
        self.rows.push(&member.first, &value);
        self.sum = self.sum.zip(member.sum).map(|(earlier, own)| earlier + own);
        self.members += 1;
        self.rows_of_members += member.rows;
        *self.files.entry(member.file).or_insert(0) += member.bytes;
        Ok(())
    }

    /// How an index has the bundle, once its frame lies there.
    pub(super) fn line(self, frame: Record) -> Line {
        let bundled = Bundled { members: self.members, files: self.files.into_iter().collect() };
        (Record { rows: self.rows_of_members, sum: self.sum, ..frame }, Extra::Bundled(bundled))
    }
}

impl Piece {
    /// The member that a value of this bundle's list describes.
    pub(super) fn read_member(&self, value: &[u8]) -> Result<Self, SnapshotError> {
        let (record, rest) = postcard::take_from_bytes(value).map_err(|error| self.damaged(error.to_string()))?;
        let record = Record { sum: rest.first_chunk().copied().map(RowSum::from_bytes), ..record };
        Self::of_line((record, Extra::Nothing), |file| {
            let found = self.uses().find(|(source, _)| source.name == file.unwrap_or(self.body.source.name));
            found.map(|(source, _)| source.clone()).ok_or_else(|| self.damaged("a bundle names an unknown file"))
        })
    }

    /// The members of a bundle, which are read for it; any other piece alone.
    pub(super) fn unfolded(&self) -> Result<Vec<Self>, SnapshotError> {
        let Some(bundle) = &self.bundle else { return Ok(vec![self.clone()]) };
        let list = self.page()?;
        let members = (0..).map_while(|position| list.value(position)).map(|value| self.read_member(&value));
        let members = members.collect::<Result<Vec<_>, _>>()?;
        let sum = |of: fn(&Self) -> u64| members.iter().map(of).fold(0, u64::saturating_add);
        let found = (members.len(), sum(|member| member.rows), sum(Self::row_bytes));
        if found != (bundle.members.into(), self.rows, self.row_bytes()) {
            return Err(self.damaged("a bundle is not what the index says"));
        }
        Ok(members)
    }
}

/// The pieces of a snapshot in key order, with the members of each bundle in its place.
pub(super) struct Unfolded {
    pieces: Arc<[Piece]>,
    next: usize,
    members: std::vec::IntoIter<Piece>,
}

impl Unfolded {
    /// From this line of the index on.
    pub(super) fn new(pieces: Arc<[Piece]>, next: usize) -> Self {
        Self { pieces, next, members: Vec::new().into_iter() }
    }
}

impl Iterator for Unfolded {
    type Item = Result<Piece, SnapshotError>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.members.len() == 0 {
            let members = self.pieces.get(self.next)?.unfolded();
            self.next += 1;
            match members {
                Ok(members) => self.members = members.into_iter(),
                Err(error) => return Some(Err(error)),
            }
        }
        self.members.next().map(Ok)
    }
}

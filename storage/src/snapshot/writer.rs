//! Writing a snapshot.

use std::path::Path;

use bravo_model::{Key, Value, rules};

use super::additions::VALUE_BYTES_MAX;
use super::draft::Draft;
use super::error::SnapshotError;
use super::file::SnapshotFile;
use super::format;
use super::frames::Frames;
use super::name::SnapshotName;
use super::piece::Piece;
use super::room::Room;
use super::temp::Temp;
use crate::state::{Frozen, Moment, Revised, Revision};

/// So many pieces that have additions and got no new one are written anew by one snapshot, so that they can be bundled.
const FOLDED_MAX: usize = 16;

/// An earlier snapshot of the same store, whose pieces a new one may use again.
#[derive(Clone, Debug)]
pub struct Base {
    /// The snapshot.
    pub file: SnapshotFile,
    /// The moment that it is of.
    pub moment: Moment,
    /// The group's rules. They say which versions must be able to open the new one.
    pub rules: u32,
}

impl Base {
    /// That of a snapshot which leans on this one.
    fn next_version(&self) -> u32 {
        version_under(self.rules).max(self.file.version)
    }
}

/// The newest that all nodes of a group with these rules can open.
fn version_under(rules: u32) -> u32 {
    match rules {
        rules::ROW_SUMS.. => format::VERSION,
        rules::KEY_HASHES.. => format::VERSION_HASHES,
        rules::REVISIONS.. => format::VERSION_REVISIONS,
        rules::ADDITIONS.. => format::VERSION_ADDITIONS,
        rules::BUNDLES.. => format::VERSION_BUNDLES,
        _ => format::VERSION_FLAT,
    }
}

/// Writes snapshots.
pub struct SnapshotWriter;

impl SnapshotWriter {
    /// Writes `dir/<group>/<name>.snap`: all rows of `frozen`, but for those that lie in `base` and have not changed since; then
    /// removes older snapshots of the group that are not needed. `meta` is the caller's own. Blocks; after an error
    /// nothing is left behind. The disk is never filled: there is [`SnapshotError::is_full`] before that.
    pub fn write(
        dir: &Path,
        group: u32,
        name: SnapshotName,
        meta: &[u8],
        frozen: &Frozen,
        base: Option<&Base>,
    ) -> Result<SnapshotFile, SnapshotError> {
        Self::begin(dir, group, name, meta, frozen, base)?.finish()
    }

    /// The part of [`Self::write`] that needs the view. The rest waits for the disk, and a view that is held meanwhile would
    /// keep rows in memory.
    pub fn begin(
        dir: &Path,
        group: u32,
        name: SnapshotName,
        meta: &[u8],
        frozen: &Frozen,
        base: Option<&Base>,
    ) -> Result<Unfinished, SnapshotError> {
        std::fs::create_dir_all(dir).map_err(SnapshotError::io("create", dir))?;
        Self::begin_within(Room::in_folder(dir)?, dir, (group, name), meta, frozen, base)
    }

    /// Like [`Self::begin`], with this much room.
    pub(super) fn begin_within(
        room: Room,
        dir: &Path,
        (group, name): (u32, SnapshotName),
        meta: &[u8],
        frozen: &Frozen,
        base: Option<&Base>,
    ) -> Result<Unfinished, SnapshotError> {
        // After a read that failed a row may have been left that was to go, and it must not become durable.
        frozen.health()?;
        // What is newer than this view says nothing about it.
        let base = base.filter(|base| base.moment <= frozen.moment());
        if let Some(base) = base.filter(|base| base.file.name() == name) {
            // Nothing was applied since, and a file cannot lean on the one whose name it takes.
            return Ok(Unfinished(Stage::Same(base.file.clone())));
        }
        let version = base.map_or_else(|| version_under(rules::of(frozen).number), Base::next_version);
        let draft = Draft::new(Frames::new(Temp::create(dir, group, name)?, room)?, version, meta)?;
        let draft = draft.with_hashes(base.map_or(&[], |base| &base.file.pieces));
        Ok(Unfinished(Stage::Draft(name, Box::new(Pass::run(draft, frozen, base)?))))
    }
}

/// Goes through the pieces of the last snapshot: each is used again, is added to or revised, or its rows are written anew.
pub(super) struct Pass<'a> {
    draft: Draft,
    frozen: &'a Frozen,
    /// Where rows begin that are still to be written.
    unwritten: Option<Key>,
    may_add: bool,
    /// There if pieces may be revised.
    revised: Option<Revised<'a>>,
    folded: usize,
}

impl<'a> Pass<'a> {
    /// Gives the draft all rows of the view, which must not be older than `base`.
    pub(super) fn run(draft: Draft, frozen: &Frozen, base: Option<&Base>) -> Result<Draft, SnapshotError> {
        let old = base.map_or(&[][..], |base| &base.file.pieces);
        let may_add = base.is_some_and(|base| base.next_version() >= format::VERSION_ADDITIONS);
        let revised = base
            .filter(|base| base.next_version() >= format::VERSION_REVISIONS)
            .map(|base| Revised::new(frozen, base.moment));
        let mut pass =
            Pass { draft, frozen, unwritten: old.is_empty().then_some(Key::LOWEST), may_add, revised, folded: 0 };
        pass.over(old, Key::LOWEST, None, base.map(|base| base.moment))?;
        pass.write_until(None)?;
        Ok(pass.draft)
    }

    /// The pieces cover the keys from `from` to before `to`. A store notes changes by the lines of the index, whose moment is
    /// `since`; a member of a bundle is known to be unchanged only while it stands in for its rows.
    fn over(
        &mut self,
        pieces: &[Piece],
        from: Key,
        to: Option<&Key>,
        since: Option<Moment>,
    ) -> Result<(), SnapshotError> {
        for (index, piece) in pieces.iter().enumerate() {
            let start = if index == 0 { from } else { piece.first };
            let end = pieces.get(index + 1).map(|next| &next.first).or(to);
            let stands_in = piece.bundle.is_none() && self.frozen.has_only(piece.whole_hash(), &start, end)?;
            if stands_in && piece.additions.is_some() && self.folded < FOLDED_MAX {
                self.folded += 1;
                self.unwritten.get_or_insert(start);
            } else if stands_in || since.is_some_and(|moment| !self.frozen.is_changed_since(moment, &start, end)) {
                self.write_until(Some(&start))?;
                self.draft.lean_on(piece, stands_in && end.is_some_and(|end| end.tag() == piece.first.tag()))?;
            } else if piece.bundle.is_some() {
                self.over(&piece.unfolded()?, start, end, None)?;
            } else if let Some(rows) = self.added_to(piece, &start, end) {
                self.write_until(Some(&start))?;
                let rows: Vec<_> = rows.iter().map(|(key, value)| (key.as_slice(), Some(&value[..]))).collect();
                self.draft.add_to(piece, &rows, None)?;
            } else if let Some(Revision { rows, row_count }) = self.revision_of(piece, &start, end)? {
                self.write_until(Some(&start))?;
                let rows: Vec<_> =
                    rows.iter().map(|(key, value)| (key.as_slice(), value.as_ref().map(|value| &value[..]))).collect();
                self.draft.add_to(piece, &rows, Some(row_count))?;
            } else {
                self.unwritten.get_or_insert(start);
            }
        }
        Ok(())
    }

    /// The rows that came up in the range of a piece, if nothing else has changed there and they make an addition.
    fn added_to(&self, piece: &Piece, from: &Key, to: Option<&Key>) -> Option<Vec<(Key, &'a Value)>> {
        let to = to.filter(|to| self.may_add && to.tag() == piece.first.tag())?;
        let rows = self.frozen.added_to(piece.whole_hash(), from, to, piece.room())?;
        rows.iter().all(|(key, value)| *key > piece.first && value.len() <= VALUE_BYTES_MAX).then_some(rows)
    }

    /// What was written to in the range of a piece, if that is known and makes an addition.
    fn revision_of(
        &mut self,
        piece: &Piece,
        from: &Key,
        to: Option<&Key>,
    ) -> Result<Option<Revision<'a>>, SnapshotError> {
        let room = piece.room_to_revise();
        let to = to.filter(|to| room > 0 && *from == piece.first && to.tag() == from.tag());
        let Some((revised, to)) = self.revised.as_mut().zip(to) else { return Ok(None) };
        let is_short = |value: Option<&Value>| value.is_none_or(|value| value.len() <= VALUE_BYTES_MAX);
        Ok(revised
            .within(from, to, room)?
            .filter(|revision| revision.rows.iter().all(|(_, value)| is_short(value.as_deref()))))
    }

    fn write_until(&mut self, to: Option<&Key>) -> Result<(), SnapshotError> {
        self.unwritten.take().map_or(Ok(()), |from| self.draft.write_rows(self.frozen, &from, to))
    }
}

/// A snapshot whose rows are written. Dropped, it leaves nothing behind.
pub struct Unfinished(Stage);

enum Stage {
    Same(SnapshotFile),
    Draft(SnapshotName, Box<Draft>),
}

impl Unfinished {
    /// The first key of each line of the index, in order.
    pub fn first_keys(&self) -> Vec<Key> {
        match &self.0 {
            Stage::Same(file) => file.first_keys().collect(),
            Stage::Draft(_, draft) => draft.first_keys(),
        }
    }

    /// What the rows that it wrote take in memory.
    pub fn weight(&self) -> u64 {
        match &self.0 {
            Stage::Same(_) => 0,
            Stage::Draft(_, draft) => draft.weight,
        }
    }

    /// Makes it durable, and the newest one. Blocks.
    pub fn finish(self) -> Result<SnapshotFile, SnapshotError> {
        match self.0 {
            Stage::Same(file) => Ok(file),
            Stage::Draft(name, draft) => draft.finish(name),
        }
    }
}

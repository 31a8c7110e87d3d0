//! A snapshot on disk.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io::{self, BufReader, Cursor, Read};
use std::path::Path;
use std::sync::Arc;

use bravo_model::Key;

use super::error::SnapshotError;
use super::format::{self, Header, TRAILER_BYTES, Trailer};
use super::name::SnapshotName;
use super::piece::{Piece, Record};
use super::rows::SnapshotRows;
use super::source::{Extent, Source};
use super::temp::{self, Temp};

/// A snapshot up to this size is checked whole when it is opened.
const VERIFIED_BYTES_MAX: u64 = 32 << 20;

/// A whole snapshot. Its rows can be read as long as this is held, even when newer ones have come since. Cheap to clone.
#[derive(Clone, Debug)]
pub struct SnapshotFile {
    own: Arc<Source>,
    meta: Arc<[u8]>,
    pub(super) pieces: Arc<[Piece]>,
    /// The file of one that was received and not published.
    pub(super) unnamed: Option<Arc<Temp>>,
}

impl SnapshotFile {
    /// The newest snapshot of a group. A small one is checked from its first byte to its last; of a large one the index is,
    /// and each piece when [`Self::fill`] or the store reads it. A damaged one is an error even if an older one is there:
    /// the log was purged behind the newest.
    pub fn open(dir: &Path, group: u32) -> Result<Option<Self>, SnapshotError> {
        let folder = temp::folder(dir, group);
        Self::newest_of(&folder, &temp::list(&folder)?, |file| !file.is_large())
    }

    /// The same, checked whole whatever its size, and the folder stays as it is.
    pub fn look(dir: &Path, group: u32) -> Result<Option<Self>, SnapshotError> {
        let folder = temp::folder(dir, group);
        Self::newest_of(&folder, &temp::names(&folder, |_| {})?, |_| true)
    }

    fn newest_of(
        folder: &Path,
        names: &[SnapshotName],
        is_read: fn(&Self) -> bool,
    ) -> Result<Option<Self>, SnapshotError> {
        let Some(newest) = names.last() else { return Ok(None) };
        let checked = Self::open_unverified(&newest.path(folder), *newest).and_then(|file| {
            if is_read(&file) {
                file.verify()?;
            }
            Ok(file)
        });
        match checked {
            Ok(file) => Ok(Some(file)),
            Err(SnapshotError::Damaged { path, reason, .. }) => {
                Err(SnapshotError::Damaged { path, reason, older: names.len() > 1 })
            }
            Err(error) => Err(error),
        }
    }

    /// The name of a group's newest snapshot.
    pub fn newest(dir: &Path, group: u32) -> Result<Option<SnapshotName>, SnapshotError> {
        Ok(temp::list(&temp::folder(dir, group))?.pop())
    }

    /// From now on a snapshot that was received is the newest one, and older ones are removed. Any other comes back as it
    /// is. Blocks.
    pub fn publish(self) -> Result<Self, SnapshotError> {
        let Some(temp) = &self.unnamed else { return Ok(self) };
        Self::of_source(temp.publish(self.name(), &self.leans_on())?)
    }

    /// Opens a file, and reads what is around its rows.
    pub(super) fn open_unverified(path: &Path, name: SnapshotName) -> Result<Self, SnapshotError> {
        Self::of_source(Source::open(path, name)?)
    }

    /// One that was just written with these pieces.
    pub(super) fn of_pieces(own: Arc<Source>, meta: Arc<[u8]>, pieces: Arc<[Piece]>) -> Self {
        Self { own, meta, pieces, unnamed: None }
    }

    /// Reads what is around the rows. Files that it leans on must lie beside it.
    pub(super) fn of_source(own: Arc<Source>) -> Result<Self, SnapshotError> {
        let path = &own.path;
        let header = format::read_header(&mut BufReader::new(own.extent(0, own.bytes)), path)?;
        if own.bytes < (header.bytes.len() + TRAILER_BYTES) as u64 {
            return Err(SnapshotError::damaged(path, "it ends before its trailer"));
        }
        let trailer = read(&own, own.bytes - TRAILER_BYTES as u64, TRAILER_BYTES as u64)?;
        let trailer = Trailer::parse(&trailer, own.bytes, path)?;
        let pieces = if header.version == format::VERSION_WHOLE {
            vec![whole(&own, &header, trailer)?]
        } else {
            pieces(&own, &header, trailer)?
        };
        Ok(Self::of_pieces(own, header.meta.into(), pieces.into()))
    }

    /// Reads all pieces and compares their hashes.
    pub fn verify(&self) -> Result<(), SnapshotError> {
        self.pieces.iter().try_for_each(Piece::verify)
    }

    /// Whether [`Self::open`] leaves it to [`Self::scrub`] to read the pieces.
    pub fn is_large(&self) -> bool {
        self.row_bytes() > VERIFIED_BYTES_MAX
    }

    /// Reads about `bytes` of the pieces that begin at `from` or later, and compares their hashes. Answers where to go on,
    /// unless these were the last.
    pub fn scrub(&self, from: &Key, bytes: u64) -> Result<Option<Key>, SnapshotError> {
        let mut read = 0;
        for piece in &self.pieces[self.pieces.partition_point(|piece| piece.first < *from)..] {
            if read >= bytes {
                return Ok(Some(piece.first));
            }
            piece.verify()?;
            read += piece.body.bytes;
        }
        Ok(None)
    }

    /// An error unless a start would find its files and read their index, or else a newer snapshot.
    pub fn check_files(&self) -> Result<(), SnapshotError> {
        let Err(error) = Self::open_unverified(self.path(), self.name()) else { return Ok(()) };
        let names = temp::names(self.path().parent().unwrap_or(Path::new(".")), |_| {})?;
        if names.last().is_some_and(|newest| *newest > self.name()) { Ok(()) } else { Err(error) }
    }

    /// The rows in key order, streamed. Their hashes are not compared.
    pub fn rows(&self) -> SnapshotRows {
        SnapshotRows::new(self.pieces.clone())
    }

    /// All of it as one file that leans on no other, for another node.
    pub fn whole(&self) -> Result<impl Read + Send + use<>, SnapshotError> {
        let header = format::header(&self.meta);
        let mut at = header.len() as u64;
        let index_at = at + self.row_bytes();
        let records = self.pieces.iter().map(|piece| {
            let offset = at;
            at += piece.body.bytes;
            Record { file: None, offset, ..piece.record() }
        });
        let mut end = Vec::new();
        format::write_ending(&header, records, index_at, self.path(), |bytes| {
            end.extend_from_slice(bytes);
            Ok(())
        })?;
        let bodies = self.pieces.iter().map(|piece| piece.body.clone()).collect();
        Ok(Cursor::new(header).chain(Bodies(bodies)).chain(Cursor::new(end)))
    }

    /// The first key of each piece, in order.
    pub fn first_keys(&self) -> impl Iterator<Item = Key> + '_ {
        self.pieces.iter().map(|piece| piece.first)
    }

    /// What the writer of the snapshot said about it.
    pub fn meta(&self) -> &[u8] {
        &self.meta
    }

    /// Where it is.
    pub fn path(&self) -> &Path {
        &self.own.path
    }

    /// The last entry in it.
    pub fn name(&self) -> SnapshotName {
        self.own.name
    }

    /// Bytes of its own file: what was written for it.
    pub fn bytes_written(&self) -> u64 {
        self.own.bytes
    }

    /// Bytes of its rows, in whatever files they lie: what it takes elsewhere, but for a little around them.
    pub fn row_bytes(&self) -> u64 {
        self.pieces.iter().map(|piece| piece.body.bytes).sum()
    }

    /// Whether there are no rows in it.
    pub fn is_empty(&self) -> bool {
        self.row_count() == 0
    }

    /// How many rows are in it.
    pub fn row_count(&self) -> u64 {
        self.pieces.iter().map(|piece| piece.rows).sum()
    }

    /// The snapshots in whose files its rows lie.
    pub(super) fn leans_on(&self) -> BTreeSet<SnapshotName> {
        let runs = self.pieces.chunk_by(|one, next| Arc::ptr_eq(&one.body.source, &next.body.source));
        runs.map(|run| run[0].body.source.name).collect()
    }
}

/// The bytes of many pieces, one after the other.
struct Bodies(VecDeque<Extent>);

impl Read for Bodies {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while let Some(body) = self.0.front_mut() {
            match body.read(buffer)? {
                0 if !buffer.is_empty() => self.0.pop_front(),
                read => return Ok(read),
            };
        }
        Ok(0)
    }
}

fn read(source: &Arc<Source>, offset: u64, bytes: u64) -> Result<Vec<u8>, SnapshotError> {
    let mut buffer = Vec::new();
    source.extent(offset, bytes).read_to_end(&mut buffer).map_err(SnapshotError::io("read", &source.path))?;
    Ok(buffer)
}

/// The only piece of a snapshot of the first version, whose hash covers the whole file.
fn whole(own: &Arc<Source>, header: &Header, trailer: Trailer) -> Result<Piece, SnapshotError> {
    let offset = header.bytes.len() as u64;
    let body = own.extent(offset, trailer.bytes - offset);
    let (mut all, mut alone) = (blake3::Hasher::new(), blake3::Hasher::new());
    all.update(&header.bytes);
    let mut reader = BufReader::with_capacity(1 << 20, body.clone());
    let mut chunk = vec![0; 1 << 20];
    loop {
        let read = reader.read(&mut chunk).map_err(SnapshotError::io("read", &own.path))?;
        if read == 0 {
            break;
        }
        all.update(&chunk[..read]);
        alone.update(&chunk[..read]);
    }
    all.update(&Trailer::hashed_part(trailer.index, trailer.bytes));
    if all.finalize() != trailer.hash {
        return Err(SnapshotError::damaged(&own.path, "checksum mismatch"));
    }
    Ok(Piece { first: Key::LOWEST, rows: trailer.index, body, hash: *alone.finalize().as_bytes() })
}

fn pieces(own: &Arc<Source>, header: &Header, trailer: Trailer) -> Result<Vec<Piece>, SnapshotError> {
    let damaged = |reason: &str| SnapshotError::damaged(&own.path, reason);
    if trailer.index < header.bytes.len() as u64 || trailer.index > trailer.bytes {
        return Err(damaged("its index lies outside of it"));
    }
    let end = read(own, trailer.index, own.bytes - trailer.index)?;
    let (end, hash) = end.split_at(end.len() - trailer.hash.len());
    if format::ending_hash(&header.bytes, end) != hash {
        return Err(damaged("checksum mismatch"));
    }
    let records = format::read_index(&end[..(trailer.bytes - trailer.index) as usize], &own.path)?;
    let mut sources = BTreeMap::new();
    let mut pieces = Vec::with_capacity(records.len());
    for record in records {
        let source = match record.file {
            None => own.clone(),
            Some(name) => beside(own, name, &mut sources)?,
        };
        let body = source.extent(record.offset, record.bytes);
        pieces.push(Piece { first: Key::new(record.first), rows: record.rows, body, hash: record.hash });
    }
    Ok(pieces)
}

/// The file of an earlier snapshot, opened once.
fn beside(
    own: &Source,
    name: SnapshotName,
    sources: &mut BTreeMap<SnapshotName, Arc<Source>>,
) -> Result<Arc<Source>, SnapshotError> {
    if let Some(source) = sources.get(&name) {
        return Ok(source.clone());
    }
    let path = name.path(own.path.parent().unwrap_or(Path::new(".")));
    if !path.exists() {
        return Err(SnapshotError::damaged(&own.path, format!("it leans on {}, which is gone", path.display())));
    }
    let source = Source::open(&path, name)?;
    sources.insert(name, source.clone());
    Ok(source)
}

//! What of a folder is durable, by POSIX without comfort: a file's bytes when the file was synced, and its name when its
//! folder was.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs::{self, File};
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::Path;

use rand::RngExt;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;

use super::disk::WORKING_COPIES;

/// What a disk writes whole or not at all.
const SECTOR: usize = 512;

type Inode = u64;
type Names = BTreeMap<OsString, Inode>;

#[derive(Clone)]
enum Content {
    Bytes(Vec<u8>),
    Names(Names),
}

struct Known {
    /// Held open, so that the inode's number is not used again and its bytes can be read when its name is gone.
    file: File,
    durable: Content,
    /// The number of the sync that made it so.
    sync: u64,
}

/// What a sync makes durable when it ends.
pub(crate) struct Synced {
    inode: Inode,
    content: Content,
    number: u64,
}

#[derive(Default)]
pub(super) struct Durable {
    known: BTreeMap<Inode, Known>,
    syncs: u64,
}

impl Durable {
    /// All that is in a folder now.
    pub(super) fn of_all(root: &Path) -> Self {
        let mut durable = Self::default();
        durable.walk(root, &mut Self::keep);
        durable
    }

    fn walk(&mut self, path: &Path, visit: &mut dyn FnMut(&mut Self, Synced)) -> Inode {
        let seen = self.look_at(File::open(path).expect("a file of the node"), path);
        if let Content::Names(names) = &seen.content {
            names.keys().for_each(|name| _ = self.walk(&path.join(name), visit));
        }
        let inode = seen.inode;
        visit(self, seen);
        inode
    }

    /// What a file or folder has now.
    pub(super) fn look_at(&mut self, file: File, path: &Path) -> Synced {
        let inode = self.know(file);
        let content = match self.known[&inode].durable {
            Content::Bytes(_) => Content::Bytes(read(&self.known[&inode].file)),
            Content::Names(_) => {
                let names = fs::read_dir(path).into_iter().flatten().flatten().map(|entry| entry.file_name());
                let kept = names.filter(|name| !WORKING_COPIES.iter().any(|folder| name == folder));
                let found = kept.filter_map(|name| Some((File::open(path.join(&name)).ok()?, name)));
                Content::Names(found.map(|(file, name)| (name, self.know(file))).collect())
            }
        };
        self.syncs += 1;
        Synced { inode, content, number: self.syncs }
    }

    fn know(&mut self, file: File) -> Inode {
        let about = file.metadata().expect("an open file");
        let durable = if about.is_dir() { Content::Names(Names::new()) } else { Content::Bytes(Vec::new()) };
        self.known.entry(about.ino()).or_insert(Known { file, durable, sync: 0 });
        about.ino()
    }

    /// A sync has ended.
    pub(super) fn keep(&mut self, synced: Synced) {
        if let Some(known) = self.known.get_mut(&synced.inode).filter(|known| known.sync < synced.number) {
            (known.durable, known.sync) = (synced.content, synced.number);
        }
    }

    /// Puts in the place of a folder what a power loss leaves of it.
    pub(super) fn leave(mut self, root: &Path, dice: &mut StdRng) {
        let mut present = BTreeMap::new();
        let top = self.walk(root, &mut |_, seen| drop(present.insert(seen.inode, seen.content)));
        fs::remove_dir_all(root).expect("the data folder is removed");
        // Of what was not synced, sometimes nothing is left, and sometimes nearly all.
        let luck = *[0.0, 0.0, 0.5, 0.9].choose(dice).expect("a choice");
        self.write(top, root, &present, &mut || dice.random_bool(luck));
    }

    fn write(&self, inode: Inode, path: &Path, present: &BTreeMap<Inode, Content>, is_lucky: &mut dyn FnMut() -> bool) {
        let Known { file, durable, .. } = &self.known[&inode];
        match (durable, present.get(&inode)) {
            (Content::Names(old), new) => {
                fs::create_dir(path).expect("a folder is made");
                let names = match new {
                    Some(Content::Names(new)) if is_lucky() => new,
                    _ => old,
                };
                names.iter().for_each(|(name, inode)| self.write(*inode, &path.join(name), present, is_lucky));
            }
            (Content::Bytes(old), _) => fs::write(path, torn(old, &read(file), is_lucky)).expect("a file is written"),
        }
    }
}

fn read(file: &File) -> Vec<u8> {
    let mut bytes = vec![0; file.metadata().expect("an open file").len() as usize];
    file.read_exact_at(&mut bytes, 0).expect("a file is read");
    bytes
}

/// The old bytes, with some sectors of the new ones, and perhaps their length.
fn torn(old: &[u8], new: &[u8], is_lucky: &mut dyn FnMut() -> bool) -> Vec<u8> {
    let mut left = old.to_vec();
    if old.len() != new.len() && is_lucky() {
        left.resize(new.len(), 0);
    }
    for (left, new) in left.chunks_mut(SECTOR).zip(new.chunks(SECTOR)) {
        let length = left.len().min(new.len());
        if left[..length] != new[..length] && is_lucky() {
            left[..length].copy_from_slice(&new[..length]);
        }
    }
    left
}

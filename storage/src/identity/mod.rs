//! Who this node is, and whose folder this is.
//!
//! A node that comes back under its id with another folder would vote with a forgotten log, so the
//! identity is written once, checksummed, and compared at every start. The folder is locked, so
//! that two daemons cannot share it.

mod data_dir;

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use bravo_model::rules;
use serde::{Deserialize, Serialize};

pub use data_dir::DataDir;

/// The format of a new folder. It says up to which [rules] the log in it may go, so that a build which does not know these
/// does not open it: a node that went on by others would come to another state than the rest. Each new number of rules is
/// one of the format as well.
pub const FORMAT: u32 = format_of(rules::NEWEST);
/// The oldest format that this build opens.
pub const OLDEST_FORMAT: u32 = format_of(rules::OLDEST);

/// The format of a folder whose log may go up to these rules.
const fn format_of(rules: u32) -> u32 {
    rules + 9
}

const FILE: &str = "identity";
const CLUSTER_FILE: &str = "cluster";

/// Why a data directory cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum IdentityError {
    /// The disk or the file system failed.
    #[error("data directory: cannot {action} {path}: {source}")]
    Io {
        /// What was tried.
        action: &'static str,
        /// On which file.
        path: PathBuf,
        /// How the system answered.
        source: io::Error,
    },
    /// Another process uses the folder.
    #[error("data directory {path} is in use by another process{holder}: stop it first, or choose another data_dir")]
    Locked {
        /// The folder.
        path: PathBuf,
        /// Who holds it, as far as known.
        holder: String,
    },
    /// The file is not what was written.
    #[error("{path} is damaged ({reason}): restore it from a backup, or replace this node as documented")]
    Damaged {
        /// The file.
        path: PathBuf,
        /// What is wrong with it.
        reason: String,
    },
    /// Only another version of the program can open it.
    #[error(
        "{path} is of another version of bravod (format {format}, this one opens {OLDEST_FORMAT} to {FORMAT}): {}",
        if *format > FORMAT { "install the version that was here, or a later one" } else {
            "start that version, take a backup, and restore it into a new cluster of this one"
        }
    )]
    OtherVersion {
        /// The file.
        path: PathBuf,
        /// What it says.
        format: u32,
    },
    /// The folder has an identity already.
    #[error("{path} exists already: this folder belongs to a node, it is not overwritten")]
    Exists {
        /// The file.
        path: PathBuf,
    },
    /// The folder belongs to somebody else.
    #[error("this data directory belongs to {found}, but the configuration says {expected}: check data_dir")]
    Mismatch {
        /// What the folder says.
        found: String,
        /// What the configuration says.
        expected: String,
    },
}

impl IdentityError {
    fn io(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Self {
        let path = path.to_owned();
        move |source| Self::Io { action, path, source }
    }
}

/// What the file says.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Identity {
    /// The cluster's name.
    pub cluster: String,
    /// The node's id in it.
    pub node: u64,
    /// Random, drawn when the folder was made: tells a node from one that came back with an empty disk.
    pub incarnation: u64,
    /// How many job groups the cluster has; fixed for its life.
    pub partitions: u32,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Envelope {
    format: u32,
    identity: Identity,
    checksum: String,
}

impl Identity {
    /// A new identity with a random incarnation.
    pub fn new(cluster: &str, node: u64, partitions: u32) -> Self {
        Self { cluster: cluster.to_owned(), node, incarnation: rand::random(), partitions }
    }

    /// Gives the identity to a folder that has none; durable when this returns.
    pub fn write(&self, dir: &Path) -> Result<(), IdentityError> {
        self.write_for(dir, rules::NEWEST)
    }

    /// The same for a folder whose log may go up to these rules only, as an earlier version would make it.
    pub fn write_for(&self, dir: &Path, rules: u32) -> Result<(), IdentityError> {
        let path = dir.join(FILE);
        if path.exists() {
            return Err(IdentityError::Exists { path });
        }
        self.put(dir, format_of(rules))
    }

    /// Lets the log in the folder go up to the newest rules; durable when this returns. From then on no earlier build opens
    /// it.
    pub fn lift(&self, dir: &Path) -> Result<(), IdentityError> {
        match Self::read(dir)? {
            Some(envelope) if envelope.format >= FORMAT => Ok(()),
            _ => self.put(dir, FORMAT),
        }
    }

    /// The newest rules to which the log in a folder may go.
    pub fn rules(dir: &Path) -> Result<u32, IdentityError> {
        Ok(Self::read(dir)?.map_or(rules::NEWEST, |envelope| envelope.format - format_of(0)))
    }

    fn put(&self, dir: &Path, format: u32) -> Result<(), IdentityError> {
        let path = dir.join(FILE);
        let envelope = Envelope { format, checksum: self.checksum(format), identity: self.clone() };
        let json = serde_json::to_vec_pretty(&envelope)
            .map_err(|error| IdentityError::io("write", &path)(io::Error::other(error)))?;
        let temp = dir.join("identity.tmp");
        let written = File::create(&temp).and_then(|mut file| {
            file.write_all(&json)?;
            file.sync_all()
        });
        written.and_then(|()| fs::rename(&temp, &path)).map_err(IdentityError::io("write", &path))?;
        sync_folder(dir)
    }

    /// Reads the identity of a folder, if it has one.
    pub fn load(dir: &Path) -> Result<Option<Self>, IdentityError> {
        Ok(Self::read(dir)?.map(|envelope| envelope.identity))
    }

    fn read(dir: &Path) -> Result<Option<Envelope>, IdentityError> {
        let path = dir.join(FILE);
        let json = match fs::read(&path) {
            Ok(json) => json,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(IdentityError::io("read", &path)(error)),
        };
        let damaged = |reason: String| IdentityError::Damaged { path: path.clone(), reason };
        let envelope: Envelope = serde_json::from_slice(&json).map_err(|error| damaged(error.to_string()))?;
        if !(OLDEST_FORMAT..=FORMAT).contains(&envelope.format) {
            return Err(IdentityError::OtherVersion { path, format: envelope.format });
        }
        if envelope.checksum != envelope.identity.checksum(envelope.format) {
            return Err(damaged("checksum mismatch".to_owned()));
        }
        Ok(Some(envelope))
    }

    /// Refuses a folder that belongs to another cluster or node.
    pub fn check(&self, cluster: &str, node: u64) -> Result<(), IdentityError> {
        if self.cluster == cluster && self.node == node {
            return Ok(());
        }
        Err(IdentityError::Mismatch {
            found: format!("node {} of cluster {:?}", self.node, self.cluster),
            expected: format!("node {node} of cluster {cluster:?}"),
        })
    }

    fn checksum(&self, format: u32) -> String {
        let text = format!("{format}/{}/{}/{}/{}", self.cluster, self.node, self.incarnation, self.partitions);
        blake3::hash(text.as_bytes()).to_hex()[..32].to_owned()
    }
}

/// Notes the number of the cluster that the folder's node belongs to, durably. It is known only when the cluster is formed,
/// and the identity is there before.
pub fn note_cluster(dir: &Path, number: u64) -> Result<(), IdentityError> {
    let (path, temp) = (dir.join(CLUSTER_FILE), dir.join("cluster.tmp"));
    let written = File::create(&temp).and_then(|mut file| {
        writeln!(file, "{number}")?;
        file.sync_all()
    });
    written.and_then(|()| fs::rename(&temp, &path)).map_err(IdentityError::io("write", &path))?;
    sync_folder(dir)
}

/// The number that was noted, if one was.
pub fn noted_cluster(dir: &Path) -> Result<Option<u64>, IdentityError> {
    let path = dir.join(CLUSTER_FILE);
    match fs::read_to_string(&path) {
        Ok(text) => {
            let damaged = |_| IdentityError::Damaged { path, reason: "no number".to_owned() };
            text.trim().parse().map(Some).map_err(damaged)
        }
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(IdentityError::io("read", &path)(error)),
    }
}

fn sync_folder(path: &Path) -> Result<(), IdentityError> {
    let folder = File::open(path).map_err(IdentityError::io("open", path))?;
    folder.sync_all().map_err(IdentityError::io("fsync", path))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_folder_of_another_node_or_cluster_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        assert_eq!(Identity::load(dir.path()).unwrap(), None);
        let made = Identity::new("prod", 2, 8);
        made.write(dir.path()).unwrap();
        let identity = Identity::load(dir.path()).unwrap().unwrap();
        assert_eq!(identity, made);
        identity.check("prod", 2).unwrap();
        let error = identity.check("prod", 3).unwrap_err().to_string();
        assert!(error.contains("node 2 of cluster \"prod\"") && error.contains("node 3"), "{error}");
        assert!(identity.check("test", 2).is_err());
        assert!(matches!(Identity::new("prod", 2, 8).write(dir.path()), Err(IdentityError::Exists { .. })));
    }

    #[test]
    fn a_damaged_identity_is_refused_at_every_byte() {
        let dir = tempfile::tempdir().unwrap();
        let made = Identity::new("prod", 2, 8);
        made.write(dir.path()).unwrap();
        let path = dir.path().join(FILE);
        let good = fs::read(&path).unwrap();
        for byte in 0..good.len() {
            let mut bad = good.clone();
            bad[byte] ^= 1;
            fs::write(&path, &bad).unwrap();
            assert!(Identity::load(dir.path()).is_err() || Identity::load(dir.path()).unwrap() == Some(made.clone()));
            fs::write(&path, &good[..byte]).unwrap();
            assert!(Identity::load(dir.path()).is_err(), "cut at {byte}");
        }
    }

    #[test]
    fn folders_of_earlier_formats_are_opened_lifted_on_purpose_and_later_ones_refused() {
        let dir = tempfile::tempdir().unwrap();
        let made = Identity::new("prod", 2, 8);
        made.put(dir.path(), OLDEST_FORMAT).unwrap();
        assert_eq!(Identity::load(dir.path()).unwrap(), Some(made.clone()));
        assert_eq!(Identity::rules(dir.path()).unwrap(), rules::OLDEST);
        made.lift(dir.path()).unwrap();
        assert_eq!(Identity::load(dir.path()).unwrap(), Some(made.clone()));
        assert_eq!(Identity::rules(dir.path()).unwrap(), rules::NEWEST);
        for (format, what) in [(FORMAT + 1, "install"), (OLDEST_FORMAT - 1, "backup")] {
            made.put(dir.path(), format).unwrap();
            let error = Identity::load(dir.path()).unwrap_err().to_string();
            assert!(error.contains(what), "{error}");
        }
    }

    /// As commit f5e4d7a wrote it.
    #[test]
    fn the_first_released_format_is_read() {
        let dir = tempfile::tempdir().unwrap();
        let text = include_str!("../../tests/identity-10.json");
        fs::write(dir.path().join(FILE), text).unwrap();
        assert_eq!(Identity::load(dir.path()).unwrap().unwrap().cluster, "fixture");
    }
}

//! Continuous backup: where it goes, how often, and how long it is kept.

use std::path::PathBuf;

use super::Cold;
use super::key::{GIB, Kind, int, section};

const DAY_MS: u64 = 86_400_000;

section! {
    /// Continuous backup. It is on where a folder or a bucket is named; name the same one on every node.
    ["backup"] Backup {
        /// A folder that all nodes share, such as one on NFS.
        dir: Option<PathBuf> = None, Kind::Path;
        /// A bucket that speaks S3.
        bucket: Option<String> = None, Kind::Text;
        /// The URL of the store, where it is not Amazon's. `http://` is allowed.
        endpoint: Option<String> = None, Kind::Text;
        /// The bucket's region.
        region: String = "us-east-1".into(), Kind::Text;
        /// What the names of all objects in the bucket begin with. Each cluster needs its own.
        prefix: Option<String> = None, Kind::Text;
        /// The id of the access key. Default: as for `cold.access_key_id`.
        access_key_id: Option<String> = None, Kind::Text;
        /// The file with its secret.
        secret_access_key_file: Option<PathBuf> = None, Kind::Path;
        /// Milliseconds between two copies of the log: about as much is lost with all disks.
        interval_ms: u64 = 10_000, int(100, 300_000);
        /// Milliseconds between two snapshots of each partition. A restore applies up to so much of the log.
        snapshot_interval_ms: u64 = DAY_MS, int(1_000, 30 * DAY_MS);
        /// How many milliseconds back a restore can go. Files that no such time needs are deleted.
        keep_ms: u64 = 7 * DAY_MS, int(1_000, 3_650 * DAY_MS);
        /// Bytes by which a node's log may grow while the target is down or slow. Beyond them the backup gets a gap.
        backlog_bytes_max: u64 = GIB, int(0, 16_384 * GIB);
    }
}

impl Backup {
    /// Whether it has a target.
    pub fn is_on(&self) -> bool {
        self.dir.is_some() || self.bucket.is_some()
    }

    /// Its target, which is named by the same keys as that of the cold tier.
    pub fn target(&self) -> Cold {
        let Self { dir, bucket, endpoint, region, prefix, access_key_id, secret_access_key_file, .. } = self.clone();
        Cold { dir, bucket, endpoint, region, prefix, access_key_id, secret_access_key_file, archive_class: None }
    }
}

//! Artifacts: how a node keeps its chunks in order, and where old ones go.

use super::key::{GIB, Kind, MIB, int, section};
use std::path::PathBuf;

section! {
    /// How a node keeps the chunks of artifacts in order, in the background.
    ["artifacts"] Artifacts {
        /// Milliseconds between two searches for chunks that no artifact uses.
        sweep_interval_ms: u64 = 600_000, int(100, 86_400_000);
        /// Such a chunk is deleted when nobody has written or claimed it for this many milliseconds. Uploads claim
        /// their chunks every sixth of it. The same on all nodes.
        orphan_age_ms: u64 = 3_600_000, int(600, 30 * 86_400_000);
        /// Milliseconds between two rounds in which every chunk is read and checked.
        scrub_interval_ms: u64 = 60_000, int(100, 30 * 86_400_000);
        /// Pause in milliseconds after each file that is checked: with 500, 8 MiB a second at most, and 2 MiB where all
        /// are shards.
        scrub_pause_ms: u64 = 500, int(0, 600_000);
        /// Milliseconds between two searches for missing chunks of this node, and for missing shards of partitions that
        /// it leads. A cold folder is searched every third time.
        heal_interval_ms: u64 = 10_000, int(100, 86_400_000);
        /// Milliseconds between two rounds in which a leader moves versions as the lifecycle rules say.
        move_interval_ms: u64 = 10_000, int(100, 86_400_000);
        /// Bytes of the disk that are left to the log and the state: an upload that would need them is refused, and
        /// a move to the cold tier's folder waits. Of a small disk a quarter is left.
        disk_reserve_bytes: u64 = 512 * MIB, int(0, 16_384 * GIB);
        /// Bytes in memory of the cache of chunks that were read here and belong elsewhere: to other nodes, or to
        /// the cold tier.
        cache_memory_bytes: u64 = 64 * MIB, int(16 * MIB, 256 * GIB);
        /// Bytes of that cache on disk; 0: none. A chunk is kept for an hour.
        cache_disk_bytes: u64 = 4 * GIB, int(0, 16_384 * GIB);
    }
}

section! {
    /// Where lifecycle rules move old versions of artifacts. Without a bucket each node has a folder of its own, and a
    /// version goes to those of all replicas. A bucket is shared by all nodes, so name the same one on each.
    ["cold"] Cold {
        /// The folder of this node, where there is no bucket. Default: `cold` in `node.data_dir`.
        dir: Option<PathBuf> = None, Kind::Path;
        /// A bucket that speaks S3.
        bucket: Option<String> = None, Kind::Text;
        /// The URL of the store, where it is not Amazon's. `http://` is allowed.
        endpoint: Option<String> = None, Kind::Text;
        /// The bucket's region.
        region: String = "us-east-1".into(), Kind::Text;
        /// What the names of all objects begin with. Two clusters that share a bucket need different ones.
        prefix: Option<String> = None, Kind::Text;
        /// The id of the access key. Default: `AWS_ACCESS_KEY_ID`, `AWS_SECRET_ACCESS_KEY` and `AWS_SESSION_TOKEN`, or
        /// the variables that EKS and ECS set for the roles of their containers, or the machine's role.
        access_key_id: Option<String> = None, Kind::Text;
        /// The file with its secret.
        secret_access_key_file: Option<PathBuf> = None, Kind::Path;
        /// The storage class of archived objects, such as `GLACIER_IR`. Objects of `GLACIER` and `DEEP_ARCHIVE` cannot be
        /// read before somebody restores them: their versions are refused with `conflict` until then.
        archive_class: Option<String> = None, Kind::Text;
    }
}

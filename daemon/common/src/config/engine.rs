//! The machinery of a node: replication, batching and storage.

use super::key::{GIB, KIB, MIB, int, section};

section! {
    /// Replication: timing, snapshots, and how client commands become log entries.
    ["raft"] Raft {
        /// Milliseconds between two heartbeats of a leader. Those of all groups that two nodes share
        /// travel in one message.
        heartbeat_interval_ms: u64 = 300, int(10, 10_000);
        /// Shortest silence in milliseconds after which a follower asks for an election; the one that is next in
        /// line asks up to a quarter of a heartbeat interval earlier. At least twice the heartbeat interval, so that
        /// one late heartbeat starts nothing.
        election_timeout_min_ms: u64 = 700, int(50, 60_000);
        /// Longest such silence. Each voter draws its own from a part of the span between the two.
        election_timeout_max_ms: u64 = 950, int(60, 120_000);
        /// Log bytes of a group since its last snapshot after which it makes a new one: what a node that was
        /// killed applies again when it starts. A group whose state in memory is smaller makes one earlier. So
        /// does one that is outgrowing its memory. Groups also make one in turn when a start would take more than
        /// three seconds to apply all their logs again.
        snapshot_log_bytes_max: u64 = 64 * MIB, int(MIB, 64 * GIB);
        /// Bytes by which a leader's log may grow while another node catches up. They must hold what the cluster
        /// writes while that node is sent a partition; beyond them it is sent the partition again.
        catch_up_bytes_max: u64 = 4 * GIB, int(0, 16_384 * GIB);
        /// Jobs (or acks, nacks, extends, leases) that one log entry may carry. A single call with
        /// more goes alone.
        batch_jobs_max: u32 = 4_096, int(1, 65_536);
        /// Bytes that one log entry may carry. A single call with more goes alone.
        batch_bytes_max: u64 = 4 * MIB, int(64 * KIB, 16 * MIB);
        /// Microseconds after one log entry for which a small one may wait for more commands; 0 for no wait. Less
        /// answers a steady trickle of calls sooner, for more CPU time. A lone caller does not wait.
        batch_wait_us: u32 = 3_000, int(0, 4_000);
        /// Log entries of one partition that may be on their way at a time.
        inflight_batches_max: u32 = 2, int(1, 256);
        /// Commands that may wait for the next entry of one partition. Further ones are refused with
        /// `shed`.
        queued_commands_max: u32 = 32_768, int(16, 1_048_576);
        /// Bytes of such commands. Further ones are refused with `shed`.
        queued_bytes_max: u64 = 64 * MIB, int(16 * MIB, 4 * GIB);
    }
}

section! {
    /// Disk and memory of one node.
    ["storage"] Storage {
        /// Bytes of one preallocated log segment. Space is given back a segment at a time.
        log_segment_bytes: u64 = 64 * MIB, int(16 * MIB, 4 * GIB);
        /// Bytes of recent log entries kept in memory, over all groups, for followers that lag.
        log_cache_bytes: u64 = 32 * MIB, int(MIB, 16 * GIB);
        /// Bytes that may wait for the log's writer, over all groups. Above it, new commands are refused
        /// with `shed` until the disk has caught up.
        log_queue_bytes_max: u64 = 64 * MIB, int(16 * MIB, 4 * GIB);
        /// Bytes of the disk to leave free, beside room for one more snapshot. While more than that is free on fewer than a
        /// majority of a partition's voters, new jobs, workflows, templates, schedules and artifacts are refused with
        /// `shed`, and what is under way goes on. Of a small disk an eighth is left.
        disk_reserve_bytes: u64 = 256 * MIB, int(0, 16_384 * GIB);
        /// Bytes of live state kept in memory, over all groups. What is colder moves to disk.
        memory_bytes_max: u64 = 384 * MIB, int(16 * MIB, 1_024 * GIB);
        /// Bytes of memory for what was moved to disk and read again: half for pages of rows, the rest for single
        /// payloads and results, and to find pages in the cache on disk. Memory is taken as it fills.
        cache_memory_bytes: u64 = 100 * MIB, int(MIB, 256 * GIB);
        /// Bytes of disk for what this memory had no room for: three quarters for pages whose rows are read in no order,
        /// the rest for single payloads and results. 0 for none.
        cache_disk_bytes: u64 = GIB, int(0, 16_384 * GIB);
        /// Milliseconds between two rounds in which this node checks its snapshots and its log, and compares the replicas
        /// of the groups that it leads; 0 for none. The first round begins within a minute of the start.
        scrub_interval_ms: u64 = 3_600_000, int(0, 30 * 86_400_000);
        /// Bytes that such a round reads in a second.
        scrub_bytes_per_second: u64 = 2 * MIB, int(64 * KIB, GIB);
        /// Bytes of damaged files that are kept in `damaged/`. The oldest go first, and the newest finding always stays.
        damaged_bytes_max: u64 = GIB, int(0, 16_384 * GIB);
    }
}

//! HTTP API types for a snapshot of the cluster's health and load.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::doctor::Finding;
use super::{
    Attendance, Capacity, ClassStatus, DiskStatus, Health, Peer, PeerDetails, RepairStatus, Safety,
};

/// The cluster as the responding peer sees it. Returned by `GET status` and streamed by `GET events`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[schema(as = DetailedStatus)]
pub struct Status {
    /// Time of the snapshot, in Unix milliseconds.
    pub time_ms: u64,
    /// Cluster id.
    pub cluster_id: String,
    /// Cluster name.
    pub cluster_name: String,
    /// Id of the responding peer.
    pub peer_id: String,
    /// Peer id of the Raft leader; null during an election or without quorum.
    pub leader: Option<String>,
    /// Configured replication factor.
    pub replicas: u64,
    /// The cluster's feature level.
    #[serde(default)]
    pub feature_level: u32,
    /// Whether garbage collection is paused.
    #[serde(default)]
    pub gc_paused: bool,
    /// The timeout preset.
    #[serde(default)]
    pub timeouts: protocol_base::timeouts::TimeoutPreset,
    /// Overall health.
    pub health: Health,
    /// Usable space; null if the cluster has too few storage peers for a write.
    #[serde(default)]
    pub capacity: Option<Capacity>,
    /// Repair and scrub progress, combined over the reachable peers.
    pub repair: RepairStatus,
    /// All members, sorted by name.
    pub peers: Vec<PeerStatus>,
    /// Erasure coding and conversions.
    #[serde(default)]
    pub classes: ClassStatus,
    /// The details of each member that responded, by peer id.
    #[serde(default)]
    pub peer_details: BTreeMap<String, PeerDetails>,
    /// The members that are part-time or have been off, by peer id.
    #[serde(default)]
    pub attendance: Attendance,
    /// Whether the files are safe.
    #[serde(default)]
    pub safety: Option<Safety>,
    /// Every problem that the checks found, worst first.
    #[serde(default)]
    pub findings: Option<Vec<Finding>>,
    /// The checks that passed, and notes that need no action.
    #[serde(default)]
    pub notes: Vec<Finding>,
}

impl Status {
    /// Returns whether the responding peer is part-time, and so may have left the others' network.
    #[must_use]
    pub fn is_from_part_time(&self) -> bool {
        self.attendance.0.get(&self.peer_id).is_some_and(|it| it.part_time)
    }
}

/// A member and its current load.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct PeerStatus {
    /// Identity, zone, capacity and state.
    #[serde(flatten)]
    pub peer: Peer,
    /// Whether the peer responded while this snapshot was taken.
    pub reachable: bool,
    /// Round-trip time of the statistics request, in milliseconds.
    pub rtt_ms: Option<u64>,
    /// The peer's clock minus the responding peer's clock, accurate to half of `rtt_ms`.
    pub clock_offset_ms: Option<i64>,
    /// The peer's own repair and scrub progress.
    pub repair: Option<RepairStatus>,
    /// Null if the peer is unreachable or runs a version that reports no statistics.
    pub stats: Option<PeerStats>,
}

/// Statistics that a peer reports about itself. Rates cover the last five seconds.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct PeerStats {
    /// Daemon version.
    pub version: String,
    /// The peer's clock, in Unix milliseconds.
    pub time_ms: u64,
    /// Seconds since the daemon started.
    pub uptime_s: u64,
    /// HTTP requests per second, excluding monitoring routes.
    pub requests_per_s: f64,
    /// HTTP 5xx responses per second, excluding monitoring routes.
    pub errors_per_s: f64,
    /// Block reads and writes per second served for other peers.
    pub peer_requests_per_s: f64,
    /// Bytes per second received in HTTP bodies and from other members.
    pub bytes_in_per_s: u64,
    /// Bytes per second sent in HTTP bodies and to other members.
    pub bytes_out_per_s: u64,
    /// Unfinished jobs in the peer's queue.
    pub queue_depth: u64,
    /// Jobs that failed permanently.
    pub jobs_failed: u64,
    /// Distinct objects and pins that the peer knows to have lost blocks.
    pub lost_objects: u64,
    /// Jobs stolen from other peers since startup.
    pub jobs_stolen: u64,
    /// Jobs stolen by other peers since startup.
    pub jobs_given: u64,
    /// Block cache hit rate since startup, from 0 to 1; null before the first lookup.
    pub cache_hit_rate: Option<f64>,
    /// Free bytes on the working disks that hold blocks.
    pub disk_free_bytes: Option<u64>,
    /// Total size of those disks in bytes.
    pub disk_total_bytes: Option<u64>,
    /// Bytes of blocks that the peer can still accept, within its capacity and its file system.
    pub store_free_bytes: Option<u64>,
    /// Bytes that the peer's blocks use, measured together with `store_free_bytes`.
    pub store_used_bytes: Option<u64>,
    /// Total length of the peer's blocks before compression.
    pub logical_bytes: Option<u64>,
    /// Total length of the same blocks as they are stored.
    pub stored_bytes: Option<u64>,
    /// Whether the peer compresses new blocks.
    pub compresses: bool,
    /// Bytes on failed or missing disks that the peer has not refilled yet.
    pub missing_bytes: u64,
    /// The directories that hold the peer's segment files.
    pub disks: Vec<DiskStatus>,
    /// Open file descriptors.
    pub open_files: Option<u64>,
    /// Soft limit on file descriptors; null if unlimited.
    pub max_open_files: Option<u64>,
    /// Resident memory in bytes.
    pub memory_bytes: Option<u64>,
    /// Ids of up to 64 members that the peer cannot reach.
    pub unreachable_peers: Vec<String>,
    /// Links to up to 32 members: relayed ones first, then the slowest.
    pub links: Vec<Link>,
}

/// A peer's link to another member.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct Link {
    /// Id of the other member.
    pub peer_id: String,
    /// Whether traffic passes through a relay.
    pub relayed: bool,
    /// Id of the relay; null for a direct link, or if it is not known.
    pub relay: Option<String>,
    /// Round-trip time of the latest ping, in milliseconds; null before the first.
    pub rtt_ms: Option<f64>,
}

//! Limits for cluster size and block placement.

/// Number of hash ranges over CIDs: the unit of placement, inventory and anti-entropy. With 10,000
/// peers and three replicas, each peer holds about 39, so one more adds less than 5% to its load.
/// The partition table stays below 1 MiB.
pub const PARTITIONS: u32 = 1 << 17;

/// Highest replication factor. Replication is not meant to cover more simultaneous losses.
pub const REPLICAS_MAX: u8 = 8;

/// Most peers that the formats and placement can represent. See [`SUPPORTED_PEERS_MAX`].
pub const CLUSTER_PEERS_MAX: usize = 10_000;

/// Cluster size at which joins are refused. Every peer keeps two connections to every other.
pub const SUPPORTED_PEERS_MAX: usize = 256;

/// Longest zone, cluster or peer name. It fits in a table row and a metric label.
pub const NAME_BYTES_MAX: usize = 63;

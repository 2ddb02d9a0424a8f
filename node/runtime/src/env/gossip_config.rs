//! The gossipsub parameters, which the network driver uses and the simulator models.

use std::time::Duration;

/// The parameters of a gossipsub mesh, named as in libp2p's configuration and scoring.
#[derive(Clone, Copy, Debug)]
pub struct GossipConfig {
    /// Target number of mesh peers, to which every message is forwarded (`D`).
    pub mesh_n: usize,
    /// Minimum mesh size (`D_lo`).
    pub mesh_n_low: usize,
    /// Maximum mesh size (`D_hi`).
    pub mesh_n_high: usize,
    /// Minimum number of outbound connections in the mesh (`D_out`).
    pub mesh_outbound_min: usize,
    /// Number of top-scoring peers that are kept when the mesh is pruned (`D_score`).
    pub retain_scores: usize,
    /// Backoff before a pruned peer may be grafted again.
    pub prune_backoff: Duration,
    /// Heartbeat interval.
    pub heartbeat_interval: Duration,
    /// Number of heartbeats for which a message stays in the cache.
    pub history_length: usize,
    /// Number of heartbeats for which a message is advertised with `IHAVE`.
    pub history_gossip: usize,
    /// Minimum number of peers that get `IHAVE` at each heartbeat (`D_lazy`).
    pub gossip_lazy: usize,
    /// Fraction of the non-mesh peers that get `IHAVE`, if that exceeds [`Self::gossip_lazy`].
    pub gossip_factor: f64,
    /// How long to wait for a message requested with `IWANT` before requesting it again.
    pub iwant_followup_time: Duration,
    /// Whether a publisher sends to all connected peers (flood publishing).
    pub flood_publish: bool,
    /// Heartbeats between rounds of opportunistic grafting.
    pub opportunistic_graft_ticks: u64,
    /// Number of peers grafted in one such round.
    pub opportunistic_graft_peers: usize,
    /// Median mesh score below which opportunistic grafting starts.
    pub opportunistic_graft_threshold: f64,
    /// Score gained by being the first to deliver a message.
    pub first_message_deliveries_weight: f64,
    /// Factor by which that score decays each second.
    pub first_message_deliveries_decay: f64,
}

/// The parameters that the daemon uses.
pub const GOSSIP_CONFIG: GossipConfig = GossipConfig {
    mesh_n: 6,
    mesh_n_low: 5,
    mesh_n_high: 12,
    mesh_outbound_min: 2,
    retain_scores: 4,
    prune_backoff: Duration::from_secs(60),
    heartbeat_interval: Duration::from_secs(1),
    history_length: 5,
    history_gossip: 3,
    gossip_lazy: 6,
    // With libp2p's default of a quarter, `IHAVE` would cost a well-connected peer more than the heads.
    gossip_factor: 0.0,
    iwant_followup_time: Duration::from_secs(3),
    flood_publish: true,
    opportunistic_graft_ticks: 60,
    opportunistic_graft_peers: 2,
    opportunistic_graft_threshold: 1.0,
    first_message_deliveries_weight: 0.1,
    first_message_deliveries_decay: 0.99,
};

//! The gossipsub parameters under their released names.

use std::time::Duration;

use node_drivers::net::{StartError, gossip_config};

/// The parameters of a gossipsub mesh.
#[derive(Clone, Copy, Debug)]
pub struct GossipParams {
    /// Target number of mesh peers, to which every message is forwarded (`D`).
    pub mesh: usize,
    /// Minimum mesh size (`D_lo`).
    pub mesh_min: usize,
    /// Maximum mesh size (`D_hi`).
    pub mesh_max: usize,
    /// Minimum number of outbound connections in the mesh (`D_out`).
    pub mesh_dialled_min: usize,
    /// Number of top-scoring peers that are kept when the mesh is pruned (`D_score`).
    pub mesh_best: usize,
    /// Backoff before a pruned peer may be grafted again.
    pub parted: Duration,
    /// Heartbeat interval.
    pub beat: Duration,
    /// Number of heartbeats for which a message stays in the cache.
    pub kept_beats: usize,
    /// Number of heartbeats for which a message is advertised with `IHAVE`.
    pub told_beats: usize,
    /// Minimum number of peers that get `IHAVE` at each heartbeat (`D_lazy`).
    pub told: usize,
    /// Fraction of the non-mesh peers that get `IHAVE`, if that exceeds [`Self::told`].
    pub told_share: f64,
    /// How long to wait for a message requested with `IWANT` before requesting it again.
    pub patience: Duration,
    /// Whether a publisher sends to all connected peers (flood publishing).
    pub tells_all: bool,
    /// Heartbeats between rounds of opportunistic grafting.
    pub better_beats: u64,
    /// Number of peers grafted in one such round.
    pub better: usize,
    /// Median mesh score below which opportunistic grafting starts.
    pub better_below: f64,
    /// Score gained by being the first to deliver a message.
    pub first: f64,
    /// Factor by which that score decays each second.
    pub first_decay: f64,
}

/// Returns the gossipsub parameters of this build.
///
/// # Errors
/// [`StartError::Setup`] if libp2p rejects them.
pub fn gossip_params() -> Result<GossipParams, StartError> {
    gossip_config().map(|config| GossipParams {
        mesh: config.mesh_n,
        mesh_min: config.mesh_n_low,
        mesh_max: config.mesh_n_high,
        mesh_dialled_min: config.mesh_outbound_min,
        mesh_best: config.retain_scores,
        parted: config.prune_backoff,
        beat: config.heartbeat_interval,
        kept_beats: config.history_length,
        told_beats: config.history_gossip,
        told: config.gossip_lazy,
        told_share: config.gossip_factor,
        patience: config.iwant_followup_time,
        tells_all: config.flood_publish,
        better_beats: config.opportunistic_graft_ticks,
        better: config.opportunistic_graft_peers,
        better_below: config.opportunistic_graft_threshold,
        first: config.first_message_deliveries_weight,
        first_decay: config.first_message_deliveries_decay,
    })
}

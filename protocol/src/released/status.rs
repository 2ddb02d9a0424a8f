//! The released JSON types for the cluster status.

use protocol_api::{Capacity, ClassStatus, Health, PeerStatus, RepairStatus};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The cluster as the responding peer sees it. Returned by `GET status` and streamed by `GET events`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Status {
    pub time_ms: u64,
    pub cluster_id: String,
    pub cluster_name: String,
    pub peer_id: String,
    pub leader: Option<String>,
    pub replicas: u64,
    #[serde(default)]
    pub feature_level: u32,
    #[serde(default)]
    pub gc_paused: bool,
    #[serde(default)]
    pub timeouts: protocol_base::timeouts::TimeoutPreset,
    pub health: Health,
    #[serde(default)]
    pub capacity: Option<Capacity>,
    pub repair: RepairStatus,
    pub peers: Vec<PeerStatus>,
}

/// A [`Status`] with the storage classes. Returned by `GET status` and streamed by `GET events`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct StatusReport {
    #[serde(flatten)]
    pub status: Status,
    #[serde(default)]
    pub classes: ClassStatus,
}

/// Body of `PATCH cluster/peers/{id}`. Omitted fields are unchanged.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SetPeer {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub zone: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub capacity: Option<u64>,
}

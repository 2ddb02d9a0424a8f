//! HTTP API types for cluster-wide settings and upgrades.

use protocol_base::timeouts::TimeoutPreset;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The response header that marks a read served without a quorum.
pub const STALE_HEADER: &str = "x-shoal-stale";

/// Response to `GET cluster/settings`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ClusterSettings {
    /// Replication factor.
    pub replicas: u8,
    /// How long deleted data can be restored, in milliseconds.
    pub grace_ms: u64,
    /// The timeout preset.
    #[serde(default)]
    pub timeouts: TimeoutPreset,
    /// Whether garbage collection is paused, as it is after a disaster recovery.
    pub gc_paused: bool,
    /// Number of disaster recoveries that the cluster has been through.
    pub recoveries: u64,
    /// The cluster's feature level.
    pub feature_level: u32,
    /// The highest level that the responding peer supports.
    pub latest_feature_level: u32,
    /// Every member, by name.
    pub members: Vec<MemberVersion>,
}

/// The build that a member runs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct MemberVersion {
    /// Peer id.
    pub peer_id: String,
    /// Peer name.
    pub name: String,
    /// Version of its daemon; null if it did not respond.
    pub version: Option<String>,
    /// The highest feature level that it supports; null if it did not respond.
    pub feature_level: Option<u32>,
}

/// Body of `PATCH cluster/settings`. Absent fields are unchanged.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SetClusterSettings {
    /// Replication factor, from 1 to 8.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replicas: Option<u8>,
    /// Grace period for later deletions, in milliseconds; at most 30 days.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub grace_ms: Option<u64>,
    /// The timeout preset.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub timeouts: Option<TimeoutPreset>,
}

/// Body of `PUT cluster/gc`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SetGc {
    /// Whether garbage collection is paused.
    pub paused: bool,
}

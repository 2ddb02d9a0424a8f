//! Queries for the feature level, cluster-wide settings and the state of disaster recovery.

use std::collections::BTreeMap;

use protocol_base::PeerId;
use protocol_base::level::FeatureLevel;
use protocol_base::timeouts::TimeoutPreset;

use crate::metadata::control::Recovery;
use crate::metadata::feature;
use crate::metadata::keys;
use crate::metadata::source::{Source, SourceError};
use crate::metadata::table;

/// Returns the cluster's feature level.
pub fn level(source: &dyn Source) -> Result<FeatureLevel, SourceError> {
    Ok(table::get(source, keys::LEVEL)?.unwrap_or(feature::INITIAL))
}

/// Returns whether garbage collection is paused.
pub fn gc_paused(source: &dyn Source) -> Result<bool, SourceError> {
    Ok(source.get(keys::GC_PAUSED)?.is_some())
}

/// Returns the most recent disaster recovery.
pub fn recovery(source: &dyn Source) -> Result<Option<Recovery>, SourceError> {
    Ok(table::get(source, keys::RECOVERY)?)
}

/// Returns the cluster's timeout preset.
pub fn timeouts(source: &dyn Source) -> Result<TimeoutPreset, SourceError> {
    Ok(table::get(source, keys::TIMEOUTS)?.unwrap_or_default())
}

/// Returns whether every member must encrypt its data.
pub fn requires_encryption(source: &dyn Source) -> Result<bool, SourceError> {
    Ok(source.get(keys::ENCRYPTION_REQUIRED)?.is_some())
}

/// Returns whether a member has reported that it encrypts its data.
pub fn encrypts(source: &dyn Source, raft_id: u64) -> Result<bool, SourceError> {
    Ok(source.get(&keys::encrypts(raft_id))?.is_some())
}

/// Returns the base URL of share links and invitations, if one is set.
pub fn cluster_url(source: &dyn Source) -> Result<Option<String>, SourceError> {
    Ok(table::get(source, keys::CLUSTER_URL)?)
}

/// Returns whether uploads continue with one copy while only one storage peer is online.
pub fn allows_degraded_writes(source: &dyn Source) -> Result<bool, SourceError> {
    Ok(source.get(keys::DEGRADED_WRITES)?.is_some())
}

/// Returns whether uploads wait for a slow zone, as they do by default at every feature level.
pub fn waits_for_zones(source: &dyn Source) -> Result<bool, SourceError> {
    Ok(source.get(keys::SKIP_SLOW_ZONES)?.is_none())
}

/// Returns whether alerts and webhooks wait for an administrator, as they do after a recovery.
pub fn holds_deliveries(source: &dyn Source) -> Result<bool, SourceError> {
    Ok(source.get(keys::HOLD_DELIVERIES)?.is_some())
}

/// Returns whether the users whom an administrator added can list each other.
pub fn lists_people(source: &dyn Source) -> Result<bool, SourceError> {
    Ok(source.get(keys::LIST_PEOPLE)?.is_some())
}

/// Returns the members that may hold the only copy of a degraded write, each with the log index of
/// its latest mark. A peer that rejoins keeps its blocks and its id, and therefore its mark.
pub fn single_copies(source: &dyn Source) -> Result<BTreeMap<PeerId, u64>, SourceError> {
    let stored: Option<BTreeMap<PeerId, u64>> = table::get(source, keys::SINGLE_COPIES)?;
    let mut marks = BTreeMap::new();
    for (holder, index) in stored.unwrap_or_default() {
        if source.get(&keys::member_peer(holder))?.is_some() {
            marks.insert(holder, index);
        }
    }
    Ok(marks)
}

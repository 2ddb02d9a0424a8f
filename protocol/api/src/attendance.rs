//! Says which members are part-time, and what their absence takes from each block.
//!
//! A member is *resting* if it is part-time and off, but not yet for too long. That is no fault.

use std::collections::BTreeMap;

use protocol_base::erasure::Coding;
use protocol_base::placement::{Width, most_on_part_time};
use protocol_metadata::metadata::{Source, SourceError, attendance};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::Peer;
use super::class_status::stores;

/// The members that are part-time or have been off, by peer id.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Attendance(pub BTreeMap<String, MemberAttendance>);

/// When a member is on.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct MemberAttendance {
    /// Whether it is marked as regularly off.
    pub part_time: bool,
    /// Whether it has been off for longer than a part-time member may be.
    pub overdue: bool,
    /// How often in the last week it came back from an absence of four hours or more.
    pub nights_off: u64,
}

impl Attendance {
    /// Reads the committed records.
    pub fn read(state: &dyn Source) -> Result<Self, SourceError> {
        let members = attendance::all(state)?.into_iter().map(|(peer, record)| {
            let (part_time, overdue) = (record.is_part_time, record.is_overdue);
            let nights_off = record.nights_off() as u64;
            (peer.to_string(), MemberAttendance { part_time, overdue, nights_off })
        });
        Ok(Self(members.collect()))
    }

    #[must_use]
    pub fn of(&self, peer: &Peer) -> MemberAttendance {
        self.0.get(&peer.peer_id).copied().unwrap_or_default()
    }

    #[must_use]
    pub fn is_resting(&self, peer: &Peer) -> bool {
        !peer.is_online() && self.of(peer).part_time && !self.of(peer).overdue
    }

    /// Returns the most holders of any block that are part-time.
    pub(crate) fn most_on_part_time<'a>(
        &self,
        peers: impl IntoIterator<Item = &'a Peer>,
        width: Width,
    ) -> usize {
        let storage = peers.into_iter().filter(|peer| stores(peer));
        let members: Vec<_> = storage.map(|it| (it.zone.as_str(), self.of(it).part_time)).collect();
        most_on_part_time(&members, width)
    }

    /// Returns the most holders of any block that are offline.
    pub(crate) fn offline_holders(&self, peers: &[Peer], width: Width) -> u64 {
        let holders = peers.iter().filter(|it| !it.drained && (it.capacity > 0 || it.used > 0));
        let offline = holders.filter(|peer| !peer.is_online());
        let (part_time, others): (Vec<&Peer>, Vec<&Peer>) =
            offline.partition(|peer| stores(peer) && self.of(peer).part_time);
        (others.len() + part_time.len().min(self.most_on_part_time(peers, width))) as u64
    }
}

/// Describes what a class loses while `off` of a block's holders are off.
pub(crate) fn stoppage_of_class(coding: Coding, off: usize) -> Option<String> {
    let when = if off > coding.spare() { "" } else { " while another machine restarts" };
    (off >= coding.spare()).then(|| format!("large files of class {coding} cannot be read{when}"))
}

//! Marks members as part-time, and records their absences.

use protocol_base::PeerId;
use protocol_base::topology::{Epoch, Topology};

use crate::metadata::apply::step::{Step, Stop, invalid};
use crate::metadata::attendance::{self, Attendance};
use crate::metadata::effect::Effect;
use crate::metadata::feature;
use crate::metadata::{keys, query};

impl Step<'_> {
    /// Changes a member's mark and, if it stores blocks, starts a topology that follows the mark.
    pub(super) fn set_part_time(&mut self, peer: PeerId, is_part_time: bool) -> Result<(), Stop> {
        self.require_admin()?;
        let mut record = self.attendance(peer)?;
        if core::mem::replace(&mut record.is_part_time, is_part_time) == is_part_time {
            return Ok(());
        }
        self.set_attendance(peer, &record)?;
        let Some(current) = query::topology(&self.draft)? else { return Ok(()) };
        if current.peer(peer).is_some_and(|placed| placed.capacity_bytes > 0) {
            let epoch = Epoch(current.epoch().0 + 1);
            let next = Topology::new(epoch, current.replicas(), current.peers().to_vec());
            self.put_topology(&next.with_weights(current.weights().to_vec()))?;
        }
        Ok(())
    }

    pub(super) fn record_presence(&mut self, peer: PeerId, is_online: bool) -> Result<(), Stop> {
        if self.user().is_some() {
            return Err(invalid("only a peer can report who is online"));
        }
        let record = self.attendance(peer)?.after(is_online, self.cluster_time());
        self.set_attendance(peer, &record)
    }

    fn attendance(&self, peer: PeerId) -> Result<Attendance, Stop> {
        self.require_level(feature::PART_TIME)?;
        if !self.draft_has(&keys::member_peer(peer))? {
            return Err(invalid(format!("peer {peer} is not a member of this cluster")));
        }
        Ok(attendance::of(&self.draft, peer)?)
    }

    fn set_attendance(&mut self, peer: PeerId, record: &Attendance) -> Result<(), Stop> {
        self.set(keys::attendance(peer), &(peer, record))?;
        self.effect(Effect::MembersChanged);
        Ok(())
    }
}

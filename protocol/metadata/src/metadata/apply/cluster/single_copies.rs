//! Marks the peers that hold the only copy of a degraded write.

use std::collections::BTreeMap;

use protocol_base::PeerId;

use crate::metadata::apply::step::{Step, Stop, invalid};
use crate::metadata::effect::Effect;
use crate::metadata::{keys, query};

impl Step<'_> {
    pub(super) fn mark_single_copies(&mut self, holder: PeerId) -> Result<(), Stop> {
        let mut marks = self.single_copy_marks()?;
        if !query::allows_degraded_writes(&self.draft)? {
            return Err(invalid("degraded writes are off"));
        }
        if !self.draft_has(&keys::member_peer(holder))? {
            return Err(invalid(format!("peer {holder} is not a member")));
        }
        if marks.insert(holder, self.index).is_none() {
            self.effect(Effect::MembersChanged);
        }
        Ok(self.set(keys::SINGLE_COPIES.to_vec(), &marks)?)
    }

    pub(super) fn clear_single_copies(&mut self, holder: PeerId, index: u64) -> Result<(), Stop> {
        let mut marks = self.single_copy_marks()?;
        if marks.get(&holder) == Some(&index) {
            marks.remove(&holder);
            self.set(keys::SINGLE_COPIES.to_vec(), &marks)?;
            self.effect(Effect::MembersChanged);
        }
        Ok(())
    }

    /// Returns the marks for a peer to change. Storing them drops those of former members.
    fn single_copy_marks(&self) -> Result<BTreeMap<PeerId, u64>, Stop> {
        if self.user().is_some() {
            return Err(invalid("only a peer can report single copies"));
        }
        Ok(query::single_copies(&self.draft)?)
    }
}

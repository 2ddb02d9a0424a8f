//! The `planted` field of [`MetaSettings`], adapted to [`protocol_base::fault_injection`].

use protocol_base::fault_injection::{Bug, Bugs};

use super::MetaSettings;

/// The bugs that a test injects into the metadata service.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct MetaPlanted {
    pub vote_not_synced: bool,
    pub leader_restore_on: bool,
    pub stale_read: bool,
    pub lease_cut_short: bool,
    pub copies_unnoticed: bool,
}

impl MetaSettings {
    /// Returns the bugs injected on this thread plus those set through the fields.
    pub fn bugs(&self) -> Bugs {
        Bugs::injected()
            .with(Bug::VoteNotSynced, self.planted.vote_not_synced)
            .with(Bug::LeaderRestoreOn, self.planted.leader_restore_on)
            .with(Bug::StaleRead, self.planted.stale_read)
            .with(Bug::LeaseCutShort, self.planted.lease_cut_short)
            .with(Bug::RollbackUndetected, self.planted.copies_unnoticed)
    }
}

//! The public `planted` fields, adapted to [`protocol::fault_injection`].
//!
//! Each `bugs` method returns the bugs injected on this thread plus those set through the fields.

use protocol::ClusterId;
use protocol::fault_injection::{Bug, Bugs};

use super::context::Context;
use crate::env::Env;
use crate::meta::MetaSettings;
use crate::node::{NodeSettings, Subsystems};
use crate::store::StoreSettings;

/// Exported as `node::Planted`.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Planted {
    pub ack_before_sync: bool,
    pub skip_hash_check: bool,
    pub count_twice: bool,
    pub collect_uploads: bool,
    pub drop_early: bool,
    pub skip_partitions: bool,
    pub believe_lagging: bool,
}

impl Planted {
    pub(super) fn bugs(self) -> Bugs {
        Bugs::injected()
            .with(Bug::AckBeforeSync, self.ack_before_sync)
            .with(Bug::SkipHashCheck, self.skip_hash_check)
            .with(Bug::CountTwice, self.count_twice)
            .with(Bug::CollectUploads, self.collect_uploads)
            .with(Bug::DropEarly, self.drop_early)
            .with(Bug::SkipPartitions, self.skip_partitions)
            .with(Bug::BelieveLagging, self.believe_lagging)
    }
}

impl NodeSettings {
    pub(crate) fn bugs(&self) -> Bugs {
        self.planted.bugs()
    }

    pub(crate) fn store_settings(&self) -> StoreSettings {
        let planted = StorePlanted { ack_before_sync: self.planted.ack_before_sync };
        StoreSettings { planted, ..self.store.clone() }
    }

    pub(crate) fn meta_settings(&self, cluster: ClusterId) -> MetaSettings {
        MetaSettings { planted: self.meta.planted, ..MetaSettings::new(cluster) }
    }

    pub(crate) fn compat_context<E: Env>(&self, subsystems: &Subsystems<E>) -> Context<E> {
        Context::sharing(subsystems, self.planted)
    }
}

/// Exported as `meta::Planted`.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct MetaPlanted {
    pub vote_not_synced: bool,
    pub leader_restore_on: bool,
    pub stale_read: bool,
    pub lease_cut_short: bool,
    pub copies_unnoticed: bool,
}

impl MetaSettings {
    pub(crate) fn bugs(&self) -> Bugs {
        Bugs::injected()
            .with(Bug::VoteNotSynced, self.planted.vote_not_synced)
            .with(Bug::LeaderRestoreOn, self.planted.leader_restore_on)
            .with(Bug::StaleRead, self.planted.stale_read)
            .with(Bug::LeaseCutShort, self.planted.lease_cut_short)
            .with(Bug::RollbackUndetected, self.planted.copies_unnoticed)
    }
}

/// Exported as `store::Planted`.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StorePlanted {
    pub ack_before_sync: bool,
}

impl StoreSettings {
    pub(crate) fn bugs(&self) -> Bugs {
        Bugs::injected().with(Bug::AckBeforeSync, self.planted.ack_before_sync)
    }
}

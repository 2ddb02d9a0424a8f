//! The `planted` field of [`NodeSettings`], adapted to [`protocol_base::fault_injection`].

use node_services::meta::MetaSettings;
use node_services::store::{self, StoreSettings};
use protocol_base::ClusterId;
use protocol_base::fault_injection::{Bug, Bugs};

use super::NodeSettings;

/// The bugs that a test injects into a peer.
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
    pub(crate) fn bugs(self) -> Bugs {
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
    /// Returns the bugs injected on this thread plus those set through the fields.
    pub(crate) fn bugs(&self) -> Bugs {
        self.planted.bugs()
    }

    pub(crate) const fn bug_fields(&self) -> Planted {
        self.planted
    }

    pub(crate) fn store_settings(&self) -> StoreSettings {
        let planted = store::Planted { ack_before_sync: self.planted.ack_before_sync };
        StoreSettings { planted, ..self.store.clone() }
    }

    pub(crate) fn meta_settings(&self, cluster: ClusterId) -> MetaSettings {
        MetaSettings { planted: self.meta.planted, ..MetaSettings::new(cluster) }
    }
}

#[cfg(test)]
mod tests;

//! Decides which records of remote clusters are worth writing.
//!
//! Every cluster announces its catalog twice a minute, even if nothing has changed. Writing each new date would keep
//! an idle peer's data disk from sleeping.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use protocol_base::{ClusterId, Instant, WallTime};
use protocol_federation::catalog::{ClusterRecord, Head};

/// How old the dates of a stored record may become. They are refreshed for all clusters at about the same time.
const REFRESH_INTERVAL: Duration = Duration::from_secs(24 * 3600);

/// The last record written for each cluster, without the dates that every announcement changes. Bounded by the size of
/// the registry.
#[derive(Debug, Default)]
pub(super) struct SavedRecords {
    records: BTreeMap<ClusterId, (Head, ClusterRecord)>,
    refreshed_at: Instant,
}

impl SavedRecords {
    /// Takes a record as written, and returns whether the stored one is outdated.
    pub(super) fn replace(
        &mut self,
        now: Instant,
        cluster: ClusterId,
        record: &ClusterRecord,
    ) -> bool {
        if now.since(self.refreshed_at) >= REFRESH_INTERVAL {
            *self = Self { records: BTreeMap::new(), refreshed_at: now };
        }
        let Ok(head) = Head::checked(&record.head) else { return true };
        let current_at = record.current_at.map(|_| WallTime::default());
        let undated = (
            Head { issued: WallTime::default(), ..head },
            ClusterRecord { head: Bytes::new(), current_at, ..record.clone() },
        );
        self.records.insert(cluster, undated.clone()) != Some(undated)
    }

    pub(super) fn remove(&mut self, cluster: ClusterId) {
        self.records.remove(&cluster);
    }
}

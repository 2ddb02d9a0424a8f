//! The reasons for which a client of the change feed must list a bucket again.

/// Why the changes after a cursor cannot be reported completely.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Reset {
    #[error("the cursor is older than the changes that this peer keeps")]
    Expired,
    #[error("the cursor is older than this peer's last start")]
    PeerRestarted,
    #[error("the cursor is older than the snapshot from which this peer caught up")]
    SnapshotInstalled,
    #[error("this cluster did not issue the cursor")]
    OtherCluster,
    #[error("the cursor is from before a disaster recovery")]
    ClusterRecovered,
    #[error("the cursor refers to writes that this cluster does not have")]
    HistoryDiverged,
    #[error("the cursor belongs to a bucket that was removed, or to another bucket")]
    BucketReplaced,
    #[error("the cursor was issued under another policy or grant, or to another user")]
    RightsChanged,
}

impl Reset {
    /// Returns its name in the HTTP API.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Expired => "expired",
            Self::PeerRestarted => "peer_restarted",
            Self::SnapshotInstalled => "snapshot_installed",
            Self::OtherCluster => "other_cluster",
            Self::ClusterRecovered => "cluster_recovered",
            Self::HistoryDiverged => "history_diverged",
            Self::BucketReplaced => "bucket_replaced",
            Self::RightsChanged => "rights_changed",
        }
    }
}

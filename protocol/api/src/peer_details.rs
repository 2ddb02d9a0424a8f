//! What each member contributes to a status snapshot.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{CertificateStatus, CopyReport, PeerStats};

/// From this [`PeerDetails::timer_lag_ms`], a member is short of CPU.
pub const STARVED_LAG_MS: u64 = 25;

/// What a member reports about itself in addition to its statistics.
// A member of the previous release omits new fields, so each needs a default.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct PeerDetails {
    /// The highest feature level that the member's build supports.
    pub supported_level: Option<u32>,
    /// Whether it only votes, and holds no blocks or search index.
    pub witness: bool,
    /// An opaque number for the topology and running peers under which it found nothing to repair.
    pub verified_stamp: Option<u64>,
    /// An opaque id that members on one running machine share.
    pub machine: Option<String>,
    /// What can outdate a count of copies.
    pub copy_report: Option<CopyReport>,
    /// The log index of the newest Raft membership that it knows, and the ids of its voters.
    pub voters: Option<(u64, Vec<String>)>,
    /// How late its timers run, in milliseconds. That is near zero unless it is short of CPU.
    pub timer_lag_ms: Option<u64>,
    /// The base URL at which clients reach it.
    pub endpoint: Option<String>,
    /// True if it serves plain HTTP on a network, although no setting chose that; otherwise omitted.
    #[serde(skip_serializing_if = "core::ops::Not::not")]
    pub is_plain_by_default: bool,
    /// The multicast DNS name that the cluster has on its network.
    pub local_name: Option<String>,
    /// Why the cluster's preferred local name does not work there, and what to do.
    pub local_name_problem: Option<String>,
    /// The certificates that it uses.
    pub certificates: Vec<CertificateStatus>,
    /// Its `tls-name` setting.
    pub tls_names: Vec<String>,
    /// Its `acme-domain` setting.
    pub acme_domain: Option<String>,
    /// Why it lacks a certificate for a configured name.
    pub tls_problems: Vec<String>,
    /// When a member last left with the key of the current root, in Unix milliseconds.
    pub root_exposed_ms: Option<u64>,
    /// Which kinds of file get no thumbnails on it for lack of a program, and what to do.
    pub thumbnail_problems: Vec<String>,
    /// The remedy for each system program that fails on a sample file there, by the program's name.
    pub broken_programs: BTreeMap<String, String>,
    /// Why it cannot update the copy of small files and names on a blocks disk, by the path of that disk.
    pub rescue_problems: BTreeMap<String, String>,
    /// The rescue copies that are ahead of the cluster's history, by the path of their disk.
    pub newer_names: BTreeMap<String, NewerNames>,
    /// The paths of the disks whose rescue copy it has yet to compare with that history.
    pub uncompared_disks: BTreeSet<String>,
    /// Its data directory, which is `failed` if the metadata is corrupt. Segment files
    /// there have a row in `disks`, which then has the errors.
    pub data_dir: Option<crate::DiskStatus>,
    /// The errors of its data directory, unless that is one of its `disks`.
    pub data_dir_errors: Option<crate::DiskErrors>,
    /// Why it cannot send alerts, by the id of the receiver.
    pub alert_problems: BTreeMap<String, String>,
    /// Its record of alerts, which members exchange. Clients never get it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub alert_ledger: Option<String>,
}

/// A rescue copy that names files which the cluster lacks.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct NewerNames {
    /// What only this copy has.
    pub contents: String,
    /// The path of the file with its names.
    pub file: String,
    /// The paths of all blocks disks of its peer.
    pub disks: Vec<String>,
}

/// A member's response to a statistics request.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct PeerReport {
    #[serde(flatten)]
    pub stats: PeerStats,
    #[serde(default)]
    pub details: PeerDetails,
}

#[cfg(test)]
mod tests {
    use super::{PeerDetails, PeerReport, PeerStats};

    #[test]
    fn old_and_new_members_read_each_others_reports() {
        let stats = PeerStats { uptime_s: 7, requests_per_s: 1.5, ..PeerStats::default() };
        let details = PeerDetails { supported_level: Some(4), ..PeerDetails::default() };
        let new = serde_json::to_vec(&PeerReport { stats: stats.clone(), details }).unwrap();
        assert_eq!(serde_json::from_slice::<PeerStats>(&new).unwrap(), stats);

        let old = serde_json::to_vec(&stats).unwrap();
        let expected = PeerReport { stats, details: PeerDetails::default() };
        assert_eq!(serde_json::from_slice::<PeerReport>(&old).unwrap(), expected);
    }
}

//! HTTP API types for the addresses at which clients reach a cluster, and its certificates.

use protocol_base::{Cid, Codec};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Characters of a cluster's name in its local name. A DNS label has 63, including the suffix.
const LOCAL_LABEL_CHARS_MAX: usize = 56;

/// Response to `GET endpoints`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct Endpoints {
    /// Cluster id.
    pub cluster_id: String,
    /// The cluster's configured URL.
    pub url: Option<String>,
    /// The multicast DNS name that the cluster has on the responding peer's network.
    pub local_name: Option<String>,
    /// The SHA-256 of the cluster's root certificate, in hexadecimal; null if it has no CA.
    pub ca_fingerprint: Option<String>,
    /// Every member, by name.
    pub peers: Vec<PeerEndpoint>,
}

/// Where one member serves the HTTP API.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct PeerEndpoint {
    /// Peer id.
    pub peer_id: String,
    /// Peer name.
    pub name: String,
    /// Its base URL; null if it is offline or its build does not report one.
    pub url: Option<String>,
}

/// Response to `POST cluster/ca`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RootCertificate {
    /// The certificate, in PEM.
    pub pem: String,
    /// Its SHA-256, in hexadecimal.
    pub fingerprint: String,
    /// Until when saved logins can follow the replacement, in Unix milliseconds.
    pub overlap_ends_ms: Option<u64>,
}

/// A certificate that a peer uses.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct CertificateStatus {
    /// `file` (from `tls-cert`), `root` (the cluster's CA), `peer` (from that CA) or `acme`.
    pub kind: String,
    /// The domain of an ACME certificate; otherwise empty.
    pub domain: String,
    /// Expiry time, in Unix milliseconds.
    pub expires_ms: u64,
    /// The time by which it should have been renewed, in Unix milliseconds.
    pub overdue_ms: u64,
}

/// Returns the SHA-256 of a DER certificate, in lower-case hexadecimal.
#[must_use]
pub fn certificate_fingerprint(der: &[u8]) -> String {
    hex::encode(Cid::of(Codec::Raw, der).digest())
}

/// A cluster's multicast DNS names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LocalNames {
    /// `CLUSTER.local`
    pub preferred: String,
    /// `CLUSTER-ID.local`, which still works when something else has the preferred name.
    pub unique: String,
}

impl LocalNames {
    /// Derives the names from a cluster's name and the start of its id.
    #[must_use]
    pub fn new(cluster_name: &str, cluster_id: &str) -> Self {
        let fold = |c: char| if c.is_ascii_alphanumeric() { c.to_ascii_lowercase() } else { '-' };
        let label: String = cluster_name.chars().map(fold).take(LOCAL_LABEL_CHARS_MAX).collect();
        let label = Some(label.trim_matches('-')).filter(|it| !it.is_empty()).unwrap_or("shoal");
        Self {
            preferred: format!("{label}.local"),
            unique: format!("{label}-{cluster_id:.6}.local"),
        }
    }
}

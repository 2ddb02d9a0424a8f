//! HTTP API types for remote clusters and their catalogs.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{Listing, SearchState};

/// The clusters that a peer knows. Response to `GET catalog/clusters`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Clusters {
    /// The local cluster.
    pub own: OwnCatalog,
    /// Remote clusters, sorted by name.
    pub clusters: Vec<KnownCluster>,
}

/// The local cluster's catalog.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct OwnCatalog {
    /// Cluster id.
    pub id: String,
    /// Cluster name.
    pub name: String,
    /// Number of published objects.
    pub entries: u64,
    /// Whether the catalog is announced to other clusters, which starts with the first publication.
    pub told: bool,
}

/// Remote content copied into an upload. Response to `POST content/{cid}/import`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Imported {
    /// Root CID.
    pub cid: String,
    /// Content size in bytes.
    pub size: u64,
    /// Media type reported by the source cluster.
    pub content_type: Option<String>,
    /// Tags reported by the source cluster.
    pub tags: BTreeMap<String, String>,
}

/// A remote cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct KnownCluster {
    /// Cluster id.
    pub id: String,
    /// Cluster name; not necessarily unique.
    pub name: String,
    /// Number of peers.
    pub peers: u32,
    /// Number of published objects that the cluster reports.
    pub entries: u64,
    /// Number of those objects in the local index.
    pub held: u64,
    /// Milliseconds since the local copy of the catalog was last complete; null if it never was.
    pub age_ms: Option<u64>,
    /// Whether its peers respond.
    pub reachable: bool,
    /// How searches cover this cluster.
    pub state: SearchState,
    /// Addresses of some of its peers.
    pub contacts: Vec<String>,
}

/// A page of another cluster's catalog. Response to `GET remote/{cluster}[/{bucket}]`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RemoteListing {
    /// Objects have no version or owner. Buckets are listed as prefixes, such as `photos/`.
    #[serde(flatten)]
    pub listing: Listing,
    /// The cluster's local name if it is a friend, and otherwise its id.
    pub cluster: String,
    /// Cluster id.
    pub cluster_id: String,
    /// False while this peer has received only part of the catalog.
    pub complete: bool,
    /// Why the listing may be incomplete or outdated; null if it is current.
    pub warning: Option<String>,
}

//! Loads and saves `testnet.json`, which describes a local network. Other programs depend on its
//! format.

use std::collections::BTreeMap;
use std::fs::{File, OpenOptions};
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use anyhow::Context;
use protocol_api::S3_REGION;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::cables::Cable;
use super::tls;

const FILE: &str = "testnet.json";

/// Locked by any process that changes the network.
const LOCK: &str = "testnet.lock";

/// A local network.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct State {
    /// The clusters, in order of creation.
    pub clusters: Vec<ClusterState>,
}

/// One cluster of a local network.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterState {
    /// The cluster name, such as `a`.
    pub name: String,
    /// The cluster ID.
    pub id: String,
    /// The administrator's token; null until the cluster is founded.
    pub admin_token: Option<String>,
    /// The administrator's S3 access key; null unless the keys were created.
    pub access_key: Option<String>,
    /// The secret of that key.
    pub secret_key: Option<String>,
    /// Replicas per block.
    pub replicas: u8,
    /// How many zones the nodes are spread over.
    pub zones: u16,
    /// All nodes, including those that are not running.
    pub nodes: Vec<NodeState>,
}

/// One node of a local network.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeState {
    /// The cluster name followed by a number, such as `a0`.
    pub name: String,
    /// The PID of the most recently started daemon.
    pub pid: u32,
    /// The current peer ID.
    pub peer_id: String,
    /// URL of its HTTP API.
    pub http: String,
    /// URL of its S3 API; null if its own flags configure S3.
    pub s3: Option<String>,
    /// Multiaddresses, including the peer ID.
    pub addrs: Vec<String>,
    /// The data directory.
    pub data_dir: PathBuf,
    /// The log file.
    pub log: PathBuf,
    /// The zone, or empty if it has none.
    pub zone: String,
    /// The virtual link, in a network that has them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) cable: Option<Cable>,
    /// Flags passed at every start.
    pub flags: Vec<String>,
    /// Peer IDs that the node had before it was wiped.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub former_ids: Vec<String>,
}

/// The contents of `testnet.json`.
#[derive(Serialize)]
struct Document<'a> {
    clusters: Vec<ClusterDocument<'a>>,
    /// The CA certificate that clients must trust, if the nodes serve HTTPS.
    #[serde(skip_serializing_if = "Option::is_none")]
    ca_cert: Option<PathBuf>,
}

#[derive(Serialize)]
struct ClusterDocument<'a> {
    #[serde(flatten)]
    cluster: &'a ClusterState,
    region: &'static str,
    #[serde(flatten)]
    alt_key: AltKey,
}

/// The S3 key of a cluster's restricted user.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct AltKey {
    pub(super) alt_access_key: Option<String>,
    pub(super) alt_secret_key: Option<String>,
}

/// Returns the keys in an existing `testnet.json`, by cluster name. [`State`] has no place for them.
fn saved_alt_keys(dir: &Path) -> Option<BTreeMap<String, AltKey>> {
    let document: Value = serde_json::from_slice(&std::fs::read(dir.join(FILE)).ok()?).ok()?;
    let key = |cluster: &Value| {
        Some((cluster["name"].as_str()?.to_owned(), AltKey::deserialize(cluster).ok()?))
    };
    document["clusters"].as_array()?.iter().map(key).collect()
}

impl State {
    /// Reads `testnet.json` from `dir`.
    pub fn load(dir: &Path) -> anyhow::Result<Self> {
        let path = dir.join(FILE);
        let text = std::fs::read_to_string(&path).with_context(|| {
            format!("no network found in {}; start one with `testnet up`", dir.display())
        })?;
        serde_json::from_str(&text).with_context(|| format!("{} is corrupt", path.display()))
    }

    /// Replaces `testnet.json` atomically.
    pub fn save(&self, dir: &Path) -> anyhow::Result<()> {
        self.save_with(dir, saved_alt_keys(dir).unwrap_or_default())
    }

    pub(super) fn save_with(
        &self,
        dir: &Path,
        mut alt_keys: BTreeMap<String, AltKey>,
    ) -> anyhow::Result<()> {
        let beside = dir.join("testnet.json.new");
        let clusters = self.clusters.iter().map(|cluster| ClusterDocument {
            cluster,
            region: S3_REGION,
            alt_key: alt_keys.remove(&cluster.name).unwrap_or_default(),
        });
        let document = Document { clusters: clusters.collect(), ca_cert: tls::ca_cert(dir) };
        // The file contains admin tokens.
        let mut file =
            File::options().write(true).create(true).truncate(true).mode(0o600).open(&beside)?;
        file.write_all(&serde_json::to_vec_pretty(&document)?)?;
        std::fs::rename(&beside, dir.join(FILE))
            .with_context(|| format!("cannot write {}", dir.join(FILE).display()))
    }

    /// Waits for the network's exclusive lock, which is held until the returned file is closed.
    pub(super) fn lock(dir: &Path) -> anyhow::Result<File> {
        let path = dir.join(LOCK);
        let locked =
            OpenOptions::new().create(true).truncate(false).write(true).open(&path).and_then(
                |file| {
                    file.lock()?;
                    Ok(file)
                },
            );
        locked.with_context(|| format!("cannot lock {}", path.display()))
    }

    /// Removes the network's files.
    pub(super) fn remove(dir: &Path) -> std::io::Result<()> {
        std::fs::remove_file(dir.join(FILE))?;
        std::fs::remove_file(dir.join(LOCK))
    }

    /// Finds a node by name.
    ///
    /// # Errors
    /// The node does not exist. The message lists the valid names.
    pub fn node(&self, name: &str) -> anyhow::Result<&NodeState> {
        let nodes = || self.clusters.iter().flat_map(|cluster| &cluster.nodes);
        nodes().find(|node| node.name == name).with_context(|| {
            let names: Vec<&str> = nodes().map(|node| node.name.as_str()).collect();
            format!("node {name} does not exist (nodes: {})", names.join(", "))
        })
    }

    pub(super) fn cluster_of(&self, name: &str) -> anyhow::Result<&ClusterState> {
        let found = self.clusters.iter().find(|c| c.nodes.iter().any(|node| node.name == name));
        found.with_context(|| format!("node {name} does not exist"))
    }

    pub(super) fn cluster_of_mut(&mut self, name: &str) -> anyhow::Result<&mut ClusterState> {
        let found = self.clusters.iter_mut().find(|c| c.nodes.iter().any(|node| node.name == name));
        found.with_context(|| format!("node {name} does not exist"))
    }

    pub(super) fn node_mut(&mut self, name: &str) -> anyhow::Result<&mut NodeState> {
        let mut nodes = self.clusters.iter_mut().flat_map(|cluster| &mut cluster.nodes);
        nodes.find(|node| node.name == name).with_context(|| format!("node {name} does not exist"))
    }
}

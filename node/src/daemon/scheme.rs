//! Decides whether a peer on a network uses HTTPS, if its settings do not say.
//!
//! A founder does, and a peer that joins or is restored does if its cluster has a CA. The file
//! `scheme` records that, so that no restart changes what clients must use. A directory from version
//! 0.5 or earlier has no such file, and keeps plain HTTP.

use std::path::Path;
use std::time::Duration;

use node_api::config::Config;
use node_drivers::env::real::RealEnv;
use node_peer::Node;
use node_services::meta::Freshness;
use protocol_base::Kind;
use protocol_metadata::metadata::https;
use tracing::info;

use super::data_dir::write_atomically;
use super::format;

const FILE: &str = "scheme";
const HTTPS: &str = "https";
const HTTP: &str = "http";
/// The peer has yet to see whether its cluster has a CA.
const OF_CLUSTER: &str = "cluster";

const RETRY_DELAY: Duration = Duration::from_secs(1);

/// Starts the record. Call this before a directory gets its cluster.
pub(super) fn begin(dir: &Path, founds: bool) -> anyhow::Result<()> {
    if format::has_cluster_id(dir)? {
        return Ok(());
    }
    write_atomically(dir, FILE, if founds { HTTPS } else { OF_CLUSTER }.as_bytes())
}

/// Completes the record of a peer that needs it now, which waits for its cluster's metadata.
pub(super) async fn finish(node: &Node<RealEnv>, config: &Config) -> anyhow::Result<()> {
    let dir = &config.settings.data_dir;
    if !config.https.is_unchosen || format::read(dir, FILE)?.as_deref() != Some(OF_CLUSTER) {
        return Ok(());
    }
    loop {
        match node.meta().read(Freshness::Latest, https::authority).await {
            Ok(ca) => return write_atomically(dir, FILE, ca.map_or(HTTP, |_| HTTPS).as_bytes()),
            Err(fault) if fault.kind == Kind::Unavailable => {
                info!(err = %fault, "waiting for the cluster, to learn whether it uses HTTPS");
                tokio::time::sleep(RETRY_DELAY).await;
            }
            Err(fault) => return Err(fault.into()),
        }
    }
}

/// Returns the configuration with the recorded scheme, or with the one that a founder will record.
pub(super) fn apply(config: &Config) -> anyhow::Result<Config> {
    let (mut config, dir) = (config.clone(), &config.settings.data_dir);
    if config.https.is_unchosen {
        let will_found = config.settings.join.is_none() && !format::has_cluster_id(dir)?;
        if will_found || format::read(dir, FILE)?.as_deref() == Some(HTTPS) {
            config.https.choose_automatic();
        }
    }
    Ok(config)
}

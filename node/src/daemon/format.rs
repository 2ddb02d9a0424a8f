//! Maintains the `format` and `cluster-id` files, which identify a data directory without opening a
//! database.
//!
//! `format` is the highest feature level that the peer has applied, and at least the floor.
//! `cluster-id` outlives the loss of the metadata, and keeps the blocks from being taken into another
//! cluster, which would free them.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, bail};
use node_drivers::env::real::RealEnv;
use node_peer::Node;
use node_services::meta::Freshness;
use protocol_base::ClusterId;
use protocol_metadata::metadata::{Effect, FeatureLevel, query};
use tracing::warn;

use super::data_dir::write_atomically;
use super::file_system::is_missing;

const FORMAT: &str = "format";
const CLUSTER_ID: &str = "cluster-id";
/// An empty file with which setup lets a new peer create a cluster.
const NEW_CLUSTER: &str = "new-cluster";

/// How long to wait before retrying a failed update.
const RETRY_DELAY: Duration = Duration::from_secs(10);

pub(super) fn read(dir: &Path, name: &str) -> anyhow::Result<Option<String>> {
    let path = dir.join(name);
    match fs::read(&path) {
        Ok(bytes) => Ok(Some(String::from_utf8_lossy(&bytes).trim().to_owned())),
        Err(error) if is_missing(&error) => Ok(None),
        Err(error) => Err(error).with_context(|| format!("cannot read {}", path.display())),
    }
}

/// Refuses a directory that a newer build has written. Call this before touching anything in it.
pub(crate) fn check(dir: &Path) -> anyhow::Result<Option<FeatureLevel>> {
    let Some(text) = read(dir, FORMAT)? else { return Ok(None) };
    let Some(level @ 1..) = text.split_whitespace().next().and_then(|word| word.parse().ok())
    else {
        bail!(
            "{} is corrupt: it must contain a format number. If no newer version of Shoal has used this directory, delete the file",
            dir.join(FORMAT).display()
        );
    };
    if FeatureLevel(level) > FeatureLevel::LATEST {
        bail!(
            "the data directory {} has format {level}, but this build supports formats up to {}; install a newer version of Shoal. Nothing was changed",
            dir.display(),
            FeatureLevel::LATEST
        );
    }
    Ok(Some(FeatureLevel(level)))
}

/// Whether the directory's peer has finished creating or joining a cluster.
pub(super) fn has_cluster_id(dir: &Path) -> anyhow::Result<bool> {
    Ok(read(dir, CLUSTER_ID)?.is_some() && !super::adoption::is_pending(dir))
}

/// Returns the directory's cluster, if the file that names it is intact.
pub(super) fn cluster_of(dir: &Path) -> Option<ClusterId> {
    read(dir, CLUSTER_ID).ok()??.parse().ok()
}

/// Refuses a ticket or backup (`source`) of another cluster than the directory's.
pub(crate) fn check_cluster(dir: &Path, source: &str, cluster: ClusterId) -> anyhow::Result<()> {
    match read(dir, CLUSTER_ID)? {
        Some(own) if own.parse::<ClusterId>().is_err() => bail!(
            "the file {} is damaged; if the {source} is for this peer's cluster, delete the file",
            dir.join(CLUSTER_ID).display()
        ),
        Some(own) if own != cluster.to_string() => bail!(
            "the {source} is for cluster {cluster}, but this data directory belongs to cluster {}; use an empty directory",
            own.escape_debug()
        ),
        Some(_) | None => Ok(()),
    }
}

/// Refuses to found a cluster in a directory that has belonged to one, or is being restored to one.
pub(super) fn check_no_cluster(dir: &Path) -> anyhow::Result<()> {
    let Some(cluster) = read(dir, CLUSTER_ID)? else { return Ok(()) };
    bail!(
        "this data directory belongs to cluster {}, but its metadata/ is lost or was not fully restored; start with --rejoin TICKET if the cluster still runs, or restore a backup with `shoald recover --from FILE`",
        cluster.escape_debug()
    )
}

/// Lets the peer of a machine that is being set up create a cluster in `dir`.
pub(super) fn permit_founding(dir: &Path) -> anyhow::Result<()> {
    fs::write(dir.join(NEW_CLUSTER), "")
        .with_context(|| format!("cannot write to {}", dir.display()))
}

/// Refuses to found a cluster on a machine that setup has configured, unless setup has asked for that.
pub(super) fn check_founding(dir: &Path, config_file: Option<&Path>) -> anyhow::Result<()> {
    if config_file.is_some_and(super::setup::has_written) && !dir.join(NEW_CLUSTER).try_exists()? {
        bail!(
            "this machine has been set up, but its data directory {} is empty. Mount its disk. If the disk is lost, join the cluster again with `shoald setup --join TICKET`, or restore it with `shoald recover`. To create a new cluster, run `shoald setup --cluster NAME`. Nothing was changed",
            dir.display()
        );
    }
    Ok(())
}

/// Raises the format to at least `level`.
pub(super) fn raise(dir: &Path, level: FeatureLevel) -> anyhow::Result<()> {
    if check(dir)?.is_none_or(|recorded| recorded < level) {
        write_atomically(dir, FORMAT, format!("{level}\n").as_bytes())?;
    }
    Ok(())
}

/// Records the cluster and raises the format, where they differ.
pub(crate) fn record(dir: &Path, cluster: ClusterId, level: FeatureLevel) -> anyhow::Result<()> {
    raise(dir, level)?;
    if read(dir, CLUSTER_ID)? != Some(cluster.to_string()) {
        write_atomically(dir, CLUSTER_ID, format!("{cluster}\n").as_bytes())?;
    }
    match fs::remove_file(dir.join(NEW_CLUSTER)) {
        Err(error) if !is_missing(&error) => Err(error.into()),
        Ok(()) | Err(_) => Ok(()),
    }
}

/// Brings the files up to date with the peer's metadata.
pub(crate) async fn update(node: &Node<RealEnv>, dir: &Path) -> anyhow::Result<()> {
    let level = node.meta().read(Freshness::Local, query::level).await?;
    let (dir, cluster) = (dir.to_owned(), node.cluster());
    tokio::task::spawn_blocking(move || record(&dir, cluster, level)).await?
}

/// Keeps the files up to date until the peer stops.
pub(crate) async fn follow(node: Node<RealEnv>, dir: PathBuf) {
    let mut changes = node.meta().effects(|effect| *effect == Effect::SettingsChanged);
    loop {
        if let Err(error) = update(&node, &dir).await {
            warn!(err = %format_args!("{error:#}"), "cannot record the data format; will retry");
            tokio::time::sleep(RETRY_DELAY).await;
        } else if changes.next().await.is_none() {
            return;
        }
    }
}

//! Automatic local snapshots of the metadata, in the backup format. A peer that encrypts seals them
//! with its data key.
//!
//! A snapshot reads every row, so it also detects corruption that no request has met yet. The
//! reads are paced.

use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, io};

use anyhow::{Context, ensure};
use bytes::Bytes;
use node_drivers::env::real::RealEnv;
use node_peer::Node;
use node_runtime::env::{Disk, Env};
use node_services::meta::walk_pacer::WalkPacer;
use node_services::meta::{Backup, Freshness};
use protocol_base::Fault;
use protocol_base::level::FeatureLevel;
use protocol_base::sealing::BackupEncryptor;
use protocol_metadata::metadata::query;
use tokio::io::AsyncWriteExt;
use tracing::{debug, info, warn};

const DIRECTORY: &str = "snapshots";
const EXTENSION: &str = "backup";
const PARTIAL: &str = "snapshot.partial";

/// How many snapshots a peer keeps.
const KEPT: usize = 3;

/// How long after startup an overdue snapshot is taken.
const FIRST_DELAY: Duration = Duration::from_secs(60);

/// The pause after reading all metadata is at least this many times as long as the read took,
/// without its rests.
const PAUSE_FACTOR: u32 = 20;

/// Bytes written between syncs. One sync of a large file would delay those of Raft.
const SYNC_BYTES: usize = 8 << 20;

/// Space that a snapshot leaves free, so that it cannot stall Raft.
const RESERVE_BYTES: u64 = 64 << 20;

/// Returns the snapshots in a data directory, oldest first.
pub(crate) fn list(data_dir: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(data_dir.join(DIRECTORY)).into_iter().flatten().flatten();
    let paths = entries.map(|entry| entry.path());
    let mut paths: Vec<_> =
        paths.filter(|path| path.extension().is_some_and(|found| found == EXTENSION)).collect();
    paths.sort();
    paths
}

/// Verifies the metadata, then takes a snapshot every `interval` until the peer stops. Snapshots
/// that take long are further apart.
pub(crate) async fn run(node: Node<RealEnv>, data_dir: PathBuf, interval: Duration) {
    let env = node.env();
    let started = env.now();
    let mut pacer = node.meta().walk_pacer();
    // Corruption is logged and latched by the read itself.
    if let Ok(mut backup) = node.meta().backup(FeatureLevel::LATEST).await {
        while let Ok(Some(_)) = next_chunk(&mut backup, &mut pacer).await {}
    }
    let age = list(&data_dir).pop().and_then(|path| path.metadata().ok()?.modified().ok());
    let age = age.and_then(|modified| modified.elapsed().ok()).unwrap_or(interval);
    let due = interval.saturating_sub(age).max(FIRST_DELAY.min(interval));
    let mut delay = paced(due, env.now().since(started), &pacer);
    let mut saved = None;
    loop {
        tokio::time::sleep(delay).await;
        delay = interval;
        let applied = last_change(&node).await;
        // An idle cluster must not rotate its distinct snapshots out.
        if saved == Some(applied) {
            continue;
        }
        let started = env.now();
        let mut pacer = node.meta().walk_pacer();
        match save(&node, &data_dir, &mut pacer).await {
            Ok(path) => {
                debug!(path = %path.display(), "metadata snapshot saved");
                saved = Some(applied);
            }
            Err(error) => {
                warn!(err = %format_args!("{error:#}"), "cannot save a metadata snapshot");
                drop(tokio::fs::remove_file(data_dir.join(DIRECTORY).join(PARTIAL)).await);
            }
        }
        delay = paced(interval, env.now().since(started), &pacer);
        if delay > interval {
            info!(
                delay_s = delay.as_secs(),
                "the metadata snapshot was slow; the next is later than --snapshot-interval"
            );
        }
    }
}

/// Returns the pause after a read of all metadata that lasted for `took`.
fn paced(interval: Duration, took: Duration, pacer: &WalkPacer<RealEnv>) -> Duration {
    interval.max(took.saturating_sub(pacer.rested()) * PAUSE_FACTOR)
}

/// Reads the next chunk of a backup, and rests if the pacer requires it.
async fn next_chunk(
    backup: &mut Backup<RealEnv>,
    pacer: &mut WalkPacer<RealEnv>,
) -> Result<Option<Bytes>, Fault> {
    pacer.begin_step();
    let chunk = backup.next().await?;
    pacer.rest().await;
    Ok(chunk)
}

/// Returns a log position that stays the same while the leader only records the time.
pub(super) async fn last_change(node: &Node<RealEnv>) -> u64 {
    let clock = node.meta().read(Freshness::Local, query::cluster_clock).await;
    clock.ok().flatten().map_or_else(|| node.meta().applied(), |clock| clock.last_change + 1)
}

async fn save(
    node: &Node<RealEnv>,
    data_dir: &Path,
    pacer: &mut WalkPacer<RealEnv>,
) -> anyhow::Result<PathBuf> {
    let directory = data_dir.join(DIRECTORY);
    let partial = directory.join(PARTIAL);
    let name = format!("metadata-{}.{EXTENSION}", super::timestamp(node.env().wall()));
    let path = directory.join(name);
    let unwritable = || format!("cannot write {}", partial.display());
    let mut backup = node.meta().backup(FeatureLevel::LATEST).await?;
    tokio::fs::create_dir_all(&directory).await.with_context(unwritable)?;
    let mut file = tokio::fs::File::create(&partial).await.with_context(unwritable)?;
    let mut unsynced = 0;
    let cipher = node.env().disk().cipher();
    let mut encryptor =
        cipher.map(|cipher| BackupEncryptor::with_data_key(cipher.data_key(), super::random()));
    while let Some(chunk) = next_chunk(&mut backup, pacer).await? {
        let free_bytes = node.env().disk().metadata_space().await?.free_bytes;
        ensure!(free_bytes > RESERVE_BYTES, "the file system is almost full");
        let chunk = encryptor.as_mut().map(|it| it.push(&chunk).into()).unwrap_or(chunk);
        file.write_all(&chunk).await.with_context(unwritable)?;
        unsynced += chunk.len();
        if unsynced >= SYNC_BYTES {
            unsynced = 0;
            // A sync does not report the error of a write that is still in progress.
            file.flush().await.with_context(unwritable)?;
            file.sync_data().await.with_context(unwritable)?;
        }
    }
    if let Some(encryptor) = encryptor {
        file.write_all(&encryptor.finish()).await.with_context(unwritable)?;
    }
    file.flush().await.with_context(unwritable)?;
    file.sync_all().await.with_context(unwritable)?;
    let (data_dir, saved) = (data_dir.to_owned(), path.clone());
    let rotate = move || -> io::Result<()> {
        fs::rename(&partial, &saved)?;
        fs::File::open(&directory)?.sync_all()?;
        // After a clock step, the new snapshot may not sort last.
        let older = list(&data_dir).into_iter().rev().filter(|path| *path != saved);
        older.skip(KEPT - 1).try_for_each(fs::remove_file)
    };
    tokio::task::spawn_blocking(rotate).await?.context("cannot rotate the snapshots")?;
    Ok(path)
}

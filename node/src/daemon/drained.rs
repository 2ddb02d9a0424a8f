//! Tells `remove-disk` and setup which files of a drained disk the peer no longer needs to read.
//!
//! A drain leaves the files that have unreadable records, and all files of a read-only disk. Only the running store
//! knows that it has taken the rest, so the daemon lists those files in a note in the data directory.

use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::path::Path;
use std::time::Duration;

use node_api::config::Config;
use node_drivers::env::real::RealEnv;
use node_services::store::Store;
use protocol_api::{DiskState, DiskStatus};
use tokio::task::spawn_blocking;
use tracing::warn;

use super::blocks_dir::{self, SEGMENTS};
use super::data_dir::write_atomically;
use super::file_system::may_exist;
use super::leftovers::remove_if_present;

const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Limits the reads of suspect blocks, which can each take seconds. Setup waits twice as long for progress.
const RETRY_TIMEOUT: Duration = Duration::from_secs(300);

fn note_name(disk_id: &str) -> String {
    format!("drained-{disk_id}")
}

/// Returns a line with the name and length of each segment file in a blocks directory.
fn listing(path: &Path) -> io::Result<Vec<String>> {
    let line = |entry: io::Result<fs::DirEntry>| {
        let entry = entry?;
        Ok(format!("{} {}", entry.file_name().display(), entry.metadata()?.len()))
    };
    fs::read_dir(path.join(SEGMENTS))?.map(line).collect()
}

/// Returns how many files of the blocks directory `path` may still have readable blocks that the peer needs.
pub(super) fn files_to_drain(data_dir: &Path, path: &Path) -> anyhow::Result<usize> {
    let id = blocks_dir::read_id(path)?.unwrap_or_default();
    let note = fs::read_to_string(data_dir.join(note_name(&id))).unwrap_or_default();
    let drained: BTreeSet<&str> = note.lines().collect();
    Ok(listing(path)?.iter().filter(|line| !drained.contains(line.as_str())).count())
}

/// Deletes a disk's note.
pub(super) fn forget(data_dir: &Path, disk_id: &str) -> io::Result<()> {
    remove_if_present(&data_dir.join(note_name(disk_id)))
}

/// Keeps the notes up to date until the process exits.
pub(super) async fn follow(store: Store<RealEnv>, config: Config) {
    // The drain may have been cancelled since the last run.
    let data_dir = &config.settings.data_dir;
    for record in blocks_dir::read_records(data_dir).unwrap_or_default() {
        forget(data_dir, &record.id).ok();
    }
    if config.drain_dirs.is_empty() {
        return;
    }
    // The drain passes over blocks that were suspect before it, and their errors may have passed.
    let retry_suspects = async {
        let mut after = None;
        while let Ok(Some((cid, _))) = store.retry_suspect(after).await {
            after = Some(cid);
        }
    };
    tokio::time::timeout(RETRY_TIMEOUT, Box::pin(retry_suspects)).await.ok();
    loop {
        update(&store, &config).await;
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Writes the notes of the drained disks, and deletes those of the draining ones.
pub(super) async fn update(store: &Store<RealEnv>, config: &Config) {
    if config.drain_dirs.is_empty() {
        return;
    }
    for DiskStatus { id, path, state, .. } in store.disk_report().await.disks {
        let (Some(id), data_dir) = (id, config.settings.data_dir.clone()) else { continue };
        let write = move || -> anyhow::Result<()> {
            if state == DiskState::Draining {
                forget(&data_dir, &id)?;
            } else if state == DiskState::Drained && !may_exist(&data_dir.join(note_name(&id))) {
                let text = listing(Path::new(&path))?.join("\n");
                write_atomically(&data_dir, &note_name(&id), text.as_bytes())?;
            }
            Ok(())
        };
        if let Ok(Err(error)) = spawn_blocking(write).await {
            warn!(err = %format_args!("{error:#}"), "cannot record whether a disk is drained");
        }
    }
}

//! Holds the locks on a running peer's blocks directories.
//!
//! A lock is an open file, which keeps its disk from being unmounted. A disk that the store cannot
//! write to therefore loses its lock until it works again.

use std::collections::BTreeMap;
use std::fs::File;
use std::path::PathBuf;
use std::time::Duration;

use node_drivers::env::real::RealEnv;
use node_services::store::Store;
use tokio::task::spawn_blocking;
use tracing::debug;

use super::blocks_dir;

const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Runs until the process exits. `paths` are the store's volumes, and `locks` has their indexes as keys.
pub(super) async fn follow(
    store: Store<RealEnv>,
    paths: Vec<PathBuf>,
    mut locks: BTreeMap<usize, File>,
) {
    if paths.is_empty() {
        return;
    }
    loop {
        tokio::time::sleep(POLL_INTERVAL).await;
        let disks = store.disk_report().await.disks;
        for (volume, (path, disk)) in paths.iter().zip(disks).enumerate() {
            if disk.error.is_some() {
                if let Some(lock) = locks.remove(&volume) {
                    // Closing a file on a hung disk can block.
                    spawn_blocking(move || drop(lock));
                }
            } else if disk.free_bytes.is_some() && !locks.contains_key(&volume) {
                let owned = path.clone();
                match spawn_blocking(move || blocks_dir::try_lock(&owned)).await {
                    Ok(Ok(Some(lock))) => locks.extend([(volume, lock)]),
                    Ok(Ok(None)) => store.fail(blocks_dir::in_use(path).to_string()),
                    Ok(Err(err)) => debug!(%err, "cannot lock a disk that has returned"),
                    Err(_) => return,
                }
            }
        }
    }
}

//! Sets disk space aside, so that a peer can start after its data disk has filled up.
//!
//! A start must write: RocksDB turns its write-ahead logs into tables, and Raft holds an election.
//! Merely leaving space free does not keep other programs from taking it, so a file holds it. The
//! file's length stays zero, which keeps copies of the data directory small.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::time::Duration;

use node_runtime::env::Space;
use node_services::store::StoreSettings;
use protocol_base::limits::DISK_RESERVE_BYTES_MAX;
use rustix::fs::{FallocateFlags, fallocate, statvfs, syncfs};
use tracing::{debug, warn};

const FILE: &str = "startup-reserve";

/// How often a reserve that is incomplete tries to grow.
const REFILL_INTERVAL: Duration = Duration::from_secs(10);

/// Frees the reserve of a locked data directory if its disk is nearly full.
pub(super) fn release_if_needed(dir: &Path) {
    let release = || -> io::Result<()> {
        if space_at(dir)?.free_bytes < 2 * DISK_RESERVE_BYTES_MAX && dir.join(FILE).exists() {
            fs::remove_file(dir.join(FILE))?;
            // Some file systems reuse the space only after their next commit.
            syncfs(File::open(dir)?)?;
        }
        Ok(())
    };
    if let Err(error) = release() {
        warn!(err = %error, "cannot free the startup reserve on a nearly full disk");
    }
}

/// Grows the reserve as space allows, until it is complete.
pub(super) async fn refill(dir: PathBuf) {
    loop {
        let dir = dir.clone();
        match tokio::task::spawn_blocking(move || grow(&dir)).await {
            Ok(Ok(true)) | Err(_) => return,
            Ok(Ok(false)) => {}
            Ok(Err(error)) if error.kind() == io::ErrorKind::Unsupported => {
                warn!("this file system cannot reserve space, so a start needs free space on it");
                return;
            }
            Ok(Err(error)) => debug!(err = %error, "cannot grow the startup reserve"),
        }
        tokio::time::sleep(REFILL_INTERVAL).await;
    }
}

/// Takes only space that new blocks could take, because compaction needs the rest. Returns whether
/// the reserve is complete.
fn grow(dir: &Path) -> io::Result<bool> {
    let space = space_at(dir)?;
    let wanted_bytes = DISK_RESERVE_BYTES_MAX.min(space.total_bytes / 8);
    let store_reserve = StoreSettings::with_capacity(0).reserve_on(space);
    let file = File::options().create(true).append(true).mode(0o600).open(dir.join(FILE))?;
    let held_bytes = file.metadata()?.blocks() * 512;
    let bytes = wanted_bytes.min(held_bytes + space.free_bytes.saturating_sub(store_reserve));
    if bytes > held_bytes {
        fallocate(&file, FallocateFlags::KEEP_SIZE, held_bytes, bytes - held_bytes)?;
        file.sync_all()?;
    }
    Ok(bytes == wanted_bytes)
}

fn space_at(dir: &Path) -> io::Result<Space> {
    let device = statvfs(dir)?;
    Ok(Space {
        free_bytes: device.f_bavail.saturating_mul(device.f_frsize),
        total_bytes: device.f_blocks.saturating_mul(device.f_frsize),
    })
}

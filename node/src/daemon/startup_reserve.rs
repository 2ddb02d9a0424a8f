//! Sets disk space aside, so that a peer can start and delete after its data disk has filled up.
//!
//! A start must write: RocksDB turns its write-ahead logs into tables, and Raft holds an election. A deletion must
//! write too. Merely leaving space free does not keep other programs from taking it, so a file holds it for each. A
//! file's length stays zero, which keeps copies of the data directory small.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::time::Duration;

use node_drivers::disk::deletion_floor_bytes;
use node_runtime::env::{MemoryBudget, Space};
use node_services::store::StoreSettings;
use protocol_base::limits::DISK_RESERVE_BYTES_MAX;
use rustix::fs::{FallocateFlags, fallocate, statvfs, syncfs};
use tracing::{debug, warn};

const STARTUP_FILE: &str = "startup-reserve";
const DELETION_FILE: &str = "deletion-reserve";

/// How often the free space is read. That does not wake a sleeping disk.
const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// The interval while a reserve is short. The store trusts its own reading for a second, so freed space goes to the
/// reserves before new blocks take it.
const SHORT_POLL_INTERVAL: Duration = Duration::from_millis(100);

/// How long the disk must stay full before the deletion reserve is freed. Otherwise the program that is filling the
/// disk would take that space too, before it gives up.
const RELEASE_DELAY: Duration = Duration::from_secs(2);

/// Frees the reserves of a locked data directory if its disk is nearly full.
pub(super) fn release_if_needed(dir: &Path) {
    let released = release_below(dir, STARTUP_FILE, 2 * DISK_RESERVE_BYTES_MAX).and_then(|()| {
        release_below(dir, DELETION_FILE, 2 * deletion_floor_bytes(space_at(dir)?.total_bytes))
    });
    if let Err(error) = released {
        warn!(err = %error, "cannot free the reserved space on a nearly full disk");
    }
}

fn release_below(dir: &Path, name: &str, free_bytes: u64) -> io::Result<()> {
    if space_at(dir)?.free_bytes < free_bytes && dir.join(name).exists() {
        fs::remove_file(dir.join(name))?;
        // Some file systems reuse the space only after their next commit.
        syncfs(File::open(dir)?)?;
    }
    Ok(())
}

/// Grows both reserves as space allows, and frees the one for deletions when the block index would refuse them.
pub(super) async fn refill(dir: PathBuf, memory: MemoryBudget) {
    // After a full disk, RocksDB resumes by flushing its write buffers.
    let deletion_bytes_max = DISK_RESERVE_BYTES_MAX.max(memory.write_buffer_bytes as u64);
    let mut full_for = Duration::ZERO;
    loop {
        let dir = dir.clone();
        let adjusted = tokio::task::spawn_blocking(move || {
            adjust(&dir, deletion_bytes_max, full_for >= RELEASE_DELAY)
        });
        let mut interval = POLL_INTERVAL;
        match adjusted.await {
            Ok(Ok(Reserves { is_disk_full, are_short })) => {
                if are_short {
                    interval = SHORT_POLL_INTERVAL;
                }
                full_for = if is_disk_full { full_for + interval } else { Duration::ZERO };
            }
            Ok(Err(error)) if error.kind() == io::ErrorKind::Unsupported => {
                warn!("this file system cannot reserve space, so a start needs free space on it");
                return;
            }
            Ok(Err(error)) => debug!(err = %error, "cannot adjust the reserved space"),
            Err(_) => return,
        }
        tokio::time::sleep(interval).await;
    }
}

struct Reserves {
    is_disk_full: bool,
    are_short: bool,
}

fn adjust(dir: &Path, deletion_bytes_max: u64, may_release: bool) -> io::Result<Reserves> {
    let space = space_at(dir)?;
    let floor_bytes = deletion_floor_bytes(space.total_bytes);
    if may_release {
        release_below(dir, DELETION_FILE, floor_bytes)?;
    }
    // Freeing any more than this would let new blocks take the space.
    let bytes = StoreSettings::with_capacity(0).reserve_on(space).saturating_sub(floor_bytes);
    // This reserve grows first, because a start can use both.
    let deletion =
        grow(dir, DELETION_FILE, bytes.min(deletion_bytes_max).min(space.total_bytes / 16))?;
    let startup = grow(dir, STARTUP_FILE, DISK_RESERVE_BYTES_MAX.min(space.total_bytes / 8))?;
    Ok(Reserves { is_disk_full: space.free_bytes < floor_bytes, are_short: !(deletion && startup) })
}

/// Takes only space that new blocks could take, because compaction needs the rest. Returns whether the reserve is
/// complete.
fn grow(dir: &Path, name: &str, wanted_bytes: u64) -> io::Result<bool> {
    let space = space_at(dir)?;
    let store_reserve = StoreSettings::with_capacity(0).reserve_on(space);
    let path = dir.join(name);
    let held_bytes = fs::metadata(&path).map_or(0, |file| file.blocks() * 512);
    let bytes = wanted_bytes.min(held_bytes + space.free_bytes.saturating_sub(store_reserve));
    if bytes > held_bytes {
        let file = File::options().create(true).append(true).mode(0o600).open(path)?;
        fallocate(&file, FallocateFlags::KEEP_SIZE, held_bytes, bytes - held_bytes)?;
        file.sync_all()?;
        // ZFS accepts the call and reserves nothing.
        if file.metadata()?.blocks() * 512 < bytes / 2 {
            return Err(io::ErrorKind::Unsupported.into());
        }
        // btrfs reports the space as free until its next commit, so the store would count on it.
        if space_at(dir)?.free_bytes == space.free_bytes {
            syncfs(&file)?;
        }
    }
    Ok(bytes == wanted_bytes)
}

pub(super) fn space_at(dir: &Path) -> io::Result<Space> {
    let device = statvfs(dir)?;
    Ok(Space {
        free_bytes: device.f_bavail.saturating_mul(device.f_frsize),
        total_bytes: device.f_blocks.saturating_mul(device.f_frsize),
    })
}

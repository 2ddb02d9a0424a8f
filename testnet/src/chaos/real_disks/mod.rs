//! Power cuts, failed syncs, and full or frozen disks on loop-mounted ext4, XFS and btrfs.
//!
//! A `Pool` holds the images and cuts their power, a `Disk` fills or freezes one of them, a `Peer`
//! is a daemon on such a disk, and a `SyncShim` stops, fails or skips that daemon's syncs. A `Cable` fails a
//! disk's requests for a while.

mod cable;
pub(super) mod controls;
pub(super) mod deletion;
pub(super) mod disk;
pub(super) mod failed_syncs;
pub(super) mod full_disk;
pub(super) mod loose_cable;
#[cfg(feature = "benchmarks")]
pub(crate) mod measured;
pub(super) mod mounts;
mod pool;
pub(super) mod power_cuts;
pub(super) mod setup_cuts;
mod shim;
pub(super) mod stuck_leader;

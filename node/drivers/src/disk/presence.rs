//! Notices that a mounted device was unplugged, without waking one that is only asleep.
//!
//! The file system of an unplugged device can go on answering from the page cache, but the device leaves sysfs.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use rustix::fs::{major, minor};

/// Where the kernel lists block devices by number.
pub(super) const BLOCK_DEVICES: &str = "/sys/dev/block";

/// The number of the device that was last found in the list, or 0. Clones share it.
#[derive(Clone, Debug, Default)]
pub(super) struct DevicePresence(Arc<AtomicU64>);

impl DevicePresence {
    /// Returns whether `device` was in the directory `list` and no longer is. Some are never in it, such as those of
    /// btrfs and NFS, or all in a container without sysfs.
    pub(super) fn is_unplugged(&self, list: &Path, device: u64) -> bool {
        let exists = list.join(format!("{}:{}", major(device), minor(device))).try_exists();
        if matches!(exists, Ok(true)) {
            self.0.store(device, Ordering::Relaxed);
        }
        matches!(exists, Ok(false)) && device != 0 && self.0.load(Ordering::Relaxed) == device
    }
}

#[cfg(test)]
mod tests {
    use rustix::fs::makedev;

    use super::DevicePresence;

    #[test]
    fn only_a_device_that_has_left_the_list_is_unplugged() {
        let list = tempfile::tempdir().unwrap();
        let (presence, entry) = (DevicePresence::default(), list.path().join("8:17"));
        let is_unplugged = |minor| presence.is_unplugged(list.path(), makedev(8, minor));
        assert!(!is_unplugged(17));
        std::fs::create_dir(&entry).unwrap();
        assert!(!is_unplugged(17));
        std::fs::remove_dir(&entry).unwrap();
        assert!(is_unplugged(17));
        assert!(!is_unplugged(33), "the disk has returned under another number");
    }
}

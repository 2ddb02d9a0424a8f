//! The volumes of a simulated device, which model a peer with several disks.
//!
//! The volumes share the device's latency and its total capacity. A process sees those that were
//! configured when it started.

use node_runtime::env::{Space, Volume};

use super::device::{Device, State};

/// The size of each of several volumes.
const VOLUME_BYTES: u64 = 1 << 30;

/// One volume. It keeps its index after it is removed.
#[derive(Clone, Debug, Default)]
pub(super) struct SimVolume {
    /// A limit on the size of its files, while something else fills it.
    limit_bytes: Option<u64>,
    is_draining: bool,
    is_unplugged: bool,
    is_lost: bool,
    pub(super) is_read_only: bool,
    is_removed: bool,
    /// Set by an error. Every operation then fails until the process restarts or reattaches the volume.
    pub(super) has_failed: bool,
}

/// Returns the key of a file in the device's map.
pub(super) fn file_key(volume: usize, name: &str) -> String {
    if volume == 0 { name.to_owned() } else { format!("{volume}/{name}") }
}

impl State {
    /// Returns the indexes of the configured volumes.
    pub(super) fn configured(&self) -> Vec<usize> {
        (0..self.volumes.len()).filter(|index| !self.volumes[*index].is_removed).collect()
    }

    /// Returns the names and lengths of a volume's files.
    pub(super) fn files_on(&self, volume: usize) -> Vec<(String, u64)> {
        let prefix = file_key(volume, "");
        let files = self.files.iter().filter_map(|(key, file)| {
            let name = key.strip_prefix(&prefix).filter(|name| !name.contains('/'))?;
            Some((name.to_owned(), file.lock().len()))
        });
        files.collect()
    }

    fn bytes_on(&self, volume: usize) -> u64 {
        self.files_on(volume).iter().map(|(_, length)| length).sum()
    }

    pub(super) fn space_on(&self, volume: usize) -> Space {
        let shared = self.space();
        let Some(limit_bytes) = self.volumes[volume].limit_bytes else { return shared };
        let free_bytes = limit_bytes.saturating_sub(self.bytes_on(volume));
        Space { free_bytes: free_bytes.min(shared.free_bytes), ..shared }
    }

    /// Returns whether a volume can be used.
    pub(super) fn is_working(&self, volume: usize) -> bool {
        let SimVolume { is_unplugged, is_lost, has_failed, .. } = self.volumes[volume];
        !(is_unplugged || is_lost || has_failed)
    }

    pub(super) fn are_volumes_separate(&self) -> bool {
        self.has_blocks_disk || self.configured().len() > 1
    }

    pub(super) fn describe(&self, index: usize) -> Volume {
        let mut volume = Volume {
            path: format!("/disk{index}"),
            size_bytes: VOLUME_BYTES,
            is_separate: self.are_volumes_separate(),
            is_draining: self.volumes[index].is_draining,
            read_only: self.volumes[index].is_read_only.then(|| "read-only".to_owned()),
            ..Volume::default()
        };
        // The other volumes look fine at startup, and fail during recovery.
        let is_noticed = index.is_multiple_of(2) && self.configured().len() > 1;
        volume.missing = (is_noticed && !self.is_working(index)).then(|| "not mounted".to_owned());
        volume
    }
}

impl Device {
    /// Adds a volume for the next process.
    pub fn add_volume(&self) {
        self.state.lock().volumes.push(SimVolume::default());
    }

    /// Lets the next process outlive a failure of its only volume.
    pub(crate) fn use_blocks_disk(&self) {
        self.state.lock().has_blocks_disk = true;
    }

    /// Returns the volumes that are meant to hold data: those not lost, draining or removed.
    #[must_use]
    pub fn regular_volumes(&self) -> Vec<usize> {
        let state = self.state.lock();
        let is_regular =
            |index: &usize| !(state.volumes[*index].is_lost || state.volumes[*index].is_draining);
        state.configured().into_iter().filter(is_regular).collect()
    }

    /// Makes a volume fail until [`Self::repair_volumes`]. It keeps its files.
    pub fn unplug_volume(&self, volume: usize) {
        self.state.lock().volumes[volume].is_unplugged = true;
    }

    /// Makes a volume read-only until [`Self::repair_volumes`]. No process may be running.
    pub(crate) fn make_volume_read_only(&self, volume: usize) {
        self.state.lock().volumes[volume].is_read_only = true;
    }

    /// Leaves a volume `free_bytes` of space until [`Self::repair_volumes`].
    pub fn fill_volume(&self, volume: usize, free_bytes: u64) {
        let mut state = self.state.lock();
        state.volumes[volume].limit_bytes = Some(state.bytes_on(volume) + free_bytes);
    }

    /// Tells the next process to empty a volume.
    pub fn drain_volume(&self, volume: usize) {
        self.state.lock().volumes[volume].is_draining = true;
    }

    /// Makes a volume fail for good.
    pub fn lose_volume(&self, volume: usize) {
        self.state.lock().volumes[volume].is_lost = true;
    }

    /// Removes the volumes that are lost or drained, and returns their number. No process may be
    /// running.
    pub fn remove_spent_volumes(&self) -> usize {
        let mut state = self.state.lock();
        let is_spent = |index: &usize| {
            let volume = &state.volumes[*index];
            volume.is_lost || (volume.is_draining && state.files_on(*index).is_empty())
        };
        let spent: Vec<usize> = state.configured().into_iter().filter(is_spent).collect();
        spent.iter().for_each(|index| state.volumes[*index].is_removed = true);
        spent.len()
    }

    /// Ends the temporary faults of all volumes. Returns whether one was failed or read-only.
    pub fn repair_volumes(&self) -> bool {
        let mut was_faulty = false;
        for volume in &mut self.state.lock().volumes {
            was_faulty |= (volume.is_unplugged || volume.has_failed) && !volume.is_lost;
            was_faulty |= std::mem::take(&mut volume.is_read_only);
            (volume.limit_bytes, volume.is_unplugged) = (None, false);
        }
        was_faulty
    }
}

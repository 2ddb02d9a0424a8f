//! The writer's view of free space, and its choice of a volume for new records.

use std::cmp::Reverse;
use std::time::Duration;

use node_runtime::env::{Disk, Env};
use protocol_base::Instant;

use super::error::StoreError;
use super::task::Writer;

/// How long a free space reading stays valid. Other programs also use the device.
const SPACE_MILLIS_MAX: u64 = 1000;
/// Bytes written after which free space is read again.
const SPACE_BYTES_MAX: u64 = 64 << 20;
/// Like [`SPACE_BYTES_MAX`] with less room than [`LOW_ROOM_BYTES`]. Another writer may take the same room meanwhile,
/// so this is well below the smallest reserve.
const LOW_SPACE_BYTES_MAX: u64 = 4 << 20;
const LOW_ROOM_BYTES: i128 = 512 << 20;

/// How long a file system may leave writes out of its free space. btrfs counts them at its next
/// commit, by default within 30 seconds.
const REPORT_DELAY_MAX: Duration = Duration::from_secs(60);

/// How long other volumes are preferred after a write found one full. A quota does not show in the
/// free space.
const AVOID_FOR: Duration = Duration::from_secs(10);

/// When all volumes are full, the writer moves to another only if it has this much more room. Each
/// move costs a segment.
const SWITCH_BYTES_MIN: i128 = 4 << 20;

/// With several volumes, a segment holds at most this fraction of the store, so that even a small
/// store spreads over them.
const SPREAD_DIVISOR: u64 = 16;
const SPREAD_BYTES_MIN: u64 = 4 << 20;

/// The last readings of free space.
#[derive(Clone, Debug)]
pub(super) struct FreeSpace {
    read_at: Instant,
    /// One reading per volume, or `None` for a volume that takes no records.
    readings: Vec<Option<Reading>>,
    written_bytes: u64,
}

#[derive(Clone, Copy, Debug)]
struct Reading {
    /// The free space at the time of the reading, minus the bytes written since.
    free_bytes: u64,
    reserve_bytes: u64,
    /// Space for the small blocks that have yet to be copied to the volume.
    uncopied_bytes: u64,
}

impl Reading {
    /// Returns the bytes that blocks may use. It is negative once the reserve is in use.
    fn room(self) -> i128 {
        i128::from(self.free_bytes) - i128::from(self.reserve_bytes + self.uncopied_bytes)
    }
}

/// The free space that a file system reported, and the writes that it has not counted yet.
#[derive(Clone, Debug, Default)]
pub(super) struct ReportedSpace {
    free_bytes: u64,
    /// The bytes written since the figure last changed, and the time of the first of those writes.
    uncounted: Option<(u64, Instant)>,
}

impl ReportedSpace {
    /// Records a new figure and returns the free space. An unchanged figure does not include the
    /// writes since the previous one.
    fn update(&mut self, free_bytes: u64, now: Instant) -> u64 {
        let has_changed = free_bytes != self.free_bytes;
        self.free_bytes = free_bytes;
        self.uncounted.take_if(|(_, since)| has_changed || now.since(*since) >= REPORT_DELAY_MAX);
        free_bytes.saturating_sub(self.uncounted.map_or(0, |(bytes, _)| bytes))
    }

    fn count_written(&mut self, bytes: u64, now: Instant) {
        self.uncounted.get_or_insert((0, now)).0 += bytes;
    }
}

impl<E: Env> Writer<E> {
    fn reading(&self, volume: usize) -> Option<Reading> {
        self.room.as_ref()?.readings[volume].filter(|_| self.shared.volumes.is_writable(volume))
    }

    fn target_reading(&self) -> Option<Reading> {
        self.room.as_ref()?.readings[self.target?]
    }

    pub(super) fn full(&self) -> StoreError {
        StoreError::Full {
            used: self.table.used_bytes(),
            capacity: self.settings.capacity_bytes,
            free: self.target_reading().map_or(0, |reading| reading.free_bytes),
        }
    }

    /// Returns whether `bytes` more fit in the store and on the chosen volume.
    pub(super) fn fits(&self, bytes: u64) -> bool {
        self.table.used_bytes() + bytes <= self.settings.capacity_bytes
            && self.target_reading().is_some_and(|reading| reading.room() >= bytes.into())
    }

    /// Like [`Self::fits`] for blocks that move out of `victim`, which ignores the capacity.
    /// Compaction may use half of the reserve. Draining a volume may not, because it frees nothing
    /// on the others.
    pub(super) fn fits_moved(&self, victim: u32, bytes: u64) -> bool {
        let is_draining = self.table.draining.contains(&victim);
        self.target_reading().is_some_and(|Reading { free_bytes, reserve_bytes, .. }| {
            let kept_bytes = if is_draining { reserve_bytes } else { reserve_bytes / 2 };
            kept_bytes + bytes <= free_bytes
        })
    }

    /// Returns the size at which the active segment is closed.
    pub(super) fn segment_limit(&self) -> u64 {
        if !self.shared.volumes.are_several() {
            return self.settings.segment_bytes;
        }
        let share = (self.table.used_bytes() / SPREAD_DIVISOR).max(SPREAD_BYTES_MIN);
        self.settings.segment_bytes.min(share)
    }

    /// Chooses the volume for the next `bytes`: that of the active segment while both have room,
    /// and otherwise the one that is least full. The volumes thus fill in proportion to their sizes.
    pub(super) async fn choose_volume(&mut self, bytes: u64) -> Result<(), StoreError> {
        self.refresh_free_space().await?;
        let now = self.shared.env.now();
        let room = |volume: usize| self.reading(volume).map(Reading::room);
        let fits = |volume: &usize| {
            now >= self.avoid_until[*volume] && room(*volume).is_some_and(|it| it >= bytes.into())
        };
        let fullness = |volume: &usize| {
            let used = i128::from(self.table.volume_bytes(*volume));
            let room = room(*volume).unwrap_or(0);
            ((used << 32) / (used + room).max(1), Reverse(room))
        };
        let active = self.active.as_ref();
        let open = active.filter(|it| self.table.segment(it.number).indexed < self.segment_limit());
        let volumes = 0..self.shared.volumes.list.len();
        let fitting = open.map(|active| active.volume).filter(fits);
        let fitting = fitting.or_else(|| volumes.clone().filter(fits).min_by_key(fullness));
        let target = fitting.or_else(|| {
            let (most, roomiest) = volumes.filter_map(|it| Some((room(it)?, it))).max()?;
            let is_close = |it: &usize| room(*it).is_some_and(|own| own + SWITCH_BYTES_MIN > most);
            Some(active.map(|active| active.volume).filter(is_close).unwrap_or(roomiest))
        });
        self.target = target;
        Ok(())
    }

    /// Reads the free space, unless the last reading is still valid.
    async fn refresh_free_space(&mut self) -> Result<(), StoreError> {
        let now = self.shared.env.now();
        let is_low = self.target_reading().is_some_and(|reading| reading.room() < LOW_ROOM_BYTES);
        let bytes_max = if is_low { LOW_SPACE_BYTES_MAX } else { SPACE_BYTES_MAX };
        let fresh = self.room.as_ref().is_some_and(|room| {
            now.since(room.read_at).as_millis() < SPACE_MILLIS_MAX.into()
                && room.written_bytes < bytes_max
        });
        if fresh {
            return Ok(());
        }
        let database = self.shared.env.disk().database_space().await;
        let database = database.map_err(|error| self.shared.disk_error(error))?;
        // Small blocks and index rows must not use up the reserve of a separate metadata disk.
        // If that disk is full, cap each volume's free space at its reserve. The store then
        // refuses new blocks, but can still compact.
        let is_database_full =
            database.is_some_and(|it| it.free_bytes < self.settings.reserve_on(it));
        let mut readings = Vec::new();
        for volume in 0..self.shared.volumes.list.len() {
            let space = match self.shared.volumes.is_writable(volume) {
                true => self.shared.space_of(volume).await?,
                false => None,
            };
            let uncopied_bytes =
                self.shared.volumes.uncopied_bytes(volume, self.table.totals.small_bytes);
            readings.push(space.map(|space| {
                let reserve_bytes = self.settings.reserve_on(space);
                let usable_bytes = if is_database_full { reserve_bytes } else { u64::MAX };
                let free_bytes = self.reported[volume].update(space.free_bytes, now);
                Reading { free_bytes: free_bytes.min(usable_bytes), reserve_bytes, uncopied_bytes }
            }));
        }
        self.room = Some(FreeSpace { read_at: now, readings, written_bytes: 0 });
        Ok(())
    }

    /// Charges written bytes to the last reading of the chosen volume.
    pub(super) fn count_written(&mut self, bytes: u64) {
        let Some(target) = self.target.filter(|_| bytes > 0) else { return };
        self.reported[target].count_written(bytes, self.shared.env.now());
        let Some(room) = &mut self.room else { return };
        room.written_bytes += bytes;
        if let Some(reading) = &mut room.readings[target] {
            reading.free_bytes = reading.free_bytes.saturating_sub(bytes);
        }
    }

    /// Records that a write found a volume full, and returns the error.
    pub(super) fn note_full(&mut self, volume: usize) -> StoreError {
        self.avoid_until[volume] = self.shared.env.now().after(AVOID_FOR);
        self.room = None;
        self.full()
    }
}

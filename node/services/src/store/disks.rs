//! Reports on the store's volumes, and lists the blocks of absent ones for refilling.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use node_runtime::env::{Batch, Disk, DiskError, DiskFile, Durability, Env, Map, Space};
use protocol_api::{DiskState, DiskStatus};
use protocol_base::Cid;
use protocol_base::index::{self, WEIGHT_KEY};
use protocol_base::limits::{BLOCK_BYTES_MAX, STORE_STEP_RECORDS};

use super::command::Command;
use super::error::StoreError;
use super::handle::{Shared, Store};
use super::segment::Figures;
use super::settings::StoreSettings;
use super::task::Writer;

/// How long a report waits for one device, so that a hung one does not hide the others.
const REPORT_TIMEOUT: Duration = Duration::from_secs(1);

/// The state and usage of a store's volumes.
#[derive(Clone, Debug)]
pub struct DiskReport {
    pub disks: Vec<DiskStatus>,
    /// The disk of the databases, without its path. It has errors only if it is not one of `disks`.
    pub data_dir: DiskStatus,
    /// The sum over the volumes that responded, or `None` if none did.
    pub space: Option<Space>,
    /// How many more bytes the store accepts.
    pub free_bytes: Option<u64>,
    /// The total length of the blocks in the index, before and after compression.
    pub logical_bytes: u64,
    pub stored_bytes: u64,
    /// Bytes of absent records that are still needed.
    pub missing_bytes: u64,
}

impl<E: Env> Shared<E> {
    /// Returns a volume's space, or `None` if the volume is out of use or has just failed.
    pub(super) async fn space_of(&self, volume: usize) -> Result<Option<Space>, StoreError> {
        if self.volumes.failure(volume).is_some() {
            return Ok(None);
        }
        match self.env.disk().volume(volume).space().await {
            Ok(space) => Ok(Some(space)),
            Err(error @ DiskError::Failed { .. }) if self.isolate(volume, &error) => Ok(None),
            Err(error) => Err(self.disk_error(error)),
        }
    }

    /// Returns a page of the live records of a segment from offset `from` on, with their offsets.
    pub(super) async fn records_in(
        &self,
        number: u32,
        from: u64,
    ) -> Result<Vec<(u64, Cid)>, StoreError> {
        let (_, until) = index::range_of(&index::records_of(number));
        let from = index::record_key(number, from);
        let rows = self.env.disk().scan(Map::Segments, from, until, STORE_STEP_RECORDS).await;
        let rows = rows.map_err(|error| self.disk_error(error))?;
        Ok(rows
            .iter()
            .filter_map(|(key, value)| index::offset_in(key).zip(index::block_in(value)))
            .collect())
    }

    fn figures(&self) -> Figures {
        self.figures.lock().clone()
    }
}

impl<E: Env> Store<E> {
    pub fn has_several_disks(&self) -> bool {
        self.shared.volumes.are_several()
    }

    /// Records how many bytes of small blocks the caller has copied to a volume. From then on, the store leaves room
    /// there for the rest.
    pub fn note_small_copies(&self, volume: usize, bytes: u64) {
        self.shared.volumes.set_copied_bytes(volume, bytes);
    }

    /// Checks that every volume still responds, and lets the writer account for any that failed.
    pub async fn check_disks(&self) -> Result<(), StoreError> {
        let volumes = self.shared.volumes.working().into_iter();
        for checked in join_all(volumes.map(|volume| self.shared.space_of(volume))).await {
            checked?;
        }
        if self.shared.figures().absent_segments == self.absent_segments().len() {
            return Ok(());
        }
        self.call_writer(|reply| Command::NoteAbsent { reply }).await
    }

    /// Reads from the device of each separate volume, which wakes it. The driver fails one that cannot be read at
    /// all, and [`Self::check_disks`] then takes it out of use.
    pub async fn probe_disks(&self) {
        let volumes = &self.shared.volumes;
        let separate = volumes.working().into_iter().filter(|it| volumes.list[*it].is_separate);
        let numbers: Vec<u32> = separate.filter_map(|it| volumes.first_segment_on(it)).collect();
        join_all(numbers.into_iter().map(|number| self.probe_segment(number))).await;
    }

    async fn probe_segment(&self, number: u32) {
        if let Ok(file) = self.shared.segment_file(number).await {
            file.read_uncached_at(0, 1).await.ok();
        }
    }

    /// Measures the volumes. Takes at most a second.
    pub async fn disk_report(&self) -> DiskReport {
        let Shared { env, volumes, settings, .. } = &*self.shared;
        let measure = |volume| env.within(REPORT_TIMEOUT, self.shared.space_of(volume));
        let (spaces, database) = tokio::join!(
            join_all((0..volumes.list.len()).map(measure)),
            env.within(REPORT_TIMEOUT, env.disk().database_space()),
        );
        let figures = self.shared.figures();
        let usage = self.usage();
        let room_on = |space: Space| space.free_bytes.saturating_sub(settings.reserve_on(space));
        let data_space = match database.and_then(Result::ok) {
            // The databases are on the only volume.
            Some(None) if !volumes.are_several() => {
                spaces[0].as_ref().and_then(|space| *space.as_ref().ok()?)
            }
            separate => separate.flatten(),
        };
        let data_dir = DiskStatus {
            state: match data_space.map(room_on) {
                None => DiskState::Unknown,
                Some(0) => DiskState::Full,
                Some(_) => DiskState::Online,
            },
            free_bytes: data_space.map(|space| space.free_bytes),
            total_bytes: data_space.map(|space| space.total_bytes),
            errors: self.shared.data_dir_errors(),
            ..DiskStatus::default()
        };
        let mut disks = Vec::new();
        let mut sum = None;
        let mut room = 0;
        for (index, (volume, space)) in volumes.list.iter().zip(spaces).enumerate() {
            let space = space.and_then(Result::ok).flatten();
            let uncopied_bytes = volumes.uncopied_bytes(index, figures.small_bytes);
            let room_on = |space| room_on(space).saturating_sub(uncopied_bytes);
            let own = figures.volumes[index];
            let mut disk = DiskStatus::default();
            disk.path.clone_from(&volume.path);
            disk.id = Some(volume.id.clone()).filter(|id| !id.is_empty());
            disk.errors = Some(self.shared.error_ledger().counts(&volume.id));
            disk.error = volumes.failure(index);
            disk.state = match space {
                _ if disk.error.is_some() && disk.error == volume.missing => DiskState::Missing,
                _ if disk.error.is_some() => DiskState::Failed,
                None => DiskState::Unknown,
                Some(_) if volume.is_draining && own.unexhausted == 0 => DiskState::Drained,
                Some(_) if volume.is_draining => DiskState::Draining,
                Some(_) if volumes.read_only(index).is_some() => DiskState::ReadOnly,
                Some(space) if room_on(space) < BLOCK_BYTES_MAX.into() => DiskState::Full,
                Some(_) => DiskState::Online,
            };
            disk.used_bytes = if disk.error.is_some() { 0 } else { own.indexed };
            disk.error = disk.error.or_else(|| volumes.read_only(index));
            disk.free_bytes = space.map(|space| space.free_bytes);
            disk.total_bytes = space.map(|space| space.total_bytes);
            disks.push(disk);
            let Some(space) = space else { continue };
            let sum = sum.get_or_insert(Space { free_bytes: 0, total_bytes: 0 });
            sum.free_bytes += space.free_bytes;
            sum.total_bytes += space.total_bytes;
            room += if volumes.is_writable(index) { room_on(space) } else { 0 };
        }
        if data_dir.state == DiskState::Full {
            room = 0;
        }
        DiskReport {
            disks,
            data_dir,
            space: sum,
            free_bytes: sum
                .map(|_| usage.capacity_bytes.saturating_sub(usage.used_bytes).min(room)),
            logical_bytes: figures.stored_bytes + figures.saved_bytes,
            stored_bytes: figures.stored_bytes,
            missing_bytes: figures.missing_bytes,
        }
    }

    /// Returns the capacity of the volumes that take new records, and what it would be if none had
    /// failed.
    pub fn disk_capacity(&self) -> (u64, u64) {
        let volumes = &self.shared.volumes;
        let capacity_bytes = self.shared.settings.capacity_bytes;
        if !volumes.are_several() {
            return (if volumes.failure(0).is_none() { capacity_bytes } else { 0 }, capacity_bytes);
        }
        let capacity = |counts: &dyn Fn(usize) -> bool| {
            let counted = (0..volumes.list.len()).filter(|volume| counts(*volume));
            let bytes: u64 = counted.map(|volume| volumes.list[volume].size_bytes).sum();
            StoreSettings::default_capacity(bytes).min(capacity_bytes)
        };
        (
            capacity(&|volume| volumes.is_writable(volume)),
            capacity(&|volume| !volumes.list[volume].is_draining),
        )
    }

    /// Returns the placement weight that [`Self::save_weight`] stored.
    pub async fn saved_weight(&self) -> Result<Option<u64>, StoreError> {
        let saved = self.shared.env.disk().get(Map::Segments, WEIGHT_KEY.into()).await;
        let saved = saved.map_err(|error| self.shared.disk_error(error))?;
        Ok(saved.and_then(|value| index::decode_number(&value)))
    }

    /// Stores this peer's placement weight. It bypasses the writer task, which never uses this key.
    pub async fn save_weight(&self, weight: Option<u64>) -> Result<(), StoreError> {
        self.shared.check()?;
        let mut batch = Batch::default();
        match weight {
            Some(weight) => batch.put(Map::Segments, WEIGHT_KEY, index::encode_number(weight)),
            None => batch.delete(Map::Segments, WEIGHT_KEY),
        }
        let written = self.shared.env.disk().write(batch, Durability::Synced).await;
        written.map_err(|error| self.shared.disk_error(error))
    }

    /// Returns the numbers of the segments on failed or missing volumes.
    pub fn absent_segments(&self) -> Arc<BTreeSet<u32>> {
        self.shared.volumes.absent().0
    }

    /// Like [`Self::has`], for a caller that may conclude that a block is lost, so it first retries the suspect ones.
    /// While a volume is out of use, it also returns the length of each block that is on it, and 0 for the others.
    pub async fn has_or_awaits(&self, cids: Vec<Cid>) -> Result<(Vec<bool>, Vec<u32>), StoreError> {
        let mut held = self.has(cids.clone()).await?;
        if held.contains(&false) && Box::pin(self.retry_wanted(&cids)).await? {
            held = self.has(cids.clone()).await?;
        }
        let absent = self.shared.volumes.absent();
        let mut lengths = Vec::new();
        for cid in cids.into_iter().take_while(|_| !absent.0.is_empty()) {
            let location = self.shared.locate(cid).await?.map(|block| block.entry.location());
            let bytes = location.filter(|it| absent.covers(*it)).map_or(0, |it| it.block_bytes());
            lengths.push(u32::try_from(bytes).unwrap_or(u32::MAX));
        }
        Ok((held, lengths))
    }

    /// Returns a page of a segment's blocks from offset `from` on, with their offsets. A block
    /// leaves its segment when it is freed or rewritten.
    pub async fn records_in(&self, number: u32, from: u64) -> Result<Vec<(u64, Cid)>, StoreError> {
        self.shared.check()?;
        self.shared.records_in(number, from).await
    }
}

impl<E: Env> Writer<E> {
    /// Stops using the segments that have become absent, and takes them out of the usage. Cost:
    /// scans their record keys.
    pub(super) async fn note_absent(&mut self) -> Result<(), StoreError> {
        let absent = self.shared.volumes.absent();
        if absent.0.len() == self.table.absent().0.len() {
            return Ok(());
        }
        self.active.take_if(|active| absent.contains(active.number));
        self.victim.take_if(|(victim, _)| absent.contains(*victim));
        let known = self.table.absent().clone();
        let mut blocks = self.table.absent_blocks;
        for number in absent.0.difference(&known.0) {
            let mut from = (self.table.segment(*number).live > 0).then_some(0);
            while let Some(offset) = from {
                let page = self.shared.records_in(*number, offset).await?;
                self.shared.progress.advance();
                blocks += page.len() as u64;
                from = page.last().map(|(offset, _)| offset + 1);
            }
        }
        self.table.set_absent(absent, blocks);
        self.publish_usage();
        Ok(())
    }

    /// Converts the error of a write to a segment file. Any error but a full or closed disk takes
    /// the volume out of use, because the state of the file is then unknown.
    pub(super) fn file_error(&self, volume: usize, error: DiskError) -> StoreError {
        let is_failure = !matches!(error, DiskError::Full | DiskError::Closed);
        if is_failure && self.shared.isolate(volume, &error) {
            return self
                .shared
                .volumes
                .check_any_healthy()
                .err()
                .unwrap_or(DiskError::Closed)
                .into();
        }
        self.fatal(error)
    }
}

//! Implements [`node_runtime::env::Disk`] for one process on top of a [`Device`].
//!
//! Once the process has ended, its handles return [`DiskError::Closed`]. A queued batch is written
//! even if the caller stops waiting, as with the real driver's thread.

use std::ops::Range;
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use node_runtime::env::{
    Batch, Change, Database, Disk, DiskError, DiskFile, DiskSnapshot, Durability, Map, MapReader,
    Space, ValueCipher, Volume,
};
use protocol_base::sealing::Cipher;
use tokio::sync::oneshot;

use super::device::{Device, File, QueuedBatch};
use super::encryption::{OpenedMaps, seal_batch};
use super::maps::{Maps, batch_bytes, limit_page};
use super::row_count::count_rows;
use super::volumes::file_key;
use crate::machine::SimProcess;

/// A process's handle to its disk.
#[derive(Clone, Debug)]
pub struct SimDisk {
    device: Arc<Device>,
    process: Arc<SimProcess>,
    /// The device's volumes that this process was started with.
    configured: Arc<[usize]>,
    /// The device's volume that file calls use.
    volume: usize,
    values: ValueCipher,
}

/// A process's handle to an open file.
#[derive(Clone, Debug)]
pub struct SimFile {
    disk: SimDisk,
    name: Arc<str>,
    content: File,
}

/// A snapshot of the maps of one database.
#[derive(Clone, Debug)]
pub struct SimView {
    disk: SimDisk,
    maps: Arc<Maps>,
}

fn failed(detail: &str) -> DiskError {
    DiskError::Failed { detail: detail.to_owned() }
}

/// Returns the bytes that represent a change in the trace.
fn change_parts(change: &Change) -> [&[u8]; 3] {
    match change {
        Change::Put { map, key, value } => [map.name().as_bytes(), key, value],
        Change::Delete { map, key } => [map.name().as_bytes(), key, b"deleted"],
        Change::DeleteRange { map, from, until } => [map.name().as_bytes(), from, until],
    }
}

impl SimDisk {
    /// Returns the handle of `process` to `device`.
    pub(crate) fn new(device: Arc<Device>, process: Arc<SimProcess>) -> Self {
        let configured: Arc<[usize]> = device.state.lock().configured().into();
        Self { values: device.start_cipher(), device, process, volume: configured[0], configured }
    }

    fn opened<'a>(&'a self, maps: &'a Maps) -> OpenedMaps<'a> {
        OpenedMaps { maps, values: &self.values }
    }

    fn check(&self) -> Result<(), DiskError> {
        if !self.process.is_running() {
            return Err(DiskError::Closed);
        }
        if self.device.state.lock().has_failed {
            return Err(failed("an earlier sync failed"));
        }
        Ok(())
    }

    fn check_volume(&self) -> Result<(), DiskError> {
        self.check()?;
        let is_working = self.device.state.lock().is_working(self.volume);
        if is_working { Ok(()) } else { Err(failed("the volume failed")) }
    }

    /// Fails the run if the daemon changes a volume that it knows to be read-only.
    fn assert_writable(&self) {
        let is_read_only = self.device.state.lock().volumes[self.volume].is_read_only;
        assert!(!is_read_only, "the read-only volume {} was changed", self.volume);
    }

    /// Like [`Self::delay_sync`] for a file. A failure spares the other volumes and the databases,
    /// if the volume is separate.
    async fn delay_file_sync(&self) -> Result<(), DiskError> {
        let is_doomed = std::mem::take(&mut self.device.state.lock().fails_next_file_sync);
        let is_separate = self.device.state.lock().are_volumes_separate();
        self.delay_sync(is_separate.then_some(self.volume), is_doomed).await?;
        self.check_volume()
    }

    async fn delay_read(&self) -> Result<(), DiskError> {
        self.check()?;
        self.process.clock().sleep(self.device.latency(|profile| profile.read)).await;
        self.check()
    }

    async fn delay_file_read(&self) -> Result<(), DiskError> {
        self.device.access(self.process.clock()).await;
        self.delay_read().await
    }

    async fn delay_file_write(&self) -> Result<(), DiskError> {
        self.device.access(self.process.clock()).await;
        self.delay_write().await
    }

    async fn delay_write(&self) -> Result<(), DiskError> {
        self.process.clock().sleep(self.device.latency(|profile| profile.write)).await;
        self.check()
    }

    /// Waits for the latency of a sync, and draws whether it fails unless it `is_doomed` to.
    async fn delay_sync(&self, volume: Option<usize>, is_doomed: bool) -> Result<(), DiskError> {
        self.process.clock().sleep(self.device.latency(|profile| profile.sync)).await;
        self.check()?;
        if self.device.sync_fails(volume, is_doomed) {
            self.record("sync failed", "", &[]);
            return Err(failed("the sync failed"));
        }
        Ok(())
    }

    fn record(&self, what: &str, file: &str, payload: &[&[u8]]) {
        self.process.record(format_args!("disk {} {what} {file}", self.device.name()), payload);
    }

    /// Commits a database's queued batches in groups until the queue is empty.
    async fn write_log(self, which: Database) {
        loop {
            let group = {
                let mut state = self.device.state.lock();
                let database = state.database_mut(which);
                let group = std::mem::take(&mut database.queue);
                database.writing = !group.is_empty();
                database.maps.submit(group.iter().map(|queued| queued.batch.clone()).collect());
                group
            };
            if group.is_empty() {
                return;
            }
            let synced = group.iter().any(|queued| queued.durability == Durability::Synced);
            let mut outcome = self.delay_write().await;
            if synced && outcome.is_ok() {
                outcome = self.delay_sync(None, false).await;
            }
            if outcome.is_ok() {
                self.device.state.lock().database_mut(which).maps.finish(synced);
            }
            for queued in group {
                for change in &queued.batch.changes {
                    self.record("log", "", &change_parts(change));
                }
                let result = if outcome.is_ok() { Ok(()) } else { Err(failed("log write failed")) };
                // The caller may have stopped waiting. Its batch is written regardless.
                drop(queued.reply.send(result));
            }
        }
    }
}

impl Disk for SimDisk {
    type File = SimFile;
    type View = SimView;

    /// The simulated maps free deleted entries at once, so there is nothing to compact.
    async fn settle(&self, _database: Database) -> Result<(), DiskError> {
        self.delay_read().await
    }

    async fn get(&self, map: Map, key: Bytes) -> Result<Option<Bytes>, DiskError> {
        self.delay_read().await?;
        let stored = self.device.state.lock().database(map.database()).maps.get(map, &key)?;
        let read = match stored {
            Some(block) if map == Map::Small => Some(self.device.deliver(block)?),
            stored => stored,
        };
        self.values.open_found(map, &key, read)
    }

    async fn get_many(&self, map: Map, keys: Vec<Bytes>) -> Result<Vec<Option<Bytes>>, DiskError> {
        self.delay_read().await?;
        let state = self.device.state.lock();
        let maps = self.opened(&state.database(map.database()).maps);
        keys.iter().map(|key| maps.get(map, key)).collect()
    }

    async fn scan(
        &self,
        map: Map,
        from: Bytes,
        until: Option<Bytes>,
        limit: usize,
    ) -> Result<Vec<(Bytes, Bytes)>, DiskError> {
        self.delay_read().await?;
        let state = self.device.state.lock();
        self.opened(&state.database(map.database()).maps).scan(map, &from, until.as_deref(), limit)
    }

    async fn query<T: Send + 'static>(
        &self,
        which: Database,
        read: impl Fn(&dyn MapReader) -> Result<T, DiskError> + Send + 'static,
    ) -> Result<T, DiskError> {
        self.delay_read().await?;
        let mut state = self.device.state.lock();
        let (result, rows) = count_rows(&self.opened(&state.database(which).maps), read);
        state.rows_read += rows;
        result
    }

    async fn freeze(&self, which: Database) -> Result<SimView, DiskError> {
        self.delay_read().await?;
        let maps = self.device.state.lock().database(which).maps.snapshot();
        Ok(SimView { disk: self.clone(), maps: Arc::new(maps) })
    }

    async fn write(&self, mut batch: Batch, durability: Durability) -> Result<(), DiskError> {
        self.check()?;
        let which = batch.database()?;
        let mut is_append = false;
        for change in &batch.changes {
            if let Change::Put { map: Map::RaftLog, key, .. } = change
                && let Ok(index) = key[..].try_into()
            {
                self.process.world().note_append(u64::from_be_bytes(index));
                is_append = true;
            }
        }
        seal_batch(&self.values, &mut batch);
        let (reply, done) = oneshot::channel();
        let idle = {
            let mut state = self.device.state.lock();
            let free_bytes = state.space().free_bytes;
            let database = state.database_mut(which);
            let waiting: u64 = database.queue.iter().map(|queued| batch_bytes(&queued.batch)).sum();
            let bytes = batch_bytes(&batch);
            if bytes > 0 && waiting + bytes > free_bytes {
                if is_append {
                    self.process.world().note_refused_append();
                }
                return Err(DiskError::Full);
            }
            database.queue.push(QueuedBatch { batch, durability, reply });
            !std::mem::replace(&mut database.writing, true)
        };
        if idle {
            self.process.spawn("disk", self.clone().write_log(which));
        }
        done.await.unwrap_or(Err(DiskError::Closed))
    }

    fn cipher(&self) -> Option<&Cipher> {
        self.values.cipher()
    }

    fn volumes(&self) -> Vec<Volume> {
        let state = self.device.state.lock();
        self.configured.iter().map(|volume| state.describe(*volume)).collect()
    }

    fn volume(&self, index: usize) -> Self {
        Self { volume: self.configured[index], ..self.clone() }
    }

    async fn reattach(&self) -> Result<Option<String>, DiskError> {
        self.delay_read().await?;
        let mut state = self.device.state.lock();
        state.volumes[self.volume].has_failed = false;
        if !state.is_working(self.volume) || state.outage.is_some() {
            return Err(failed("the volume failed"));
        }
        Ok(state.describe(self.volume).read_only)
    }

    async fn open(&self, name: &str, create: bool) -> Result<SimFile, DiskError> {
        self.check_volume()?;
        let name: &str = &file_key(self.volume, name);
        let content = {
            let mut state = self.device.state.lock();
            match state.files.get(name) {
                Some(content) => Arc::clone(content),
                None if create => {
                    let content = File::default();
                    state.files.insert(name.to_owned(), Arc::clone(&content));
                    // Creating a file syncs the directory, which makes earlier removals durable.
                    state.unlinked.clear();
                    content
                }
                None => return Err(DiskError::Missing { name: name.to_owned() }),
            }
        };
        self.delay_file_write().await?;
        self.record("open", name, &[]);
        Ok(SimFile { disk: self.clone(), name: name.into(), content })
    }

    async fn list(&self) -> Result<Vec<(String, u64)>, DiskError> {
        self.delay_read().await?;
        self.check_volume()?;
        Ok(self.device.state.lock().files_on(self.volume))
    }

    async fn remove(&self, name: &str) -> Result<(), DiskError> {
        self.check_volume()?;
        self.assert_writable();
        let name: &str = &file_key(self.volume, name);
        {
            let mut state = self.device.state.lock();
            let Some(content) = state.files.remove(name) else {
                return Err(DiskError::Missing { name: name.to_owned() });
            };
            state.unlinked.insert(name.to_owned(), content);
        }
        self.record("remove", name, &[]);
        self.delay_file_write().await
    }

    async fn space(&self) -> Result<Space, DiskError> {
        self.check_volume()?;
        Ok(self.device.state.lock().space_on(self.volume))
    }
}

impl DiskSnapshot for SimView {
    async fn scan(
        &self,
        map: Map,
        from: Bytes,
        until: Option<Bytes>,
        limit: usize,
        bytes: usize,
    ) -> Result<Vec<(Bytes, Bytes)>, DiskError> {
        self.disk.delay_read().await?;
        let page = self.disk.opened(&self.maps).scan(map, &from, until.as_deref(), limit)?;
        Ok(limit_page(page, bytes))
    }
}

impl DiskFile for SimFile {
    async fn write_at(&self, offset: u64, parts: Vec<Bytes>) -> Result<(), DiskError> {
        self.disk.check_volume()?;
        self.disk.assert_writable();
        let mut bytes = BytesMut::with_capacity(parts.iter().map(Bytes::len).sum());
        parts.iter().for_each(|part| bytes.extend_from_slice(part));
        let mut bytes = bytes.freeze();
        let full = {
            let free_bytes = self.disk.device.state.lock().space_on(self.disk.volume).free_bytes;
            let mut content = self.content.lock();
            let growth = content.growth(offset, bytes.len() as u64);
            let missing = usize::try_from(growth.saturating_sub(free_bytes)).unwrap_or(usize::MAX);
            bytes.truncate(bytes.len().saturating_sub(missing));
            let offset = usize::try_from(offset).map_err(|_| failed("offset beyond memory"))?;
            content.write(offset, bytes.clone());
            missing > 0
        };
        self.disk.record("write", &self.name, &[&offset.to_le_bytes(), &bytes]);
        self.disk.delay_file_write().await?;
        if full { Err(DiskError::Full) } else { Ok(()) }
    }

    async fn read_at(&self, offset: u64, len: usize) -> Result<Bytes, DiskError> {
        self.disk.delay_file_read().await?;
        self.disk.check_volume()?;
        let stored = self.content.lock().read(offset, len);
        self.disk.device.deliver(stored)
    }

    async fn read_uncached_at(&self, offset: u64, len: usize) -> Result<Bytes, DiskError> {
        self.disk.delay_file_read().await?;
        self.disk.check_volume()?;
        let stored = self.content.lock().read_uncached(offset, len);
        self.disk.device.deliver(stored)
    }

    /// The hole takes effect at once and durably, which is the worst case. It frees no space.
    async fn punch_hole(&self, range: Range<u64>) -> Result<bool, DiskError> {
        self.disk.check_volume()?;
        self.disk.assert_writable();
        self.disk.record(
            "hole",
            &self.name,
            &[&range.start.to_le_bytes(), &range.end.to_le_bytes()],
        );
        self.content.lock().zero(range);
        self.disk.delay_file_write().await.map(|()| true)
    }

    async fn sync(&self) -> Result<(), DiskError> {
        self.disk.check_volume()?;
        let position = self.content.lock().position();
        if let Err(error) = self.disk.delay_file_sync().await {
            self.content.lock().fail_sync(&self.disk.device.rng);
            return Err(error);
        }
        self.content.lock().sync(position);
        self.disk.record("sync", &self.name, &[&position.to_le_bytes()]);
        Ok(())
    }

    async fn len(&self) -> Result<u64, DiskError> {
        self.disk.check_volume()?;
        Ok(self.content.lock().len())
    }

    async fn truncate(&self, len: u64) -> Result<(), DiskError> {
        self.disk.check_volume()?;
        self.disk.assert_writable();
        let len = usize::try_from(len).map_err(|_| failed("length beyond memory"))?;
        self.disk.delay_file_sync().await?;
        self.content.lock().truncate(len);
        self.disk.record("truncate", &self.name, &[&len.to_le_bytes()]);
        Ok(())
    }
}

//! [`RealDisk`]: opens the two databases, dispatches calls to the disk threads and shuts them down.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::thread::{self, JoinHandle};

use bytes::Bytes;
use node_runtime::env::{
    Batch, Database, Disk, DiskError, Durability, Map, MapReader, Opaque, Space, Volume,
};
use parking_lot::{Mutex, RwLock};
use prometheus_client::metrics::counter::Counter;
use prometheus_client::registry::Registry;
use protocol_base::limits::{
    DISK_LANE_CALLS_MAX, DISK_METADATA_READ_THREADS, DISK_READ_THREADS, DISK_VIEWS_MAX,
};
use protocol_base::sealing::Cipher;
use rocksdb::Cache;
use tokio::sync::{Semaphore, mpsc, oneshot};

use super::file::{RealFile, space_at};
use super::index::{self, Index};
use super::metrics::IndexMemory;
use super::options::{DiskOptions, Resources};
use super::thread_pool::{Health, ThreadPool};
use super::view::RealView;
use super::volume::{VolumeDir, VolumeThreads};
use super::writer::{self, Queued, Write, Writer};

/// A peer's two databases and its segment files. Clones share the same disk.
#[derive(Clone)]
pub struct RealDisk {
    opened: DiskThreads,
}

impl std::fmt::Debug for RealDisk {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("RealDisk").field("opened", &self.opened).finish()
    }
}

/// A shared handle to the threads of an open disk.
#[derive(Clone)]
pub(super) struct DiskThreads {
    inner: Opaque<Arc<Inner>>,
    /// The volume that file calls use.
    volume: usize,
    /// For an open file: the volume as it was attached when the file was opened.
    attachment: Option<Arc<VolumeDir>>,
}

impl std::fmt::Debug for DiskThreads {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("DiskThreads").field("dir", &self.volume_dir().dir).finish_non_exhaustive()
    }
}

pub(super) struct Inner {
    volumes: Vec<RwLock<Arc<VolumeDir>>>,
    /// The data directory, unless the segments are in it.
    separate_data_dir: Option<PathBuf>,
    health: Health,
    cipher: Option<Cipher>,
    /// A lower bound on the block index WAL records lost to corruption at startup.
    cut_records: Counter,
    /// The open databases and their threads, or `None` once the disk is closed.
    running: RwLock<Option<Running>>,
}

/// The resources that closing the disk releases. The threads exit once their senders are dropped.
struct Running {
    senders: Senders,
    /// The block cache that both databases share.
    cache: Cache,
    threads: Vec<JoinHandle<()>>,
}

struct Senders {
    blocks: DatabaseHandle,
    metadata: DatabaseHandle,
    volumes: Vec<VolumeThreads>,
    views: Arc<Semaphore>,
}

/// One database with its reader and writer threads.
#[derive(Clone)]
struct DatabaseHandle {
    index: Arc<Index>,
    dir: Arc<Path>,
    writes: mpsc::Sender<Write>,
    doorbell: async_channel::Sender<()>,
    queued: Queued,
    reads: ThreadPool,
}

impl Senders {
    const fn database(&self, database: Database) -> &DatabaseHandle {
        match database {
            Database::Blocks => &self.blocks,
            Database::Metadata => &self.metadata,
        }
    }
}

impl DatabaseHandle {
    /// Starts the reader and writer threads of the database in `dir`.
    fn start(
        database: Database,
        index: Index,
        dir: PathBuf,
        health: &Health,
        threads: &mut Vec<JoinHandle<()>>,
    ) -> Result<Self, DiskError> {
        let index = Arc::new(index);
        let (reader, writer, readers) = match database {
            Database::Blocks => ("disk-read", "disk-index", DISK_READ_THREADS),
            Database::Metadata => ("meta-read", "meta-index", DISK_METADATA_READ_THREADS),
        };
        let reads = ThreadPool::start(reader, readers, threads)?;
        let (writes, queue) = mpsc::channel(DISK_LANE_CALLS_MAX);
        let (doorbell, rings) = async_channel::bounded(1);
        let shared = Arc::new(Writer {
            doorbell: rings,
            database,
            index: Arc::clone(&index),
            health: health.clone(),
            dir: dir.clone(),
            queue: Mutex::new(queue),
            syncing: Mutex::new(()),
        });
        // Two writer threads, so that one can write while the other syncs.
        for number in 0..2 {
            let shared = Arc::clone(&shared);
            let name = format!("{writer}-{number}");
            let thread = thread::Builder::new().name(name).spawn(move || shared.run());
            threads.push(thread.map_err(|error| health.write_error("start a thread", &error))?);
        }
        Ok(Self { index, dir: dir.into(), writes, doorbell, queued: Queued::default(), reads })
    }
}

impl RealDisk {
    /// Opens or creates the disk in `dir`. This blocks, so call it before serving requests.
    ///
    /// # Errors
    /// [`DiskError::Full`], or [`DiskError::Failed`], for example if another process has it open.
    pub fn open(dir: &Path, options: &DiskOptions) -> Result<Self, DiskError> {
        let health = Health::default();
        let index_dir = dir.join("index");
        let files_dir = options.segments_dir.clone().unwrap_or_else(|| dir.join("segments"));
        let is_single = options.volumes.is_empty();
        let separate_data_dir =
            (options.segments_dir.is_some() || !is_single).then(|| dir.to_owned());
        let metadata_dir = dir.join("metadata");
        // Existing directories are synced too: a killed process may have left unsynced entries.
        let own_files_dir = is_single.then_some(files_dir.as_path());
        for dir in
            [index_dir.as_path(), &metadata_dir].into_iter().chain(own_files_dir).chain([dir])
        {
            fs::create_dir_all(dir).and_then(|()| File::open(dir)?.sync_all()).map_err(
                |error| health.write_error(&format!("create {}", dir.display()), &error),
            )?;
        }
        let mut resources = Resources::new(options);
        resources.device_bytes = space_at(dir, &health)?.total_bytes;
        let metadata = Index::open(Database::Metadata, &metadata_dir, &resources, health.clone())?;
        let blocks = Index::open(Database::Blocks, &index_dir, &resources, health.clone())?;
        let mut threads = Vec::new();
        let blocks =
            DatabaseHandle::start(Database::Blocks, blocks, index_dir, &health, &mut threads)?;
        let metadata = DatabaseHandle::start(
            Database::Metadata,
            metadata,
            metadata_dir,
            &health,
            &mut threads,
        )?;
        let only = is_single.then(|| VolumeDir::only(files_dir, health.clone()));
        let volumes = options.volumes.iter().map(VolumeDir::separate).chain(only);
        let volumes: Vec<_> = volumes.map(Arc::new).map(RwLock::new).collect();
        let mut pools = Vec::new();
        for _ in &volumes {
            let reads = match is_single {
                true => blocks.reads.clone(),
                false => ThreadPool::start("volume-read", DISK_READ_THREADS, &mut threads)?,
            };
            let writes = ThreadPool::start("disk-write", 1, &mut threads)?;
            pools.push(VolumeThreads { reads, writes });
        }
        let views = Arc::new(Semaphore::new(DISK_VIEWS_MAX));
        let cut_records = Counter::default();
        cut_records.inc_by(blocks.index.cut_records());
        let senders = Senders { blocks, metadata, volumes: pools, views };
        let running = RwLock::new(Some(Running { senders, cache: resources.cache, threads }));
        let cipher = options.cipher.clone();
        let inner = Inner { volumes, separate_data_dir, health, cipher, cut_records, running };
        Ok(Self {
            opened: DiskThreads {
                inner: Opaque::new(Arc::new(inner)),
                volume: 0,
                attachment: None,
            },
        })
    }

    /// Adds the disk's metrics to `registry`.
    pub fn register_metrics(&self, registry: &mut Registry) {
        let help =
            "Lower bound on the block index WAL records lost to corruption at the last start";
        registry.register("disk_cut_records", help, self.opened.inner.cut_records.clone());
        let memory = IndexMemory(Arc::downgrade(&self.opened.inner));
        registry.register_collector(Box::new(memory));
    }

    pub fn data_dir(&self) -> PathBuf {
        let only_volume = || self.opened.inner.attached(0).volume.path.clone().into();
        self.opened.inner.separate_data_dir.clone().unwrap_or_else(only_volume)
    }

    /// Returns why the block index needs a rebuild, once a read or write has found it corrupt.
    pub fn index_corruption(&self) -> Option<String> {
        self.opened.index(Database::Blocks).ok()?.corruption().cloned()
    }

    /// Finishes the queued calls and closes the databases. Later calls fail with
    /// [`DiskError::Closed`].
    pub async fn close(&self) {
        let Some(running) = self.opened.inner.take_running() else { return };
        let (reply, closed) = oneshot::channel();
        let close = move || {
            running.close();
            // The caller may have been cancelled.
            reply.send(()).ok();
        };
        match thread::Builder::new().name("disk-close".into()).spawn(close) {
            Ok(_) => closed.await.unwrap_or_default(),
            Err(error) => tracing::warn!(err = %error, "disk was not closed cleanly"),
        }
    }
}

impl DiskThreads {
    fn volume_dir(&self) -> Arc<VolumeDir> {
        self.attachment.clone().unwrap_or_else(|| self.inner.attached(self.volume))
    }

    /// Runs a call on the thread that writes files.
    pub(super) async fn write_files<T: Send + 'static>(
        &self,
        call: impl FnOnce(&VolumeDir) -> Result<T, DiskError> + Send + 'static,
    ) -> Result<T, DiskError> {
        let pool = self.pick(|senders| senders.volumes[self.volume].writes.clone())?;
        self.volume_dir().run(&pool, call).await
    }

    /// Runs a call that reads files on a reader thread.
    pub(super) async fn read<T: Send + 'static>(
        &self,
        call: impl FnOnce(&VolumeDir) -> Result<T, DiskError> + Send + 'static,
    ) -> Result<T, DiskError> {
        let pool = self.pick(|senders| senders.volumes[self.volume].reads.clone())?;
        self.volume_dir().run(&pool, call).await
    }

    /// Runs a call on a reader thread of one database.
    async fn with_index<T: Send + 'static>(
        &self,
        database: Database,
        call: impl FnOnce(&Index) -> Result<T, DiskError> + Send + 'static,
    ) -> Result<T, DiskError> {
        let health = self.inner.health.clone();
        let DatabaseHandle { index, reads, .. } = self.database(database)?;
        reads.run(move || health.check().and_then(|()| call(&index))).await
    }

    /// Reads a few keys on the caller's thread if they are in memory, which saves a thread handoff.
    fn cached(&self, map: Map, keys: &[Bytes]) -> Result<Option<Vec<Option<Bytes>>>, DiskError> {
        self.index(map.database())?.get_cached(map, keys)
    }

    fn index(&self, database: Database) -> Result<Arc<Index>, DiskError> {
        self.pick(|senders| Arc::clone(&senders.database(database).index))
    }

    fn database(&self, database: Database) -> Result<DatabaseHandle, DiskError> {
        self.pick(|senders| senders.database(database).clone())
    }

    /// Clones the handles that one call needs, unless the disk has failed or is closed.
    fn pick<T>(&self, clone: impl FnOnce(&Senders) -> T) -> Result<T, DiskError> {
        self.inner.health.check()?;
        let running = self.inner.running.read();
        running.as_ref().map(|running| clone(&running.senders)).ok_or(DiskError::Closed)
    }
}

impl Inner {
    fn attached(&self, volume: usize) -> Arc<VolumeDir> {
        Arc::clone(&self.volumes[volume].read())
    }

    /// Returns the bytes used by the write buffers and by the block cache, or `None` once closed.
    pub(super) fn index_memory(&self) -> Option<(u64, u64)> {
        let running = self.running.read();
        let Running { senders: Senders { blocks, metadata, .. }, cache, .. } = running.as_ref()?;
        index::memory(&[&blocks.index, &metadata.index], cache)
    }

    fn take_running(&self) -> Option<Running> {
        self.running.write().take()
    }
}

impl Drop for Inner {
    fn drop(&mut self) {
        // A thread that still has a database open when the process exits would abort it.
        if let Some(running) = self.take_running() {
            running.close();
        }
    }
}

impl Running {
    /// Waits for the threads to finish their queued calls, then closes the databases.
    fn close(self) {
        let Senders { blocks, metadata, volumes, views } = self.senders;
        let indexes = [blocks, metadata].map(|database| database.index);
        // Fail the callers that are waiting for a snapshot.
        views.close();
        drop(volumes);
        for thread in self.threads {
            if thread.join().is_err() {
                tracing::error!("disk thread panicked");
            }
        }
        for index in indexes {
            index.stop_background_work();
        }
    }
}

impl Disk for RealDisk {
    type File = RealFile;
    type View = RealView;

    async fn get(&self, map: Map, key: Bytes) -> Result<Option<Bytes>, DiskError> {
        if let Some(mut values) = self.opened.cached(map, std::slice::from_ref(&key))? {
            return Ok(values.pop().flatten());
        }
        self.opened.with_index(map.database(), move |index| index.get(map, &key)).await
    }

    async fn get_many(&self, map: Map, keys: Vec<Bytes>) -> Result<Vec<Option<Bytes>>, DiskError> {
        if let Some(values) = self.opened.cached(map, &keys)? {
            return Ok(values);
        }
        self.opened.with_index(map.database(), move |index| index.get_many(map, &keys)).await
    }

    async fn scan(
        &self,
        map: Map,
        from: Bytes,
        until: Option<Bytes>,
        limit: usize,
    ) -> Result<Vec<(Bytes, Bytes)>, DiskError> {
        let scan = move |index: &Index| index.scan(map, &from, until.as_deref(), limit);
        self.opened.with_index(map.database(), scan).await
    }

    async fn query<T: Send + 'static>(
        &self,
        database: Database,
        query: impl Fn(&dyn MapReader) -> Result<T, DiskError> + Send + 'static,
    ) -> Result<T, DiskError> {
        // Most queries hit memory, where reading is faster than waking a thread.
        if let Some(result) = self.opened.index(database)?.try_in_memory(&query) {
            return result;
        }
        self.opened.with_index(database, move |index| query(&index.freeze())).await
    }

    async fn transact<T: Send + 'static>(
        &self,
        database: Database,
        change: impl Fn(&dyn MapReader) -> Result<(Batch, T), DiskError> + Send + 'static,
    ) -> Result<T, DiskError> {
        let DatabaseHandle { index, dir, queued, reads, .. } = self.opened.database(database)?;
        let health = self.opened.inner.health.clone();
        let changed = reads.run(move || {
            health.check()?;
            let (batch, value) = change(&index.freeze())?;
            // With no earlier write queued, writing here saves two thread wake-ups.
            if queued.is_empty() {
                writer::write_now(database, &index, &health, &dir, &batch)?;
                return Ok((None, value));
            }
            Ok((Some(batch), value))
        });
        let (batch, value) = changed.await?;
        if let Some(batch) = batch {
            self.write(batch, Durability::Buffered).await?;
        }
        Ok(value)
    }

    async fn freeze(&self, database: Database) -> Result<RealView, DiskError> {
        let permit = self.opened.pick(|senders| Arc::clone(&senders.views))?.acquire_owned().await;
        let permit = permit.map_err(|_| DiskError::Closed)?;
        RealView::open(self.opened.index(database)?, permit).await
    }

    async fn write(&self, batch: Batch, durability: Durability) -> Result<(), DiskError> {
        let (reply, written) = oneshot::channel();
        let DatabaseHandle { writes, doorbell, queued, .. } =
            self.opened.database(batch.database()?)?;
        let sent = writes.send(Write { batch, durability, reply, queued: queued.enter() }).await;
        sent.map_err(|_| DiskError::Closed)?;
        // If the channel is full, a thread is already due to check the queue.
        doorbell.try_send(()).ok();
        written.await.map_err(|_| DiskError::Closed)?
    }

    fn cipher(&self) -> Option<&Cipher> {
        self.opened.inner.cipher.as_ref()
    }

    fn volumes(&self) -> Vec<Volume> {
        let inner = &self.opened.inner;
        (0..inner.volumes.len()).map(|index| inner.attached(index).volume.clone()).collect()
    }

    fn volume(&self, index: usize) -> Self {
        Self {
            opened: DiskThreads {
                inner: self.opened.inner.clone(),
                volume: index,
                attachment: None,
            },
        }
    }

    async fn open(&self, name: &str, create: bool) -> Result<RealFile, DiskError> {
        let name = name.to_owned();
        let open = move |volume: &VolumeDir| volume.open(name, create);
        let opened =
            DiskThreads { attachment: Some(self.opened.volume_dir()), ..self.opened.clone() };
        let file = if create { opened.write_files(open).await } else { opened.read(open).await };
        Ok(RealFile::new(file?, opened))
    }

    async fn reattach(&self) -> Result<Option<String>, DiskError> {
        let index = self.opened.volume;
        // This fails for good once a volume has failed together with the databases.
        let writes = self.opened.pick(|senders| senders.volumes[index].writes.clone())?;
        let tested = self.opened.volume_dir().reattach(&writes).await?;
        let read_only = tested.volume.read_only.clone();
        let slot = &self.opened.inner.volumes[index];
        *slot.write() = Arc::new(tested);
        Ok(read_only)
    }

    async fn list(&self) -> Result<Vec<(String, u64)>, DiskError> {
        self.opened.read(VolumeDir::list).await
    }

    async fn remove(&self, name: &str) -> Result<(), DiskError> {
        let name = name.to_owned();
        self.opened.write_files(move |volume| volume.remove(name)).await
    }

    async fn settle(&self, database: Database) -> Result<(), DiskError> {
        self.opened.with_index(database, Index::settle).await
    }

    async fn space(&self) -> Result<Space, DiskError> {
        self.opened.read(VolumeDir::space).await
    }

    async fn database_space(&self) -> Result<Option<Space>, DiskError> {
        let Some(dir) = self.opened.inner.separate_data_dir.clone() else { return Ok(None) };
        let health = self.opened.inner.health.clone();
        self.opened.with_index(Database::Blocks, move |_| space_at(&dir, &health).map(Some)).await
    }
}

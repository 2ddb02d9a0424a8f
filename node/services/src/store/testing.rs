//! Test fixtures for the store: a minimal `Env`, and a handle to the simulator's storage model
//! that injects the faults that a test chooses.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use node_fakes::file::FileContent;
use node_fakes::maps::{Maps, limit_page};
use node_runtime::env::{
    Batch, Change, Database, Disk, DiskError, DiskFile, DiskSnapshot, Durability, Env, Gossip,
    GuestProtocol, GuestRequest, Inbound, Map, MapReader, Membership, Net, NetError, NetEvent,
    Space, Volume,
};
use parking_lot::{Mutex, MutexGuard};
use protocol_base::limits::OUTBOX_FRAMES_MAX;
use protocol_base::sealing::Cipher;
use protocol_base::wire::{Class, Frame};
use protocol_base::{Instant, PeerId, Prng, WallTime};
use protocol_federation::catalog::ProviderKey;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;

/// An `Env` with a disk, a clock that only the test moves and no network. Clones share it.
#[derive(Clone)]
pub(crate) struct TestEnv<D: Disk> {
    disk: D,
    tasks: Arc<Mutex<Vec<JoinHandle<()>>>>,
    computations: Arc<Mutex<usize>>,
    now: Arc<Mutex<Instant>>,
}

impl<D: Disk> TestEnv<D> {
    pub(crate) fn new(disk: D) -> Self {
        Self {
            disk,
            tasks: Arc::default(),
            computations: Arc::default(),
            now: Arc::new(Mutex::new(Instant::ZERO)),
        }
    }

    pub(crate) fn advance(&self, by: Duration) {
        let mut now = self.now.lock();
        *now = now.after(by);
    }

    /// Returns the calls of [`Env::compute`] since the last call of this method.
    pub(crate) fn take_computations(&self) -> usize {
        std::mem::take(&mut *self.computations.lock())
    }

    /// Aborts all tasks, as a process kill would.
    pub(crate) async fn kill(&self) {
        let tasks = std::mem::take(&mut *self.tasks.lock());
        for task in tasks {
            task.abort();
            task.await.ok();
        }
    }
}

impl<D: Disk> Env for TestEnv<D> {
    type Net = NoNet;
    type Disk = D;

    fn now(&self) -> Instant {
        *self.now.lock()
    }

    fn wall(&self) -> WallTime {
        WallTime::default()
    }

    async fn sleep_until(&self, _at: Instant) {
        tokio::task::yield_now().await;
    }

    fn prng(&self) -> Prng {
        Prng::new(0)
    }

    fn fill_secret(&self, bytes: &mut [u8]) {
        bytes.fill(0);
    }

    fn spawn(&self, _name: &'static str, task: impl Future<Output = ()> + Send + 'static) {
        #[expect(clippy::disallowed_methods, reason = "the test environment spawns real tasks")]
        let task = tokio::spawn(task);
        self.tasks.lock().push(task);
    }

    async fn compute<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> T {
        *self.computations.lock() += 1;
        work()
    }

    fn net(&self) -> &NoNet {
        &NoNet
    }

    fn disk(&self) -> &D {
        &self.disk
    }
}

/// A network without peers.
#[derive(Clone, Copy, Debug)]
pub(crate) struct NoNet;

impl Net for NoNet {
    fn local_peer(&self) -> PeerId {
        PeerId::from_public_key([0; 32])
    }

    async fn send(&self, to: PeerId, _class: Class, _frame: Frame) -> Result<(), NetError> {
        Err(NetError::Unreachable { peer: to })
    }

    fn dial(&self, _peer: PeerId, _addresses: Vec<String>) {}

    fn take_inbox(&self, _class: Class) -> Option<mpsc::Receiver<Inbound>> {
        Some(mpsc::channel(OUTBOX_FRAMES_MAX).1)
    }

    fn take_events(&self) -> Option<mpsc::Receiver<NetEvent>> {
        Some(mpsc::channel(OUTBOX_FRAMES_MAX).1)
    }

    fn set_membership(&self, _membership: Option<Membership>) {}

    async fn ask_guest(
        &self,
        _protocol: GuestProtocol,
        addresses: Vec<String>,
        _request: Bytes,
    ) -> Result<(PeerId, Bytes), NetError> {
        Err(NetError::Unanswered { addresses: addresses.len() })
    }

    fn take_guests(&self, _protocol: GuestProtocol) -> Option<mpsc::Receiver<GuestRequest>> {
        None
    }

    fn gossip(&self, _bytes: Bytes) {}

    fn take_gossip(&self) -> Option<mpsc::Receiver<Gossip>> {
        None
    }

    async fn provide(&self, _name: ProviderKey) -> bool {
        false
    }

    fn providers(&self, _name: ProviderKey) -> mpsc::Receiver<String> {
        mpsc::channel(1).1
    }

    fn strangers(&self) -> Vec<String> {
        Vec::new()
    }
}

#[derive(Default)]
struct DiskState {
    blocks: Maps,
    metadata: Maps,
    files: BTreeMap<String, u64>,
    contents: BTreeMap<u64, FileContent>,
    device_bytes: u64,
    /// The free space that the disk reports instead of the true one.
    stale_free_bytes: Option<u64>,
    sync_fails: bool,
    settled: usize,
    index_syncs: usize,
    misread: Option<(Misread, Range<u64>)>,
    /// Empty for a disk with one volume.
    volumes: Vec<MemoryVolume>,
}

/// How a read goes wrong although the stored bytes are intact.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Misread {
    Error,
    Zeros,
}

/// One of several volumes of a [`MemoryDisk`].
#[derive(Clone, Debug, Default)]
pub(crate) struct MemoryVolume {
    pub(crate) volume: Volume,
    /// Every operation fails.
    pub(crate) is_broken: bool,
    pub(crate) sync_fails: bool,
    /// Its files can neither be removed nor get holes.
    pub(crate) has_damaged_metadata: bool,
    /// Writes find it full, although it reports free space.
    pub(crate) is_over_quota: bool,
    /// It is no longer configured.
    pub(crate) is_removed: bool,
}

/// An in-memory disk. Clones share it.
#[derive(Clone)]
pub(crate) struct MemoryDisk {
    state: Arc<Mutex<DiskState>>,
    volume: usize,
    /// Makes a store encrypt its records. Map values stay plain.
    pub(crate) cipher: Option<Cipher>,
}

#[derive(Clone)]
pub(crate) struct MemoryFile {
    disk: MemoryDisk,
    id: u64,
}

impl MemoryDisk {
    pub(crate) fn new(device_bytes: u64) -> Self {
        let state = DiskState { device_bytes, ..DiskState::default() };
        Self { state: Arc::new(Mutex::new(state)), volume: 0, cipher: None }
    }

    /// Adds one of several volumes, for the next store that starts.
    pub(crate) fn add_volume(&self, size_bytes: u64) {
        let volumes = &mut self.lock().volumes;
        let volume =
            Volume { path: format!("/{}", volumes.len()), size_bytes, ..Volume::default() };
        volumes.push(MemoryVolume { volume, ..MemoryVolume::default() });
    }

    pub(crate) fn change_volume(&self, index: usize, change: impl FnOnce(&mut MemoryVolume)) {
        change(&mut self.lock().volumes[index]);
    }

    /// Returns the total size of the files on a volume.
    pub(crate) fn volume_bytes(&self, index: usize) -> u64 {
        let files = Self { volume: index, ..self.clone() }.own_files();
        files.iter().map(|(_, length)| length).sum()
    }

    /// Returns this handle's volume, unless it is broken.
    fn own_volume(&self) -> Result<MemoryVolume, DiskError> {
        let volume = self.lock().volumes.get(self.volume).cloned().unwrap_or_default();
        if volume.is_broken {
            Err(DiskError::Failed { detail: "no such device".into() })
        } else {
            Ok(volume)
        }
    }

    fn check_can_free(&self) -> Result<(), DiskError> {
        if self.own_volume()?.has_damaged_metadata {
            return Err(DiskError::Corrupt { detail: "bad message".into() });
        }
        Ok(())
    }

    fn key(&self, name: &str) -> String {
        if self.volume == 0 { name.to_owned() } else { format!("{}/{name}", self.volume) }
    }

    fn own_files(&self) -> Vec<(String, u64)> {
        let state = self.lock();
        let prefix = self.key("");
        let files = state.files.iter().filter_map(|(key, id)| {
            let name = key.strip_prefix(&prefix).filter(|name| !name.contains('/'))?;
            Some((name.to_owned(), state.contents[id].len()))
        });
        files.collect()
    }

    /// Returns the number of [`Disk::settle`] calls.
    pub(crate) fn settled(&self) -> usize {
        self.lock().settled
    }

    /// Returns the synced batches since the last call of this method.
    pub(crate) fn take_index_syncs(&self) -> usize {
        std::mem::take(&mut self.lock().index_syncs)
    }

    fn lock(&self) -> MutexGuard<'_, DiskState> {
        self.state.lock()
    }

    /// Simulates a power cut that keeps a random part of the unsynced data.
    pub(crate) fn crash(&self, prng: &mut Prng) {
        let state = &mut *self.lock();
        for database in Database::ALL {
            state.maps(database).cut_power_keeping(|batches| prng.index(batches + 1).unwrap());
        }
        for file in state.contents.values_mut() {
            file.cut_power_keeping(|length| {
                let kept = match prng.below(3) {
                    0 => 0,
                    1 => prng.index(length).unwrap_or(0),
                    _ => length,
                };
                // The end of a write can reach the disk before its start.
                let skipped = if prng.chance(1, 4) { prng.index(kept + 1).unwrap() } else { 0 };
                skipped..kept
            });
        }
    }

    /// Simulates a power cut that loses all unsynced data.
    pub(crate) fn crash_losing_all(&self) {
        let state = &mut *self.lock();
        state.blocks.cut_power_keeping(|_| 0);
        state.metadata.cut_power_keeping(|_| 0);
        state.contents.values_mut().for_each(|file| file.cut_power_keeping(|_| 0..0));
    }

    pub(crate) fn set_device_bytes(&self, bytes: u64) {
        self.lock().device_bytes = bytes;
    }

    /// Keeps the reported free space at its present value, as btrfs does until its next commit.
    pub(crate) fn freeze_free_space(&self) {
        let mut state = self.lock();
        state.stale_free_bytes = Some(state.free_bytes());
    }

    /// Makes all later file syncs fail.
    pub(crate) fn fail_syncs(&self) {
        self.lock().sync_fails = true;
    }

    /// Makes the reads of the first file that touch a range go wrong, or with `None` work again.
    pub(crate) fn misread(&self, fault: Option<(Misread, Range<u64>)>) {
        self.lock().misread = fault;
    }

    /// Erases all maps and keeps the files.
    pub(crate) fn lose_index(&self) {
        let state = &mut *self.lock();
        state.blocks = Maps::default();
        state.metadata = Maps::default();
    }

    /// Modifies a file directly, to simulate corruption.
    pub(crate) fn corrupt(&self, name: &str, change: impl Fn(&mut Vec<u8>)) {
        let state = &mut *self.lock();
        let id = state.files[name];
        state.file(id).alter(change);
    }
}

impl DiskState {
    fn free_bytes(&self) -> u64 {
        let files: u64 = self.files.values().map(|id| self.contents[id].len()).sum();
        self.device_bytes.saturating_sub(files + self.blocks.bytes() + self.metadata.bytes())
    }

    fn maps(&mut self, database: Database) -> &mut Maps {
        match database {
            Database::Blocks => &mut self.blocks,
            Database::Metadata => &mut self.metadata,
        }
    }

    fn file(&mut self, id: u64) -> &mut FileContent {
        self.contents.get_mut(&id).unwrap()
    }
}

impl Disk for MemoryDisk {
    type File = MemoryFile;
    type View = MemoryView;

    async fn settle(&self, _database: Database) -> Result<(), DiskError> {
        tokio::task::yield_now().await;
        self.lock().settled += 1;
        Ok(())
    }

    async fn get(&self, map: Map, key: Bytes) -> Result<Option<Bytes>, DiskError> {
        tokio::task::yield_now().await;
        self.lock().maps(map.database()).get(map, &key)
    }

    async fn get_many(&self, map: Map, keys: Vec<Bytes>) -> Result<Vec<Option<Bytes>>, DiskError> {
        tokio::task::yield_now().await;
        let mut state = self.lock();
        keys.iter().map(|key| state.maps(map.database()).get(map, key)).collect()
    }

    async fn scan(
        &self,
        map: Map,
        from: Bytes,
        until: Option<Bytes>,
        limit: usize,
    ) -> Result<Vec<(Bytes, Bytes)>, DiskError> {
        tokio::task::yield_now().await;
        self.lock().maps(map.database()).scan(map, &from, until.as_deref(), limit)
    }

    async fn query<T: Send + 'static>(
        &self,
        database: Database,
        query: impl Fn(&dyn MapReader) -> Result<T, DiskError> + Send + 'static,
    ) -> Result<T, DiskError> {
        let frozen = self.freeze(database).await?;
        query(&*frozen.0)
    }

    async fn freeze(&self, database: Database) -> Result<MemoryView, DiskError> {
        tokio::task::yield_now().await;
        Ok(MemoryView(Arc::new(self.lock().maps(database).snapshot())))
    }

    async fn write(&self, batch: Batch, durability: Durability) -> Result<(), DiskError> {
        let database = batch.database()?;
        tokio::task::yield_now().await;
        let state = &mut *self.lock();
        if batch.changes.iter().any(|change| matches!(change, Change::Put { .. }))
            && state.free_bytes() < 100
        {
            return Err(DiskError::Full);
        }
        state.index_syncs += usize::from(durability == Durability::Synced);
        state.maps(database).submit(vec![batch]);
        state.maps(database).finish(durability == Durability::Synced);
        Ok(())
    }

    fn cipher(&self) -> Option<&Cipher> {
        self.cipher.as_ref()
    }

    fn volumes(&self) -> Vec<Volume> {
        let state = self.lock();
        let volumes = state.volumes.iter().filter(|it| !it.is_removed).map(|it| it.volume.clone());
        volumes.chain(state.volumes.is_empty().then(Volume::default)).collect()
    }

    fn volume(&self, index: usize) -> Self {
        let volumes = self.lock().volumes.clone();
        let volume = (0..volumes.len()).filter(|it| !volumes[*it].is_removed).nth(index);
        Self { volume: volume.unwrap_or(0), ..self.clone() }
    }

    async fn open(&self, name: &str, create: bool) -> Result<MemoryFile, DiskError> {
        tokio::task::yield_now().await;
        self.own_volume()?;
        let name = &self.key(name);
        let state = &mut *self.lock();
        let id = match state.files.get(name) {
            Some(id) => *id,
            None if create => {
                let id = state.contents.len() as u64;
                state.files.insert(name.to_owned(), id);
                state.contents.insert(id, FileContent::default());
                id
            }
            None => return Err(DiskError::Missing { name: name.to_owned() }),
        };
        Ok(MemoryFile { disk: self.clone(), id })
    }

    async fn list(&self) -> Result<Vec<(String, u64)>, DiskError> {
        self.own_volume().map(|_| self.own_files())
    }

    async fn remove(&self, name: &str) -> Result<(), DiskError> {
        tokio::task::yield_now().await;
        self.check_can_free()?;
        let removed = self.lock().files.remove(&self.key(name));
        removed.map(|_| ()).ok_or_else(|| DiskError::Missing { name: name.to_owned() })
    }

    async fn space(&self) -> Result<Space, DiskError> {
        if let total_bytes @ 1.. = self.own_volume()?.volume.size_bytes {
            let free_bytes = total_bytes.saturating_sub(self.volume_bytes(self.volume));
            return Ok(Space { free_bytes, total_bytes });
        }
        let state = self.lock();
        let free_bytes = state.stale_free_bytes.unwrap_or_else(|| state.free_bytes());
        Ok(Space { free_bytes, total_bytes: state.device_bytes })
    }
}

/// A snapshot of one database.
#[derive(Clone)]
pub(crate) struct MemoryView(Arc<Maps>);

impl DiskSnapshot for MemoryView {
    async fn scan(
        &self,
        map: Map,
        from: Bytes,
        until: Option<Bytes>,
        limit: usize,
        bytes: usize,
    ) -> Result<Vec<(Bytes, Bytes)>, DiskError> {
        Ok(limit_page(self.0.entries(map, &from, until.as_deref(), limit), bytes))
    }
}

impl DiskFile for MemoryFile {
    async fn write_at(&self, offset: u64, parts: Vec<Bytes>) -> Result<(), DiskError> {
        tokio::task::yield_now().await;
        let is_over_quota = self.disk.own_volume()?.is_over_quota;
        let state = &mut *self.disk.lock();
        let mut at = usize::try_from(offset).unwrap();
        for part in parts {
            let full = is_over_quota || state.free_bytes() < part.len() as u64;
            // Running out of space leaves a partial write.
            let part = if full { part.slice(..part.len() / 2) } else { part };
            state.file(self.id).write(at, part.clone());
            at += part.len();
            if full {
                return Err(DiskError::Full);
            }
        }
        Ok(())
    }

    async fn read_at(&self, offset: u64, len: usize) -> Result<Bytes, DiskError> {
        tokio::task::yield_now().await;
        self.disk.own_volume()?;
        let state = self.disk.lock();
        let file = &state.contents[&self.id];
        let bytes = file.read(offset, len);
        let until = offset.min(file.len()) + bytes.len() as u64;
        let is_hit = |range: &Range<u64>| self.id == 0 && offset < range.end && range.start < until;
        match state.misread.as_ref().filter(|(_, range)| is_hit(range)) {
            Some((Misread::Error, _)) => Err(DiskError::Corrupt { detail: "I/O error".into() }),
            Some((Misread::Zeros, _)) => Ok(vec![0; bytes.len()].into()),
            None => Ok(bytes),
        }
    }

    async fn punch_hole(&self, range: Range<u64>) -> Result<bool, DiskError> {
        self.disk.check_can_free()?;
        self.disk.lock().file(self.id).zero(range);
        Ok(true)
    }

    async fn sync(&self) -> Result<(), DiskError> {
        tokio::task::yield_now().await;
        let sync_fails = self.disk.own_volume()?.sync_fails;
        let state = &mut *self.disk.lock();
        if state.sync_fails || sync_fails {
            return Err(DiskError::Failed { detail: "sync: input/output error".into() });
        }
        let file = state.file(self.id);
        file.sync(file.position());
        Ok(())
    }

    async fn len(&self) -> Result<u64, DiskError> {
        Ok(self.disk.lock().contents[&self.id].len())
    }

    async fn truncate(&self, len: u64) -> Result<(), DiskError> {
        self.disk.own_volume()?;
        let state = &mut *self.disk.lock();
        let file = state.file(self.id);
        file.truncate(usize::try_from(len).unwrap());
        file.sync(file.position());
        Ok(())
    }
}

//! A simulated machine, which keeps its identity and disk across a series of processes.
//!
//! A crash aborts all tasks of the process at their current await points, so none can affect the
//! next process. [`SimEnv`] is the interface that the daemon's code uses.
#![expect(clippy::disallowed_methods, reason = "this module implements `Env::spawn`")]

use std::fmt;
use std::future::Future;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};
use std::time::Duration;

use futures::FutureExt as _;
use node_runtime::env::{Env, Extractor, Opaque, WebhookClient};
use parking_lot::Mutex;
use protocol_base::{Instant, PeerId, Prng, WallTime};
use tokio::task::AbortHandle;

use super::clock::Clock;
use super::disk::{Device, DiskProfile, SimDisk};
use super::extractor::FakeExtractor;
use super::net::SimNet;
use super::rng::{SharedRng, nanos};
use super::world::{World, panic_text};

/// The largest initial error of a machine's wall clock.
const SKEW_MILLIS_MAX: i64 = 5_000;

/// A time skip ends sleeps of at least this length. Shorter ones end late, which keeps Raft's
/// timers from all firing at once.
const LONG_SLEEP: Duration = Duration::from_secs(5);

/// The kind of a crash, which determines the data that is lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CrashKind {
    /// The process is killed; what it wrote survives in the kernel's cache.
    Process,
    /// The power fails, and unsynced data may be lost.
    Power,
    /// The whole disk is lost.
    Disk,
    /// The Raft state is lost but the data directory's identity survives. A correct daemon never
    /// causes this.
    Agreement,
}

/// A machine in one run.
#[derive(Debug)]
pub struct Machine {
    world: World,
    peer: PeerId,
    address: String,
    device: Arc<Device>,
    /// How far its wall clock is ahead of the true date.
    skew_millis: Arc<AtomicI64>,
    rng: SharedRng,
    extractor: Mutex<Option<FakeExtractor>>,
    process: Mutex<Option<Arc<SimProcess>>>,
}

/// One simulated process. A restart creates a new one.
#[derive(Debug)]
pub(crate) struct SimProcess {
    world: World,
    peer: PeerId,
    origin: u64,
    skew_millis: Arc<AtomicI64>,
    rng: SharedRng,
    extractor: Option<FakeExtractor>,
    /// Nanoseconds that each computation takes.
    compute_nanos: AtomicU64,
    running: AtomicBool,
    tasks: Mutex<Vec<AbortHandle>>,
}

impl Machine {
    /// Creates a machine with an empty disk at the address `/sim/<number>`. The number must be
    /// unique in the run.
    #[must_use]
    pub fn new(world: &World, number: u32) -> Self {
        let mut prng = world.prng();
        // Peer IDs are the same in every run, so that cached placements can be reused.
        let mut key = [0; 32];
        fill(&mut Prng::new(number.into()), &mut key);
        let address = format!("/sim/{number}");
        let peer = PeerId::from_public_key(key);
        world.network().register(peer, address.clone());
        Self {
            world: world.clone(),
            peer,
            device: Arc::new(Device::new(address.clone(), prng.fork())),
            address,
            skew_millis: Arc::new(AtomicI64::new(
                prng.below(2 * SKEW_MILLIS_MAX.unsigned_abs()).cast_signed() - SKEW_MILLIS_MAX,
            )),
            rng: SharedRng::new(prng),
            extractor: Mutex::default(),
            process: Mutex::default(),
        }
    }

    /// Returns the peer ID, which is stable across restarts.
    #[must_use]
    pub fn peer(&self) -> PeerId {
        self.peer
    }

    /// Returns the address at which other machines reach it.
    #[must_use]
    pub fn address(&self) -> &str {
        &self.address
    }

    /// Returns the disk.
    #[must_use]
    pub fn device(&self) -> &Device {
        &self.device
    }

    /// Sets the document parser of the processes that start from now on.
    pub fn set_extractor(&self, extractor: FakeExtractor) {
        *self.extractor.lock() = Some(extractor);
    }

    pub fn extractor(&self) -> Option<FakeExtractor> {
        self.extractor.lock().clone()
    }

    /// Models a slow processor until the process ends. Each computation takes `time`, and so does
    /// each write to the disk, for its copies and checksums.
    pub fn slow_down(&self, time: Duration) {
        if let Some(process) = self.process.lock().as_ref() {
            process.compute_nanos.store(nanos(time), Ordering::Relaxed);
        }
        self.device.set_profile(DiskProfile { write: (time, time), ..DiskProfile::default() });
    }

    /// Moves its wall clock, as an operator or a time server does.
    pub fn jump_clock(&self, millis: i64) {
        self.world.record(format_args!("jump {} {millis}", self.address), &[]);
        self.skew_millis.fetch_add(millis, Ordering::Relaxed);
    }

    /// Sets its wall clock.
    pub fn set_clock(&self, date: WallTime) {
        let [date, now] = [date, self.world.date()].map(|it| it.as_unix_millis().cast_signed());
        self.jump_clock(date - now - self.skew_millis.load(Ordering::Relaxed));
    }

    /// Returns whether a process is running.
    #[must_use]
    pub fn is_running(&self) -> bool {
        self.process.lock().as_ref().is_some_and(|process| process.is_running())
    }

    /// Starts a process and returns its environment. Kills the previous process if it is still
    /// running.
    #[must_use]
    pub fn boot(&self) -> SimEnv {
        self.crash(CrashKind::Process);
        // Each monotonic clock has a random origin, which exposes code that compares instants
        // across processes.
        let clock_offset = self.rng.below(3_600_000_000_000);
        let process = Arc::new(SimProcess {
            world: self.world.clone(),
            peer: self.peer,
            origin: clock_offset.wrapping_sub(nanos(self.world.elapsed())),
            skew_millis: Arc::clone(&self.skew_millis),
            rng: SharedRng::new(self.rng.fork()),
            extractor: self.extractor(),
            compute_nanos: AtomicU64::default(),
            running: AtomicBool::new(true),
            tasks: Mutex::default(),
        });
        self.world.record(format_args!("boot {}", self.address), &[]);
        *self.process.lock() = Some(Arc::clone(&process));
        let net = SimNet::attach(&process);
        let disk = SimDisk::new(Arc::clone(&self.device), Arc::clone(&process));
        SimEnv { net: Opaque::new(net), disk: Opaque::new(disk), process: Opaque::new(process) }
    }

    /// Crashes the process, if one is running, and applies `loss` to the disk.
    pub fn crash(&self, loss: CrashKind) {
        let process = self.process.lock().take();
        if let Some(process) = process {
            self.world.record(format_args!("end {} {loss:?}", self.address), &[]);
            process.terminate();
        }
        match loss {
            CrashKind::Process => self.device.kill_process(),
            CrashKind::Power => self.device.cut_power(),
            CrashKind::Disk => self.device.wipe(),
            CrashKind::Agreement => self.device.erase_raft_state(),
        }
    }
}

impl SimProcess {
    pub(crate) fn is_running(&self) -> bool {
        self.running.load(Ordering::Relaxed)
    }

    pub(crate) fn clock(&self) -> Clock {
        self.world.clock()
    }

    pub(crate) fn world(&self) -> &World {
        &self.world
    }

    pub(crate) fn peer(&self) -> PeerId {
        self.peer
    }

    pub(crate) fn record(&self, event: fmt::Arguments<'_>, payload: &[&[u8]]) {
        self.world.record(event, payload);
    }

    /// Spawns a task that is aborted when the process ends. A panic in it ends the process and
    /// fails the run.
    pub(crate) fn spawn(
        self: &Arc<Self>,
        name: &'static str,
        task: impl Future<Output = ()> + Send + 'static,
    ) {
        if !self.is_running() {
            return;
        }
        let process = Arc::clone(self);
        let guarded = async move {
            if let Err(panic) = AssertUnwindSafe(task).catch_unwind().await {
                let text = panic_text(panic.as_ref());
                process.world.fail(format!("task {name} of {} panicked: {text}", process.peer));
                process.terminate();
            }
        };
        let handle = tokio::spawn(guarded).abort_handle();
        let mut tasks = self.tasks.lock();
        // Drop finished tasks before the list reallocates, to keep it proportional to the running
        // ones.
        if tasks.len() == tasks.capacity() {
            tasks.retain(|task| !task.is_finished());
        }
        tasks.push(handle);
    }

    fn terminate(&self) {
        self.running.store(false, Ordering::Relaxed);
        for task in std::mem::take(&mut *self.tasks.lock()) {
            task.abort();
        }
        self.world.network().detach(&self.world, self.peer);
    }
}

pub(crate) fn fill(prng: &mut Prng, bytes: &mut [u8]) {
    for chunk in bytes.chunks_mut(8) {
        let random = prng.next_u64().to_le_bytes();
        chunk.copy_from_slice(&random[..chunk.len()]);
    }
}

/// The [`Env`] of one simulated process.
#[derive(Clone, Debug)]
pub struct SimEnv {
    process: Opaque<Arc<SimProcess>>,
    net: Opaque<SimNet>,
    disk: Opaque<SimDisk>,
}

impl SimEnv {
    /// Returns the run that the process belongs to.
    #[must_use]
    pub fn world(&self) -> &World {
        self.process.world()
    }

    /// Returns whether the process is still running.
    #[must_use]
    pub fn is_running(&self) -> bool {
        self.process.is_running()
    }
}

impl Env for SimEnv {
    type Net = SimNet;
    type Disk = SimDisk;

    fn now(&self) -> Instant {
        Instant::from_nanos(nanos(self.world().elapsed()).wrapping_add(self.process.origin))
    }

    fn wall(&self) -> WallTime {
        let skew = self.process.skew_millis.load(Ordering::Relaxed);
        WallTime::from_unix_millis(self.world().date().as_unix_millis().saturating_add_signed(skew))
    }

    async fn sleep_until(&self, at: Instant) {
        loop {
            let left = at.since(self.now());
            if left < LONG_SLEEP {
                return self.process.clock().sleep(left).await;
            }
            tokio::select! {
                biased; // an expired deadline wins over a simultaneous skip
                () = self.process.clock().sleep(left) => return,
                () = self.world().next_skip() => {}
            }
        }
    }

    fn prng(&self) -> Prng {
        self.process.rng.fork()
    }

    fn fill_secret(&self, bytes: &mut [u8]) {
        fill(&mut self.process.rng.fork(), bytes);
    }

    fn spawn(&self, name: &'static str, task: impl Future<Output = ()> + Send + 'static) {
        self.process.spawn(name, task.boxed());
    }

    async fn compute<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> T {
        // Let other tasks run first, and sometimes simulate a busy CPU.
        let slow_nanos = self.process.compute_nanos.load(Ordering::Relaxed);
        if slow_nanos > 0 {
            self.process.clock().sleep(Duration::from_nanos(slow_nanos)).await;
        } else if self.process.rng.chance_ppm(100_000) {
            let busy = self.process.rng.between(Duration::ZERO, Duration::from_millis(3));
            self.process.clock().sleep(busy).await;
        } else {
            tokio::task::yield_now().await;
        }
        work()
    }

    fn net(&self) -> &SimNet {
        &self.net
    }

    fn disk(&self) -> &SimDisk {
        &self.disk
    }

    fn webhooks(&self) -> Option<Arc<dyn WebhookClient>> {
        self.world().webhooks()
    }

    fn extractor(&self) -> Option<Arc<dyn Extractor>> {
        let extractor = self.process.extractor.clone()?;
        Some(Arc::new(extractor))
    }
}

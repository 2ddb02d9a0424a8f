//! The state that all machines in a run share: the clock, the network, the trace and recorded
//! failures.
#![expect(clippy::disallowed_methods, reason = "scenario tasks belong to no simulated machine")]

use std::any::Any;
use std::collections::BTreeMap;
use std::fmt;
use std::future::Future;
use std::panic::AssertUnwindSafe;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures::FutureExt as _;
use node_runtime::env::{Opaque, WebhookClient};
use parking_lot::Mutex;
use protocol_base::{Prng, WallTime};
use tokio::sync::Notify;

use super::clock::Clock;
use super::net::Network;
use super::rng::{SharedRng, nanos};
use super::trace::Trace;

/// The true date at the start of every run: 2026-01-01.
const START_DATE: WallTime = WallTime::from_unix_millis(1_767_225_600_000);

/// The longest that a leader runs between timestamping a command and writing it to its log.
const APPEND_DELAY_MAX: Duration = Duration::from_secs(1);

/// The shared state of one simulation run. Clones refer to the same run.
#[derive(Clone, Debug)]
pub struct World {
    shared: Opaque<Shared>,
}

#[derive(Debug)]
struct Shared {
    clock: Clock,
    rng: SharedRng,
    trace: Mutex<Trace>,
    failures: Mutex<Vec<String>>,
    network: Network,
    /// When any peer first wrote each index of a Raft log.
    appends: Mutex<BTreeMap<u64, Duration>>,
    /// The start and end of each interval that can delay a log write: skipped time, or a refusal by a full disk.
    append_delays: Mutex<Vec<(Duration, Duration)>>,
    skipped_nanos: AtomicU64,
    on_skip: Notify,
    webhooks: OnceLock<Arc<dyn WebhookClient>>,
}

impl World {
    fn new(seed: u64, verbose: bool) -> Self {
        let clock = Clock::start();
        let mut prng = Prng::new(seed);
        let network = Network::new(prng.fork());
        Self {
            shared: Opaque::new(Shared {
                clock,
                rng: SharedRng::new(prng),
                trace: Mutex::new(Trace::new(verbose)),
                failures: Mutex::default(),
                network,
                appends: Mutex::default(),
                append_delays: Mutex::default(),
                skipped_nanos: AtomicU64::new(0),
                on_skip: Notify::new(),
                webhooks: OnceLock::new(),
            }),
        }
    }

    /// Returns the clock.
    #[must_use]
    pub fn clock(&self) -> Clock {
        self.shared.clock
    }

    /// Returns the true date, which a machine's clock may not show.
    #[must_use]
    pub fn date(&self) -> WallTime {
        START_DATE.after_millis(nanos(self.elapsed()) / 1_000_000)
    }

    /// Notes that a peer writes an entry to its Raft log.
    pub(crate) fn note_append(&self, index: u64) {
        self.shared.appends.lock().entry(index).or_insert(self.elapsed());
    }

    /// Notes that a full disk refused a write to a Raft log. Later entries queue behind its retries.
    pub(crate) fn note_refused_append(&self) {
        let now = self.elapsed();
        self.shared.append_delays.lock().push((now, now));
    }

    /// Returns the earliest time at which a leader can have proposed the log entry with this index.
    pub(crate) fn proposed(&self, index: u64) -> Duration {
        let appended = self.shared.appends.lock().get(&index).copied().unwrap_or_default();
        let mut earliest = appended.saturating_sub(APPEND_DELAY_MAX);
        for (start, end) in self.shared.append_delays.lock().iter().rev() {
            if *start <= appended && earliest <= *end {
                earliest = start.saturating_sub(APPEND_DELAY_MAX);
            }
        }
        earliest
    }

    /// Advances the date and every process's monotonic clock at once. Events in the network and on
    /// disks, which follow [`Self::clock`], are not affected.
    pub(crate) fn skip(&self, duration: Duration) {
        let now = self.elapsed();
        self.record(format_args!("skip {duration:?}"), &[]);
        self.shared.append_delays.lock().push((now, now + duration));
        self.shared.skipped_nanos.fetch_add(nanos(duration), Ordering::Relaxed);
        self.shared.on_skip.notify_waiters();
    }

    /// Waits until time is next skipped.
    pub(crate) async fn next_skip(&self) {
        self.shared.on_skip.notified().await;
    }

    /// Returns the time since the start of the run, including what was skipped.
    pub(crate) fn elapsed(&self) -> Duration {
        Duration::from_nanos(
            self.clock().nanos() + self.shared.skipped_nanos.load(Ordering::Relaxed),
        )
    }

    /// Sets what receives the requests to every webhook. Call it before the first machine starts.
    pub(crate) fn set_webhooks(&self, receiver: Arc<dyn WebhookClient>) {
        self.shared.webhooks.get_or_init(|| receiver);
    }

    pub(crate) fn webhooks(&self) -> Option<Arc<dyn WebhookClient>> {
        self.shared.webhooks.get().cloned()
    }

    /// Returns the network.
    #[must_use]
    pub fn network(&self) -> &Network {
        &self.shared.network
    }

    /// Returns an independent generator derived from the run's seed.
    #[must_use]
    pub fn prng(&self) -> Prng {
        self.shared.rng.fork()
    }

    /// Adds an event to the trace, at the current time, with the bytes it carried.
    pub fn record(&self, event: fmt::Arguments<'_>, payload: &[&[u8]]) {
        self.shared.trace.lock().record(self.clock().nanos(), event, payload);
    }

    /// Records a failure outside the property checks, such as a panic in the daemon.
    pub fn fail(&self, failure: String) {
        self.record(format_args!("failure {failure}"), &[]);
        self.shared.failures.lock().push(failure);
    }

    /// Runs a task that belongs to no machine, until it ends or the run does.
    pub fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        let world = self.clone();
        tokio::spawn(async move {
            if let Err(panic) = AssertUnwindSafe(task).catch_unwind().await {
                world.fail(format!("a simulation task panicked: {}", panic_text(panic.as_ref())));
            }
        });
    }

    /// Returns the failures noted so far.
    #[must_use]
    pub fn failures(&self) -> Vec<String> {
        self.shared.failures.lock().clone()
    }

    /// Returns the digest of the trace so far.
    #[must_use]
    pub fn digest(&self) -> String {
        self.shared.trace.lock().digest()
    }

    /// Returns how many events the trace has.
    #[must_use]
    pub fn events(&self) -> u64 {
        self.shared.trace.lock().events()
    }

    /// Returns the lines of the trace; none unless the run is verbose.
    #[must_use]
    pub fn lines(&self) -> Vec<String> {
        self.shared.trace.lock().lines().to_vec()
    }
}

/// Returns the message of a panic.
pub(crate) fn panic_text(panic: &(dyn Any + Send)) -> String {
    let text = panic.downcast_ref::<&str>().map(|text| (*text).to_owned());
    text.or_else(|| panic.downcast_ref::<String>().cloned()).unwrap_or_default()
}

/// Runs `body` in a new world on the current thread, in virtual time, and returns its result.
///
/// Tasks that are still running when `body` ends are dropped.
pub fn run<T>(seed: u64, verbose: bool, body: impl AsyncFnOnce(World) -> T) -> std::io::Result<T> {
    let runtime =
        tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build()?;
    Ok(runtime.block_on(async { body(World::new(seed, verbose)).await }))
}

//! The leader's task that converts pending object versions to their bucket's class.
//!
//! It sweeps the pending versions in key order and converts several at once (`version`). The blocks
//! are copied or coded by ordinary repair jobs, within the repair budget.

mod forms;
mod space;
mod version;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use protocol_base::limits::REPAIRS_IN_FLIGHT_MAX;
use protocol_base::{Fault, Instant, Kind};
use protocol_metadata::metadata::{BucketName, ObjectKey, PendingVersion, Source, query};
use tokio::sync::{Semaphore, mpsc};
use tracing::{debug, warn};

pub(super) use forms::LocalLeaves;
pub(crate) use space::{ConversionSpace, conversion_shortage};

use node_runtime::env::Env;
use node_services::meta::Freshness;

use super::RepairContext;

/// Pause between sweeps.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

const COMMIT_TIMEOUT: Duration = Duration::from_secs(10);

/// Pending versions per read.
const PAGE_VERSIONS: usize = 256;

/// Concurrent conversions. Small objects need many to keep the queue busy.
const RUNNING_MAX: usize = 64;

/// No conversion starts while the running ones have this size. Both forms exist until one ends, so
/// this bounds the extra space.
const RUNNING_BYTES_MAX: u64 = 256 << 20;

/// A failed conversion is retried after this multiple of its duration, between [`RETRY_MIN`] and
/// [`RETRY_MAX`].
const RETRY_FACTOR: u32 = 4;
/// The shortest delay before a failed conversion is retried.
const RETRY_MIN: Duration = Duration::from_secs(2);
/// The longest delay before a failed conversion is retried.
const RETRY_MAX: Duration = Duration::from_secs(3600);

/// Failed versions whose retry time is kept.
const DELAYED_MAX: usize = 4096;

/// Each consecutive failure delays the next start by this much more, up to [`POLL_INTERVAL`]. An
/// offline peer can fail every version.
const FAILURE_PAUSE: Duration = Duration::from_millis(5);

/// Shortest interval between warnings.
const WARNING_INTERVAL: Duration = Duration::from_secs(600);

type VersionId = (BucketName, ObjectKey, u64);

fn id_of(pending: &PendingVersion) -> VersionId {
    (pending.name.bucket.clone(), pending.name.key.clone(), pending.version)
}

struct Converter<E: Env> {
    context: RepairContext<E>,
    /// Bounds the queued jobs of all conversions.
    jobs: Arc<Semaphore>,
    /// The last version that this sweep has read.
    cursor: Option<PendingVersion>,
    queue: VecDeque<PendingVersion>,
    /// The size and start time of each running conversion.
    running: BTreeMap<VersionId, (u64, Instant)>,
    delayed: BTreeMap<VersionId, Instant>,
    /// The version whose lack of space is reported, and whether this sweep has found it pending.
    short_of_space: Option<(VersionId, bool)>,
    failures: u32,
    /// When the next page may be read or the next conversion may start.
    resume_at: Instant,
    warn_at: Instant,
}

/// Converts versions whenever this peer leads, until it stops. A former leader finishes what it
/// began, which at worst repeats its successor's work.
pub(crate) async fn run_conversions<E: Env>(context: RepairContext<E>) {
    let env = context.env.clone();
    let (report, mut ended) = mpsc::channel(RUNNING_MAX);
    let mut converter = Converter {
        context,
        jobs: Arc::new(Semaphore::new(REPAIRS_IN_FLIGHT_MAX)),
        cursor: None,
        queue: VecDeque::new(),
        running: BTreeMap::new(),
        delayed: BTreeMap::new(),
        short_of_space: None,
        failures: 0,
        resume_at: env.now(),
        warn_at: env.now(),
    };
    loop {
        tokio::select! {
                    biased; // an ended conversion makes room
                    Some((pending, outcome)) = ended.recv() => converter.on_ended(&pending, outcome),
                    () = env.sleep_until(converter.resume_at), if converter.has_room() => {
                        let Some(pending) = converter.next().await else { continue };
                        converter.running.insert(id_of(&pending), (pending.size, env.now()));
        let context = converter.context.clone();
        let jobs = Arc::clone(&converter.jobs);
                        let report = report.clone();
                        env.spawn("convert.version", async move {
                            let outcome = Box::pin(version::convert(&context, &jobs, &pending)).await;
                            // The peer may be shutting down.
                            report.send((pending, outcome)).await.ok();
                        });
                    }
                }
    }
}

impl<E: Env> Converter<E> {
    fn has_room(&self) -> bool {
        let bytes = self.running.values().fold(0_u64, |sum, (size, _)| sum.saturating_add(*size));
        // A second conversion keeps one huge object from holding up all others.
        self.running.len() < 2 || (self.running.len() < RUNNING_MAX && bytes < RUNNING_BYTES_MAX)
    }

    /// Returns the next version to convert, or `None` after reading a page or ending a sweep.
    async fn next(&mut self) -> Option<PendingVersion> {
        let now = self.context.env.now();
        if !self.context.meta.status().is_leader {
            self.queue.clear();
            self.end_sweep(now);
            return None;
        }
        if let Some(pending) = self.queue.pop_front() {
            self.resume_at = now.after((FAILURE_PAUSE * self.failures).min(POLL_INTERVAL));
            return Some(pending);
        }
        let after = self.cursor.take();
        let read = move |state: &dyn Source| {
            // Nothing would be freed, and a recovered cluster may still lack most of its peers.
            if query::gc_paused(state)? {
                return Ok(Vec::new());
            }
            query::pending_versions(state, after.as_ref(), PAGE_VERSIONS)
        };
        let page = self.context.meta.read(Freshness::Local, read).await.unwrap_or_else(|fault| {
            debug!(err = %fault, "cannot list the versions to convert");
            Vec::new()
        });
        if let Some((id, is_pending)) = &mut self.short_of_space {
            // An attempt that has run for long has found the space.
            let started = self.running.get(id).map(|(_, started)| *started);
            let has_space = started.is_some_and(|started| now.since(started) > RETRY_MIN);
            *is_pending |= !has_space && page.iter().any(|pending| id_of(pending) == *id);
        }
        self.cursor = page.last().cloned();
        if self.cursor.is_none() {
            self.end_sweep(now);
        }
        self.delayed.retain(|_, until| *until > now);
        let is_due = |pending: &PendingVersion| {
            let id = id_of(pending);
            !self.running.contains_key(&id) && !self.delayed.contains_key(&id)
        };
        self.queue = page.into_iter().filter(is_due).collect();
        None
    }

    fn end_sweep(&mut self, now: Instant) {
        if self.short_of_space.take_if(|(_, is_pending)| !std::mem::take(is_pending)).is_some() {
            self.context.conversion_space.set_waiting_for(None);
        }
        self.cursor = None;
        self.resume_at = now.after(POLL_INTERVAL);
    }

    /// `outcome` says whether the version was converted, as opposed to no longer pending.
    fn on_ended(&mut self, pending: &PendingVersion, outcome: Result<bool, Fault>) {
        let id = id_of(pending);
        let now = self.context.env.now();
        let took = self.running.remove(&id).map_or(Duration::ZERO, |(_, since)| now.since(since));
        let metrics = &self.context.objects.state.coding;
        let fault = match outcome {
            Ok(false) => return,
            Ok(true) => {
                metrics.converted_versions.inc();
                metrics.converted_bytes.inc_by(pending.size);
                self.failures = 0;
                return;
            }
            Err(fault) => fault,
        };
        metrics.conversion_failures.inc();
        if fault.kind == Kind::Full {
            self.short_of_space = Some((id.clone(), true));
            let shortage = format!("free space: {}", fault.detail);
            self.context.conversion_space.set_waiting_for(Some(shortage));
        }
        self.failures = self.failures.saturating_add(1);
        if self.delayed.len() < DELAYED_MAX {
            self.delayed.insert(id, now.after((took * RETRY_FACTOR).clamp(RETRY_MIN, RETRY_MAX)));
        }
        let bucket = &pending.name.bucket;
        if now >= self.warn_at {
            self.warn_at = now.after(WARNING_INTERVAL);
            warn!(%bucket, err = %fault, "cannot convert an object to its bucket's class; will retry");
        } else {
            debug!(%bucket, err = %fault, "conversion failed");
        }
    }
}

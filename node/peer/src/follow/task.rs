//! The coordinator's task for one follow: it compares what has changed in either folder, and runs the
//! steps. Running steps continue across comparisons, so a large file does not delay later changes.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use futures::future::{FutureExt as _, RemoteHandle};
use futures::stream::{FuturesUnordered, StreamExt as _};
use node_runtime::env::Env;
use node_services::index::CatalogSnapshot;
use node_services::meta::Freshness;
use node_services::work::Work;
use protocol_api::FollowState;
use protocol_base::{Cid, Fault, Instant, Kind};
use protocol_federation::catalog::Reachability;
use protocol_federation::follow::{Import, Plan, Stall, Step};
use protocol_metadata::metadata::accounts::{self, AccountRefusal, AccountState};
use protocol_metadata::metadata::follows::{Adoption, Follow, StallCause, query};
use protocol_metadata::metadata::{ObjectKey, Source};
use tracing::debug;

use super::changes::LocalChanges;
use super::compare::{Baseline, Inputs};
use super::publication::PublicationCheck;
use super::report::Progress;
use super::steps::{StepOutcome, run_step};
use super::{Follows, POLL_INTERVAL};
use crate::federation::{FederationContext, Membership, NOTICE_INTERVAL, send_notice};

/// Steps in flight. Imports beyond one peer's slots are there to be stolen.
const RUNNING_MAX: usize = 32;
/// Imports of at least [`LARGE_BYTES`] in flight for each peer. The other slots stay free for small files.
const LARGE_PER_PEER: usize = 3;
/// A mirror needs more, so that it has blocks to exchange while it waits for the origin's.
const LARGE_PER_MIRROR: usize = 7;
const LARGE_BYTES: u64 = 4 << 20;

/// After a comparison, the next one waits this many times as long as it worked, up to [`RETRY_MAX`].
const REST_FACTOR: u32 = 3;
/// The delay before failed steps are retried. It doubles while nothing succeeds.
const RETRY_MIN: Duration = Duration::from_secs(1);
const RETRY_MAX: Duration = Duration::from_secs(30);
/// The delay between full comparisons, which no event calls for. Removing old versions causes no event.
const IDLE_INTERVAL: Duration = Duration::from_secs(600);
/// The delay is also at least this many times as long as the last full comparison worked, up to a limit.
const IDLE_FACTOR: u32 = 1_000;
const IDLE_INTERVAL_MAX: Duration = Duration::from_hours(24);

type Ended = (ObjectKey, Result<StepOutcome, Fault>);

struct FollowTask<E: Env> {
    follows: Follows<E>,
    work: Work,
    inputs: Inputs,
    /// The entries of the catalog version in `inputs`.
    snapshot: Option<CatalogSnapshot>,
    changes: LocalChanges,
    /// `None` at the start and after a comparison has failed.
    baseline: Option<Baseline>,
    /// When the last full comparison ended, and how long it worked.
    last_full: (Instant, Duration),
    /// Whether `inputs` changed since the last comparison.
    has_new_inputs: bool,
    /// Whether the follow's user is disabled. Nothing is imported then, but withdrawals continue.
    is_paused: bool,
    progress: Progress,
    small_steps: VecDeque<Step>,
    large_steps: VecDeque<Step>,
    /// Dropping a handle cancels its step.
    running: FuturesUnordered<RemoteHandle<Ended>>,
    running_keys: BTreeSet<ObjectKey>,
    running_large: BTreeSet<ObjectKey>,
    /// Keys that wait for `retry_at`. A new catalog clears them, so its size bounds theirs.
    failed: BTreeSet<ObjectKey>,
    /// Local and remote roots whose bytes differ. A plan keeps at most one pair for each file.
    unequal: BTreeSet<(Cid, Cid)>,
    publication: PublicationCheck,
    /// Lets other mirrors find this cluster, also once its copy is complete.
    membership: Option<Membership>,
    retry_delay: Duration,
    retry_at: Instant,
    rest_until: Instant,
    /// What the origin was last told, and when to repeat that.
    notice: Option<(StallCause, Instant)>,
}

/// Runs until the follow is removed or another peer coordinates.
pub(super) async fn run<E: Env>(follows: Follows<E>, work: Work, follow: Follow) {
    let Follow { id, to, .. } = follow.clone();
    let env = &follows.context.env;
    let mut task = FollowTask {
        follows: follows.clone(),
        work,
        inputs: Inputs {
            follow,
            publishes: false,
            is_mirror: false,
            adoption: Adoption::default(),
            exactness: None,
            expects_publication: false,
            catalog: None,
        },
        snapshot: None,
        changes: LocalChanges::new(&follows.context.meta, to),
        baseline: None,
        last_full: (Instant::ZERO, Duration::ZERO),
        has_new_inputs: true,
        is_paused: false,
        progress: Progress { is_outdated: true, ..Progress::default() },
        small_steps: VecDeque::new(),
        large_steps: VecDeque::new(),
        running: FuturesUnordered::new(),
        running_keys: BTreeSet::new(),
        running_large: BTreeSet::new(),
        failed: BTreeSet::new(),
        unequal: BTreeSet::new(),
        publication: PublicationCheck::default(),
        membership: None,
        retry_delay: RETRY_MIN,
        retry_at: Instant::ZERO,
        rest_until: Instant::ZERO,
        notice: None,
    };
    let mut poll_at = env.now();
    loop {
        tokio::select! {
            biased; // a stream of writes must not starve the timer
            () = env.sleep_until(poll_at) => {
                match Box::pin(task.poll()).await {
                    Ok(true) => {}
                    Ok(false) => break,
                    Err(fault) => {
                        task.progress.error = Some(fault.detail);
                        task.progress.is_outdated = true;
                    }
                }
                poll_at = env.now().after(POLL_INTERVAL);
            }
            Some(ended) = task.running.next() => task.finish_step(ended),
            is_running = task.changes.wait() => {
                if !is_running {
                    break;
                }
                task.progress.is_outdated = true;
            }
        }
        task.start_steps();
        task.publish_report();
    }
    follows.state().reports.remove(&id);
}

impl<E: Env> FollowTask<E> {
    /// Compares the folders if that is due. Returns false if the task must end.
    async fn poll(&mut self) -> Result<bool, Fault> {
        let id = self.inputs.follow.id;
        let catalog = self.inputs.catalog;
        let read = move |state: &dyn Source| {
            let Some(follow) = query::follow(state, id)? else { return Ok(None) };
            let is_paused = accounts::query::state(state, &follow.user)? != AccountState::Active;
            let inputs = Inputs {
                publishes: query::publishes(state, &follow)?,
                is_mirror: query::is_mirror(state, &follow)?,
                adoption: query::adoption(state, id)?,
                exactness: query::exactness(state, id)?,
                expects_publication: query::expects_publication(state, id)?,
                follow,
                catalog,
            };
            Ok(Some((inputs, is_paused)))
        };
        let row = self.follows.context.meta.read(Freshness::Local, read).await?;
        let Some((inputs, is_paused)) = row else {
            self.notify_origin(None);
            return Ok(false);
        };
        // An election alone must not cancel long imports.
        if self.follows.context.coordinator().is_some() && !self.follows.context.is_coordinator() {
            return Ok(false);
        }
        self.has_new_inputs |= is_paused != self.is_paused;
        self.is_paused = is_paused;
        self.update_inputs(inputs);
        self.check_publication();
        let now = self.follows.context.env.now();
        let is_retry_due = now >= self.retry_at && !self.progress.is_outdated;
        let needs_steps = self.small_steps.is_empty()
            && (self.progress.is_outdated || is_retry_due || now >= self.full_comparison_at());
        if now >= self.rest_until && (self.has_new_inputs || needs_steps) {
            if self.has_new_inputs || is_retry_due {
                self.failed.clear();
            }
            // The report stays as it is during the comparison, whatever changes meanwhile.
            self.progress.is_outdated |= self.progress.report(false).state == FollowState::UpToDate;
            self.publish_report();
            self.plan().await?;
        }
        self.notify_origin(self.progress.stall_cause());
        Ok(true)
    }

    fn check_publication(&mut self) {
        let Self { publication, progress, .. } = self;
        if progress.reach == Some(Reachability::Reached) {
            publication.advance(&self.follows, &self.inputs);
        }
        progress.awaits_publication_check = publication.has_ended.is_none();
        if let Some(has_ended) = publication.has_ended {
            progress.has_publication_ended = has_ended;
        }
        // A request for consent stays while the origin is asked again.
        let is_asking = progress.counts.removals_awaiting_consent > 0;
        let coverage = publication.coverage.or(is_asking.then_some(progress.coverage));
        let coverage = coverage.unwrap_or_default();
        progress.is_outdated |= coverage != progress.coverage && progress.has_unlisted();
        progress.coverage = coverage;
    }

    fn notify_origin(&mut self, cause: Option<StallCause>) {
        let Follows { context, catalogs, .. } = &self.follows;
        let now = context.env.now();
        if cause != self.notice.map(|(cause, _)| cause)
            || self.notice.is_some_and(|(_, repeat_at)| now >= repeat_at)
        {
            let Follow { id, origin, from, .. } = &self.inputs.follow;
            let stall = cause.map(|cause| Stall { folder: from.clone(), cause });
            send_notice(context, catalogs, *origin, *id, stall);
            self.notice = cause.map(|cause| (cause, now.after(NOTICE_INTERVAL)));
        }
    }

    fn update_inputs(&mut self, mut inputs: Inputs) {
        let follow = &inputs.follow;
        let announced = self.follows.catalogs.announcement(follow.origin);
        self.progress.obstacle = announced.and_then(|it| it.obstacle());
        let reach = self.follows.catalogs.reach(follow.origin);
        self.progress.has_latest_catalog = false;
        // During a pull, the previous snapshot remains the last complete one.
        if let Some((stored, snapshot)) = self.follows.catalogs.complete(follow.origin) {
            inputs.catalog = Some((stored.version.epoch, stored.version.sequence));
            // An old snapshot keeps merged segments of the index on the disk.
            if let Some(baseline) =
                self.baseline.as_mut().filter(|it| it.inputs.catalog == inputs.catalog)
            {
                baseline.snapshot = Some(snapshot.clone());
            }
            self.snapshot = Some(snapshot);
            self.progress.has_latest_catalog =
                stored.is_latest && announced.is_some_and(|it| it.is_met_by(stored.version));
        }
        self.inputs.take_counts_of(&inputs);
        if inputs != self.inputs || reach != self.progress.reach {
            let Follows { context, catalogs, .. } = &self.follows;
            self.membership =
                inputs.is_mirror.then(|| Membership::new(context, catalogs, &inputs.follow));
            self.inputs = inputs;
            self.publication = PublicationCheck::default();
            self.progress.reach = reach;
            self.has_new_inputs = true;
            self.progress.is_outdated = true;
        }
    }

    /// Returns when the whole folder is due. Files over the limit wait for versions to be removed.
    fn full_comparison_at(&self) -> Instant {
        let (ended, worked) = self.last_full;
        ended.after(match self.progress.counts.over_limit {
            0 => (worked * IDLE_FACTOR).clamp(IDLE_INTERVAL, IDLE_INTERVAL_MAX),
            _ => RETRY_MAX,
        })
    }

    /// Compares what has changed since the baseline, or the whole folder without one.
    async fn compare(&mut self) -> Result<Plan, Fault> {
        let FederationContext { env, meta, .. } = &self.follows.context;
        // The changes then include every import that `inputs` counts, so none escapes the limit.
        self.changes.during(meta.reach(Freshness::Latest)).await?;
        let (changes, started) = (self.changes.take(), env.now());
        let mut cache = None;
        if let Some(baseline) = self.baseline.take().filter(|_| started < self.full_comparison_at())
        {
            let unchanged = baseline.unchanged(env, &self.inputs, self.snapshot.clone(), changes);
            cache = self.changes.during(unchanged).await;
        }
        let is_full = cache.is_none();
        let mut pacer = meta.walk_pacer();
        let comparison = self.follows.compare(
            (self.inputs.clone(), self.progress.coverage),
            self.snapshot.clone(),
            cache.unwrap_or_default(),
            &self.running_keys | &self.failed,
            self.unequal.clone(),
            &mut pacer,
        );
        let compared = self.changes.during(comparison).await;
        let now = env.now();
        let worked = now.since(started).saturating_sub(pacer.rested());
        let rest = RETRY_MAX.min(worked * REST_FACTOR);
        self.rest_until = now.after(rest.saturating_sub(pacer.rested()));
        if is_full && compared.is_ok() {
            self.last_full = (now, worked);
        }
        compared
    }

    async fn plan(&mut self) -> Result<(), Fault> {
        let plan = self.compare().await?;
        // Cancel the imports that are no longer needed, which would wait for their blocks in vain.
        self.follows.state().imports.retain(|_, Import { copy, .. }| {
            copy.record.follow != self.inputs.follow.id
                || plan.postponed.get(&copy.name.key) == Some(&copy.content.root)
        });
        (self.large_steps, self.small_steps) = plan.steps.into_iter().partition(is_large);
        if self.failed.is_empty() || plan.counts.pending == 0 {
            self.failed.clear();
            self.progress.error = None;
            self.retry_at = self.follows.context.env.now().after(IDLE_INTERVAL);
        }
        if self.is_paused {
            self.large_steps.clear();
            self.small_steps.retain(|step| matches!(step, Step::Mark { .. }));
            let user = self.inputs.follow.user.clone();
            self.progress.error = Some(AccountRefusal::Disabled(user).to_string());
        }
        self.unequal = plan.unequal;
        self.progress.counts = plan.counts;
        self.progress.is_listed = plan.is_listed;
        self.progress.used_bytes = plan.cache.usage().0;
        self.progress.compared = Some(self.inputs.clone());
        self.progress.is_outdated = !self.changes.is_empty();
        let (inputs, snapshot) = (self.inputs.clone(), self.snapshot.clone());
        self.baseline = Some(Baseline { inputs, snapshot, cache: plan.cache });
        self.has_new_inputs = false;
        Ok(())
    }

    fn start_steps(&mut self) {
        let peers = self.follows.context.peers.view().peers().len();
        let per_peer = if self.inputs.is_mirror { LARGE_PER_MIRROR } else { LARGE_PER_PEER };
        let large_max = (per_peer * peers).min(RUNNING_MAX / 2);
        while self.running.len() < RUNNING_MAX {
            let may_be_large = self.running_large.len() < large_max;
            let large = self.large_steps.pop_front_if(|_| may_be_large);
            let Some(step) = large.or_else(|| self.small_steps.pop_front()) else { return };
            let key = match &step {
                Step::Import(import) => import.copy.name.key.clone(),
                Step::Verify(candidate) => candidate.name.key.clone(),
                Step::Mark { name, .. } | Step::Claim { name, .. } | Step::Trash { name, .. } => {
                    name.key.clone()
                }
            };
            self.running_keys.insert(key.clone());
            if is_large(&step) {
                self.running_large.insert(key.clone());
            }
            let follow = self.inputs.follow.clone();
            let running = run_step(self.follows.clone(), self.work.clone(), follow, step);
            let (running, handle) = running.map(move |result| (key, result)).remote_handle();
            self.follows.context.env.spawn("follow.step", running);
            self.running.push(handle);
        }
    }

    fn finish_step(&mut self, (key, result): Ended) {
        self.running_keys.remove(&key);
        self.running_large.remove(&key);
        self.changes.note(key.clone());
        self.progress.is_outdated = true;
        match result {
            Ok(StepOutcome::Unequal { roots }) => {
                self.unequal.insert(roots);
            }
            Ok(StepOutcome::Spared) => {
                self.small_steps.retain(|step| !matches!(step, Step::Trash { .. }));
                self.publication = PublicationCheck::default();
            }
            Ok(outcome) => {
                self.retry_delay = RETRY_MIN;
                // Estimate the progress only while no comparison would correct it soon.
                if let StepOutcome::Imported { bytes } = outcome
                    && !self.small_steps.is_empty()
                {
                    self.progress.counts.pending = self.progress.counts.pending.saturating_sub(1);
                    self.progress.counts.current += 1;
                    self.progress.used_bytes = self.progress.used_bytes.saturating_add(bytes);
                }
            }
            Err(fault) if fault.kind == Kind::Precondition => {}
            Err(fault) => {
                debug!(follow = self.inputs.follow.id, ?key, err = %fault, "cannot update a copy");
                if self.failed.is_empty() {
                    let is_reached = self.progress.reach == Some(Reachability::Reached);
                    let delay =
                        self.retry_delay.min(if is_reached { RETRY_MAX } else { IDLE_INTERVAL });
                    self.retry_at = self.follows.context.env.now().after(delay);
                    self.retry_delay = delay * 2;
                }
                self.progress.error = Some(format!("{key:?}: {}", fault.detail));
                self.failed.insert(key);
            }
        }
    }

    fn publish_report(&self) {
        let report = self.progress.report(!self.running.is_empty());
        self.follows.state().reports.insert(self.inputs.follow.id, report);
    }
}

fn is_large(step: &Step) -> bool {
    matches!(step, Step::Verify(_))
        || matches!(step, Step::Import(import) if import.copy.content.size >= LARGE_BYTES)
}

//! Queues and executes imports.
//!
//! They use a work-stealing queue of their own, so they never take repair's slots. It is not stored,
//! because the next comparison finds the same imports.

use std::sync::Arc;
use std::time::Duration;

use node_runtime::env::Env;
use node_services::meta::Freshness;
use node_services::work::{Inbox, SuitabilityFn, Task, Work, run_in_memory};
use protocol_base::limits::WORK_REASON_BYTES_MAX;
use protocol_base::{Fault, Kind, OwnerId, PeerId};
use protocol_blocks::work::{Affinity, ImportJob, Job, JobAction, LeaseId, Outcome, Policy};
use protocol_federation::catalog::Reachability;
use protocol_federation::follow::Import;
use protocol_metadata::metadata::follows::{self, FollowCopy};
use protocol_metadata::metadata::s3::UserMetadata;
use protocol_metadata::metadata::{Actor, Source, query};
use tokio::sync::mpsc;

use super::Follows;
use crate::federation::{self, FederationContext, ImportOptions, ImportTarget, Membership};
use crate::objects::{UploadOptions, begin_upload, dry_run, end_upload, new_request, refer};
use crate::repair::follow_peers;
use node_services::work::WorkQueue;

/// Concurrent imports on one peer. Small ones share their requests.
const SLOTS: usize = 8;
/// Imports that may wait for their origin without occupying a slot.
const STALLED_MAX: usize = 32;
/// How often an idle peer asks for jobs.
const STEAL_PAUSE_MAX: Duration = Duration::from_millis(1_500);
/// How often a running import checks that it is still wanted.
const CANCEL_CHECK_INTERVAL: Duration = Duration::from_secs(3);

/// A smaller file arrives sooner than the other mirrors' answers about it.
const SWARM_BYTES_MIN: u64 = 256 << 10;
const DATE_RETRIES: u32 = 30;
const DATE_RETRY_DELAY: Duration = Duration::from_secs(1);

/// Removes a job's details when its submitter stops waiting, which cancels a running import.
struct QueuedImport<'a, E: Env> {
    follows: &'a Follows<E>,
    id: u64,
}

impl<E: Env> Drop for QueuedImport<'_, E> {
    fn drop(&mut self) {
        self.follows.state().imports.remove(&self.id);
    }
}

impl<E: Env> Follows<E> {
    /// Queues an import and waits until some peer has committed it.
    pub(super) async fn submit(&self, work: &Work, import: Import) -> Result<(), Fault> {
        let id = self.context.env.prng().next_u64();
        let job = ImportJob { id }.job(import.copy.content.root, import.copy.content.size);
        self.state().imports.insert(id, import);
        let _queued = QueuedImport { follows: self, id };
        work.attempt(job).await
    }

    pub(super) async fn run_queue(
        &self,
        work: &Work,
        inbox: Inbox,
        mut tasks: mpsc::Receiver<Vec<Task>>,
        steals: bool,
    ) {
        let FederationContext { env, peers, .. } = &self.context;
        let mut policy =
            Policy { background_slots: SLOTS, pause_max: STEAL_PAUSE_MAX, ..Policy::default() };
        if !steals {
            (policy.asked, policy.wait_after, policy.comparisons) = (0, 0, 0);
        }
        let suitability: SuitabilityFn = Arc::new(|_, _| Affinity::Enough);
        let scheduling =
            run_in_memory(env.clone(), policy, inbox, suitability, WorkQueue::Import.prefix());
        let executing = async {
            while let Some(batch) = tasks.recv().await {
                for task in batch {
                    env.spawn("follow.import", self.clone().execute(work.clone(), task));
                }
            }
        };
        let tracking = follow_peers(env.clone(), peers.clone(), work.clone());
        futures::future::join3(scheduling, executing, tracking).await;
    }

    async fn execute(self, work: Work, Task { job, token }: Task) {
        let outcome = match Box::pin(self.run_job(&job)).await {
            Ok(()) => Outcome::Done,
            // A user or an earlier coordinator wrote first, which the next plan will see.
            Err(fault) if fault.kind == Kind::Precondition => Outcome::Done,
            // The coordinator retries with a new plan.
            Err(fault) => Outcome::Refused { reason: whole_clauses(fault.detail) },
        };
        work.finished(LeaseId { job: job.id, token }, outcome).await;
    }

    async fn run_job(&self, job: &Job) -> Result<(), Fault> {
        let Some(JobAction::Import(ImportJob { id })) = JobAction::of(&job.spec) else {
            return Err(Fault::new(Kind::Invalid, "this peer does not know the job"));
        };
        let Some(import) = self.details(job.id.origin, id).await? else { return Ok(()) };
        let objects = &self.context.objects;
        let (upload, _) = begin_upload(objects, Actor::System).await?;
        let result = tokio::select! {
            biased; // a finished import needs no check
            result = Box::pin(self.import(&import, upload)) => result,
            // The coordinator plans again after every job, so it need not learn of this.
            () = self.cancelled(job.id.origin, id) => Ok(()),
        };
        self.set_stalled(id, false);
        // If this fails, the upload's lease expires instead.
        end_upload(objects, Actor::System, upload).await.ok();
        result
    }

    /// Returns once the coordinator is offline or no longer wants the import.
    async fn cancelled(&self, coordinator: PeerId, id: u64) {
        let FederationContext { env, peers, .. } = &self.context;
        loop {
            env.sleep_until(env.now().after(CANCEL_CHECK_INTERVAL)).await;
            match self.details(coordinator, id).await {
                Ok(None) => return,
                Err(_) if !peers.view().is_online(coordinator) => return,
                Err(_) => {}
                Ok(Some(Import { origin, .. })) => {
                    self.set_stalled(
                        id,
                        self.catalogs.reach(origin) != Some(Reachability::Reached),
                    );
                }
            }
        }
    }

    /// Adds a slot for each stalled import, so that one silent origin does not block the others.
    fn set_stalled(&self, id: u64, is_stalled: bool) {
        let mut state = self.state();
        let has_changed =
            if is_stalled { state.stalled.insert(id) } else { state.stalled.remove(&id) };
        if has_changed && let Some(queue) = &state.queue {
            queue.try_set_background_slots(SLOTS + state.stalled.len().min(STALLED_MAX));
        }
    }

    /// Returns the swarm of a file that is large enough to gain from one, and will be public.
    async fn membership_for(&self, copy: &FollowCopy) -> Result<Option<Membership>, Fault> {
        if !copy.record.is_published || copy.content.size < SWARM_BYTES_MIN {
            return Ok(None);
        }
        let (id, name) = (copy.record.follow, copy.name.clone());
        let read = move |state: &dyn Source| {
            let Some(follow) = follows::query::follow(state, id)? else { return Ok(None) };
            // A copy that its user unpublished stays private.
            let is_private =
                query::object(state, &name.bucket, &name.key)?.is_some_and(|it| !it.public);
            Ok((!is_private && follows::query::is_mirror(state, &follow)?).then_some(follow))
        };
        let follow = self.context.meta.read(Freshness::Local, read).await?;
        Ok(follow.map(|it| Membership::new(&self.context, &self.catalogs, &it)))
    }

    async fn import(&self, import: &Import, upload: OwnerId) -> Result<(), Fault> {
        let FederationContext { env, meta, objects, .. } = &self.context;
        let Import { origin, copy, basis, original } = import;
        // Otherwise a missing right or a full quota would waste a download on every retry.
        let undated = import.op(upload, UserMetadata::default());
        dry_run(meta, new_request(env), &[undated], &Actor::System).await?;
        let target =
            ImportTarget { actor: Actor::System, upload, options: UploadOptions::default() };
        let root = copy.content.root;
        // The file is offered until it is committed, so that other mirrors see no gap.
        let swarm = self.membership_for(copy).await?.map(|it| it.open(root));
        let options = ImportOptions {
            basis: *basis,
            size_max: Some(copy.content.size),
            origin: Some(*origin),
            swarm: swarm.as_ref(),
        };
        let date = async {
            let Some(original) = original else { return Ok(UserMetadata::default()) };
            // A failure would discard the blocks. An origin that has stopped soon counts as offline.
            for _ in 0..DATE_RETRIES {
                match federation::date_of(env, &self.catalogs, *origin, original, root).await {
                    Err(fault) if fault.kind == Kind::Unavailable => {}
                    result => return result,
                }
                env.sleep_until(env.now().after(DATE_RETRY_DELAY)).await;
            }
            federation::date_of(env, &self.catalogs, *origin, original, root).await
        };
        let content = federation::import(&self.context, &self.catalogs, root, target, options);
        let (_, date) = futures::future::try_join(Box::pin(content), Box::pin(date)).await?;
        let op = import.op(upload, date);
        // This also checks the listed size and type against the blocks.
        Box::pin(refer(objects, Actor::System, new_request(env), op, None)).await.map(drop)
    }
}

/// Shortens an error to whole clauses. The user reads it, and the queue would cut it mid-word.
fn whole_clauses(mut reason: String) -> String {
    while reason.len() > WORK_REASON_BYTES_MAX
        && let Some(end) = reason.rfind([',', ';'])
    {
        reason.truncate(end);
    }
    reason
}

//! Keeps local copies of other clusters' folders current.
//!
//! One peer, normally the leader, is the *coordinator*. It runs a `task` for each follow, which plans
//! with `protocol_federation::follow` and queues `jobs` that any idle peer may steal. Only the
//! metadata is durable: a new coordinator compares the folders again. Every commit is conditional,
//! so two coordinators at once only waste work.

mod calls;
mod changes;
mod compare;
mod coverage;
mod jobs;
mod publication;
mod report;
mod steps;
mod task;
mod verify;

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use node_runtime::env::Env;
use node_services::meta::Freshness;
use node_services::work::Work;
use parking_lot::{Mutex, MutexGuard};
use protocol_base::wire::Class;
use protocol_base::{ClusterId, Fault, Kind, PeerId};
use protocol_federation::follow::Import;
use protocol_metadata::metadata::follows::query;
use protocol_metadata::metadata::{self, Effect, FeatureLevel};

use crate::federation::{Catalogs, FederationContext};

pub(crate) use calls::{GetFollowReports, GetFullFollowReports, GetImport};
pub(crate) use report::Report;

/// How often the coordinator looks for a changed follow, catalog or leader.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// A handle to this peer's part in following folders. Clones share it.
#[derive(Clone, Debug)]
pub(crate) struct Follows<E: Env> {
    context: FederationContext<E>,
    catalogs: Catalogs,
    cluster: ClusterId,
    state: Arc<Mutex<FollowsState>>,
}

#[derive(Debug, Default)]
struct FollowsState {
    /// The import queue, which exists only while a folder is followed.
    queue: Option<Work>,
    /// One report for each running task, by follow id.
    reports: BTreeMap<u64, Report>,
    /// The details of this peer's import jobs.
    imports: BTreeMap<u64, Import>,
    /// The running imports whose origin does not respond.
    stalled: BTreeSet<u64>,
}

impl<E: Env> Follows<E> {
    pub(crate) fn new(
        context: FederationContext<E>,
        catalogs: Catalogs,
        cluster: ClusterId,
    ) -> Self {
        Self { context, catalogs, cluster, state: Arc::default() }
    }

    fn state(&self) -> MutexGuard<'_, FollowsState> {
        self.state.lock()
    }

    pub(crate) fn queue(&self) -> Option<Work> {
        self.state().queue.clone()
    }

    /// Runs until the peer stops. While nothing is followed, it waits without polling.
    pub(crate) async fn run(self, steals: bool) {
        let meta = &self.context.meta;
        // A change of the follows has no effect of its own.
        let mut changes = meta.effects(|it| matches!(it, Effect::MembersChanged));
        loop {
            while meta.read(Freshness::Local, query::follows).await.is_ok_and(|it| it.is_empty()) {
                if changes.next().await.is_none() {
                    return;
                }
            }
            let (work, inbox, tasks) = Work::new();
            self.state().queue = Some(work.clone());
            tokio::select! {
                biased; // the queue runs until it is dropped
                () = self.start_tasks(&work) => self.state().queue = None,
                () = Box::pin(self.run_queue(&work, inbox, tasks, steals)) => return,
            }
        }
    }

    /// Starts the missing tasks whenever this peer coordinates, until nothing is followed and every
    /// task has ended.
    async fn start_tasks(&self, work: &Work) {
        let FederationContext { env, meta, .. } = &self.context;
        loop {
            match meta.read(Freshness::Local, query::follows).await {
                // A task must not outlive the queue: its follow may resume before it sees the removal.
                Ok(follows) if follows.is_empty() && self.state().reports.is_empty() => return,
                Ok(follows) if self.context.is_coordinator() => {
                    for follow in follows {
                        if let Entry::Vacant(report) = self.state().reports.entry(follow.id) {
                            report.insert(Report::checking());
                            env.spawn("follow.task", task::run(self.clone(), work.clone(), follow));
                        }
                    }
                }
                Ok(_) | Err(_) => {}
            }
            env.sleep_until(env.now().after(POLL_INTERVAL)).await;
        }
    }

    /// Returns the coordinator's reports by follow id.
    pub(crate) async fn reports(&self) -> Result<BTreeMap<u64, Report>, Fault> {
        let no_leader = || Fault::new(Kind::Unavailable, "the cluster has no leader");
        let leader = self.context.coordinator().ok_or_else(no_leader)?;
        if leader == self.context.peers.view().own() {
            return self.serve_reports();
        }
        let FederationContext { meta, objects, .. } = &self.context;
        let (rpc, class) = (&objects.rpc, Class::Control);
        let mut reports = match meta.read(Freshness::Local, metadata::query::level).await? {
            level if level < FeatureLevel::MIRRORS => {
                rpc.call(leader, class, GetFollowReports, REQUEST_TIMEOUT).await?
            }
            _ => rpc.call(leader, class, GetFullFollowReports, REQUEST_TIMEOUT).await?,
        };
        reports.values_mut().for_each(|report| report.withdraw_if_outdated(&self.catalogs));
        Ok(reports)
    }

    /// Returns what a job must fetch and commit, unless the coordinator no longer wants it.
    async fn details(&self, coordinator: PeerId, id: u64) -> Result<Option<Import>, Fault> {
        if coordinator == self.context.peers.view().own() {
            return self.serve_import(id);
        }
        let rpc = &self.context.objects.rpc;
        rpc.call(coordinator, Class::Control, GetImport(id), REQUEST_TIMEOUT).await
    }

    /// Serves [`GetFollowReports`] and [`GetFullFollowReports`].
    pub(crate) fn serve_reports(&self) -> Result<BTreeMap<u64, Report>, Fault> {
        self.check_federation()?;
        let mut reports = self.state().reports.clone();
        reports.values_mut().for_each(|report| report.withdraw_if_outdated(&self.catalogs));
        Ok(reports)
    }

    /// Serves [`GetImport`].
    pub(crate) fn serve_import(&self, id: u64) -> Result<Option<Import>, Fault> {
        self.check_federation()?;
        Ok(self.state().imports.get(&id).cloned())
    }

    fn check_federation(&self) -> Result<(), Fault> {
        let detail = "the leader's `federate` setting is off; turn it on for every storage peer";
        if self.catalogs.is_on() { Ok(()) } else { Err(Fault::new(Kind::Conflict, detail)) }
    }
}

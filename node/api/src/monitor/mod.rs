//! Monitoring for the API front ends: status snapshots, alerts, metrics and the quorum log.
//!
//! This runs only in the real daemon, so it cannot affect a simulation.

pub(crate) mod alerts;
mod certificates;
mod classes;
mod disk_errors;
mod disks;
mod findings;
mod gauges;
mod index;
mod members;
mod process;
mod quorum;
mod removal;
mod requests;
mod sampler;
mod snapshot;
mod starvation;
mod webhooks;

use std::sync::Arc;
use std::time::Duration;

use node_drivers::env::real::RealEnv;
use node_peer::node::Node;
use node_runtime::env::Env;
use protocol_api::Status;
use protocol_base::{Fault, Instant};
use tokio::sync::Mutex;

use self::findings::Assessor;

pub(crate) use findings::FactSource;
pub(crate) use members::cluster;
pub(crate) use quorum::outage_reason;
pub(crate) use removal::removal_reason;
pub(crate) use requests::{RequestMetrics, RouteLabels, is_failure};

/// Interval between samples, quorum checks and status events.
pub(crate) const INTERVAL: Duration = Duration::from_secs(1);

/// How long to wait for one local figure, so that a hung disk does not hide the others.
const LOCAL_TIMEOUT: Duration = Duration::from_secs(1);

/// The monitoring state of one daemon.
pub(crate) struct Monitor {
    node: Node<RealEnv>,
    assessor: Arc<Assessor>,
    pub(crate) requests: RequestMetrics,
    start_time_s: u64,
    latest: Mutex<Option<(Instant, Arc<Status>)>>,
}

impl Monitor {
    /// Starts the background tasks. They end once `is_stopping` returns true.
    pub(crate) fn start(
        node: Node<RealEnv>,
        facts: FactSource,
        is_stopping: impl Fn() -> bool + Clone + Send + 'static,
    ) -> Self {
        let errors = disk_errors::ErrorFile::load(node.clone());
        let requests = RequestMetrics::new();
        let sampler = sampler::run(node.clone(), requests.clone(), is_stopping.clone());
        node.env().spawn("monitor.sampler", sampler);
        node.env().spawn("monitor.index", index::watch(node.clone(), errors, is_stopping.clone()));
        let assessor = Arc::new(Assessor::new(node.clone(), facts));
        node.env().spawn("monitor.alerts", alerts::run(Arc::clone(&assessor), is_stopping.clone()));
        node.env().spawn("monitor.removal", removal::watch(node.clone(), is_stopping.clone()));
        let starvation = starvation::watch(node.clone(), is_stopping.clone());
        node.env().spawn("monitor.starvation", starvation);
        node.env().spawn("monitor.quorum", quorum::log_changes(node.clone(), is_stopping));
        let uptime_ms = node.env().now().as_nanos() / 1_000_000;
        let start_time_s = node.env().wall().as_unix_millis().saturating_sub(uptime_ms) / 1000;
        Self { node, assessor, requests, start_time_s, latest: Mutex::default() }
    }

    /// Returns a snapshot that reflects every change so far, such as a peer that has just joined.
    pub(crate) async fn fresh_status(&self) -> Result<Arc<Status>, Fault> {
        self.expire().await;
        self.status().await
    }

    /// Makes the next request take a new snapshot.
    pub(crate) async fn expire(&self) {
        *self.latest.lock().await = None;
    }

    /// Returns a recent snapshot. Clients share it, so more clients cause no more peer traffic.
    pub(crate) async fn status(&self) -> Result<Arc<Status>, Fault> {
        let mut latest = self.latest.lock().await;
        if let Some((taken, snapshot)) = &*latest
            && self.node.env().now().since(*taken) < INTERVAL
            // A client whose check has just found a loss must not be told that all is well.
            && snapshot.health.lost_objects >= self.node.lost_objects()
        {
            return Ok(Arc::clone(snapshot));
        }
        let status = Arc::new(self.assessor.assess(snapshot::Purpose::Client).await?);
        *latest = Some((self.node.env().now(), Arc::clone(&status)));
        Ok(status)
    }
}

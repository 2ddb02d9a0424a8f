//! Runs the health checks on a snapshot, and remembers since when each finding has held.

use std::collections::BTreeMap;

use futures::future::BoxFuture;
use node_drivers::env::real::RealEnv;
use node_peer::node::Node;
use parking_lot::{Mutex, MutexGuard};
use protocol_api::alerts::Tracker;
use protocol_api::doctor::{self, Facts};
use protocol_api::{LastSpace, Status};
use protocol_base::{Fault, Kind};

use super::removal;
use super::snapshot::{self, Purpose};

/// Reads the facts that a snapshot lacks. Returns `None` once the peer has stopped.
pub(crate) type FactSource = Box<dyn Fn() -> BoxFuture<'static, Option<Facts>> + Send + Sync>;

/// A finding's check, peer and subject.
type FindingKey = (String, Option<String>, String);

/// The one source of findings for clients and for alerts.
pub(super) struct Assessor {
    pub(super) node: Node<RealEnv>,
    facts: FactSource,
    /// In Unix milliseconds.
    first_seen: Mutex<BTreeMap<FindingKey, u64>>,
    tracker: Mutex<Tracker>,
    last_space: Mutex<LastSpace>,
}

impl Assessor {
    pub(super) fn new(node: Node<RealEnv>, facts: FactSource) -> Self {
        let (first_seen, tracker, last_space) = Default::default();
        Self { node, facts, first_seen, tracker, last_space }
    }

    pub(super) fn tracker(&self) -> MutexGuard<'_, Tracker> {
        self.tracker.lock()
    }

    pub(super) async fn assess(&self, purpose: Purpose) -> Result<Status, Fault> {
        let (taken, facts) = tokio::join!(
            Box::pin(snapshot::take(&self.node, purpose, &self.last_space)),
            (self.facts)()
        );
        let (mut status, safety) = taken?;
        let mut facts =
            facts.ok_or_else(|| Fault::new(Kind::Unavailable, "this peer is stopping"))?;
        (facts.degraded_writes, facts.safety) = (Some(safety.degraded_writes), Some(safety));
        let removal = removal::summary(&self.node);
        if let Some(summary) = &removal {
            status.health.summary.clone_from(summary);
        }
        doctor::assess(&mut status, &facts);
        if doctor::lacks_space(&status) {
            let measured = Box::pin(self.node.objects().reclaimable()).await;
            facts.reclaimable = Some(measured.map_err(|fault| fault.detail));
            doctor::assess(&mut status, &facts);
        }
        if let Some((summary, safety)) = removal.zip(status.safety.as_mut()) {
            safety.summary = summary;
        }
        self.date(&mut status, purpose);
        Ok(status)
    }

    /// Sets the time of each finding. The ledger of alerts knows it from before a restart.
    fn date(&self, status: &mut Status, purpose: Purpose) {
        let tracker = self.tracker();
        let mut first_seen = self.first_seen.lock();
        let earlier = first_seen.clone();
        // Only a client's snapshot has the count of copies.
        first_seen.retain(|(check, ..), _| purpose == Purpose::Alerts && check == "copies");
        for finding in status.findings.iter_mut().flatten() {
            let key = (finding.check.clone(), finding.peer_id.clone(), finding.subject.clone());
            let seen_ms = earlier.get(&key).copied().unwrap_or(status.time_ms);
            let alerted_ms = finding.topic().and_then(|topic| tracker.since_ms(&topic));
            finding.since_ms = Some(seen_ms.min(alerted_ms.unwrap_or(u64::MAX)));
            first_seen.insert(key, seen_ms);
        }
    }
}

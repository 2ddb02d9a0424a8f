//! The joins, drains and disk losses of the `erasure` scenario, and its wait for every version to
//! reach its class.

use std::sync::Arc;
use std::time::Duration;

use node_services::meta::Freshness;
use protocol_base::topology::Zone;
use protocol_base::{Fault, Kind};
use protocol_metadata::metadata::{Op, Source, query};

use super::incidents::Site;
use crate::CrashKind;
use crate::properties::Property;
use crate::properties::replication::REPLICATION_TIMEOUT;
use crate::scenario::requests::actor;
use crate::scenario::{garbage, holdings, operator};

pub(super) const DECODED_READ: &str = "read without replicas";
pub(super) const RECOVERED_ACROSS: &str = "recovery across a conversion";
pub(super) const CLASS_REFUSED: &str = "class refused";
const DRAIN_REFUSED: &str = "drain refused";
const DRAINED: &str = "peer drained";
const DISK_LOST: &str = "disk lost while a class is coded";
const ZONES_SETTLED: &str = "fragments settled in several zones";
const SETTLED: &str = "classes settled";

/// Events without which the scenario would prove little.
pub(super) const EVENTS: [&str; 9] = [
    DECODED_READ,
    RECOVERED_ACROSS,
    CLASS_REFUSED,
    DRAIN_REFUSED,
    DRAINED,
    DISK_LOST,
    SETTLED,
    ZONES_SETTLED,
    super::wrong_fragment::REPLACED,
];

const TIMEOUT: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// How often a slow audit skips time, in polls.
const POLLS_PER_SKIP: u64 = 10;

/// The longest delay before a failed conversion is retried. A time skip during an attempt causes it.
const RETRY_DELAY_MAX: Duration = Duration::from_secs(3_600);

/// The most peers that a random join leads to.
const PEERS_MAX: usize = 6;

impl Site {
    pub(super) async fn join_peer(&mut self) {
        if self.machines().len() < PEERS_MAX {
            self.add_peer().await;
        }
    }

    async fn add_peer(&mut self) {
        let zones = &self.cluster.plan.zones;
        let zone = zones[self.prng.index(zones.len()).unwrap_or(0)].clone();
        self.add_peer_in(zone).await;
    }

    async fn add_peer_in(&mut self, zone: Zone) {
        let through = self.any_member();
        let host = self.cluster.add(zone);
        self.admit(&through, &host).await;
    }

    /// Destroys a peer's disk and replaces the peer. Repair continues under the next faults.
    pub(super) async fn lose_disk(&mut self) {
        let keeps_quorum = self.machines().iter().all(|host| {
            let status = host.node().map(|node| node.meta().status());
            status.is_some_and(|status| !status.is_joint && status.voters().len() >= 3)
        });
        if !self.tolerates_loss || self.draining.is_some() || !keeps_quorum {
            return;
        }
        self.tolerates_loss = false;
        let host = self.any_member();
        host.crash(CrashKind::Disk);
        self.ledger.disk_lost();
        if !self.ledger.view().codings.is_empty() {
            self.ledger.count(DISK_LOST);
        }
        self.add_peer_in(host.zone()).await;
        for _ in 0..REPLICATION_TIMEOUT.as_secs() / POLL_INTERVAL.as_secs() {
            let via = self.any_member();
            operator::remove(&self.cluster, &via, &host).await;
            if !host.needs_removal() {
                return;
            }
            self.run_for(POLL_INTERVAL).await;
        }
        self.ledger.record_violation(Property::Heals, format!("cannot remove n{}", host.number));
    }

    /// Starts a drain, which continues under the next faults.
    pub(super) async fn drain_peer(&mut self) {
        if self.draining.is_some() || !self.locked_out.is_empty() || self.machines().len() < 3 {
            return;
        }
        let (via, host) = (self.any_member(), self.any_member());
        let peer = host.machine.peer();
        let drain = via.call(TIMEOUT, async move |node| {
            let read = move |state: &dyn Source| query::member_of(state, peer);
            let member = node.meta().read(Freshness::Latest, read).await?;
            let member = member.ok_or_else(|| Fault::new(Kind::NotFound, "it is not a member"))?;
            node.meta().propose(Op::Drain { raft_id: member.raft_id }, actor(), TIMEOUT).await
        });
        match drain.await {
            Some(Err(fault)) if fault.kind == Kind::Conflict => self.ledger.count(DRAIN_REFUSED),
            // A request that failed otherwise may have taken effect.
            Some(_) | None => self.draining = Some(host),
        }
    }

    /// Destroys the disk of a peer that has finished draining, and removes the peer.
    pub(super) async fn poll_drain(&mut self) {
        let Some(host) = self.draining.clone() else { return };
        let via = self.any_member();
        if !host.is_retired() && operator::drain(&via, &host).await {
            self.cluster.retire(&host);
            self.ledger.count(DRAINED);
        }
        if host.is_retired() {
            let via = self.any_member();
            operator::remove(&self.cluster, &via, &host).await;
            self.draining.take_if(|host| !host.needs_removal());
        }
    }

    /// Adds peers until every class in use fits. A recovery can bring back a class after a drain.
    async fn add_missing_holders(&mut self) {
        let codings = self.ledger.view().codings.clone();
        let holders = codings.iter().map(|coding| coding.holders()).max().unwrap_or(0);
        let is_leaving = self.draining.as_ref().is_some_and(|host| !host.is_retired());
        for _ in self.machines().len() - usize::from(is_leaving)..holders {
            self.add_peer().await;
        }
    }
}

/// Waits until the drain has ended and every version is stored as its class requires.
pub(super) async fn settle(site: &mut Site) {
    let (cluster, ledger) = (Arc::clone(&site.cluster), Arc::clone(&site.ledger));
    site.add_missing_holders().await;
    if ledger.is_damaged() {
        // This waits for the purge of what the audit removed. A lock can prevent the removal, and
        // peers then keep all their blocks.
        garbage::find(&cluster).await;
        if ledger.is_damaged() {
            return;
        }
    }
    let mut last = String::new();
    for poll in 1..=REPLICATION_TIMEOUT.as_secs() / POLL_INTERVAL.as_secs() {
        site.poll_drain().await;
        last = match (holdings::check_settled(&cluster).await, &site.draining) {
            (Ok(()), None) => {
                let zones = &cluster.plan.zones;
                if zones.iter().any(|it| *it != zones[0]) && !ledger.view().codings.is_empty() {
                    ledger.count(ZONES_SETTLED);
                }
                super::wrong_fragment::inject(site).await;
                return ledger.count(SETTLED);
            }
            (_, Some(host)) => format!("n{} is still draining", host.number),
            (Err(detail), None) => detail,
        };
        if poll % POLLS_PER_SKIP == 2 {
            cluster.skip(RETRY_DELAY_MAX).await;
        }
        site.run_for(POLL_INTERVAL).await;
    }
    ledger.record_violation(Property::Heals, last);
}

//! The task that checks the cluster's health and sends alerts. `protocol_api::alerts` has the policy.

mod send;

use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use node_drivers::env::real::RealEnv;
use node_parsers::alert_url::Format;
use node_peer::node::Node;
use node_runtime::env::{Batch, Disk, Durability, Env, SideTable};
use node_services::meta::Freshness;
use protocol_api::alerts::{CHECK_INTERVAL, Tracker};
use protocol_api::doctor::Snapshot;
use protocol_base::{Fault, Instant};
use protocol_metadata::metadata::alerts;
use tracing::{debug, info, warn};

use super::snapshot::{self, Purpose};

pub(crate) use send::{new_receiver, send};

/// How long the disk or the coordinator of follows may delay a round of checks.
const INPUT_TIMEOUT: Duration = Duration::from_secs(5);

/// Longer than a round takes when every peer and receiver times out, so only a hung disk reaches it.
const ROUND_TIMEOUT: Duration = Duration::from_secs(45);

/// Tests set this variable to a factor by which all delays of alerts shrink.
const SPEEDUP_VARIABLE: &str = "SHOALD_TEST_ALERT_SPEEDUP";

pub(super) async fn run(node: Node<RealEnv>, is_stopping: impl Fn() -> bool) {
    let env = node.env();
    #[expect(clippy::disallowed_methods, reason = "a hook for tests, which is not a setting")]
    let speedup = std::env::var(SPEEDUP_VARIABLE).ok().and_then(|text| text.parse::<u32>().ok());
    let speedup = speedup.unwrap_or(1).clamp(1, 100);
    let key = SideTable::Alerts.key(&[]);
    let stored = env.disk().get(SideTable::MAP, key.clone()).await.unwrap_or_else(|err| {
        warn!(%err, "cannot read the record of alerts, so some may be sent again");
        None
    });
    let mut tracker = Tracker::restore(&String::from_utf8_lossy(&stored.unwrap_or_default()));
    let mut saved = tracker.saved_ledger();
    loop {
        env.sleep_until(env.now().after(CHECK_INTERVAL / speedup)).await;
        if is_stopping() || node.meta().is_removed() {
            return;
        }
        let now = Instant::from_nanos(env.now().as_nanos().saturating_mul(speedup.into()));
        let round = Box::pin(check_and_send(&node, &mut tracker, now));
        if let Err(err) = env.in_time(ROUND_TIMEOUT, round).await {
            warn!(%err, "cannot check whether to send alerts");
            // The next peer then sends without waiting for this one, heartbeats included.
            publish(&node, None);
        }
        let ledger = tracker.saved_ledger();
        if ledger != saved {
            let mut batch = Batch::default();
            batch.put(SideTable::MAP, key.clone(), ledger.clone());
            match env.within(INPUT_TIMEOUT, env.disk().write(batch, Durability::Synced)).await {
                Some(Ok(())) => saved = ledger,
                result => debug!(?result, "cannot save the record of alerts; will retry"),
            }
        }
    }
}

async fn check_and_send(
    node: &Node<RealEnv>,
    tracker: &mut Tracker,
    now: Instant,
) -> Result<(), Fault> {
    let receivers = node.meta().read(Freshness::Local, alerts::receivers).await?;
    if receivers.is_empty() {
        *tracker = Tracker::default();
        publish(node, None);
        return Ok(());
    }
    let status = snapshot::take(node, Purpose::Alerts).await?;
    let follows = match status.health.quorum {
        true => node.env().in_time(INPUT_TIMEOUT, node.follows(None)).await.ok(),
        false => None,
    };
    let mut ids = Vec::new();
    let mut heartbeats = Vec::new();
    for (id, receiver) in &receivers {
        let list =
            if receiver.format == Format::Heartbeat.name() { &mut heartbeats } else { &mut ids };
        list.push(*id);
    }
    let snapshot = Snapshot { status, ..Snapshot::default() };
    let mut due = tracker.observe(now, &snapshot, follows.as_deref(), &ids, &heartbeats);
    publish(node, Some(tracker));

    let mut sending = FuturesUnordered::new();
    for (id, receiver) in receivers {
        let Some(message) = due.remove(&id) else { continue };
        sending.push(async move { (id, send(node.env(), &receiver, &message).await, message) });
    }
    while let Some((id, result, message)) = sending.next().await {
        match &result {
            Ok(()) if heartbeats.contains(&id) => {}
            Ok(()) => info!(receiver = id, subject = message.subject, "sent an alert"),
            Err(reason) => {
                warn!(receiver = id, reason, "cannot reach a receiver of alerts; will retry")
            }
        }
        tracker.record(id, &message, result);
        publish(node, Some(tracker));
    }
    Ok(())
}

/// Sets what the other members learn with this peer's statistics.
fn publish(node: &Node<RealEnv>, tracker: Option<&Tracker>) {
    node.peers().stats().update_details(|details| {
        details.alert_ledger = tracker.map(Tracker::shared_ledger);
        details.alert_problems = tracker.map(Tracker::problems).unwrap_or_default();
    });
}

//! The task that turns lasting findings into alerts. `protocol_api::alerts` has the policy.

mod send;
mod test_message;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures::stream::{self, FuturesUnordered};
use futures::{FutureExt as _, StreamExt as _};
use node_drivers::env::real::RealEnv;
use node_parsers::alert_url::Format;
use node_peer::node::Node;
use node_runtime::env::{Batch, Disk, Durability, Env, SideTable};
use node_services::meta::Freshness;
use protocol_api::alerts::{CHECK_INTERVAL, Message, Sent, Tracker};
use protocol_api::doctor::Receivers;
use protocol_base::{Fault, Instant};
use protocol_metadata::metadata::alerts::{self, RECEIVERS_MAX, Receiver};
use protocol_metadata::metadata::query;
use tracing::{debug, info, warn};

use self::send::{CONFIRMATION_TIMEOUT, send};
use super::findings::Assessor;
use super::snapshot::Purpose;

pub(crate) use send::new_receiver;
pub(crate) use test_message::test_everywhere;

/// How long the disk may delay a round of checks.
const DISK_TIMEOUT: Duration = Duration::from_secs(5);

/// How long to wait for the latest list of receivers before using this peer's own.
const LEADER_TIMEOUT: Duration = Duration::from_secs(2);

/// Longer than a round takes when every peer times out, so only a hung disk reaches it.
const ROUND_TIMEOUT: Duration = Duration::from_secs(45);

/// Without receivers, the checks only date the findings, so they run in every this many rounds.
const IDLE_ROUNDS: u64 = 30;

/// The rows of [`SideTable::Alerts`], in the order of [`Tracker::saved`].
const ROWS: [&[u8]; 2] = [b"", b"failures"];

/// Tests set this variable to a factor by which all delays of alerts shrink.
const SPEEDUP_VARIABLE: &str = "SHOALD_TEST_ALERT_SPEEDUP";

/// Returns the receivers. It works without a quorum.
pub(crate) async fn stored(node: &Node<RealEnv>) -> Result<Vec<(u64, Receiver)>, Fault> {
    let latest = node.meta().read(Freshness::Latest, alerts::receivers);
    match node.env().in_time(LEADER_TIMEOUT, latest).await {
        Ok(receivers) => Ok(receivers),
        Err(_) => node.meta().read(Freshness::Local, alerts::receivers).await,
    }
}

pub(crate) fn classify(receivers: &[(u64, Receiver)]) -> Receivers {
    let mut ids = Receivers::default();
    for (id, receiver) in receivers {
        let is_heartbeat = receiver.format == Format::Heartbeat.name();
        if is_heartbeat { &mut ids.heartbeats } else { &mut ids.messages }.push(*id);
        ids.labels.insert(*id, receiver.label.clone());
    }
    ids
}

pub(super) async fn run(assessor: Arc<Assessor>, is_stopping: impl Fn() -> bool) {
    let tests = assessor.node.peers().stats().take_alert_tests();
    restore(&assessor).await;
    let tests =
        stream::unfold(tests, async |mut tests| Some((tests.as_mut()?.recv().await?, tests)));
    let assessor = &*assessor;
    let serve = tests.for_each_concurrent(RECEIVERS_MAX, |(receiver, response)| async move {
        response.send(Box::pin(test_message::serve(assessor, receiver)).await).ok();
    });
    tokio::select! {
        biased; // the rounds decide when the task ends
        () = repeat(assessor, is_stopping) => {}
        () = serve.then(|()| std::future::pending()) => {}
    }
}

async fn restore(assessor: &Assessor) {
    let mut saved = [String::new(), String::new()];
    for (row, text) in ROWS.iter().zip(&mut saved) {
        match assessor.node.env().disk().get(SideTable::MAP, SideTable::Alerts.key(row)).await {
            Ok(bytes) => *text = String::from_utf8_lossy(&bytes.unwrap_or_default()).into_owned(),
            Err(err) => warn!(%err, "cannot read the record of alerts, so some may be sent again"),
        }
    }
    *assessor.tracker() = Tracker::restore(&saved);
    publish(assessor, false);
}

async fn repeat(assessor: &Assessor, is_stopping: impl Fn() -> bool) {
    let node = &assessor.node;
    #[expect(clippy::disallowed_methods, reason = "a hook for tests, which is not a setting")]
    let speedup = std::env::var(SPEEDUP_VARIABLE).ok().and_then(|text| text.parse::<u32>().ok());
    let speedup = speedup.unwrap_or(1).clamp(1, 100);
    let mut saved = assessor.tracker().saved();
    // A slow receiver holds up neither the rounds nor the others.
    let (mut sending, mut busy) = (FuturesUnordered::new(), BTreeSet::new());
    let mut round = Box::pin(next_round(assessor, 1, speedup));
    while !is_stopping() && !node.meta().is_removed() {
        tokio::select! {
            biased; // a result must reach the ledger before the next round reads it
            Some(id) = sending.next(), if !sending.is_empty() => busy.retain(|other| *other != id),
            (number, due) = &mut round => {
                let due = due.into_iter().filter(|(id, ..)| busy.insert(*id));
                sending.extend(due.map(|(id, receiver, message)| deliver(assessor, id, receiver, message)));
                round.set(next_round(assessor, number + 1, speedup));
            }
        }
        let current = assessor.tracker().saved();
        if current != saved && save(assessor).await {
            saved = current;
        }
    }
}

/// A message, and the receiver that it is due to with its id.
type Due = (u64, Receiver, Message);

/// Waits for a round and runs it. Returns its number too.
async fn next_round(assessor: &Assessor, number: u64, speedup: u32) -> (u64, Vec<Due>) {
    let env = assessor.node.env();
    env.sleep_until(env.now().after(CHECK_INTERVAL / speedup)).await;
    let now = Instant::from_nanos(env.now().as_nanos().saturating_mul(speedup.into()));
    let round = Box::pin(check(assessor, now, number.is_multiple_of(IDLE_ROUNDS)));
    let due = env.in_time(ROUND_TIMEOUT, round).await.unwrap_or_else(|err| {
        warn!(%err, "cannot check whether to send alerts");
        // The next peer then sends without waiting for this one, heartbeats included.
        publish(assessor, false);
        Vec::new()
    });
    (number, due)
}

/// Returns whether the tracker's state has reached the disk.
async fn save(assessor: &Assessor) -> bool {
    let env = assessor.node.env();
    let mut batch = Batch::default();
    let rows = assessor.tracker().saved();
    for (row, text) in ROWS.iter().zip(rows) {
        batch.put(SideTable::MAP, SideTable::Alerts.key(row), text);
    }
    let result = env.within(DISK_TIMEOUT, env.disk().write(batch, Durability::Synced)).await;
    let is_saved = matches!(result, Some(Ok(())));
    if !is_saved {
        debug!(?result, "cannot save the record of alerts; will retry");
    }
    is_saved
}

async fn check(assessor: &Assessor, now: Instant, must_check: bool) -> Result<Vec<Due>, Fault> {
    let node = &assessor.node;
    let receivers = node.meta().read(Freshness::Local, alerts::receivers).await?;
    if receivers.is_empty() || node.meta().read(Freshness::Local, query::holds_deliveries).await? {
        *assessor.tracker() = Tracker::default();
        publish(assessor, false);
        if must_check {
            assessor.assess(Purpose::Alerts).await?;
        }
        return Ok(Vec::new());
    }
    let status = assessor.assess(Purpose::Alerts).await?;
    // A receiver that was added and tested during the snapshot must keep its failure.
    let receivers = node.meta().read(Freshness::Local, alerts::receivers).await?;
    let ids = classify(&receivers);
    let mut due = assessor.tracker().observe(now, &status, &ids);
    publish(assessor, true);
    let with_message = |(id, receiver)| Some((id, receiver, due.remove(&id)?));
    Ok(receivers.into_iter().filter_map(with_message).collect())
}

/// Sends a message and records the result. Returns `id`.
async fn deliver(assessor: &Assessor, id: u64, receiver: Receiver, message: Message) -> u64 {
    let sent = send(assessor.node.env(), &receiver, &message, CONFIRMATION_TIMEOUT).await.sent;
    match &sent {
        Sent::Accepted if receiver.format == Format::Heartbeat.name() => {}
        Sent::Accepted => info!(receiver = id, subject = message.subject, "sent an alert"),
        Sent::Partly(reason, _) => {
            warn!(receiver = id, reason, "an alert missed some recipients; will retry");
        }
        Sent::Failed(reason) => {
            warn!(receiver = id, reason, "cannot reach a receiver of alerts; will retry");
        }
        Sent::Refused(reason) => warn!(receiver = id, reason, "a mail server refused an alert"),
    }
    assessor.tracker().record(id, &message, &sent);
    publish(assessor, true);
    id
}

/// Records the result of a test, before the administrator learns it.
async fn record(assessor: &Assessor, receiver: u64, message: &Message, sent: &Sent) {
    assessor.tracker().record(receiver, message, sent);
    let problems = assessor.tracker().problems();
    assessor.node.peers().stats().update_details(|details| details.alert_problems = problems);
    save(assessor).await;
}

/// Sets what the other members learn with this peer's statistics. They wait for a peer that has a ledger.
fn publish(assessor: &Assessor, takes_turn: bool) {
    let tracker = assessor.tracker();
    assessor.node.peers().stats().update_details(|details| {
        details.alert_ledger = takes_turn.then(|| tracker.shared_ledger());
        details.alert_problems = tracker.problems();
    });
}

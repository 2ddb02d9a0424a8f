//! An unreliable receiver of bucket notifications, and the check that it gets every committed change.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::future::BoxFuture;
use node_runtime::env::WebhookClient;
use parking_lot::Mutex;
use protocol_base::Prng;
use protocol_metadata::metadata::notification::{
    Authorization, BACKLOG_DEFAULT, NotificationOp, Rule, SignedRequest, Webhook, WebhookName,
    WebhookSecret,
};
use protocol_metadata::metadata::{Actor, Op};
use serde_json::Value;

use super::client::bucket;
use super::incidents::Site;
use crate::clock::Clock;
use crate::properties::Property;
use crate::rng::nanos;
use crate::scenario::cluster::Cluster;

pub(super) const NAMES: [&str; 2] = ["first", "second"];

/// The header without which the receiver of the second webhook refuses a request.
const AUTHORIZATION: &str = "Bearer token";

/// Counted when an audit had events to look for, and found them.
pub(super) const DELIVERED: &str = "events delivered";

pub(super) const CREATIONS: &str = "s3:ObjectCreated:*";
pub(super) const ALL_EVENTS: [&str; 4] =
    [CREATIONS, "s3:ObjectRemoved:*", "s3:LifecycleExpiration:*", "s3:ObjectTagging:*"];

/// Longer than a request's timeout, the longest backoff and an election together.
const DELIVERY_SECONDS_MAX: usize = 120;

/// A change as a receiver can identify it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Notice {
    pub(super) index: u64,
    pub(super) webhook: WebhookName,
    /// `BUCKET/KEY`.
    pub(super) object: String,
}

/// The receiver behind every webhook of a run.
#[derive(Debug)]
pub(super) struct Receiver {
    clock: Clock,
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    prng: Prng,
    is_reliable: bool,
    /// The end of each webhook's outage, in nanoseconds of the clock.
    outages: BTreeMap<WebhookName, u64>,
    received: BTreeSet<Notice>,
}

impl Receiver {
    pub(super) fn new(clock: Clock, prng: Prng) -> Self {
        let state =
            State { prng, is_reliable: false, outages: BTreeMap::new(), received: BTreeSet::new() };
        Self { clock, state: Mutex::new(state) }
    }

    /// Returns the response, or `None` if it is lost.
    fn handle(&self, name: &WebhookName, body: &str) -> Option<Result<u16, String>> {
        let (state, now) = (&mut *self.state.lock(), self.clock.nanos());
        let fault = if state.is_reliable { u64::MAX } else { state.prng.below(40) };
        if fault == 0 {
            let length = Duration::from_millis(state.prng.below(8_000));
            state.outages.insert(name.clone(), now + nanos(length));
        }
        if state.outages.get(name).is_some_and(|end| now < *end) {
            return Some(Err("connection refused".to_owned()));
        }
        if (1..=4).contains(&fault) {
            return Some(Ok(500));
        }
        let message: Value = serde_json::from_str(body).unwrap_or_default();
        let records = message["Records"].as_array().into_iter().flatten();
        state.received.extend(records.filter_map(|record| notice(name, &record["s3"])));
        (fault != 5).then_some(Ok(200))
    }
}

/// The keys of a run need no percent-decoding, except for backups and a drop box's numbered names.
fn notice(webhook: &WebhookName, s3: &Value) -> Option<Notice> {
    let index = u64::from_str_radix(s3["object"]["sequencer"].as_str()?, 16).ok()?;
    let key = s3["object"]["key"].as_str()?;
    let key = key.replace('+', " ").replace("%28", "(").replace("%29", ")").replace("%7E", "~");
    let object = format!("{}/{key}", s3["bucket"]["name"].as_str()?);
    Some(Notice { index, webhook: webhook.clone(), object })
}

impl WebhookClient for Receiver {
    fn post<'a>(
        &'a self,
        webhook: &'a Webhook,
        request: SignedRequest,
    ) -> BoxFuture<'a, Result<u16, String>> {
        Box::pin(async move {
            let latency = Duration::from_millis(self.state.lock().prng.below(20));
            self.clock.sleep(latency).await;
            let sent = request.headers.iter().find(|(name, _)| *name == "authorization");
            if sent.map(|(_, value)| Authorization::new(value.clone()))
                != authorization(&webhook.name)
            {
                return Ok(401);
            }
            let Some(response) = self.handle(&webhook.name, &request.body) else {
                return std::future::pending().await;
            };
            self.clock.sleep(latency).await;
            response
        })
    }
}

pub(super) fn name(text: &str) -> WebhookName {
    text.parse().expect("the name is valid")
}

pub(super) fn authorization(name: &WebhookName) -> Option<Authorization> {
    (name.as_str() == NAMES[1]).then(|| Authorization::new(AUTHORIZATION.to_owned()))
}

pub(super) fn creation(name: WebhookName, batch_size: u32) -> NotificationOp {
    let webhook = Box::new(Webhook {
        url: format!("http://receiver.invalid/{name}"),
        name,
        ca_cert: None,
        secret: WebhookSecret::default(),
        batch_size,
        max_backlog: BACKLOG_DEFAULT,
    });
    match authorization(&webhook.name) {
        Some(authorization) => NotificationOp::CreateAuthorized { webhook, authorization },
        None => NotificationOp::Create(webhook),
    }
}

/// Returns a rule for every key.
pub(super) fn rule(webhook: &WebhookName, events: &[&str]) -> Rule {
    let events = events.iter().map(|event| (*event).to_owned()).collect();
    Rule { id: webhook.to_string(), arn: webhook.arn(), events, ..Rule::default() }
}

/// Starts a run with one webhook that follows a bucket of each mode. Returns whether that succeeded.
pub(super) async fn populate(cluster: &Cluster) -> bool {
    let Some(node) = cluster.hosts()[0].node() else { return false };
    let first = name(NAMES[0]);
    let follow = |name| NotificationOp::SetRules {
        bucket: bucket(name),
        rules: vec![rule(&first, &ALL_EVENTS)],
    };
    let rules = ["native", "plain", "versioned"].map(follow);
    for op in [creation(first.clone(), 1)].into_iter().chain(rules) {
        let op = Op::Notification(op);
        if node.meta().propose(op, Actor::System, Duration::from_secs(3)).await.is_err() {
            return false;
        }
    }
    true
}

/// Waits until the receiver, which now works, has every change that a rule selected.
pub(super) async fn audit(site: &Site, receiver: &Receiver) {
    receiver.state.lock().is_reliable = true;
    let mut missing = site.ledger.expected_notices();
    let is_vacuous = missing.is_empty();
    for _ in 0..DELIVERY_SECONDS_MAX {
        // Removing a webhook discards its events.
        let view = site.ledger.view();
        missing.retain(|(id, notice)| {
            view.webhooks.get(&notice.webhook) == Some(id)
                && !receiver.state.lock().received.contains(notice)
        });
        if missing.is_empty() {
            break;
        }
        site.run_for(Duration::from_secs(1)).await;
    }
    receiver.state.lock().is_reliable = false;
    if let Some((_, first)) = missing.first() {
        let detail = format!("{} changes were never delivered, first {first:?}", missing.len());
        site.ledger.record_violation(Property::Delivered, detail);
    } else if !is_vacuous {
        site.ledger.count(DELIVERED);
    }
}

//! The leader's task that delivers each webhook's outbox.
//!
//! Every webhook with a backlog has its own sender, so a slow one delays no other. A sender posts
//! events in order and then acknowledges many in one command. If the leader fails in between, the
//! next one sends them again.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use node_runtime::env::{Env, WebhookClient};
use protocol_base::Fault;
use protocol_base::fault_injection::Bug;
use protocol_metadata::metadata::accounts::maker::{self, Issued};
use protocol_metadata::metadata::notification::{
    Authorization, ERROR_BYTES_MAX, Event, NotificationOp, Outbox, SignedRequest, Webhook,
    WebhookName, query, retry_delay,
};
use protocol_metadata::metadata::{self, Actor, Op, Source, SourceError};
use tracing::{debug, info, warn};

use super::handle::Meta;
use super::read::Freshness;

/// How often to look for new events. It also limits the acknowledgements of a slow stream.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// How often to look for a first webhook, and for the events of removed ones.
const IDLE_INTERVAL: Duration = Duration::from_secs(2);

/// The most events, and about the longest time, between acknowledgements. They bound the duplicates
/// after a leader change.
const PAGE_EVENTS: usize = 500;
const ACKNOWLEDGE_INTERVAL: Duration = Duration::from_secs(1);

/// Timeout of a webhook request. A receiver with one thread may still be working on the previous event.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
const PROPOSAL_TIMEOUT: Duration = Duration::from_secs(10);

const PAUSED: &str = "paused, because the administrator who set its URL has lost access; \
                      set the URL again with `shoal webhook set` to resume";

pub(super) async fn deliver<E: Env>(meta: Meta<E>) {
    let Some(client) = meta.env().webhooks() else { return };
    futures::future::join(run_senders(&meta, &client), sweep(&meta)).await;
}

async fn run_senders<E: Env>(meta: &Meta<E>, client: &Arc<dyn WebhookClient>) {
    let mut senders = FuturesUnordered::new();
    let mut busy: BTreeSet<u64> = BTreeSet::new();
    let mut poll = Box::pin(outboxes_after(meta, Duration::ZERO));
    loop {
        tokio::select! {
                    biased; // a sender that has ended can then restart in the same poll
                    Some(id) = senders.next() => {
                        busy.remove(&id);
                    }
                    outboxes = &mut poll => {
                        let pause = if outboxes.is_empty() { IDLE_INTERVAL } else { POLL_INTERVAL };
                        poll = Box::pin(outboxes_after(meta, pause));
                        for outbox in outboxes {
                            if outbox.backlog() > 0 && busy.insert(outbox.id) {
                                let Outbox { name, id, .. } = outbox;
        let meta = meta.clone();
        let client = Arc::clone(client);
                                senders.push(WebhookSender { meta, client, name, id }.run());
                            }
                        }
                    }
                }
    }
}

async fn outboxes_after<E: Env>(meta: &Meta<E>, pause: Duration) -> Vec<Outbox> {
    meta.env().sleep_until(meta.env().now().after(pause)).await;
    let unless_held = |state: &dyn Source| match metadata::query::holds_deliveries(state)? {
        true => Ok(Vec::new()),
        false => query::outboxes(state),
    };
    meta.read(Freshness::Local, unless_held).await.unwrap_or_else(|fault| {
        debug!(err = %fault, "cannot read the webhooks");
        Vec::new()
    })
}

/// Deletes the events of removed webhooks.
async fn sweep<E: Env>(meta: &Meta<E>) {
    loop {
        meta.env().sleep_until(meta.env().now().after(IDLE_INTERVAL)).await;
        while let Ok(Some(_)) = meta.read(Freshness::Local, query::discarded).await {
            let op = Op::Notification(NotificationOp::Sweep);
            if let Err(fault) = meta.propose(op, Actor::System, PROPOSAL_TIMEOUT).await {
                debug!(err = %fault, "cannot delete the events of a removed webhook");
                break;
            }
        }
    }
}

/// The oldest events in a webhook's outbox, with the settings needed to deliver them.
struct OutboxPage {
    webhook: Webhook,
    authorization: Option<Authorization>,
    outbox: Outbox,
    events: Vec<Event>,
    is_paused: bool,
}

impl OutboxPage {
    fn read(state: &dyn Source, name: &WebhookName, id: u64) -> Result<Option<Self>, SourceError> {
        let is_held = metadata::query::holds_deliveries(state)?;
        let outbox = query::outbox(state, name)?.filter(|outbox| outbox.id == id && !is_held);
        let Some((webhook, outbox)) = query::webhook(state, name)?.zip(outbox) else {
            return Ok(None);
        };
        let events = query::events(state, &outbox, PAGE_EVENTS)?;
        let authorization = query::authorization(state, name)?;
        let is_paused = !maker::is_active(state, Issued::Id(id))?;
        Ok(Some(Self { webhook, authorization, outbox, events, is_paused }))
    }
}

/// How the delivery of a page ended.
enum DeliveryProgress {
    CaughtUp,
    More,
    /// A request failed, after others had or had not succeeded.
    Failed {
        has_delivered: bool,
    },
}

/// Delivers the outbox of one webhook.
struct WebhookSender<E: Env> {
    meta: Meta<E>,
    client: Arc<dyn WebhookClient>,
    name: WebhookName,
    id: u64,
}

impl<E: Env> WebhookSender<E> {
    /// Runs until the backlog is delivered or the webhook is removed, and returns its id.
    async fn run(self) -> u64 {
        let env = self.meta.env();
        let mut failures = 0_u32;
        let mut prng = env.prng();
        loop {
            let progress = self.deliver_page().await.unwrap_or_else(|fault| {
                debug!(webhook = %self.name, err = %fault, "cannot update the outbox");
                DeliveryProgress::Failed { has_delivered: false }
            });
            match progress {
                DeliveryProgress::CaughtUp => return self.id,
                DeliveryProgress::More => failures = 0,
                DeliveryProgress::Failed { has_delivered } => {
                    failures = if has_delivered { 1 } else { failures.saturating_add(1) };
                    env.sleep_until(env.now().after(retry_delay(failures, &mut prng))).await;
                }
            }
        }
    }

    async fn deliver_page(&self) -> Result<DeliveryProgress, Fault> {
        let name = self.name.clone();
        let id = self.id;
        // Local state has only committed events. At worst it has some that were delivered.
        let page =
            self.meta.read(Freshness::Local, move |state| OutboxPage::read(state, &name, id));
        let Some(OutboxPage { webhook, authorization, outbox, events, is_paused }) = page.await?
        else {
            return Ok(DeliveryProgress::CaughtUp);
        };
        let deadline = self.meta.env().now().after(ACKNOWLEDGE_INTERVAL);
        let mut delivered = outbox.first;
        let mut error = None;
        for batch in events.chunks(webhook.batch_size.max(1) as usize) {
            if is_paused {
                error = Some(PAUSED.to_owned());
                break;
            }
            error = self.post(&webhook, authorization.as_ref(), delivered, batch).await.err();
            if error.is_none() || self.meta.bugs().has(Bug::AckBeforeDelivery) {
                delivered += batch.len() as u64;
            }
            if error.is_some() || self.meta.env().now() >= deadline {
                break;
            }
        }
        let has_delivered = delivered > outbox.first;
        let progress = match &error {
            Some(_) => DeliveryProgress::Failed { has_delivered },
            None if has_delivered && delivered < outbox.next => DeliveryProgress::More,
            None => DeliveryProgress::CaughtUp,
        };
        match (&outbox.error, &error) {
            (None, Some(err)) => {
                warn!(webhook = %self.name, %err, "cannot deliver events; retrying")
            }
            (Some(_), None) => info!(webhook = %self.name, "delivering events again"),
            (Some(_), Some(_)) | (None, None) => {}
        }
        // A receiver that stays down adds nothing to the log.
        if has_delivered || error != outbox.error {
            let op = NotificationOp::Acknowledge { name: outbox.name, id, delivered, error };
            self.meta.propose(Op::Notification(op), Actor::System, PROPOSAL_TIMEOUT).await?;
        }
        Ok(progress)
    }

    /// Sends one request, and returns the reason if the receiver did not accept it.
    async fn post(
        &self,
        webhook: &Webhook,
        authorization: Option<&Authorization>,
        position: u64,
        events: &[Event],
    ) -> Result<(), String> {
        let env = self.meta.env();
        let mut request = SignedRequest::new(&webhook.secret, position, events, env.wall());
        request.headers.extend(authorization.map(|it| ("authorization", it.expose().to_owned())));
        let mut reason = match env.within(REQUEST_TIMEOUT, self.client.post(webhook, request)).await
        {
            Some(Ok(200..=299)) => return Ok(()),
            Some(Ok(status @ 300..=399)) => format!("status {status}; redirects are not followed"),
            Some(Ok(status)) => format!("status {status}"),
            Some(Err(reason)) => reason,
            None => format!("no response within {} s", REQUEST_TIMEOUT.as_secs()),
        };
        // A TLS error can quote the receiver's certificate.
        reason.retain(|character| character == ' ' || character.is_ascii_graphic());
        reason.truncate(ERROR_BYTES_MAX);
        Err(reason)
    }
}

//! Announces provider records for public roots, on publication and again before they expire.
//!
//! Each round walks all public roots in order, and a few peers of the cluster announce each one.
//! Visibility is checked in the metadata just before announcing. [`provide_pause`] sets the pace.

use std::collections::VecDeque;
use std::time::Duration;

use futures::future::BoxFuture;
use futures::stream::{FuturesUnordered, StreamExt as _};
use node_runtime::env::{Env, Net};
use node_services::meta::{EffectEvent, Freshness};
use protocol_base::limits::{
    LIST_ROWS_MAX, META_EFFECTS_MAX, PROVIDE_EVERY, PROVIDE_PAUSE, PROVIDING_MAX,
};
use protocol_base::{Cid, Fault, Instant, PeerId};
use protocol_federation::catalog::{ProviderKey, provide_pause};
use protocol_metadata::metadata::{Effect, Source, query};
use tracing::debug;

use super::FederationContext;

/// Poll interval while no remote peer is known.
const IDLE_INTERVAL: Duration = Duration::from_secs(2);

/// Newly published roots awaiting announcement. On overflow, a new round finds the rest.
const FRESH_MAX: usize = META_EFFECTS_MAX;

/// Attempts for an announcement that reaches no peer.
const ATTEMPTS_MAX: u32 = 3;

/// The pause before a new round, after an announcement has used up its attempts.
const UNREACHED_PAUSE: Duration = Duration::from_secs(30);

/// The next step of a round.
enum RoundStep {
    /// Announce this root.
    Root(Cid),
    /// Continue with the next page.
    Page,
    /// Sleep until this time.
    Rest(Instant),
}

/// One round through all public roots.
#[derive(Debug)]
struct ProvideRound {
    started: Instant,
    /// The last root read.
    after: Option<Cid>,
    /// Whether all roots have been read.
    is_read: bool,
    /// Roots assigned to this peer.
    waiting: VecDeque<Cid>,
    /// Roots announced in this round.
    count: u64,
    /// Delay after each announcement.
    pause: Duration,
}

impl ProvideRound {
    fn first(now: Instant) -> Self {
        Self {
            started: now,
            after: None,
            is_read: false,
            waiting: VecDeque::new(),
            count: 0,
            pause: provide_pause(0, true),
        }
    }

    async fn next<E: Env>(&mut self, context: &FederationContext<E>) -> Result<RoundStep, Fault> {
        if let Some(root) = self.waiting.pop_front() {
            self.count += 1;
            return Ok(RoundStep::Root(root));
        }
        if self.is_read {
            let now = context.env.now();
            let due = self.started.after(PROVIDE_EVERY);
            if now < due {
                return Ok(RoundStep::Rest(due));
            }
            let pause = provide_pause(self.count, false);
            *self = Self { pause, ..Self::first(now) };
        }
        let after = self.after;
        let read =
            move |state: &dyn Source| query::public_roots(state, after.as_ref(), LIST_ROWS_MAX);
        let (roots, is_more) = context.meta.read(Freshness::Local, read).await?;
        self.after = roots.last().copied().or(self.after);
        self.is_read = !is_more;
        let (own, online) = online(context);
        let is_own = |root: &Cid| ProviderKey::of(root).is_announced_by(own, &online);
        self.waiting.extend(roots.into_iter().filter(is_own));
        Ok(RoundStep::Page)
    }
}

/// Announces roots until the peer stops.
pub(crate) async fn provide<E: Env>(context: FederationContext<E>) {
    let is_relevant = |effect: &Effect| matches!(effect, Effect::RootPublished { .. });
    let mut effects = context.meta.effects(is_relevant);
    // Each root has its remaining attempts.
    let mut fresh: VecDeque<(Cid, u32)> = VecDeque::new();
    let mut in_flight: FuturesUnordered<BoxFuture<'static, ((Cid, u32), bool)>> =
        FuturesUnordered::new();
    let now = context.env.now();
    let mut round = ProvideRound::first(now);
    // The earliest times for the next announcement and for the round's next step.
    let mut free_at = now;
    let mut round_at = now;
    loop {
        let next = if fresh.is_empty() { free_at.max(round_at) } else { free_at };
        tokio::select! {
            biased; // completions free slots; then events; then the pacing timer
            Some(((root, tries), announced)) = in_flight.next(), if !in_flight.is_empty() => {
                context.metrics.roots_announced.inc_by(u64::from(announced));
                if !announced && tries > 1 && fresh.len() < FRESH_MAX {
                    fresh.push_back((root, tries - 1));
                } else if !announced {
                    // Nobody can be reached, so the others would fail too. A later round repeats them all.
                    fresh.clear();
                    round_at = context.env.now().after(UNREACHED_PAUSE);
                    round = ProvideRound::first(round_at);
                }
            }
            change = effects.next() => match change {
                Some(EffectEvent::Effect(Effect::RootPublished { root })) if fresh.len() < FRESH_MAX => {
                    // Include new roots when pacing the next round.
                    round.count += 1;
                    fresh.push_back((root, ATTEMPTS_MAX));
                }
                Some(EffectEvent::Effect(_) | EffectEvent::Missed) => {
                    round = ProvideRound::first(context.env.now());
                    round_at = free_at;
                }
                None => return,
            },
            () = context.env.sleep_until(next), if in_flight.len() < PROVIDING_MAX => {
                let now = context.env.now();
                if context.env.net().strangers().is_empty() || !context.is_open().await {
                    // Start a full round once there is someone to tell.
                    fresh.clear();
                    (round, free_at, round_at) = (ProvideRound::first(now), now.after(IDLE_INTERVAL), now);
                    continue;
                }
                let root = match fresh.pop_front() {
                    Some(root) => Some(root),
                    None => {
                        let (root, at) = match round.next(&context).await {
                            Ok(RoundStep::Root(root)) => (Some((root, ATTEMPTS_MAX)), now.after(round.pause)),
                            Ok(RoundStep::Page) => (None, now),
                            Ok(RoundStep::Rest(until)) => (None, until),
                            Err(err) => {
                                debug!(%err, "cannot read public roots");
                                (None, now.after(IDLE_INTERVAL))
                            }
                        };
                        round_at = at;
                        root
                    }
                };
                if let Some((root, tries)) = root
                    && should_announce(&context, root).await
                {
                    free_at = now.after(PROVIDE_PAUSE);
                    let net = context.env.net().clone();
                    let name = ProviderKey::of(&root);
                    let announce = async move { ((root, tries), net.provide(name).await) };
                    in_flight.push(Box::pin(announce));
                }
            }
        }
    }
}

/// Returns whether a root is currently public and assigned to this peer.
async fn should_announce<E: Env>(context: &FederationContext<E>, root: Cid) -> bool {
    let (own, online) = online(context);
    let is_public =
        context.meta.read(Freshness::Local, move |state| query::is_public(state, &root));
    ProviderKey::of(&root).is_announced_by(own, &online)
        && is_public.await.unwrap_or(false)
        && context.is_open().await
}

/// Returns this peer's ID and the online members.
pub(super) fn online<E: Env>(context: &FederationContext<E>) -> (PeerId, Vec<PeerId>) {
    let view = context.peers.view();
    let online = view.peers().keys().copied().filter(|peer| view.is_online(*peer)).collect();
    (view.own(), online)
}

//! Telling the overlay which public roots this peer gives: soon after they became public, and again before others forget it.
//!
//! All roots of the cluster are gone through in their order, again and again, and each is announced by a few of its peers. What is public is read from
//! what is agreed on, right before it is announced. Never: announces what is private; faster than [`provide_pause`] says.

use std::collections::VecDeque;
use std::time::Duration;

use futures::future::BoxFuture;
use futures::stream::{FuturesUnordered, StreamExt as _};
use protocol::catalog::{ProviderKey, provide_pause};
use protocol::limits::{
    LIST_ROWS_MAX, META_EFFECTS_MAX, PROVIDE_EVERY, PROVIDE_PAUSE, PROVIDING_MAX,
};
use protocol::metadata::{Effect, Source, query};
use protocol::{Cid, Fault, Instant, PeerId};
use tracing::debug;

use super::FederationContext;
use crate::env::{Env, Net};
use crate::meta::{Freshness, Told};

/// How often it is looked whether there is anybody to tell.
const ALONE: Duration = Duration::from_secs(2);

/// Roots that became public and wait for their turn: more are found by going through all.
const FRESH_MAX: usize = META_EFFECTS_MAX;

/// How often one is announced that nobody could be told of.
const TRIES: u32 = 3;

/// What comes next in a round.
enum Next {
    /// This root, which is this peer's to announce.
    Root(Cid),
    /// Another page.
    Page,
    /// Nothing before then.
    Rest(Instant),
}

/// One round through all public roots.
#[derive(Debug)]
struct Round {
    begun: Instant,
    /// The last root that was looked at.
    after: Option<Cid>,
    /// Whether all were.
    is_read: bool,
    /// Roots that are this peer's to announce.
    waiting: VecDeque<Cid>,
    /// Roots that it announced in this round.
    count: u64,
    /// How long it rests after each.
    pause: Duration,
}

impl Round {
    fn first(now: Instant) -> Self {
        Self {
            begun: now,
            after: None,
            is_read: false,
            waiting: VecDeque::new(),
            count: 0,
            pause: provide_pause(0, true),
        }
    }

    async fn next<E: Env>(&mut self, context: &FederationContext<E>) -> Result<Next, Fault> {
        if let Some(root) = self.waiting.pop_front() {
            self.count += 1;
            return Ok(Next::Root(root));
        }
        if self.is_read {
            let (now, due) = (context.env.now(), self.begun.after(PROVIDE_EVERY));
            if now < due {
                return Ok(Next::Rest(due));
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
        let (own, there) = there(context);
        let is_own = |root: &Cid| ProviderKey::of(root).is_announced_by(own, &there);
        self.waiting.extend(roots.into_iter().filter(is_own));
        Ok(Next::Page)
    }
}

/// Announces for as long as the peer runs.
pub(crate) async fn provide<E: Env>(context: FederationContext<E>) {
    let concerns = |effect: &Effect| matches!(effect, Effect::RootPublished { .. });
    let mut effects = context.meta.effects(concerns);
    // Each with how often it may be tried.
    let mut fresh: VecDeque<(Cid, u32)> = VecDeque::new();
    let mut under_way: FuturesUnordered<BoxFuture<'static, ((Cid, u32), bool)>> =
        FuturesUnordered::new();
    let now = context.env.now();
    let mut round = Round::first(now);
    // When something may be announced, and when the round goes on.
    let (mut free_at, mut round_at) = (now, now);
    loop {
        let next = if fresh.is_empty() { free_at.max(round_at) } else { free_at };
        tokio::select! {
            biased; // what ends makes room; then news; then the clock, which paces both
            Some(((root, tries), is_told)) = under_way.next(), if !under_way.is_empty() => {
                context.metrics.roots_announced.inc_by(u64::from(is_told));
                if !is_told && tries > 1 && fresh.len() < FRESH_MAX {
                    fresh.push_back((root, tries - 1));
                }
            }
            change = effects.next() => match change {
                Some(Told::Effect(Effect::RootPublished { root })) if fresh.len() < FRESH_MAX => {
                    // The next round is as long as it takes for these as well.
                    round.count += 1;
                    fresh.push_back((root, TRIES));
                }
                Some(Told::Effect(_) | Told::Missed) => {
                    round = Round::first(context.env.now());
                    round_at = free_at;
                }
                None => return,
            },
            () = context.env.sleep_until(next), if under_way.len() < PROVIDING_MAX => {
                let now = context.env.now();
                if context.env.net().strangers().is_empty() {
                    // Whoever comes is told of everything.
                    fresh.clear();
                    (round, free_at, round_at) = (Round::first(now), now.after(ALONE), now);
                    continue;
                }
                let root = match fresh.pop_front() {
                    Some(root) => Some(root),
                    None => {
                        let (root, at) = match round.next(&context).await {
                            Ok(Next::Root(root)) => (Some((root, TRIES)), now.after(round.pause)),
                            Ok(Next::Page) => (None, now),
                            Ok(Next::Rest(until)) => (None, until),
                            Err(err) => {
                                debug!(%err, "public roots were not read");
                                (None, now.after(ALONE))
                            }
                        };
                        round_at = at;
                        root
                    }
                };
                if let Some((root, tries)) = root
                    && is_wanted(&context, root).await
                {
                    free_at = now.after(PROVIDE_PAUSE);
                    let (net, name) = (context.env.net().clone(), ProviderKey::of(&root));
                    let told = async move { ((root, tries), net.provide(name).await) };
                    under_way.push(Box::pin(told));
                }
            }
        }
    }
}

/// Says whether a root is public, now, and this peer's to announce.
async fn is_wanted<E: Env>(context: &FederationContext<E>, root: Cid) -> bool {
    let (own, there) = there(context);
    let is_public =
        context.meta.read(Freshness::Local, move |state| query::is_public(state, &root));
    ProviderKey::of(&root).is_announced_by(own, &there) && is_public.await.unwrap_or(false)
}

/// Returns this peer, and those of its cluster that are there.
fn there<E: Env>(context: &FederationContext<E>) -> (PeerId, Vec<PeerId>) {
    let view = context.peers.view();
    let there = view.peers().keys().copied().filter(|peer| view.is_there(*peer)).collect();
    (view.own(), there)
}

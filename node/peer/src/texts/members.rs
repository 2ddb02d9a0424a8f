//! Learns which members extract and with which tools, and chooses the coordinator of a file.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future::join_all;
use node_runtime::env::Env;
use node_services::meta::Freshness;
use protocol_base::placement::Partition;
use protocol_base::{Instant, Kind, PeerId};
use protocol_federation::text::{TextCall, TextRequest, Tools};
use protocol_metadata::metadata::query;
use tracing::debug;

use super::Texts;

/// How often the local peer table is checked for changes.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// How often a member is asked for its tools. They change when a program breaks or is repaired.
/// A restart is noticed at once.
const ASK_INTERVAL: Duration = Duration::from_secs(20);

/// Members that are asked for their tools at once.
const QUESTIONS_MAX: usize = 64;

/// How long a peer that has just started waits to hear from every member. Until then it could take
/// itself for the only one, and extract texts that exist.
const STARTUP_WAIT: Duration = Duration::from_secs(15);

/// How long files wait for the tools of an offline member. It covers a reboot.
const OFFLINE_WAIT: Duration = Duration::from_secs(300);

/// How long other coordinators are preferred to one that failed a request.
const AVOID_FOR: Duration = Duration::from_secs(10);

#[derive(Clone, Copy, Debug)]
struct MemberTools {
    incarnation: u64,
    /// `None` if the member does not extract.
    tools: Option<Tools>,
    asked_at: Instant,
    online_at: Instant,
}

/// What this peer knows about the members, including itself. Bounded by the size of the cluster.
#[derive(Debug, Default)]
pub(super) struct TextMembers {
    known: BTreeMap<PeerId, MemberTools>,
    avoided_until: BTreeMap<PeerId, Instant>,
    /// Whether a bucket is indexed, and enough is known to choose coordinators.
    is_ready: bool,
}

impl TextMembers {
    /// Returns whether a member is known to extract with these tools.
    pub(super) fn can_run(&self, peer: PeerId, needs: Tools) -> bool {
        let tools = self.known.get(&peer).and_then(|member| member.tools);
        tools.is_some_and(|tools| tools.contains(needs))
    }

    pub(super) fn avoid(&mut self, now: Instant, peer: PeerId) {
        self.avoided_until.insert(peer, now.after(AVOID_FOR));
    }
}

impl<E: Env> Texts<E> {
    /// Returns the tools of the best-equipped member. Unlike a union, these are tools that one job
    /// can have, so a file is improved only once.
    #[must_use]
    pub fn cluster_tools(&self) -> Tools {
        let members = self.shared.members.lock();
        let tools = members.known.values().filter_map(|member| member.tools);
        tools.chain(self.own_tools()).max_by_key(|tools| tools.rank()).unwrap_or_default()
    }

    /// Returns whether [`Self::follow_members`] is running, as it does while a bucket is indexed.
    pub(super) fn is_following_members(&self) -> bool {
        !self.shared.members.lock().known.is_empty()
    }

    pub(super) fn is_ready(&self) -> bool {
        self.shared.members.lock().is_ready
    }

    /// Returns a file's coordinator, or `None` if no suitable peer is online.
    pub(super) fn coordinator_of(&self, request: &TextRequest) -> Option<PeerId> {
        let now = self.env().now();
        let view = self.context().peers.view();
        let mut peers = view.placement().ranked(Partition::of(&request.root), view.peers().len());
        // The only peer with a tool may store no blocks.
        peers.extend(view.peers().keys());
        let members = self.shared.members.lock();
        peers.retain(|peer| view.is_online(*peer) && members.can_run(*peer, request.needs));
        let is_avoided =
            |peer: &PeerId| members.avoided_until.get(peer).is_some_and(|at| now < *at);
        peers.into_iter().min_by_key(is_avoided)
    }

    /// Keeps [`TextMembers`] and the queue's list of peers up to date. It never returns.
    pub(super) async fn follow_members(&self) {
        let mut reported = BTreeMap::new();
        loop {
            join_all(self.refresh_members().into_iter().map(|(peer, at)| self.ask_tools(peer, at)))
                .await;
            let online = self.online_extractors();
            if let Some(queue) = self.queue()
                && online != reported
            {
                queue.work.set_peers(online.keys().copied().collect()).await;
                for (peer, incarnation) in &reported {
                    if online.get(peer) != Some(incarnation) {
                        queue.work.peer_gone(*peer).await;
                    }
                }
                reported = online;
            }
            if !self.is_ready() && self.has_met_members().await {
                self.shared.members.lock().is_ready = true;
            }
            self.env().sleep_until(self.env().now().after(POLL_INTERVAL)).await;
        }
    }

    /// Forgets the members that are gone. Returns those to ask for their tools, with their
    /// incarnations.
    fn refresh_members(&self) -> Vec<(PeerId, u64)> {
        let now = self.env().now();
        let view = self.context().peers.view();
        let mut members = self.shared.members.lock();
        members.avoided_until.retain(|_, until| now < *until);
        members.known.retain(|peer, member| {
            if *peer == view.own() {
                member.tools = self.own_tools();
            }
            if view.is_online(*peer) {
                member.online_at = now;
            }
            view.peers().contains_key(peer) && now.since(member.online_at) < OFFLINE_WAIT
        });
        let unknown = view.peers().values().filter(|info| {
            let known =
                members.known.get(&info.id).filter(|it| now.since(it.asked_at) < ASK_INTERVAL);
            view.is_online(info.id) && known.is_none_or(|it| it.incarnation != info.incarnation)
        });
        unknown.map(|info| (info.id, info.incarnation)).take(QUESTIONS_MAX).collect()
    }

    async fn ask_tools(&self, peer: PeerId, incarnation: u64) {
        let tools = if peer == self.context().peers.view().own() {
            self.own_tools()
        } else {
            match self.call(peer, TextCall::Tools).await {
                Ok(reply) => reply.tools,
                // The member has another extractor version.
                Err(fault) if fault.kind == Kind::Invalid => None,
                Err(fault) => return debug!(%peer, err = %fault, "cannot learn a member's tools"),
            }
        };
        let now = self.env().now();
        let member = MemberTools { incarnation, tools, asked_at: now, online_at: now };
        self.shared.members.lock().known.insert(peer, member);
    }

    /// Returns the incarnation of each other online member that extracts.
    pub(super) fn online_extractors(&self) -> BTreeMap<PeerId, u64> {
        let view = self.context().peers.view();
        let members = self.shared.members.lock();
        let online = members.known.iter().filter(|(peer, member)| {
            **peer != view.own() && view.is_online(**peer) && member.tools.is_some()
        });
        online.map(|(peer, member)| (*peer, member.incarnation)).collect()
    }

    async fn has_met_members(&self) -> bool {
        let context = self.context();
        if self.env().now().since(self.shared.started) >= context.rpc.timeouts().scale(STARTUP_WAIT)
        {
            return true;
        }
        // A new peer replays every past topology, so its own view is not enough.
        let read = context.meta.read(Freshness::Latest, |state| query::topologies(state));
        let Ok(topologies) = read.await else { return false };
        let members = self.shared.members.lock();
        topologies.first().is_some_and(|topology| {
            topology.epoch() == context.peers.view().placement().topology().epoch()
                && topology.peers().iter().all(|peer| members.known.contains_key(&peer.id))
        })
    }
}

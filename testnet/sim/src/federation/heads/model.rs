//! Runs the gossip model for one network size, and returns one row of the results table.
//!
//! Clusters announce heads, peers forward them on first receipt, and peers that missed one request
//! it. Time advances in milliseconds, and a head is only an index.

#![expect(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "peer, head and slot counts are small"
)]

use node_runtime::env::GossipConfig;
use protocol_base::Prng;
use protocol_base::limits::{CATALOG_ASK_PAUSE, HEAD_BUDGET_BYTES};
use protocol_federation::catalog::refresh_period;

use super::mesh::Mesh;
use super::network::{MEMBERS, Network, Peer, draw, millis};
use super::sizes::MessageSizes;

/// One message in this many is lost, to model full queues and closed connections.
const LOSS_ONE_IN: u64 = 1_000;

/// Percentage of peers that crash together.
const CRASHED_PERCENT: u32 = 30;

/// Time of the crash.
const CRASH_MS: u64 = 300_000;
/// Start of the traffic measurement. The mesh stabilizes before this.
const COUNTED_FROM_MS: u64 = 180_000;

/// For this long after the crash, a random cluster announces a change every second. It exceeds the
/// time needed to detect the crash.
const CHANGES_MS: u64 = 60_000;

/// Deadline for a head to reach every peer.
pub(super) const DEADLINE_MS: u64 = 60_000;

/// Target for on-time deliveries, as a share of all pairs of a live peer and a head announced after
/// the crash.
pub(super) const DELIVERED_MIN: f64 = 0.9999;

/// Size of the timer wheel, with one slot per millisecond. It exceeds every delay.
const SLOTS: usize = 4_096;

/// Flags for one peer and one head: received by gossip, learned by any route, and requested.
const SEEN: u8 = 1;
const KNOWN: u8 = 2;
const REQUESTED: u8 = 4;

#[derive(Clone, Copy, Debug)]
enum Kind {
    Head,
    /// Gossipsub `IHAVE`.
    IHave,
    /// Gossipsub `IWANT`.
    IWant,
    /// An `IWANT` timed out, so its sender may request the head again.
    WantTimeout,
}

#[derive(Clone, Copy, Debug)]
struct Event {
    kind: Kind,
    head: u32,
    from: Peer,
    to: Peer,
}

/// An announced head and its delivery state.
#[derive(Debug)]
struct Announcement {
    at: u64,
    cluster: u32,
    /// The flags of each peer.
    states: Vec<u8>,
    /// Live peers that have not received it by gossip. `unknown` counts the live peers of other
    /// clusters that have not learned it by any route.
    unseen: u32,
    unknown: u32,
    /// Live peers of other clusters that learned it before the deadline.
    in_time: u32,
    in_a_second: u32,
}

/// The parameters of one run.
#[derive(Clone, Copy, Debug)]
pub(super) struct Plan {
    pub(super) clusters: u32,
    pub(super) connections: u32,
    pub(super) seed: u64,
}

/// Mean bytes sent per peer per second.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(super) struct Traffic {
    /// Messages that carry heads.
    pub(super) heads: f64,
    /// `IHAVE` and `IWANT` messages.
    pub(super) hints: f64,
    /// For comparison only: the hint traffic if a quarter of the neighbours received each `IHAVE`.
    pub(super) hints_to_quarter: f64,
    /// Periodic polls and their responses.
    pub(super) polls: f64,
}

impl Traffic {
    pub(super) fn sum(&self) -> f64 {
        self.heads + self.hints + self.polls
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(super) struct Row {
    pub(super) peers: u32,
    pub(super) connections: f64,
    pub(super) partners: f64,
    /// Heads announced since the crash.
    pub(super) heads: u32,
    pub(super) delivered: f64,
    pub(super) in_a_second: f64,
    pub(super) traffic: Traffic,
    /// Bytes per peer for one head, excluding periodic polls.
    pub(super) bytes_per_head: f64,
}

impl Row {
    pub(super) fn meets_targets(&self) -> bool {
        self.delivered >= DELIVERED_MIN && self.traffic.sum() <= HEAD_BUDGET_BYTES as f64
    }
}

struct Model {
    plan: Plan,
    config: GossipConfig,
    sizes: MessageSizes,
    prng: Prng,
    network: Network,
    mesh: Mesh,
    now: u64,
    slots: Vec<Vec<Event>>,
    heads: Vec<Announcement>,
    /// Each peer's message cache: heads, with the heartbeat in which they arrived.
    message_cache: Vec<Vec<(u32, u64)>>,
    heartbeats: Vec<u64>,
    sent: Traffic,
    /// Heads announced during the traffic measurement.
    counted: u32,
}

/// Runs the model.
pub(super) fn measure(plan: Plan, config: GossipConfig, sizes: &MessageSizes) -> Row {
    let mut prng = Prng::new(plan.seed ^ u64::from(plan.clusters) << 32);
    let network = Network::new(plan.clusters, plan.connections, &mut prng);
    let peers = network.peers();
    let mut model = Model {
        plan,
        config,
        sizes: sizes.clone(),
        mesh: Mesh::new(peers, config),
        now: 0,
        slots: vec![Vec::new(); SLOTS],
        heads: Vec::new(),
        message_cache: vec![Vec::new(); peers as usize],
        heartbeats: vec![0; peers as usize],
        sent: Traffic::default(),
        counted: 0,
        prng,
        network,
    };
    model.run()
}

impl Model {
    fn run(&mut self) -> Row {
        let (peers, partners) = (self.network.peers(), self.advance_to(COUNTED_FROM_MS));
        self.sent = Traffic::default();
        self.counted = 0;
        self.advance_to(CRASH_MS);
        let sent = self.sent;
        let seconds = (CRASH_MS - COUNTED_FROM_MS) as f64 / 1e3;
        let per_peer_second = |bytes: f64| bytes / f64::from(peers) / seconds;
        let traffic = Traffic {
            heads: per_peer_second(sent.heads),
            hints: per_peer_second(sent.hints),
            hints_to_quarter: per_peer_second(sent.hints_to_quarter),
            polls: per_peer_second(sent.polls),
        };
        let bytes_per_head =
            (sent.heads + sent.hints) / f64::from(peers) / f64::from(self.counted.max(1));
        self.crash();
        self.advance_to(CRASH_MS + CHANGES_MS + DEADLINE_MS);
        let measured: Vec<&Announcement> =
            self.heads.iter().filter(|announcement| self.is_measured(announcement)).collect();
        let share = |count: fn(&Announcement) -> u32| {
            let all: u64 = measured
                .iter()
                .map(|announcement| u64::from(self.live_outside(announcement.cluster)))
                .sum();
            measured.iter().map(|announcement| u64::from(count(announcement))).sum::<u64>() as f64
                / all.max(1) as f64
        };
        Row {
            peers,
            connections: self.network.connections(),
            partners,
            heads: u32::try_from(measured.len()).unwrap_or(u32::MAX),
            delivered: share(|announcement| announcement.in_time),
            in_a_second: share(|announcement| announcement.in_a_second),
            traffic,
            bytes_per_head,
        }
    }

    /// Returns whether a head was announced after the crash and its deadline has passed.
    fn is_measured(&self, announcement: &Announcement) -> bool {
        (CRASH_MS..=self.now - DEADLINE_MS).contains(&announcement.at)
    }

    /// Returns the number of live peers outside a cluster.
    fn live_outside(&self, cluster: u32) -> u32 {
        let members = cluster * MEMBERS..(cluster + 1) * MEMBERS;
        let own = members.filter(|peer| !self.network.is_dead(*peer)).count();
        self.network.count_live() - u32::try_from(own).unwrap_or(0)
    }

    /// Advances time to `end`. Returns the mean mesh size.
    fn advance_to(&mut self, end: u64) -> f64 {
        let beat = millis(self.config.heartbeat_interval);
        let (clusters, peers) = (u64::from(self.plan.clusters), self.network.peers());
        let period = millis(refresh_period(self.plan.clusters as usize));
        while self.now < end {
            let slot = (self.now % SLOTS as u64) as usize;
            let mut due = core::mem::take(&mut self.slots[slot]);
            due.drain(..).for_each(|event| self.on_event(event));
            // Reuse the allocation. No event is scheduled for the current millisecond.
            self.slots[slot] = due;
            // Heartbeats and announcements are spread evenly over their periods.
            let phase = self.now % beat;
            let from = u64::from(peers) * phase / beat;
            let until = u64::from(peers) * (phase + 1) / beat;
            (from..until).for_each(|peer| self.heartbeat(peer as Peer));
            let since = self.now % period;
            let due = clusters * since / period..clusters * (since + 1) / period;
            due.for_each(|cluster| self.announce(cluster as u32));
            let has_crashed = self.now >= CRASH_MS && self.now < CRASH_MS + CHANGES_MS;
            if has_crashed && self.now.is_multiple_of(1_000) {
                let cluster = draw(self.plan.clusters, &mut self.prng);
                self.announce(cluster);
            }
            self.now += 1;
        }
        self.mesh.degree()
    }

    fn crash(&mut self) {
        self.network.crash(CRASHED_PERCENT, self.now, &mut self.prng);
        for head in 0..self.heads.len() {
            let live = (0..self.network.peers()).filter(|peer| !self.network.is_dead(*peer));
            let announcement = &self.heads[head];
            let (mut unseen, mut unknown) = (0, 0);
            for peer in live {
                let state = announcement.states[peer as usize];
                unseen += u32::from(state & SEEN == 0);
                unknown += u32::from(state & KNOWN == 0 && peer / MEMBERS != announcement.cluster);
            }
            (self.heads[head].unseen, self.heads[head].unknown) = (unseen, unknown);
        }
    }

    /// Announces a new head of a cluster, if it has a quorum.
    fn announce(&mut self, cluster: u32) {
        let Some(announcer) = self.network.announcer(cluster) else { return };
        let head = u32::try_from(self.heads.len()).unwrap_or(u32::MAX);
        let others = self.live_outside(cluster);
        self.heads.push(Announcement {
            at: self.now,
            cluster,
            states: vec![0; self.network.peers() as usize],
            unseen: self.network.count_live(),
            unknown: others,
            in_time: 0,
            in_a_second: 0,
        });
        self.counted += 1;
        self.mark_seen(head, announcer);
        self.message_cache[announcer as usize].push((head, self.heartbeats[announcer as usize]));
        let targets: Vec<Peer> = if self.config.flood_publish {
            self.network.neighbours(announcer, self.now).collect()
        } else {
            self.mesh.partners(announcer).to_vec()
        };
        targets.into_iter().for_each(|to| self.send(Kind::Head, head, announcer, to));
    }

    /// Counts a message and schedules its delivery, unless it is lost.
    fn send(&mut self, kind: Kind, head: u32, from: Peer, to: Peer) {
        match kind {
            Kind::Head => self.sent.heads += self.sizes.head,
            Kind::IWant => self.sent.hints += self.sizes.hint(1),
            // The sender counts an `IHAVE`, because one message lists several heads.
            Kind::IHave | Kind::WantTimeout => {}
        }
        if !self.network.is_dead(to) && !self.prng.chance(1, LOSS_ONE_IN) {
            let delay = self.network.delay_ms(from, to);
            self.schedule(delay, Event { kind, head, from, to });
        }
    }

    fn schedule(&mut self, delay: u64, event: Event) {
        let slot = ((self.now + delay) % SLOTS as u64) as usize;
        self.slots[slot].push(event);
    }

    fn on_event(&mut self, event: Event) {
        let Event { kind, head, from, to } = event;
        // Messages in flight are lost with a crashed peer's connections.
        if self.network.is_dead(to) || self.network.is_dead(from) {
            return;
        }
        let state = self.heads[head as usize].states[to as usize];
        match kind {
            Kind::Head if state & SEEN == 0 => self.on_head(head, from, to),
            Kind::IHave if state & (SEEN | REQUESTED) == 0 => {
                self.heads[head as usize].states[to as usize] |= REQUESTED;
                self.send(Kind::IWant, head, to, from);
                let timeout = millis(self.config.iwant_followup_time);
                self.schedule(timeout, Event { kind: Kind::WantTimeout, head, from: to, to });
            }
            Kind::IWant => self.send(Kind::Head, head, to, from),
            Kind::WantTimeout => self.heads[head as usize].states[to as usize] &= !REQUESTED,
            Kind::Head | Kind::IHave => {}
        }
    }

    /// Handles a peer's first receipt of a head by gossip. The peer forwards it unless a poll
    /// already brought it.
    fn on_head(&mut self, head: u32, from: Peer, at: Peer) {
        let announcement = &self.heads[head as usize];
        let is_new = announcement.states[at as usize] & KNOWN == 0;
        let is_own = announcement.cluster == at / MEMBERS;
        self.mark_seen(head, at);
        if !is_new {
            return;
        }
        if !is_own {
            self.mark_known(head, at);
        }
        self.mesh.record_first_delivery(at, from, self.now);
        self.message_cache[at as usize].push((head, self.heartbeats[at as usize]));
        for index in 0..self.mesh.partners(at).len() {
            let to = self.mesh.partners(at)[index];
            if to != from {
                self.send(Kind::Head, head, at, to);
            }
        }
    }

    fn mark_seen(&mut self, head: u32, at: Peer) {
        let announcement = &mut self.heads[head as usize];
        announcement.states[at as usize] |= SEEN;
        announcement.unseen -= 1;
    }

    /// Records that a peer of another cluster has learned a head.
    fn mark_known(&mut self, head: u32, at: Peer) {
        let announcement = &mut self.heads[head as usize];
        announcement.states[at as usize] |= KNOWN;
        announcement.unknown -= 1;
        announcement.in_time += u32::from(self.now <= announcement.at + DEADLINE_MS);
        announcement.in_a_second += u32::from(self.now <= announcement.at + 1_000);
    }

    /// Runs a peer's heartbeat: maintains its mesh, sends `IHAVE` messages and periodically polls
    /// another peer.
    fn heartbeat(&mut self, at: Peer) {
        if self.network.is_dead(at) {
            return;
        }
        let heartbeats = self.mesh.heartbeat(at, &self.network, self.now, &mut self.prng);
        self.heartbeats[at as usize] = heartbeats;
        self.emit_gossip(at, heartbeats);
        if (heartbeats + u64::from(at)).is_multiple_of(CATALOG_ASK_PAUSE.as_secs()) {
            self.poll(at);
        }
    }

    fn emit_gossip(&mut self, at: Peer, heartbeats: u64) {
        let config = self.config;
        let message_cache = &mut self.message_cache[at as usize];
        if message_cache.is_empty() {
            return;
        }
        message_cache.retain(|(_, since)| since + config.history_length as u64 >= heartbeats);
        let is_in_gossip_window = |since: u64| since + config.history_gossip as u64 >= heartbeats;
        let recent: Vec<u32> = message_cache
            .iter()
            .filter(|(_, since)| is_in_gossip_window(*since))
            .map(|(head, _)| *head)
            .collect();
        if recent.is_empty() {
            return;
        }
        let others = self.network.count_neighbours(at).saturating_sub(self.mesh.partners(at).len());
        let fan_out =
            config.gossip_lazy.max((config.gossip_factor * others as f64) as usize).min(others);
        let hint = self.sizes.hint(recent.len());
        self.sent.hints += fan_out as f64 * hint;
        self.sent.hints_to_quarter += (others / 4).max(fan_out) as f64 * hint;
        // Skip heads that every peer has, since they trigger no request.
        let incomplete = |head: &u32| self.heads[*head as usize].unseen > 0;
        let incomplete: Vec<u32> = recent.into_iter().filter(incomplete).collect();
        if incomplete.is_empty() {
            return;
        }
        for _ in 0..fan_out {
            let to = self.network.draw_neighbour(at, self.now, &mut self.prng);
            let Some(to) = to.filter(|to| !self.mesh.partners(at).contains(to)) else { continue };
            incomplete.iter().for_each(|head| self.send(Kind::IHave, *head, at, to));
        }
    }

    /// Polls a random peer of another cluster for missing heads.
    fn poll(&mut self, at: Peer) {
        let other = draw(self.network.peers(), &mut self.prng);
        if other / MEMBERS == at / MEMBERS || self.network.is_dead(other) {
            return;
        }
        let mut differing = 0;
        for head in 0..self.heads.len() {
            let announcement = &self.heads[head];
            let knows = |peer: Peer| {
                announcement.states[peer as usize] & KNOWN != 0
                    || announcement.cluster == peer / MEMBERS
            };
            if announcement.unknown > 0 && knows(other) && !knows(at) {
                self.mark_known(head as u32, at);
                differing += 1;
            }
        }
        self.sent.polls += self.sizes.poll(differing);
    }
}

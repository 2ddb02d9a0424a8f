//! Runs the gossip model for one network size, and returns one row of the results table.
//!
//! Clusters announce heads, peers forward them on first receipt, and peers that missed one request
//! it. Time advances in milliseconds, and a head is only an index.

#![expect(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "all numbers are of peers, heads and slots, which are few"
)]

use node::net::GossipHabits;
use protocol::Prng;
use protocol::catalog::refresh_period;
use protocol::limits::{CATALOG_ASK_PAUSE, HEAD_BUDGET_BYTES};

use super::costs::Costs;
use super::mesh::Mesh;
use super::network::{MEMBERS, Network, Peer, draw, millis};

/// One message in this many is lost, to model full queues and closed connections.
const LOST_OF: u64 = 1_000;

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
pub(super) const IN_TIME_MS: u64 = 60_000;

/// Target for on-time deliveries, as a share of all pairs of a live peer and a head announced after
/// the crash.
pub(super) const DELIVERED_MIN: f64 = 0.9999;

/// Size of the timer wheel, with one slot per millisecond. It exceeds every delay.
const SLOTS: usize = 4_096;

/// Flags for one peer and one head: received by gossip, learned by any route, and requested.
const SEEN: u8 = 1;
const KNOWN: u8 = 2;
const ASKED_FOR: u8 = 4;

#[derive(Clone, Copy, Debug)]
enum Kind {
    Head,
    /// Gossipsub `IHAVE`.
    Have,
    /// Gossipsub `IWANT`.
    Want,
    /// An `IWANT` timed out, so its sender may request the head again.
    GiveUp,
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
struct Told {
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
pub(super) struct Background {
    /// Messages that carry heads.
    pub(super) heads: f64,
    /// `IHAVE` and `IWANT` messages.
    pub(super) hints: f64,
    /// For comparison only: the hint traffic if a quarter of the neighbours received each `IHAVE`.
    pub(super) hints_to_quarter: f64,
    /// Periodic polls and their responses.
    pub(super) asked: f64,
}

impl Background {
    pub(super) fn sum(&self) -> f64 {
        self.heads + self.hints + self.asked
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
    pub(super) background: Background,
    /// Bytes per peer for one head, excluding periodic polls.
    pub(super) of_one_head: f64,
}

impl Row {
    pub(super) fn holds(&self) -> bool {
        self.delivered >= DELIVERED_MIN && self.background.sum() <= HEAD_BUDGET_BYTES as f64
    }
}

struct World {
    plan: Plan,
    habits: GossipHabits,
    costs: Costs,
    prng: Prng,
    network: Network,
    mesh: Mesh,
    now: u64,
    slots: Vec<Vec<Event>>,
    heads: Vec<Told>,
    /// Each peer's message cache: heads, with the heartbeat in which they arrived.
    kept: Vec<Vec<(u32, u64)>>,
    beats: Vec<u64>,
    sent: Background,
    /// Heads announced during the traffic measurement.
    counted: u32,
}

/// Runs the model.
pub(super) fn measure(plan: Plan, habits: GossipHabits, costs: &Costs) -> Row {
    let mut prng = Prng::new(plan.seed ^ u64::from(plan.clusters) << 32);
    let network = Network::new(plan.clusters, plan.connections, &mut prng);
    let peers = network.peers();
    let mut world = World {
        plan,
        habits,
        costs: costs.clone(),
        mesh: Mesh::new(peers, habits),
        now: 0,
        slots: vec![Vec::new(); SLOTS],
        heads: Vec::new(),
        kept: vec![Vec::new(); peers as usize],
        beats: vec![0; peers as usize],
        sent: Background::default(),
        counted: 0,
        prng,
        network,
    };
    world.run()
}

impl World {
    fn run(&mut self) -> Row {
        let (peers, partners) = (self.network.peers(), self.beat_until(COUNTED_FROM_MS));
        self.sent = Background::default();
        self.counted = 0;
        self.beat_until(CRASH_MS);
        let sent = self.sent;
        let seconds = (CRASH_MS - COUNTED_FROM_MS) as f64 / 1e3;
        let of_each = |bytes: f64| bytes / f64::from(peers) / seconds;
        let background = Background {
            heads: of_each(sent.heads),
            hints: of_each(sent.hints),
            hints_to_quarter: of_each(sent.hints_to_quarter),
            asked: of_each(sent.asked),
        };
        let of_one_head =
            (sent.heads + sent.hints) / f64::from(peers) / f64::from(self.counted.max(1));
        self.crash();
        self.beat_until(CRASH_MS + CHANGES_MS + IN_TIME_MS);
        let told: Vec<&Told> = self.heads.iter().filter(|told| self.is_judged(told)).collect();
        let of_all = |count: fn(&Told) -> u32| {
            let all: u64 = told.iter().map(|told| u64::from(self.others(told.cluster))).sum();
            told.iter().map(|told| u64::from(count(told))).sum::<u64>() as f64 / all.max(1) as f64
        };
        Row {
            peers,
            connections: self.network.connections(),
            partners,
            heads: u32::try_from(told.len()).unwrap_or(u32::MAX),
            delivered: of_all(|told| told.in_time),
            in_a_second: of_all(|told| told.in_a_second),
            background,
            of_one_head,
        }
    }

    /// Returns whether a head was announced after the crash and its deadline has passed.
    fn is_judged(&self, told: &Told) -> bool {
        (CRASH_MS..=self.now - IN_TIME_MS).contains(&told.at)
    }

    /// Returns the number of live peers outside a cluster.
    fn others(&self, cluster: u32) -> u32 {
        let members = cluster * MEMBERS..(cluster + 1) * MEMBERS;
        let own = members.filter(|peer| !self.network.is_dead(*peer)).count();
        self.network.count_living() - u32::try_from(own).unwrap_or(0)
    }

    /// Advances time to `end`. Returns the mean mesh size.
    fn beat_until(&mut self, end: u64) -> f64 {
        let beat = millis(self.habits.beat);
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
            (from..until).for_each(|peer| self.beat(peer as Peer));
            let since = self.now % period;
            let due = clusters * since / period..clusters * (since + 1) / period;
            due.for_each(|cluster| self.tell(cluster as u32));
            let has_crashed = self.now >= CRASH_MS && self.now < CRASH_MS + CHANGES_MS;
            if has_crashed && self.now.is_multiple_of(1_000) {
                let cluster = draw(self.plan.clusters, &mut self.prng);
                self.tell(cluster);
            }
            self.now += 1;
        }
        self.mesh.degree()
    }

    fn crash(&mut self) {
        self.network.crash(CRASHED_PERCENT, self.now, &mut self.prng);
        for head in 0..self.heads.len() {
            let living = (0..self.network.peers()).filter(|peer| !self.network.is_dead(*peer));
            let told = &self.heads[head];
            let (mut unseen, mut unknown) = (0, 0);
            for peer in living {
                let state = told.states[peer as usize];
                unseen += u32::from(state & SEEN == 0);
                unknown += u32::from(state & KNOWN == 0 && peer / MEMBERS != told.cluster);
            }
            (self.heads[head].unseen, self.heads[head].unknown) = (unseen, unknown);
        }
    }

    /// Announces a new head of a cluster, if it has a quorum.
    fn tell(&mut self, cluster: u32) {
        let Some(speaker) = self.network.speaker(cluster) else { return };
        let head = u32::try_from(self.heads.len()).unwrap_or(u32::MAX);
        let others = self.others(cluster);
        self.heads.push(Told {
            at: self.now,
            cluster,
            states: vec![0; self.network.peers() as usize],
            unseen: self.network.count_living(),
            unknown: others,
            in_time: 0,
            in_a_second: 0,
        });
        self.counted += 1;
        self.see(head, speaker);
        self.kept[speaker as usize].push((head, self.beats[speaker as usize]));
        let whom: Vec<Peer> = if self.habits.tells_all {
            self.network.neighbours(speaker, self.now).collect()
        } else {
            self.mesh.partners(speaker).to_vec()
        };
        whom.into_iter().for_each(|to| self.send(Kind::Head, head, speaker, to));
    }

    /// Counts a message and schedules its delivery, unless it is lost.
    fn send(&mut self, kind: Kind, head: u32, from: Peer, to: Peer) {
        match kind {
            Kind::Head => self.sent.heads += self.costs.head,
            Kind::Want => self.sent.hints += self.costs.hint(1),
            // The sender counts an `IHAVE`, because one message lists several heads.
            Kind::Have | Kind::GiveUp => {}
        }
        if !self.network.is_dead(to) && !self.prng.chance(1, LOST_OF) {
            let delay = self.network.delay_ms(from, to);
            self.later(delay, Event { kind, head, from, to });
        }
    }

    fn later(&mut self, delay: u64, event: Event) {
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
            Kind::Have if state & (SEEN | ASKED_FOR) == 0 => {
                self.heads[head as usize].states[to as usize] |= ASKED_FOR;
                self.send(Kind::Want, head, to, from);
                let patience = millis(self.habits.patience);
                self.later(patience, Event { kind: Kind::GiveUp, head, from: to, to });
            }
            Kind::Want => self.send(Kind::Head, head, to, from),
            Kind::GiveUp => self.heads[head as usize].states[to as usize] &= !ASKED_FOR,
            Kind::Head | Kind::Have => {}
        }
    }

    /// Handles a peer's first receipt of a head by gossip. The peer forwards it unless a poll
    /// already brought it.
    fn on_head(&mut self, head: u32, from: Peer, at: Peer) {
        let told = &self.heads[head as usize];
        let is_news = told.states[at as usize] & KNOWN == 0;
        let is_own = told.cluster == at / MEMBERS;
        self.see(head, at);
        if !is_news {
            return;
        }
        if !is_own {
            self.know(head, at);
        }
        self.mesh.was_first(at, from, self.now);
        self.kept[at as usize].push((head, self.beats[at as usize]));
        for place in 0..self.mesh.partners(at).len() {
            let to = self.mesh.partners(at)[place];
            if to != from {
                self.send(Kind::Head, head, at, to);
            }
        }
    }

    fn see(&mut self, head: u32, at: Peer) {
        let told = &mut self.heads[head as usize];
        told.states[at as usize] |= SEEN;
        told.unseen -= 1;
    }

    /// Records that a peer of another cluster has learned a head.
    fn know(&mut self, head: u32, at: Peer) {
        let told = &mut self.heads[head as usize];
        told.states[at as usize] |= KNOWN;
        told.unknown -= 1;
        told.in_time += u32::from(self.now <= told.at + IN_TIME_MS);
        told.in_a_second += u32::from(self.now <= told.at + 1_000);
    }

    /// Runs a peer's heartbeat: maintains its mesh, sends `IHAVE` messages and periodically polls
    /// another peer.
    fn beat(&mut self, at: Peer) {
        if self.network.is_dead(at) {
            return;
        }
        let beats = self.mesh.beat(at, &self.network, self.now, &mut self.prng);
        self.beats[at as usize] = beats;
        self.say_what_is_there(at, beats);
        if (beats + u64::from(at)).is_multiple_of(CATALOG_ASK_PAUSE.as_secs()) {
            self.ask(at);
        }
    }

    fn say_what_is_there(&mut self, at: Peer, beats: u64) {
        let habits = self.habits;
        let kept = &mut self.kept[at as usize];
        if kept.is_empty() {
            return;
        }
        kept.retain(|(_, since)| since + habits.kept_beats as u64 >= beats);
        let is_told = |since: u64| since + habits.told_beats as u64 >= beats;
        let told: Vec<u32> =
            kept.iter().filter(|(_, since)| is_told(*since)).map(|(head, _)| *head).collect();
        if told.is_empty() {
            return;
        }
        let others = self.network.count_neighbours(at).saturating_sub(self.mesh.partners(at).len());
        let whom = habits.told.max((habits.told_share * others as f64) as usize).min(others);
        let hint = self.costs.hint(told.len());
        self.sent.hints += whom as f64 * hint;
        self.sent.hints_to_quarter += (others / 4).max(whom) as f64 * hint;
        // Skip heads that every peer has, since they trigger no request.
        let open = |head: &u32| self.heads[*head as usize].unseen > 0;
        let open: Vec<u32> = told.into_iter().filter(open).collect();
        if open.is_empty() {
            return;
        }
        for _ in 0..whom {
            let to = self.network.draw_neighbour(at, self.now, &mut self.prng);
            let Some(to) = to.filter(|to| !self.mesh.partners(at).contains(to)) else { continue };
            open.iter().for_each(|head| self.send(Kind::Have, *head, at, to));
        }
    }

    /// Polls a random peer of another cluster for missing heads.
    fn ask(&mut self, at: Peer) {
        let whom = draw(self.network.peers(), &mut self.prng);
        if whom / MEMBERS == at / MEMBERS || self.network.is_dead(whom) {
            return;
        }
        let mut differ = 0;
        for head in 0..self.heads.len() {
            let told = &self.heads[head];
            let knows = |peer: Peer| {
                told.states[peer as usize] & KNOWN != 0 || told.cluster == peer / MEMBERS
            };
            if told.unknown > 0 && knows(whom) && !knows(at) {
                self.know(head as u32, at);
                differ += 1;
            }
        }
        self.sent.asked += self.costs.asked(differ);
    }
}

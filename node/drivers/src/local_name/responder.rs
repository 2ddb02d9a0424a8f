//! Elects the member that answers for one name on one link. It has no I/O or clock.
//!
//! Every member schedules a multicast answer to every query. The owner's is due first, and cancels
//! those of the standbys. A standby whose answer falls due becomes the owner, so failover needs no
//! heartbeats. For the same reason, the owner multicasts even if the client asked for unicast or
//! already knows the answer.
//!
//! Members defend the name against other clusters, but always yield it to an ordinary host. The host
//! may only have been rebooting, and would rename itself if the cluster objected.

use std::mem::discriminant;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::time::Duration;

use hickory_proto::op::Message;
use protocol_base::{Instant, Prng};

use super::packet::{Candidate, GROUP, HostRecords, Lookup, NameEvent};
use super::rank::Rank;

/// The number of unanswered probes after which a name is free (RFC 6762, section 8.1).
const PROBES: u8 = 3;

/// The time between probes, and the least time between multicasts that settle ownership.
pub(super) const PROBE_INTERVAL: Duration = Duration::from_millis(250);

/// The least time between multicast answers to clients (RFC 6762, section 6).
const ANSWER_INTERVAL: Duration = Duration::from_secs(1);

/// The delay of a new owner's second announcement. A cache flush spares records under a second old.
const REPEAT_DELAY: Duration = Duration::from_millis(1_100);

/// A standby waits this long for the owner, plus a step for each point that its score lacks. Even
/// the lowest score must answer before another cluster finishes probing.
const TAKEOVER_DELAY_MS: u64 = 200;
const TAKEOVER_STEP_MS: u64 = 30;

/// How long a rival must be silent before this peer checks whether it still has the name.
const RECHECK_DELAY: Duration = Duration::from_secs(20);

/// Several checks are spread out, so that packet loss or a restart does not cost a rival its name.
const RECHECKS: u8 = 8;
const RECHECK_INTERVAL: Duration = Duration::from_secs(3);

/// The most unicast replies between two multicasts, and the most that await a takeover.
pub(super) const UNICAST_REPLIES_MAX: usize = 64;

/// A machine outside the cluster that has the name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Rival {
    Host(Ipv4Addr),
    Cluster(Ipv4Addr),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum NameRole {
    Probing { probes_sent: u8 },
    Owner,
    Standby { owner_score: u8 },
    Blocked { rival: Rival, checks_sent: u8 },
}

#[derive(Debug)]
pub(super) struct Datagram {
    pub(super) destination: SocketAddrV4,
    pub(super) message: Message,
}

#[derive(Debug)]
pub(super) struct Responder {
    records: HostRecords,
    role: NameRole,
    prng: Prng,
    /// When this peer next multicasts. Its role decides what it sends.
    deadline: Option<Instant>,
    /// When any member last announced the name.
    announced_at: Instant,
    /// Until this time, each announcement schedules another.
    repeat_until: Instant,
    /// Lookups that get a unicast reply if this peer is or becomes the owner.
    lookups: Vec<Lookup>,
    /// The number of lookups queued since `announced_at`.
    lookups_accepted: usize,
}

impl Responder {
    pub(super) fn new(records: HostRecords, mut prng: Prng, now: Instant) -> Self {
        let first_probe = now.after(prng.about(PROBE_INTERVAL / 2));
        Self {
            records,
            role: NameRole::Probing { probes_sent: 0 },
            prng,
            deadline: Some(first_probe),
            announced_at: now,
            repeat_until: now,
            lookups: Vec::new(),
            lookups_accepted: 0,
        }
    }

    pub(super) fn role(&self) -> NameRole {
        self.role
    }

    pub(super) fn next_deadline(&self) -> Option<Instant> {
        self.deadline
    }

    /// Returns whether this peer's cluster has the name.
    pub(super) fn is_held(&self) -> bool {
        matches!(self.role, NameRole::Owner | NameRole::Standby { .. })
    }

    pub(super) fn set_rank(&mut self, rank: Rank, now: Instant) {
        let score = rank.score();
        let previous = std::mem::replace(&mut self.records.candidate.score, score);
        let is_outranked =
            matches!(self.role, NameRole::Standby { owner_score } if owner_score >= score);
        if score != previous && !is_outranked {
            self.contend(now);
        }
    }

    pub(super) fn receive(&mut self, packet: &[u8], source: SocketAddrV4, now: Instant) {
        let Some(event) = self.records.name.interpret(packet, source) else { return };
        match event {
            NameEvent::Lookup(lookup) => self.on_lookup(lookup, now),
            NameEvent::HostClaim => self.yield_to(Rival::Host(*source.ip()), now),
            NameEvent::Probe(sender) => self.on_probe(&sender, *source.ip(), now),
            NameEvent::Announcement(sender) if self.is_member(&sender) => {
                self.on_member_announcement(&sender, now);
            }
            // Two clusters can both hold the name after their networks are joined.
            NameEvent::Announcement(sender) if self.is_held() && self.wins_tie(&sender) => {
                self.contend(now);
            }
            NameEvent::Announcement(_) => self.yield_to(Rival::Cluster(*source.ip()), now),
            NameEvent::Goodbye(sender) if self.is_member(&sender) => self.contend(now),
            NameEvent::Goodbye(_) => {}
        }
    }

    /// Returns the packets to send. Call it after each input, and at the deadline.
    pub(super) fn poll(&mut self, now: Instant) -> Vec<Datagram> {
        let mut datagrams = Vec::new();
        if self.deadline.is_some_and(|deadline| deadline <= now) {
            datagrams.push(Datagram { destination: GROUP, message: self.on_deadline(now) });
        }
        if self.role == NameRole::Owner {
            for lookup in self.lookups.drain(..) {
                let message = self.records.unicast_reply(&lookup);
                datagrams.push(Datagram { destination: lookup.source, message });
            }
        }
        datagrams
    }

    /// Returns the packet with which an owner hands the name to a standby.
    pub(super) fn stop(self) -> Option<Datagram> {
        (self.role == NameRole::Owner)
            .then(|| Datagram { destination: GROUP, message: self.records.goodbye() })
    }

    fn on_deadline(&mut self, now: Instant) -> Message {
        match self.role {
            NameRole::Blocked { rival, checks_sent } => {
                self.role = match checks_sent + 1 {
                    RECHECKS => NameRole::Probing { probes_sent: 0 },
                    checks_sent => NameRole::Blocked { rival, checks_sent },
                };
                self.deadline = Some(now.after(RECHECK_INTERVAL));
                self.records.name.query()
            }
            NameRole::Probing { probes_sent } if probes_sent < PROBES => {
                self.role = NameRole::Probing { probes_sent: probes_sent + 1 };
                self.deadline = Some(now.after(PROBE_INTERVAL));
                self.records.probe()
            }
            NameRole::Probing { .. } | NameRole::Standby { .. } => {
                self.role = NameRole::Owner;
                self.repeat_until = now.after(REPEAT_DELAY);
                self.announce(now)
            }
            NameRole::Owner => self.announce(now),
        }
    }

    fn announce(&mut self, now: Instant) -> Message {
        self.announced_at = now;
        self.lookups_accepted = 0;
        self.deadline = (now < self.repeat_until).then_some(now.after(REPEAT_DELAY));
        self.records.announcement()
    }

    fn on_lookup(&mut self, lookup: Lookup, now: Instant) {
        if self.is_held() && lookup.wants_unicast() && self.lookups_accepted < UNICAST_REPLIES_MAX {
            self.lookups_accepted += 1;
            self.lookups.push(lookup);
        }
        self.schedule_announcement(ANSWER_INTERVAL, now);
    }

    fn on_probe(&mut self, sender: &Candidate, source: Ipv4Addr, now: Instant) {
        let is_blocked = matches!(self.role, NameRole::Blocked { .. });
        if self.is_held() {
            self.schedule_announcement(PROBE_INTERVAL, now);
        } else if !self.is_member(sender) && !is_blocked && !self.wins_tie(sender) {
            self.yield_to(Rival::Cluster(source), now);
        }
    }

    fn on_member_announcement(&mut self, sender: &Candidate, now: Instant) {
        let own = &self.records.candidate;
        if sender.peer == own.peer {
            return;
        }
        let has_higher_score = own.score > sender.score;
        // Peer ids decide only between two owners, so a member that returns does not move clients.
        let stays_owner =
            self.role == NameRole::Owner && (own.score, &own.peer) > (sender.score, &sender.peer);
        if !stays_owner {
            if !(has_higher_score && self.is_held()) {
                self.deadline = None;
            }
            self.role = NameRole::Standby { owner_score: sender.score };
            self.announced_at = now;
            self.lookups.clear();
            self.lookups_accepted = 0;
        }
        if stays_owner || has_higher_score {
            self.contend(now);
        }
    }

    fn yield_to(&mut self, rival: Rival, now: Instant) {
        // A rival may answer from several addresses. Keeping the first keeps the status stable.
        let rival = match self.role {
            NameRole::Blocked { rival: known, .. }
                if discriminant(&known) == discriminant(&rival) =>
            {
                known
            }
            NameRole::Blocked { .. }
            | NameRole::Probing { .. }
            | NameRole::Standby { .. }
            | NameRole::Owner => rival,
        };
        self.role = NameRole::Blocked { rival, checks_sent: 0 };
        // With jitter, the answer to one member's check postpones those of the others.
        self.deadline = Some(now.after(RECHECK_DELAY + self.prng.about(ANSWER_INTERVAL)));
        self.lookups.clear();
    }

    /// Schedules a prompt, repeated announcement, which replaces what clients have cached.
    fn contend(&mut self, now: Instant) {
        self.repeat_until = now.after(REPEAT_DELAY);
        self.schedule_announcement(PROBE_INTERVAL, now);
    }

    /// Schedules an announcement at least `interval` after the last, if the cluster has the name.
    fn schedule_announcement(&mut self, interval: Duration, now: Instant) {
        let delay_ms = match self.role {
            NameRole::Probing { .. } | NameRole::Blocked { .. } => return,
            NameRole::Owner => 0,
            NameRole::Standby { .. } => {
                let steps = u64::from(Rank::SCORE_MAX - self.records.candidate.score);
                TAKEOVER_DELAY_MS + steps * TAKEOVER_STEP_MS + self.prng.below(TAKEOVER_STEP_MS)
            }
        };
        let due = now.max(self.announced_at.after(interval)).after(Duration::from_millis(delay_ms));
        self.deadline = Some(self.deadline.map_or(due, |deadline| deadline.min(due)));
    }

    fn is_member(&self, sender: &Candidate) -> bool {
        sender.cluster == self.records.candidate.cluster
    }

    /// Decides between two clusters whose claims are equally strong.
    fn wins_tie(&self, sender: &Candidate) -> bool {
        self.records.candidate.cluster > sender.cluster
    }
}

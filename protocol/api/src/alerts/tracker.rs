//! Decides when a problem has begun or ended, and when this peer sends a message about it.

use std::collections::BTreeMap;
use std::time::Duration;

use protocol_base::Instant;

use super::ledger::{Incident, Ledger, Stage};
use super::message::{Message, details, machine_name, plain};
use crate::doctor::{self, Concern, Finding, Severity, Snapshot, Topic};
use crate::{DiskState, FollowInfo, FollowState, PeerStatus, Status};

/// The pause between two calls of [`Tracker::observe`].
pub const CHECK_INTERVAL: Duration = Duration::from_secs(10);
/// The most time that one observation stands for. A peer that was paused saw nothing meanwhile.
const STEP_MAX: Duration = Duration::from_secs(40);
/// How long a machine may take to restart.
const REBOOT_TIME: Duration = Duration::from_mins(5);
/// How long a problem must be absent to be over. Each relapse multiplies this by four.
const RECOVERY_TIME: Duration = Duration::from_mins(1);
const RELAPSES_MAX: u32 = 4;
const RELAPSE_WINDOW_MS: u64 = 24 * 3_600_000;
/// How long each peer has for a delivery before the next one tries too.
const TURN: Duration = Duration::from_secs(30);
const RETRY_PAUSE_MAX: Duration = Duration::from_mins(5);
const HEARTBEAT_INTERVAL: Duration = Duration::from_mins(1);

/// One peer's state of alerting.
#[derive(Debug, Default)]
pub struct Tracker {
    ledger: Ledger,
    /// For each problem without an open incident: the time it was present, less the time it was absent.
    suspected: BTreeMap<Topic, Duration>,
    /// For each open incident: its sightings, and for how long it has been absent since.
    absent: BTreeMap<Topic, (u64, Duration)>,
    deliveries: BTreeMap<u64, Delivery>,
    now: Option<Instant>,
    has_had_quorum: bool,
}

/// The attempts to reach one receiver.
#[derive(Debug, Default)]
struct Delivery {
    /// The time since this peer had nothing to send, or since its last attempt.
    waited: Duration,
    /// The pause after the last failure, and its reason.
    failure: Option<(Duration, String)>,
}

impl Tracker {
    /// Resumes from the result of [`Self::saved_ledger`].
    pub fn restore(saved: &str) -> Self {
        let mut tracker = Self::default();
        tracker.ledger.merge(saved);
        tracker
    }

    /// Returns the ledger for the other members.
    pub fn shared_ledger(&self) -> String {
        self.ledger.encode()
    }

    /// Returns the ledger for the disk, which does not change while a problem merely continues.
    pub fn saved_ledger(&self) -> String {
        let mut ledger = self.ledger.clone();
        ledger.0.values_mut().for_each(|incident| incident.sightings = 0);
        ledger.encode()
    }

    /// Returns why deliveries fail, by receiver.
    pub fn problems(&self) -> BTreeMap<String, String> {
        let deliveries = self.deliveries.iter();
        deliveries.filter_map(|(id, it)| Some((id.to_string(), it.failure.clone()?.1))).collect()
    }

    /// Runs the checks, and returns what to send now, by receiver. Pass each result to
    /// [`Self::record`] before the next call. `follows` is `None` if they could not be read.
    pub fn observe(
        &mut self,
        now: Instant,
        snapshot: &Snapshot,
        follows: Option<&[FollowInfo]>,
        receivers: &[u64],
        heartbeats: &[u64],
    ) -> BTreeMap<u64, Message> {
        let status = &snapshot.status;
        let step = now.since(self.now.replace(now).unwrap_or(now)).min(STEP_MAX);
        self.has_had_quorum |= status.health.quorum;
        let mut earlier_peers = 0;
        for (peer, details) in &status.peer_details {
            if let Some(ledger) = &details.alert_ledger {
                self.ledger.merge(ledger);
                earlier_peers += u32::from(*peer < status.peer_id);
            }
        }

        let mut findings = doctor::check_cluster(snapshot);
        findings.extend(doctor::check_follows(follows.unwrap_or_default()));
        let present = worst_by_topic(&findings, status);
        for (topic, finding) in &present {
            self.note_present(topic, finding, status, step, receivers);
        }
        self.note_absent(step, |topic| {
            !present.contains_key(topic) && is_observable(topic, status, follows)
        });
        self.ledger.trim(receivers);

        let mut due = BTreeMap::new();
        let mut deliveries = std::mem::take(&mut self.deliveries);
        for id in receivers.iter().chain(heartbeats) {
            let (message, wait) = if heartbeats.contains(id) {
                (sends_heartbeat(*id, status).then(Message::default), HEARTBEAT_INTERVAL)
            } else {
                (self.undelivered(*id, status), TURN * earlier_peers + step)
            };
            let Some(message) = message else { continue };
            let mut delivery = deliveries.remove(id).unwrap_or_default();
            delivery.waited += step;
            if delivery.waited >= delivery.failure.as_ref().map_or(wait, |(pause, _)| *pause) {
                due.insert(*id, message);
            }
            self.deliveries.insert(*id, delivery);
        }
        due
    }

    /// Records the result of sending a message.
    pub fn record(&mut self, receiver: u64, message: &Message, result: Result<(), String>) {
        let previous = self.deliveries.remove(&receiver).and_then(|delivery| delivery.failure);
        if let Err(reason) = result {
            let pause =
                previous.map_or(CHECK_INTERVAL, |(pause, _)| RETRY_PAUSE_MAX.min(pause * 2));
            let failure = Some((pause, plain(&reason)));
            self.deliveries.insert(receiver, Delivery { waited: Duration::ZERO, failure });
            return;
        }
        for topic in &message.topics {
            if let Some(incident) = self.ledger.0.get_mut(topic) {
                incident.delivered.insert(receiver, incident.stage);
            }
        }
    }

    /// Returns how long a problem must last to be reported.
    fn delay(&self, concern: Concern, status: &Status) -> Duration {
        match concern {
            Concern::LostFiles => Duration::from_secs(30),
            // Otherwise a reboot can explain it: of all machines, or of one of two.
            Concern::Quorum if self.has_had_quorum && status.health.voters > 2 => {
                Duration::from_secs(90)
            }
            Concern::Quorum
            | Concern::Machine
            | Concern::Disk
            | Concern::Space
            | Concern::Certificate => REBOOT_TIME,
            Concern::Follow => Duration::from_hours(1),
        }
    }

    fn note_present(
        &mut self,
        topic: &Topic,
        finding: &Finding,
        status: &Status,
        step: Duration,
        receivers: &[u64],
    ) {
        let previous = self.ledger.0.get(topic);
        let is_outgrown =
            previous.is_some_and(|it| it.stage != Stage::Over && it.is_outgrown(topic, status));
        if is_outgrown || previous.is_none_or(|incident| incident.stage == Stage::Over) {
            let delay = self.delay(topic.concern, status);
            let lasted = self.suspected.entry(topic.clone()).or_default();
            *lasted += step;
            if *lasted < delay && !is_outgrown {
                return;
            }
            let since_ms = status.time_ms.saturating_sub(delay.as_secs() * 1000);
            let recent = previous.filter(|it| it.since_ms.abs_diff(since_ms) < RELAPSE_WINDOW_MS);
            let incident = Incident {
                episode: previous.map_or(1, |it| it.episode.saturating_add(1)),
                relapses: recent
                    .map_or(0, |it| it.relapses.saturating_add(u32::from(!is_outgrown))),
                since_ms,
                lost_files: status.health.lost_objects,
                machine: machine_name(status, topic.peer.as_deref()),
                ..Incident::default()
            };
            self.ledger.0.insert(topic.clone(), incident);
        }
        let incident = self.ledger.0.entry(topic.clone()).or_default();
        incident.sightings = incident.sightings.saturating_add(1);
        let stage =
            if finding.severity == Severity::Failure { Stage::Failure } else { Stage::Warning };
        if stage > incident.stage {
            incident.stage = stage;
            incident.details = details(topic, finding, status);
        }
        for id in receivers {
            incident.delivered.entry(*id).or_default();
        }
    }

    fn note_absent(&mut self, step: Duration, is_absent: impl Fn(&Topic) -> bool) {
        self.suspected.retain(|topic, lasted| {
            if is_absent(topic) {
                *lasted = lasted.saturating_sub(step);
            }
            !lasted.is_zero()
        });
        let before = std::mem::take(&mut self.absent);
        for (topic, incident) in self.ledger.0.iter_mut().filter(|(_, it)| it.stage != Stage::Over)
        {
            self.suspected.remove(topic);
            if !is_absent(topic) {
                continue;
            }
            let unseen =
                before.get(topic).filter(|(sightings, _)| *sightings == incident.sightings);
            let absent = unseen.map_or(Duration::ZERO, |(_, absent)| *absent + step);
            if absent >= RECOVERY_TIME * 4_u32.pow(incident.relapses.min(RELAPSES_MAX)) {
                incident.stage = Stage::Over;
            } else {
                self.absent.insert(topic.clone(), (incident.sightings, absent));
            }
        }
    }

    /// Leaves out a problem that seems to have ended. The message that it is over then describes it.
    fn undelivered(&self, receiver: u64, status: &Status) -> Option<Message> {
        let news = self.ledger.0.iter().filter(|(topic, incident)| {
            incident.delivered.get(&receiver).is_some_and(|stage| *stage < incident.stage)
                && !self.absent.contains_key(topic)
        });
        Message::about(news.collect(), receiver, status)
    }
}

/// Returns whether this peer has a quorum, and no earlier peer reaches the receiver.
fn sends_heartbeat(receiver: u64, status: &Status) -> bool {
    let id = receiver.to_string();
    let mut earlier = status.peer_details.iter().filter(|(peer, _)| **peer < status.peer_id);
    status.health.quorum
        && earlier.all(|(_, it)| it.alert_ledger.is_none() || it.alert_problems.contains_key(&id))
}

fn worst_by_topic<'a>(
    findings: &'a [Finding],
    status: &Status,
) -> BTreeMap<&'a Topic, &'a Finding> {
    // A peer without a quorum may itself be cut off, so it cannot judge the others.
    let is_reliable = |topic: &&Topic| {
        status.health.quorum
            || matches!(topic.concern, Concern::Quorum | Concern::Disk | Concern::LostFiles)
    };
    let mut worst = BTreeMap::new();
    for finding in findings {
        for topic in finding.topics.iter().filter(is_reliable) {
            let entry = worst.entry(topic).or_insert(finding);
            if finding.severity > entry.severity {
                *entry = finding;
            }
        }
    }
    worst
}

/// Returns whether the checks had the data to find a problem. Missing data never ends one.
fn is_observable(topic: &Topic, status: &Status, follows: Option<&[FollowInfo]>) -> bool {
    let is_involved = |member: &&PeerStatus| match &topic.peer {
        Some(id) => *id == member.peer.peer_id,
        // Every peer reports the shared certificates.
        None if topic.concern == Concern::Certificate => member.reachable,
        // An offline peer may be the full one, or the only one that knows of a loss.
        None => !member.peer.drained,
    };
    let has_reported = |member: &PeerStatus| {
        let stats = member.stats.as_ref();
        stats.is_some_and(|stats| stats.disks.iter().all(|disk| disk.state != DiskState::Unknown))
    };
    let is_checking = |it: &FollowInfo| it.to == topic.item && it.state == FollowState::Checking;
    status.health.quorum
        && match topic.concern {
            Concern::Quorum | Concern::Machine => true,
            Concern::Follow => follows.is_some_and(|follows| !follows.iter().any(is_checking)),
            Concern::LostFiles | Concern::Disk | Concern::Space | Concern::Certificate => {
                status.peers.iter().filter(is_involved).all(has_reported)
            }
        }
}

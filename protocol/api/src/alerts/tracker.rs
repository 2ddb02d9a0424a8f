//! Decides when a problem has begun or ended, and when this peer sends a message about it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use protocol_base::Instant;
use serde_json::json;

use super::ledger::{Incident, Ledger, Stage, delivery_id, split_id};
use super::message::{Message, details, machine_name, plain};
use crate::doctor::{Alerts, Concern, Finding, REBOOT_TIME, Receivers, Severity, Topic};
use crate::{DiskState, PeerStatus, Status};

/// The pause between two calls of [`Tracker::observe`].
pub const CHECK_INTERVAL: Duration = Duration::from_secs(10);
/// The most time that one observation stands for. A peer that was paused saw nothing meanwhile.
const STEP_MAX: Duration = Duration::from_secs(40);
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
    /// Why this peer's last message or test failed, by receiver. Only a success ends an entry.
    failures: BTreeMap<u64, String>,
    now: Option<Instant>,
    has_had_quorum: bool,
}

/// The attempts to reach one receiver, or one recipient who missed a message.
#[derive(Debug, Default)]
struct Delivery {
    /// The time since this peer had nothing to send, or since its last attempt.
    waited: Duration,
    /// The pause after the last failure.
    pause: Option<Duration>,
    /// The id of the message that the server has refused for good. Other peers still try it once.
    refused: Option<String>,
}

/// The result of one attempt to reach a receiver.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Sent {
    Accepted,
    /// Some recipients got the message, so it is repeated only to those with these indexes.
    Partly(String, Vec<usize>),
    Failed(String),
    /// A mail server has given a permanent error, after which a client must not repeat the message.
    Refused(String),
}

impl Tracker {
    /// Resumes from the result of [`Self::saved`].
    pub fn restore([ledger, failures]: &[String; 2]) -> Self {
        let failures = serde_json::from_str(failures).unwrap_or_default();
        let mut tracker = Self { failures, ..Self::default() };
        tracker.ledger.merge(ledger);
        tracker
    }

    /// Returns the ledger for the other members.
    pub fn shared_ledger(&self) -> String {
        self.ledger.encode()
    }

    /// Returns the ledger and the failures for the disk. Neither changes while a problem merely continues.
    pub fn saved(&self) -> [String; 2] {
        let mut ledger = self.ledger.clone();
        ledger.0.values_mut().for_each(|incident| incident.sightings = 0);
        [ledger.encode(), json!(self.failures).to_string()]
    }

    /// Returns why the last attempt failed, by receiver.
    pub fn problems(&self) -> BTreeMap<String, String> {
        self.failures.iter().map(|(id, reason)| (id.to_string(), reason.clone())).collect()
    }

    /// Returns when an open incident began, in Unix milliseconds.
    pub fn since_ms(&self, topic: &Topic) -> Option<u64> {
        self.ledger.0.get(topic).filter(|it| it.stage != Stage::Over).map(|it| it.since_ms)
    }

    /// Takes the findings of a status, and returns what to send now, by receiver. A message stays
    /// due until [`Self::record`] has its result.
    pub fn observe(
        &mut self,
        now: Instant,
        status: &Status,
        Receivers { messages: receivers, heartbeats, .. }: &Receivers,
    ) -> BTreeMap<u64, Message> {
        let step = now.since(self.now.replace(now).unwrap_or(now)).min(STEP_MAX);
        self.has_had_quorum |= status.health.quorum;
        let mut earlier_peers = 0;
        for (peer, details) in &status.peer_details {
            if let Some(ledger) = &details.alert_ledger {
                self.ledger.merge(ledger);
                earlier_peers += u32::from(*peer < status.peer_id);
            }
        }

        let findings = status.findings.as_deref().unwrap_or_default();
        let present = worst_by_topic(findings, status);
        for (topic, finding) in &present {
            self.note_present(topic, finding, status, step, receivers);
        }
        self.note_absent(step, |topic| {
            !present.contains_key(topic) && is_observable(topic, status, findings)
        });
        self.ledger.trim(receivers);
        self.failures.retain(|id, _| receivers.contains(id) || heartbeats.contains(id));

        let mut due = BTreeMap::new();
        let mut deliveries = std::mem::take(&mut self.deliveries);
        let known = self.ledger.0.values().flat_map(|incident| incident.delivered.keys());
        // A receiver sorts before its recipients, and gets one message at a time.
        for id in receivers.iter().chain(heartbeats).chain(known).collect::<BTreeSet<_>>() {
            let (message, wait) = if heartbeats.contains(id) {
                (self.sends_heartbeat(*id, status).then(Message::default), HEARTBEAT_INTERVAL)
            } else {
                (self.undelivered(*id, status), TURN * earlier_peers + step)
            };
            let Some(message) = message else { continue };
            let mut delivery = deliveries.remove(id).unwrap_or_default();
            delivery.waited += step;
            let is_withheld = heartbeats.contains(id) && self.has_unheard_news();
            let is_refused = delivery.refused.is_some() && delivery.refused == message.id;
            if delivery.waited >= delivery.pause.unwrap_or(wait) && !is_withheld && !is_refused {
                due.entry(split_id(*id).0).or_insert(message);
            }
            self.deliveries.insert(*id, delivery);
        }
        due
    }

    /// Records the result of sending a message or a test.
    pub fn record(&mut self, receiver: u64, message: &Message, result: &Sent) {
        let id = delivery_id(receiver, message.recipient);
        let previous = self.deliveries.remove(&id).and_then(|delivery| delivery.pause);
        let is_retry = message.recipient.is_some();
        match result {
            // Another recipient is still waiting.
            Sent::Accepted
                if is_retry && self.deliveries.keys().any(|it| split_id(*it).0 == receiver) => {}
            Sent::Accepted => _ = self.failures.remove(&receiver),
            // The first failure says how many recipients are affected.
            Sent::Failed(_) | Sent::Refused(_)
                if is_retry && self.failures.contains_key(&receiver) => {}
            Sent::Partly(reason, _) | Sent::Failed(reason) | Sent::Refused(reason) => {
                self.failures.insert(receiver, plain(reason));
            }
        }
        if matches!(result, Sent::Failed(_) | Sent::Refused(_)) {
            let pause = previous.map_or(CHECK_INTERVAL, |pause| RETRY_PAUSE_MAX.min(pause * 2));
            let refused = message.id.clone().filter(|_| matches!(result, Sent::Refused(_)));
            self.deliveries
                .insert(id, Delivery { waited: Duration::ZERO, pause: Some(pause), refused });
            return;
        }
        let missed = if let Sent::Partly(_, missed) = result { &missed[..] } else { &[] };
        // An incident may have moved on while the server took its time.
        for (topic, episode, stage) in &message.news {
            if let Some(incident) = self.ledger.0.get_mut(topic).filter(|it| it.episode == *episode)
            {
                incident.note_delivery(id, *stage, missed);
            }
        }
    }

    /// Returns how long a problem must last to be reported.
    fn delay(&self, concern: Concern, finding: &Finding, status: &Status) -> Duration {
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
            Concern::Other => match finding.rule().map(|rule| rule.alerts) {
                Some(Alerts::From(_, delay)) => delay,
                Some(Alerts::Never(_)) | None => REBOOT_TIME,
            },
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
            let delay = self.delay(topic.concern, finding, status);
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
    fn undelivered(&self, id: u64, status: &Status) -> Option<Message> {
        let news = self.ledger.0.iter().filter(|(topic, incident)| {
            incident.is_owed_to(id) && !self.absent.contains_key(topic)
        });
        Message::about(news.collect(), id, status)
    }

    /// Returns whether there is news that none of the receivers of messages has accepted.
    fn has_unheard_news(&self) -> bool {
        self.ledger.0.iter().any(|(topic, Incident { delivered, stage, .. })| {
            delivered.values().max().is_some_and(|heard| heard < stage)
                && !self.absent.contains_key(topic)
        })
    }

    /// Returns whether this peer has a quorum, and no earlier peer reaches the receiver. After a
    /// failure it sends anyway, because only a success ends that finding.
    fn sends_heartbeat(&self, receiver: u64, status: &Status) -> bool {
        let id = receiver.to_string();
        let mut earlier = status.peer_details.iter().filter(|(peer, _)| **peer < status.peer_id);
        let is_first =
            earlier.all(|(_, it)| it.alert_ledger.is_none() || it.alert_problems.contains_key(&id));
        status.health.quorum && (is_first || self.failures.contains_key(&receiver))
    }
}

fn worst_by_topic<'a>(findings: &'a [Finding], status: &Status) -> BTreeMap<Topic, &'a Finding> {
    // A peer without a quorum may itself be cut off, so it cannot judge the others.
    let is_reliable = |topic: &Topic| {
        status.health.quorum
            || matches!(topic.concern, Concern::Disk | Concern::LostFiles)
            || (topic.concern == Concern::Quorum && !status.is_from_part_time())
    };
    let mut worst = BTreeMap::new();
    for finding in findings {
        if let Some(topic) = finding.topic().filter(is_reliable) {
            let entry = worst.entry(topic).or_insert(finding);
            if finding.severity > entry.severity {
                *entry = finding;
            }
        }
    }
    worst
}

/// Returns whether the checks had the data to find a problem. Missing data never ends one.
fn is_observable(topic: &Topic, status: &Status, findings: &[Finding]) -> bool {
    let is_involved = |member: &&PeerStatus| match &topic.peer {
        Some(id) => *id == member.peer.peer_id,
        // Every peer reports the shared certificates.
        None if topic.concern == Concern::Certificate => member.reachable,
        // An offline peer may be the full one, or the only one that knows of a loss.
        None => !member.peer.drained,
    };
    let has_reported = |member: &PeerStatus| {
        let stats = member.stats.as_ref();
        let details = status.peer_details.get(&member.peer.peer_id);
        let data_dir = details.and_then(|details| details.data_dir.as_ref());
        // The errors of a disk are not reported while it is out of use.
        let is_hidden = |disk: &crate::DiskStatus| {
            disk.state == DiskState::Unknown
                || (disk.state.is_absent()
                    && topic.source() == Some(("disk-errors", disk.path.as_str())))
        };
        stats.is_some_and(|stats| !stats.disks.iter().chain(data_dir).any(is_hidden))
    };
    let is_unknown = |finding: &Finding| {
        topic.source().is_some_and(|(check, subject)| {
            (finding.severity, &*finding.check) == (Severity::Unknown, check)
                && (finding.subject.is_empty() || finding.subject == subject)
                && (finding.peer_id.is_none() || finding.peer_id == topic.peer)
        })
    };
    status.health.quorum
        && !findings.iter().any(is_unknown)
        && match topic.concern {
            Concern::Quorum | Concern::Machine | Concern::Follow => true,
            Concern::LostFiles
            | Concern::Disk
            | Concern::Space
            | Concern::Certificate
            | Concern::Other => status.peers.iter().filter(is_involved).all(has_reported),
        }
}

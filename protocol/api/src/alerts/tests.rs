//! Runs the trackers of three peers against one receiver, on simulated time.

use protocol_base::topology::ReplicaCount;
use protocol_base::{Instant, Prng};
use protocol_blocks::transfer::Margin;

use super::ledger::INCIDENTS_MAX;
use super::{Message, Sent, Tracker};
use crate::doctor::tests::{healthy, stats};
use crate::doctor::{self, Concern, Facts, Receivers};
use crate::{
    CertificateStatus, CopyCount, DiskState, DiskStatus, FollowInfo, FollowState, SafetyFacts,
    Status,
};

const RECEIVER: u64 = 7;
const HEARTBEAT: u64 = 8;

#[derive(Default)]
pub(crate) struct World {
    trackers: [Tracker; 3],
    is_off: [bool; 3],
    cannot_send: [bool; 3],
    /// The pairs of peers that cannot reach each other, in ascending order.
    cuts: Vec<(usize, usize)>,
    /// Whether the receiver of messages refuses them, while the heartbeat's works.
    refuses_messages: bool,
    /// Whether the receiver's second recipient refuses messages.
    refuses_second: bool,
    /// Whether the receiver of messages answers each with a permanent error.
    rejects_messages: bool,
    defect: Option<fn(&mut Status)>,
    /// A defect that is applied last, and can also change the facts.
    pub(crate) fault: Option<fn(&mut Status, &mut Facts)>,
    follows: Vec<FollowInfo>,
    now_ms: u64,
    heartbeats: u64,
}

impl World {
    pub(crate) fn status(&self, own: usize) -> Status {
        let mut status = healthy();
        status.time_ms = 1_800_000_000_000 + self.now_ms;
        status.peer_id = status.peers[own].peer.peer_id.clone();
        self.defect.inspect(|defect| defect(&mut status));
        for (other, member) in status.peers.iter_mut().enumerate() {
            if self.is_off[other] || self.cuts.contains(&(own.min(other), own.max(other))) {
                member.reachable = false;
                member.stats = None;
                status.peer_details.remove(&member.peer.peer_id);
            } else {
                let details = status.peer_details.entry(member.peer.peer_id.clone()).or_default();
                details.alert_ledger = Some(self.trackers[other].shared_ledger());
                details.alert_problems = self.trackers[other].problems();
            }
        }
        status.health.quorum = status.peer_details.len() >= 2;
        let margin = Margin::new(2, 0);
        let mut safety = SafetyFacts::new(ReplicaCount::new(3).unwrap());
        safety.counted = Some(CopyCount { margin, target: margin, ..CopyCount::default() });
        safety.is_verified = true;
        let follows = Some(Ok(self.follows.clone()));
        let mut facts = Facts { safety: Some(safety), follows, ..Facts::default() };
        self.fault.inspect(|fault| fault(&mut status, &mut facts));
        doctor::assess(&mut status, &facts);
        status
    }

    pub(crate) fn run(&mut self, minutes: u64) -> Vec<Message> {
        let mut inbox = Vec::new();
        for own in (0..minutes * 6).flat_map(|_| [2, 0, 1]) {
            self.now_ms += 3334;
            if self.is_off[own] {
                self.trackers[own] = Tracker::restore(&self.trackers[own].saved());
                continue;
            }
            let status = self.status(own);
            let tracker = &mut self.trackers[own];
            let now = Instant::from_millis(self.now_ms);
            let receivers = Receivers {
                messages: vec![RECEIVER],
                heartbeats: vec![HEARTBEAT],
                ..Receivers::default()
            };
            for (id, message) in tracker.observe(now, &status, &receivers) {
                let is_refused =
                    self.refuses_messages || (self.refuses_second && message.recipient == Some(1));
                if self.cannot_send[own] || (is_refused && id == RECEIVER) {
                    tracker.record(id, &message, &Sent::Failed("refused".into()));
                    continue;
                }
                let sent = if self.rejects_messages && id == RECEIVER {
                    Sent::Refused("550".into())
                } else if self.refuses_second && id == RECEIVER {
                    Sent::Partly("1 of 2".into(), vec![1])
                } else {
                    Sent::Accepted
                };
                tracker.record(id, &message, &sent);
                self.heartbeats += u64::from(id == HEARTBEAT);
                inbox.extend((id == RECEIVER).then_some(message));
            }
        }
        inbox
    }

    /// Expects exactly one message with each of these texts.
    #[track_caller]
    fn expect(&mut self, minutes: u64, texts: &[&str]) {
        let inbox = self.run(minutes);
        let matches = inbox.iter().zip(texts).all(|(message, text)| message.body.contains(text));
        assert!(matches && inbox.len() == texts.len(), "{inbox:#?}");
    }
}

#[test]
fn reboots_send_only_heartbeats() {
    let mut world = World::default();
    for peer in 0..3 {
        world.is_off[peer] = true;
        world.expect(4, &[]);
        world.is_off[peer] = false;
        world.expect(1, &[]);
    }
    assert!((13..=15).contains(&world.heartbeats), "{}", world.heartbeats);
    // After a power cut, one machine starts long before the others.
    for is_off in [[true; 3], [false, true, true], [false; 3]] {
        world.is_off = is_off;
        world.expect(4, &[]);
    }
}

#[test]
fn each_event_is_sent_once_although_the_senders_die() {
    let mut world = World { is_off: [true, false, false], ..World::default() };
    world.expect(6, &["Machine a is offline"]);
    world.is_off[1] = true;
    world.expect(2, &["c cannot reach a, b. Check the network of c first"]);
    world.expect(20, &[]);
    world.is_off = [true; 3];
    world.expect(1, &[]);
    world.is_off = [true, false, false];
    world.expect(10, &["respond again"]);
    world.is_off[0] = false;
    world.expect(10, &["a is no longer missing"]);
}

#[test]
fn a_message_waits_until_any_peer_reaches_the_receiver() {
    let mut world = World { cannot_send: [true; 3], ..World::default() };
    world.is_off[2] = true;
    world.expect(20, &[]);
    assert_eq!(world.trackers[0].problems()["7"], "refused");
    world.is_off[2] = false;
    world.expect(5, &[]);
    world.cannot_send[2] = false;
    world.expect(6, &["no response from c"]);
    assert!(world.heartbeats > 0);
    world.cannot_send = [false; 3];
    world.expect(10, &[]);
    // The heartbeat works again, but the first peer has not sent a message since its failure.
    world.trackers[0] = Tracker::restore(&world.trackers[0].saved());
    assert_eq!(world.trackers[0].problems(), [("7".into(), "refused".into())].into());
    world.trackers[0].record(RECEIVER, &Message::default(), &Sent::Accepted);
    assert!(world.trackers[0].problems().is_empty());
}

#[test]
fn each_peer_tries_a_rejected_message_once_under_one_id() {
    let mut world = World { rejects_messages: true, ..World::default() };
    world.is_off[2] = true;
    let ids = Vec::from_iter(world.run(50).into_iter().map(|message| message.id));
    assert!(ids.len() == 2 && ids[0].is_some() && ids[0] == ids[1], "{ids:?}");
}

#[test]
fn a_part_time_machine_that_is_away_from_its_network_sends_nothing() {
    let mut world = World { cuts: vec![(0, 2), (1, 2)], ..World::default() };
    world.cannot_send = [true, true, false];
    world.defect = Some(|status| {
        status.attendance.0.entry(status.peers[2].peer.peer_id.clone()).or_default().part_time =
            true;
    });
    world.expect(30, &[]);
}

#[test]
fn only_the_recipient_who_missed_a_message_gets_it_again() {
    let recipients = |inbox: Vec<Message>| Vec::from_iter(inbox.iter().map(|it| it.recipient));
    let mut world = World { refuses_second: true, ..World::default() };
    world.is_off[2] = true;
    assert_eq!(recipients(world.run(20)), [None]);
    assert_eq!(world.trackers[0].problems()["7"], "1 of 2");
    world.trackers = world.trackers.map(|tracker| Tracker::restore(&tracker.saved()));
    world.refuses_second = false;
    let inbox = world.run(20);
    assert!(inbox[0].body.contains("Machine c is offline"), "{inbox:?}");
    assert_eq!(recipients(inbox), [Some(1)]);
    assert!(world.trackers[0].problems().is_empty());
    world.is_off[2] = false;
    assert_eq!(recipients(world.run(20)), [None]);
}

#[test]
fn a_recipient_who_keeps_refusing_delays_nobody_else() {
    let mut world = World { refuses_second: true, ..World::default() };
    world.is_off[2] = true;
    world.expect(30, &["c is offline"]);
    (world.is_off[2], world.heartbeats) = (false, 0);
    world.expect(2, &["c is no longer missing"]);
    world.expect(10, &[]);
    assert!(world.heartbeats > 0);
    world.refuses_second = false;
    world.expect(20, &["It ended before this message could be sent"]);
}

#[test]
fn every_peer_withholds_the_heartbeat_while_an_alert_is_undelivered() {
    let mut world = World { refuses_messages: true, ..World::default() };
    world.is_off[0] = true;
    world.expect(6, &[]);
    assert!(std::mem::take(&mut world.heartbeats) > 0);
    world.expect(30, &[]);
    assert_eq!(world.heartbeats, 0);
    world.refuses_messages = false;
    world.expect(7, &["a is offline"]);
    assert!(world.heartbeats > 0);
}

#[test]
#[ignore = "long"]
fn a_month_with_reboots_and_power_cuts_sends_no_alert() {
    let (mut world, mut prng) = (World::default(), Prng::new(1));
    for day in 0..30 {
        world.is_off = [day % 7 == 0; 3];
        world.is_off[prng.index(3).unwrap()] = true;
        let outage = 1 + prng.below(4);
        world.expect(outage, &[]);
        world.is_off = [false; 3];
        world.expect(24 * 60 - outage, &[]);
    }
    assert_eq!(world.status(0).findings, Some(Vec::new()));
}

#[test]
fn missing_data_ends_no_problem() {
    let lost: fn(&mut Status) = |s| s.health.lost_objects = 1;
    let disk: fn(&mut Status) = |s| {
        stats(s).disks = vec![DiskStatus { state: DiskState::Failed, ..DiskStatus::default() }; 2];
    };
    let certificate: fn(&mut Status) = |s| {
        s.peer_details
            .entry("id-b".into())
            .or_default()
            .certificates
            .push(CertificateStatus { kind: "peer".into(), ..CertificateStatus::default() });
    };
    for (defect, minutes, text) in
        [(lost, 1, "shoal fsck"), (disk, 6, "in b has failed"), (certificate, 6, "Renew")]
    {
        let mut world = World { defect: Some(defect), ..World::default() };
        world.expect(minutes, &[text]);
        world.is_off[1] = true;
        world.defect = None;
        world.expect(4, &[]);
        world.is_off[1] = false;
        world.expect(3, &["It is over"]);
    }
}

#[test]
fn a_remedy_names_the_machine_and_the_disk() {
    let mut world = World { is_off: [false, false, true], ..World::default() };
    world.expect(6, &["`shoal cluster replace c`, or `shoal cluster remove c`"]);
    world.defect = Some(|s| {
        s.peers[0].peer.name = "b".into();
        let path = "/mnt/my disk".into();
        let failed = DiskStatus { state: DiskState::Failed, path, ..DiskStatus::default() };
        stats(s).disks = vec![failed; 2];
    });
    let remedy = "replace id-b --disk '/mnt/my disk'`, or stop the peer and run `shoald remove-disk '/mnt/my disk' --lost`";
    world.expect(6, &[remedy]);
}

#[test]
fn a_problem_is_sent_again_only_when_it_becomes_a_failure() {
    let mut world = World { defect: Some(|s| s.peers[1].peer.used = 85), ..World::default() };
    world.expect(6, &["b uses 85%"]);
    world.defect = Some(|s| s.peers[1].peer.used = 90);
    world.expect(6, &[]);
    world.defect = Some(|s| s.peers[1].peer.used = 95);
    world.expect(6, &["b uses 95%"]);
}

#[test]
fn a_growing_loss_is_sent_at_most_once_an_hour() {
    let mut world = World { defect: Some(|s| s.health.lost_objects = 1), ..World::default() };
    world.expect(70, &["at least 1"]);
    world.defect = Some(|s| s.health.lost_objects = 2);
    world.expect(1, &["at least 2"]);
    world.defect = Some(|s| s.health.lost_objects = 3);
    world.expect(55, &[]);
    world.expect(10, &["at least 3"]);
}

#[test]
fn a_renewed_root_and_a_hung_disk_are_sent_while_a_machine_is_dead() {
    let mut world = World { is_off: [false, false, true], ..World::default() };
    world.expect(6, &["c is offline"]);
    world.defect = Some(|s| {
        let root = CertificateStatus { kind: "root".into(), ..CertificateStatus::default() };
        s.peer_details.entry("id-b".into()).or_default().certificates.push(root);
    });
    world.expect(6, &["Renew the cluster's root"]);
    world.defect = None;
    world.expect(3, &["It is over"]);
    world.defect = Some(|s| {
        stats(s).disks = vec![DiskStatus { state: DiskState::Unknown, ..DiskStatus::default() }; 2];
    });
    world.expect(6, &["did not report its space"]);
}

#[test]
fn peers_that_disagree_declare_nothing_over() {
    let mut world = World { cuts: vec![(0, 1)], ..World::default() };
    world.expect(60, &["b is offline", "a is offline"]);
}

#[test]
fn random_faults_cause_no_flood_and_every_problem_ends() {
    for seed in 0..4 {
        let mut prng = Prng::new(seed);
        let mut world = World::default();
        let mut inbox = Vec::new();
        for round in 0..60 {
            world.cuts = if round % 2 == 0 { vec![(0, 1), (0, 2)] } else { Vec::new() };
            world.cannot_send = [(); 3].map(|()| prng.chance(1, 3));
            inbox.extend(world.run(1 + prng.below(9)));
            let restarted = &mut world.trackers[prng.index(3).unwrap()];
            *restarted = Tracker::restore(&restarted.saved());
        }
        world.cannot_send = [false; 3];
        for tracker in &mut world.trackers {
            tracker.record(RECEIVER, &Message::default(), &Sent::Accepted);
        }
        // The majority hears of no sighting for up to 18 minutes, so the lost quorum can have a fourth
        // episode, which ends after 64 minutes. The offline machine has at most three.
        inbox.extend(world.run(70));
        let is_outage = |it: &&Message| it.news.iter().any(|(it, ..)| it.concern != Concern::Other);
        let outages = inbox.iter().filter(is_outage).count();
        assert!((2..=14).contains(&outages), "seed {seed}: {inbox:#?}");
        // Each peer's failed deliveries can begin and end once an hour.
        assert!(inbox.len() - outages <= 6, "seed {seed}: {inbox:#?}");
        for (topic, ..) in inbox.iter().flat_map(|message| &message.news) {
            let last =
                inbox.iter().rfind(|message| message.news.iter().any(|it| it.0 == *topic)).unwrap();
            assert!(!last.body.contains("What to do"), "seed {seed}: {last:?}");
        }
    }
}

#[test]
fn many_problems_make_one_short_message_in_which_names_stay_text() {
    let follow = |number| FollowInfo {
        to: format!("{number}\r\nBcc: é ``` <!channel> =?utf-8?q?x?= \u{202e}"),
        state: FollowState::OriginSilent,
        ..FollowInfo::default()
    };
    let mut world =
        World { follows: (0..=INCIDENTS_MAX).map(follow).collect(), ..World::default() };
    let [message] = &world.run(62)[..] else { panic!("expected one message") };
    assert!(!message.subject.contains(['\r', '\n', '\u{202e}']) && !message.subject.contains("=?"));
    assert!(message.body.contains("What to do"));
    assert!(message.title_header().is_ascii());
    let slack = message.for_slack().to_string();
    assert!(!slack.contains('<') && slack.matches('`').count() == 6, "{slack}");
    assert!(message.for_discord()["content"].as_str().unwrap().len() <= 2000);
}

#[test]
fn the_ledger_keeps_its_encoding_and_skips_unknown_problems() {
    let row = r#"[{"concern":"disk","peer":"p","item":"/d"},{"episode":2,"relapses":1,"since_ms":3,
        "stage":"over","sightings":4,"lost_files":5,
        "machine":"m","details":"d","delivered":{"7":"failure"}}]"#;
    let tracker =
        Tracker::restore(&[format!("[1,[{},{row}]]", row.replace("disk", "later")), String::new()]);
    let parse = |text: String| text.parse::<serde_json::Value>().unwrap();
    assert_eq!(parse(tracker.shared_ledger()), parse(format!("[1,[{row}]]")));
}

//! Injects a fault for every check into a healthy cluster, and compares everything that reports it.

use protocol_metadata::metadata::BucketName;
use protocol_metadata::metadata::accounts::wide_access::WideAccess;
use serde_json::{from_value, json};

use super::Severity::{self, Failure, Warning};
use super::disks_test::{GIB, MIB, blocks_disk, data_dir};
use super::tests::stats;
use super::{Alerts, Facts, RULES, Receivers, Reclaimable, redact};
use crate::alerts::tests::World;
use crate::{
    AdminTokenFile, Capacity, CapacityState, CertificateStatus, CodedClass, Connectivity,
    DiskErrors, DiskState, DiskStatus, FollowInfo, FollowState, FriendInfo, FriendList,
    HealthState, Link, MemberEncryption, PeerDetails, Reach, Status, Weakness, WebhookInfo,
    WebhookStatus,
};

/// Text that only administrators may read.
const PRIVATE: &str = "private-name";

const ALERTS: bool = true;
const SILENT: bool = false;

/// A check, the severity and a part of its finding, whether it alerts, and the fault.
type Row = (&'static str, Severity, &'static str, bool, fn(&mut Status, &mut Facts));

/// These checks only write notes.
const WITHOUT_FINDINGS: [&str; 2] = ["links", "thumbnails"];

const ROWS: &[Row] = &[
    ("newer-names", Failure, "/usb on b is ahead", ALERTS, |s, _| {
        details(s).newer_names.insert("/usb".into(), crate::NewerNames::default());
    }),
    ("newer-names", Failure, "no peer reports that disk", ALERTS, |s, f| {
        (s.gc_paused, f.is_held_for_names) = (true, Some(Ok(true)));
    }),
    ("newer-names", Severity::Unknown, "has not compared", SILENT, |s, _| {
        details(s).uncompared_disks.insert("/usb".into());
    }),
    ("copies", Warning, "on one machine", SILENT, |_, f| {
        let machines = ["id-a", "id-b", "id-c"].map(|id| (id.into(), "x".into()));
        f.safety.as_mut().unwrap().machines = machines.into();
    }),
    ("two-machines", Warning, "uploads stop", SILENT, |s, f| {
        (s.peers[2].peer.capacity, s.replicas, f.degraded_writes) = (0, 2, Some(false));
    }),
    ("reachability", Failure, "no response from b", ALERTS, |s, _| s.peers[1].reachable = false),
    ("reachability", Failure, "b cannot reach c", ALERTS, |s, _| {
        stats(s).unreachable_peers.push("id-c".into());
    }),
    ("quorum", Failure, "no quorum", ALERTS, |s, _| s.health.quorum = false),
    ("part-time", Warning, "b was off on 5 nights", SILENT, |s, _| {
        s.attendance.0.entry("id-b".into()).or_default().nights_off = 5;
    }),
    ("part-time", Warning, "(b and c), uploads stop", SILENT, |s, _| {
        for id in ["id-b", "id-c"] {
            s.attendance.0.entry(id.into()).or_default().part_time = true;
        }
    }),
    ("part-time", Warning, "(c), some files cannot be read until", SILENT, |s, f| {
        s.attendance.0.entry("id-c".into()).or_default().part_time = true;
        f.safety.as_mut().unwrap().counted.get_or_insert_default().night_backlog = 1;
    }),
    ("voters", Warning, "2 of 3 voters store no files (b, c)", SILENT, |s, _| {
        for member in &mut s.peers[1..] {
            member.peer.capacity = 0;
            s.peer_details.entry(member.peer.peer_id.clone()).or_default();
        }
    }),
    ("disks", Failure, "/usb on b is failed", ALERTS, |s, _| {
        let (path, error) = ("/usb".into(), Some("I/O error".into()));
        let disk = DiskStatus { path, error, state: DiskState::Failed, ..DiskStatus::default() };
        stats(s).disks.push(disk);
    }),
    (
        "disk-errors",
        Failure,
        "/usb on b has had 1 read error and 2 corrupt blocks",
        ALERTS,
        |s, _| {
            let errors =
                Some(DiskErrors { read_errors: 1, corrupt_blocks: 2, ..DiskErrors::default() });
            let (path, id, state) = ("/usb".into(), Some("1".into()), DiskState::Online);
            stats(s).disks.push(DiskStatus { path, id, state, errors, ..DiskStatus::default() });
        },
    ),
    ("disk-errors", Failure, "the data directory on b has had 3 read errors", ALERTS, |s, _| {
        details(s).data_dir_errors = Some(DiskErrors { read_errors: 3, ..DiskErrors::default() });
    }),
    ("disks", Failure, "the metadata on the system disk of b is corrupt", ALERTS, |s, _| {
        data_dir(s, 1, GIB).state = DiskState::Failed;
    }),
    ("disk-errors", Failure, "/usb on b has had 4 dropouts", ALERTS, |s, _| {
        blocks_disk(s, 1, "/usb", GIB).errors =
            Some(DiskErrors { dropouts: 4, ..DiskErrors::default() });
    }),
    ("disk-errors", Failure, "/usb on b has had 3 lost writes", ALERTS, |s, _| {
        blocks_disk(s, 1, "/usb", GIB).errors =
            Some(DiskErrors { lost_writes: 3, ..DiskErrors::default() });
    }),
    ("file-systems", Warning, "/ram on b can lose files", SILENT, |s, _| {
        blocks_disk(s, 1, "/ram", GIB).weakness = Some(Weakness::Memory);
    }),
    ("file-systems", Warning, "the system disk of b can lose files", SILENT, |s, _| {
        data_dir(s, 1, GIB).weakness = Some(Weakness::Network);
    }),
    ("disk-space", Warning, "the system disk of b is 87% full", ALERTS, |s, _| {
        data_dir(s, 1, 512 * MIB);
    }),
    ("disk-space", Failure, "the system disk of b is full", ALERTS, |s, _| {
        data_dir(s, 1, 25 * MIB).state = DiskState::Full;
    }),
    ("disk-space", Warning, "/usb on b is 87% full", SILENT, |s, _| {
        blocks_disk(s, 1, "/usb", 512 * MIB);
        blocks_disk(s, 1, "/hdd", 4 * GIB);
    }),
    ("trash", Warning, "private-name holds up to 2", SILENT, |_, f| {
        let mut held = Reclaimable::default();
        held.count.total.trash = 2 << 20;
        held.count.largest.push((BucketName::new(PRIVATE).unwrap(), held.count.total));
        f.reclaimable = Some(Ok(held));
    }),
    ("capacity", Failure, "uploads fail", ALERTS, |s, _| {
        let (state, summary) = (CapacityState::Full, "uploads fail".into());
        s.capacity = Some(Capacity { state, summary, ..Capacity::default() });
    }),
    ("disk-space", Warning, "b uses 85%", ALERTS, |s, _| s.peers[1].peer.used = 85),
    ("replication", Failure, "lost blocks", ALERTS, |s, _| s.health.lost_objects = 1),
    ("replication", Failure, "not be repaired", ALERTS, |s, _| s.repair.copies_given_up = 1),
    ("replication", Failure, "to accept writes", ALERTS, |s, _| {
        s.health.state = HealthState::Unavailable;
    }),
    ("single-copies", Warning, "may have one copy", SILENT, |_, f| {
        f.safety.as_mut().unwrap().sole_holders.push("id-a".into());
    }),
    ("classes", Failure, "too few zones", ALERTS, |s, _| {
        let unmet = Some("too few zones".into());
        s.classes.coded.push(CodedClass { class: "2+1".into(), peers_tolerated: 0, unmet });
    }),
    ("drains", Warning, "not removed: b", SILENT, |s, _| s.peers[1].peer.drained = true),
    ("rescue-copy", Warning, "/hdd on b lacks", ALERTS, |s, _| {
        details(s).rescue_problems.insert("/hdd".into(), "full".into());
    }),
    ("alerts", Warning, "b cannot send alerts to 9", ALERTS, |s, _| {
        details(s).alert_problems.insert("9".into(), PRIVATE.into());
    }),
    ("lone-machine", Warning, "death of the only machine", SILENT, |s, f| {
        s.peers.truncate(1);
        f.receivers = Some(Ok(Receivers { messages: vec![1], ..Receivers::default() }));
    }),
    ("certificates", Failure, "the certificate of b expired", ALERTS, |s, _| {
        let expired = CertificateStatus { kind: "peer".into(), ..CertificateStatus::default() };
        details(s).certificates.push(expired);
    }),
    ("certificates", Warning, "b: not covered", ALERTS, |s, _| {
        details(s).tls_problems.push("not covered".into());
    }),
    ("sign-on", Warning, PRIVATE, ALERTS, |_, f| {
        let provider = json!({
            "issuer": "", "client_id": "", "has_client_secret": false, "label": "", "scopes": "",
            "name_claim": "", "groups_claim": "", "mappings": [], "lifetime_ms": 0,
        });
        let warnings = json!([{ "message": PRIVATE, "remedy": "Sign in again." }]);
        f.sign_on =
            Some(Ok(from_value(json!({ "provider": provider, "warnings": warnings })).unwrap()));
    }),
    ("followers", Warning, PRIVATE, !ALERTS, |_, f| {
        let cause = protocol_metadata::metadata::follows::StallCause::Clock;
        let (friend, folder) = ("ben".into(), PRIVATE.into());
        f.stalled_followers = vec![crate::StalledFollower { friend, folder, cause }];
    }),
    ("follows", Warning, PRIVATE, ALERTS, |_, f| {
        let (to, state) = (PRIVATE.into(), FollowState::OriginSilent);
        f.follows = Some(Ok(vec![FollowInfo { to, state, ..FollowInfo::default() }]));
    }),
    ("webhooks", Failure, "lost events", ALERTS, |_, f| webhook(f, |it| it.dropped = 1)),
    ("webhooks", Warning, "is failing", ALERTS, |_, f| {
        webhook(f, |it| it.error = Some(PRIVATE.into()));
    }),
    ("webhooks", Warning, "is behind", ALERTS, |_, f| webhook(f, |it| it.oldest_ms = 600_000)),
    ("webhooks", Warning, "is behind", ALERTS, |_, f| webhook(f, |it| it.backlog = 51)),
    ("friends", Warning, "ben is not reachable", SILENT, |_, f| {
        let connectivity = Connectivity {
            state: Reach::Unreachable,
            summary: "not reachable".into(),
            advice: Some("Wait.".into()),
            ..Connectivity::default()
        };
        let (name, id, audience) = ("ben".into(), String::new(), Default::default());
        let friends = vec![FriendInfo {
            name,
            id,
            audience,
            connectivity,
            seen: crate::LinkRecord::default(),
        }];
        f.friends = Some(Ok(FriendList { friends, ..FriendList::default() }));
    }),
    ("relays", Warning, "refuses this machine", SILENT, |_, f| {
        f.relays.used.push((PRIVATE.into(), protocol_base::address::RelayState::Refused));
    }),
    ("clock-skew", Failure, "s ahead", ALERTS, |s, _| s.peers[1].clock_offset_ms = Some(60_000)),
    ("file-limits", Failure, "uses 4000", ALERTS, |s, _| stats(s).open_files = Some(4000)),
    ("programs", Warning, "ffmpeg does not work on b", ALERTS, |s, _| {
        details(s).broken_programs.insert("ffmpeg".into(), "reinstall it".into());
    }),
    ("local-name", Warning, "b: taken", SILENT, |s, _| {
        details(s).local_name_problem = Some("taken".into());
    }),
    ("timeouts", Warning, "slowest round trip", SILENT, |s, _| {
        stats(s).links.push(Link { rtt_ms: Some(200.0), ..Link::default() });
    }),
    ("gc", Warning, "is paused", SILENT, |s, _| s.gc_paused = true),
    ("encryption", Warning, "unencrypted on b", SILENT, |_, f| {
        let member = |name: &str| MemberEncryption {
            peer_id: String::new(),
            name: name.into(),
            encrypts: name == "a",
        };
        f.encryption = Some(Ok(vec![member("a"), member("b")]));
    }),
    ("encryption", Severity::Unknown, "timed out", SILENT, |_, f| {
        f.encryption = Some(Err("timed out".into()));
    }),
    ("admin-token", Warning, "still works", SILENT, |_, f| {
        let file = AdminTokenFile { id: Some(PRIVATE.into()), ..AdminTokenFile::default() };
        f.admin_token = Some(Ok(file));
    }),
    ("homes", Warning, "home-ann looks like the home of ann", SILENT, |_, f| {
        let bucket = json!({
            "name": "home-ann", "owner": PRIVATE, "created": 0, "objects": 0, "versions": 0, "bytes": 0,
        });
        f.false_homes = Some(Ok(vec![from_value(json!([bucket, "ann"])).unwrap()]));
    }),
    ("deliveries", Warning, "are held", SILENT, |_, f| f.holds_deliveries = Some(Ok(true))),
    ("https", Warning, "b lets passwords cross", SILENT, |s, _| {
        details(s).is_plain_by_default = true
    }),
    ("access", Warning, "can read buckets without a grant: photos", SILENT, |_, f| {
        let readers = from_value(json!([[PRIVATE, ["photos"]]])).unwrap();
        f.wide_access = Some(Ok(WideAccess { readers, keys: Vec::new() }));
    }),
    ("trash-period", Warning, "keeps deleted files only", SILENT, |_, f| {
        f.short_trash = Some(Ok(from_value(json!([PRIVATE])).unwrap()));
    }),
    ("versions", Warning, "older version runs on b", SILENT, |s, _| {
        details(s).supported_level = Some(5);
    }),
    ("zones", Warning, "no zone is set for b", SILENT, |s, _| s.peers[1].peer.zone.clear()),
];

fn details(status: &mut Status) -> &mut PeerDetails {
    status.peer_details.entry("id-b".into()).or_default()
}

fn webhook(facts: &mut Facts, change: fn(&mut WebhookStatus)) {
    let mut status = WebhookStatus { max_backlog: 100, ..WebhookStatus::default() };
    change(&mut status);
    facts.webhooks = Some(Ok(vec![WebhookInfo { status: Some(status), ..WebhookInfo::default() }]));
}

/// Returns the status as `shoal doctor` and the console receive it.
fn received(status: &Status) -> Status {
    from_value(json!(status)).unwrap()
}

fn has_nothing_to_do(status: &Status) -> bool {
    let says_so = status.safety.as_ref().unwrap().summary.contains("nothing to do");
    assert_eq!(says_so, status.findings.as_ref().unwrap().is_empty(), "{status:#?}");
    says_so
}

#[test]
fn every_check_has_a_row() {
    for rule in RULES.iter().filter(|rule| !WITHOUT_FINDINGS.contains(&rule.name)) {
        let mut rows = ROWS.iter().filter(|row| row.0 == rule.name).peekable();
        assert!(rows.peek().is_some(), "{} has no row", rule.name);
        let may_alert = matches!(rule.alerts, Alerts::From(..));
        assert_eq!(rows.any(|row| row.3), may_alert, "{}", rule.name);
    }
}

#[test]
#[ignore = "long"]
fn the_status_the_findings_and_the_alerts_agree() {
    for &(check, severity, text, alerts, fault) in ROWS {
        let mut world = World::default();
        assert!(has_nothing_to_do(&world.status(0)));
        world.fault = Some(fault);
        let mut status = world.status(0);
        let shown = received(&status);
        assert!(!has_nothing_to_do(&shown), "{check}");
        let is_listed = shown.findings.iter().flatten().any(|it| {
            (&*it.check, it.severity) == (check, severity)
                && it.message.contains(text)
                && it.remedy.is_some()
        });
        assert!(is_listed, "{check}: {:#?}", shown.findings);

        redact(&mut status, "ann");
        assert!(!has_nothing_to_do(&received(&status)), "{check}");
        assert!(!json!(status).to_string().contains(PRIVATE), "{check}");

        let inbox = world.run(63);
        assert_eq!(inbox.iter().any(|it| it.body.contains(text)), alerts, "{check}: {inbox:#?}");
        assert_eq!(inbox.len(), usize::from(alerts), "{check}: {inbox:#?}");
        world.fault = None;
        assert!(has_nothing_to_do(&world.status(0)), "{check}");
        let inbox = world.run(3);
        assert_eq!(inbox.iter().any(|it| it.body.contains("It is over")), alerts, "{check}");
    }
}

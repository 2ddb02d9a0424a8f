//! The cluster's URL, degraded writes and certificate records, which need feature level 4.

mod address;
mod alerts;
mod certificates;
mod golden;
mod single_copies;

use bytes::Bytes;
use protocol_base::{Fault, Kind, WallTime};
use protocol_metadata::metadata::https::{
    AcmeAccount, AcmeCertificate, AcmeRecord, Authority, HttpsOp, SecretBytes,
};
use protocol_metadata::metadata::{Actor, ControlOp, FeatureLevel, Op, Refusal, SettingOp, query};

use crate::cluster::{Cluster, name};

/// The bytes of every private key in these tests.
const KEY: [u8; 4] = [0xde; 4];

fn authority(revision: u64) -> Authority {
    Authority {
        revision,
        subject: "root".to_owned(),
        names: vec!["reef.local".to_owned()],
        certificate: vec![1, 2],
        key: SecretBytes(KEY.into()),
    }
}

fn acme(domain: &str, revision: u64) -> AcmeRecord {
    let key = SecretBytes(KEY.into());
    AcmeRecord {
        revision,
        domain: domain.to_owned(),
        account: Some(AcmeAccount { directory: "d".into(), url: "u".into(), key: key.clone() }),
        certificate: Some(AcmeCertificate { directory: "d".into(), chain: "c".into(), key }),
        challenge: Some([5; 32]),
        ordered_at: WallTime::from_unix_millis(300),
        attempts: 2,
        error: Some("e".to_owned()),
    }
}

fn set_url(url: Option<&str>) -> Op {
    Op::Setting(SettingOp::ClusterUrl(url.map(str::to_owned)))
}

fn set_authority(authority: Authority) -> Op {
    Op::Setting(SettingOp::Https(HttpsOp::SetAuthority(Box::new(authority))))
}

fn set_acme(record: AcmeRecord) -> Op {
    Op::Setting(SettingOp::Https(HttpsOp::SetAcme(Box::new(record))))
}

/// Returns one command of each kind.
fn commands() -> [Op; 4] {
    [
        set_url(Some("https://reef.local")),
        Op::Setting(SettingOp::DegradedWrites(true)),
        set_authority(authority(1)),
        set_acme(acme("example.net", 1)),
    ]
}

/// Applies [`commands`].
fn configured(mut cluster: Cluster) -> Cluster {
    for op in commands() {
        cluster.apply(Actor::System, op).unwrap();
    }
    cluster
}

fn option_rows(cluster: &Cluster) -> Vec<(Bytes, Bytes)> {
    cluster.state.clone().into_iter().filter(|(key, _)| key[0] == b'+').collect()
}

/// Applies a command that must fail without changing an option.
fn refusal(cluster: &mut Cluster, actor: Actor, op: Op) -> Refusal {
    let before = option_rows(cluster);
    let refusal = cluster.apply(actor, op).unwrap_err();
    assert_eq!(option_rows(cluster), before, "{refusal}");
    refusal
}

/// Checks that old logs accept a command from exactly this level.
#[track_caller]
fn assert_needs_level(level: u32, op: &Op) {
    assert_eq!(op.required_level(), FeatureLevel(level));
    let refused = refusal(&mut Cluster::at_level(level - 1), Actor::System, op.clone()).to_string();
    assert!(refused.contains(&format!("feature level {level}")), "{refused}");
    Cluster::at_level(level).apply(Actor::System, op.clone()).unwrap();
}

#[test]
fn every_command_needs_level_4() {
    commands().iter().for_each(|op| assert_needs_level(4, op));
}

#[test]
fn users_change_nothing_and_only_peers_store_acme_records() {
    let mut cluster = Cluster::new();
    for op in commands() {
        refusal(&mut cluster, Actor::anonymous(), op.clone());
        for user in ["ann", "bob"] {
            let refused = refusal(&mut cluster, Actor::User(name(user)), op.clone());
            assert_eq!(Fault::from(refused).kind, Kind::Denied);
        }
    }
    let [allowed @ .., order] = commands();
    for op in allowed {
        cluster.admin(op);
    }
    let refused = refusal(&mut cluster, Actor::User(name("admin")), order).to_string();
    assert!(refused.contains("only a peer"), "{refused}");
}

#[test]
fn options_are_validated_and_can_be_removed() {
    let mut cluster = Cluster::new();
    cluster.admin(set_url(Some("HTTPS://Reef.local:443/")));
    for url in ["", "reef.local", "https://reef.local/files"] {
        refusal(&mut cluster, Actor::System, set_url(Some(url)));
    }
    assert_eq!(query::cluster_url(&cluster.state), Ok(Some("https://reef.local".to_owned())));
    cluster.admin(set_url(None));
    for allowed in [true, false] {
        cluster.admin(Op::Setting(SettingOp::DegradedWrites(allowed)));
        assert_eq!(query::allows_degraded_writes(&cluster.state), Ok(allowed));
    }
    assert!(option_rows(&cluster).is_empty());
}

#[test]
fn uploads_wait_for_zones_until_an_administrator_turns_that_off() {
    let set = |waits| Op::Setting(SettingOp::WaitForZones(waits));
    assert_needs_level(5, &set(false));
    let mut cluster = Cluster::new();
    refusal(&mut cluster, Actor::User(name("ann")), set(false));
    assert_eq!(query::waits_for_zones(&cluster.state), Ok(true));
    for waits in [true, false] {
        cluster.admin(set(waits));
        assert_eq!(query::waits_for_zones(&cluster.state), Ok(waits));
    }
    assert_eq!(option_rows(&cluster), [(Bytes::from_static(b"+\x05"), Bytes::new())]);
}

#[test]
fn the_audit_log_has_every_change_except_acme_orders() {
    let log = query::audit_log(&configured(Cluster::new()).state, None, 3).unwrap();
    let expected = [
        "create root certificate 1",
        "change the cluster: degraded writes true",
        "change the cluster: URL https://reef.local",
    ];
    assert_eq!(log.iter().map(|entry| entry.describe().1).collect::<Vec<_>>(), expected);
}

#[test]
fn a_recovery_keeps_every_option() {
    let mut cluster = configured(Cluster::new());
    let before = option_rows(&cluster);
    assert_eq!(before.len(), commands().len());
    let mut survivor = query::member(&cluster.state, 1).unwrap().unwrap();
    survivor.raft_id = 2;
    let recover = ControlOp::Recover { survivor, level: FeatureLevel::LATEST };
    cluster.apply(Actor::System, Op::Control(recover)).unwrap();
    assert_eq!(query::holds_deliveries(&cluster.state), Ok(true));
    cluster.admin(Op::Setting(SettingOp::HoldDeliveries(false)));
    assert_eq!(option_rows(&cluster), before);
}

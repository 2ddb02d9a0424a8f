//! Golden vectors for the commands and rows of the cluster's options. They must never change.

use protocol_metadata::metadata::{Command, RequestId, SettingRefusal};

use super::*;
use crate::cluster::{assert_golden, command_line};

#[test]
fn the_zone_setting_keeps_its_encoding() {
    let op = Op::Setting(SettingOp::WaitForZones(true));
    let command =
        Command { request: RequestId([3; 16]), at: WallTime::default(), actor: Actor::System, op };
    assert!(command.encode().unwrap().ends_with(&[11, 1]));
}

#[test]
fn the_records_of_attendance_keep_their_encoding() {
    let mut cluster = Cluster::new();
    let peer = query::member(&cluster.state, 1).unwrap().unwrap().peer;
    let mark = Op::Setting(SettingOp::PartTime { peer, is_part_time: true });
    assert_needs_level(7, &mark);
    refusal(&mut cluster, Actor::User(name("ann")), mark.clone());
    cluster.admin(mark.clone());
    let key = hex::encode(peer.public_key());
    let presence = Op::Setting(SettingOp::Presence { peer, is_online: true });
    assert!(command_line(mark).contains(&format!("11{key}01")));
    assert!(command_line(presence).contains(&format!("12{key}01")));
    let row =
        |(key, value): (Bytes, Bytes)| format!("{}={}", hex::encode(&key), hex::encode(&value));
    let expected =
        [format!("2b20{key}=01{key}010000000000"), format!("2b210000000000000002=0101{key}")];
    assert_eq!(option_rows(&cluster).into_iter().map(row).collect::<Vec<_>>(), expected);
    assert!(query::topology(&cluster.state).unwrap().unwrap().part_time().contains(&peer));
}

#[test]
fn the_list_of_people_is_off_after_an_upgrade_and_keeps_its_encoding() {
    let mut cluster = Cluster::at_level(6);
    let set = |is_on| Op::Setting(SettingOp::ListPeople(is_on));
    assert!(refusal(&mut cluster, Actor::System, set(true)).to_string().contains("level 7"));
    cluster.raise_level(7);
    refusal(&mut cluster, Actor::User(name("ann")), set(true));
    assert_eq!(query::lists_people(&cluster.state), Ok(false));
    for is_on in [false, true] {
        cluster.admin(set(is_on));
        assert_eq!(query::lists_people(&cluster.state), Ok(is_on));
    }
    assert!(command_line(set(true)).ends_with("1301"), "{}", command_line(set(true)));
    assert_eq!(option_rows(&cluster), [(Bytes::from_static(b"+\x07"), Bytes::new())]);
}

#[test]
fn encodings_are_unchanged() {
    let mut lines = Vec::new();
    for op in commands() {
        lines.push(command_line(op));
    }
    let stale = Refusal::from(SettingRefusal::StaleRevision);
    lines.push(format!("refusal {}", hex::encode(stale.encode().unwrap())));
    for (key, value) in option_rows(&configured(Cluster::at_level(4))) {
        lines.push(format!("row {}={}", hex::encode(&key), hex::encode(&value)));
    }
    assert_golden(&lines, include_str!("golden.txt"));
}

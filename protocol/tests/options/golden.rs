//! Golden vectors for the commands and rows of the cluster's options. They must never change.

use protocol_metadata::metadata::s3::hex;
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
fn encodings_are_unchanged() {
    let mut lines = Vec::new();
    for op in commands() {
        lines.push(command_line(op));
    }
    let stale = Refusal::from(SettingRefusal::StaleRevision);
    lines.push(format!("refusal {}", hex(&stale.encode().unwrap())));
    for (key, value) in option_rows(&configured_cluster()) {
        lines.push(format!("row {}={}", hex(&key), hex(&value)));
    }
    assert_golden(&lines, include_str!("golden.txt"));
}

//! Golden vectors for the commands, refusals and rows of path grants and homes. They must never change.

use protocol_base::format::encode;
use protocol_metadata::metadata::share::ShareRefusal;
use protocol_metadata::metadata::{Access, Op, SettingOp};
use serde::Serialize;

use super::{bucket_at, give, moved, withdraw};
use crate::cluster::{assert_golden, name};

fn line(kind: &str, value: &impl Serialize) -> String {
    format!("{kind} {}", hex::encode(encode("a value", value, usize::MAX).unwrap()))
}

#[test]
fn encodings_are_unchanged() {
    let mut drive = bucket_at(4, "put a/; put f 1");
    drive.create_team();
    drive.run(give("a/", "team", Access::Read));
    drive.run(give("f", "ann", Access::Write));
    drive.script("mv a/ b/");
    drive.run(Op::Setting(SettingOp::CreateHome));
    let ops = [give("f", "ann", Access::Write), withdraw(7), moved("a/", "b/")];
    let mut lines: Vec<String> = ops.iter().map(|op| line("op", op)).collect();
    lines.push(line("setting", &SettingOp::CreateHome));
    let refusals = [
        ShareRefusal::NoGrant(7),
        ShareRefusal::CannotGive { bucket: name("box"), access: Access::Write },
        ShareRefusal::GivenByOther(name("bob")),
        ShareRefusal::GivenToGroup(name("team")),
        ShareRefusal::NotShared { bucket: name("box") },
        ShareRefusal::TooManyGrants { what: "f".to_owned(), limit: 7 },
        ShareRefusal::OwnerFull,
    ];
    lines.extend(refusals.iter().map(|refusal| line("refusal", refusal)));
    let rows = drive.cluster.state.iter().filter(|(key, _)| b"(=".contains(&key[0]));
    lines.extend(
        rows.map(|(key, value)| format!("row {}={}", hex::encode(key), hex::encode(value))),
    );
    assert_golden(&lines, include_str!("golden.txt"));
}

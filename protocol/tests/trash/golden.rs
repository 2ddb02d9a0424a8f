//! Golden vectors for the commands, refusals and rows of the trash. They must never change.

use protocol_base::WallTime;
use protocol_metadata::metadata::trash::{TrashOp, TrashRefusal};
use protocol_metadata::metadata::{BucketSetting, Precondition};
use serde::Serialize;

use super::{delete, keep_deleted, rename, tag, write};
use crate::cluster::{Cluster, assert_golden, name, object};

fn line(kind: &str, value: &impl Serialize) -> String {
    format!("{kind} {}", hex::encode(postcard::to_stdvec(value).unwrap()))
}

#[test]
fn encodings_are_unchanged() {
    let cluster = &mut Cluster::at_level(3);
    keep_deleted(cluster, "docs", Some(2000)).unwrap();
    write(cluster, "docs/a", "one");
    cluster.pass(5);
    tag(cluster, "docs/a", "red");
    rename(cluster, "docs/a", "docs/b");
    delete(cluster, "docs/b");
    let rows = cluster.state.iter().filter(|(key, _)| key[0] == b'^');
    let mut lines: Vec<String> = rows
        .map(|(key, value)| format!("row {} {}", hex::encode(key), hex::encode(value)))
        .collect();

    let (target, time) = (object("docs/a"), WallTime::from_unix_millis(300));
    let ops = [
        TrashOp::Undelete { name: target.clone(), version: 300 },
        TrashOp::Discard { name: target.clone(), marker: 300 },
        TrashOp::Revert { name: target, to: time, precondition: Precondition::absent() },
        TrashOp::ExpireHistory,
    ];
    lines.extend(ops.iter().map(|op| line("op", op)));
    lines.push(line("setting", &BucketSetting::KeepDeleted(Some(300))));
    let refusals = [
        TrashRefusal::Unversioned(name("docs")),
        TrashRefusal::Versioned(name("docs")),
        TrashRefusal::Irreversible(name("docs")),
        TrashRefusal::BeforeHistory { bucket: name("docs"), start: time },
        TrashRefusal::NotRetained,
        TrashRefusal::MovedOutOfReach,
        TrashRefusal::Changed,
    ];
    lines.extend(refusals.iter().map(|refusal| line("refusal", refusal)));
    assert_golden(&lines, include_str!("golden.txt"));
}

//! Golden vectors for the file table, the mark of a drive and `Follow`. They must never change.

use protocol_base::WallTime;
use protocol_metadata::metadata::s3::Versioning;
use protocol_metadata::metadata::share::Scope;
use protocol_metadata::metadata::{Actor, Command, Op, RequestId, StampedCommand};

use super::{Drive, follow};
use crate::cluster::{assert_golden, name};

#[test]
fn encodings_are_unchanged() {
    let mut drive = Drive::at_level(3, Versioning::Native);
    drive.cluster.raise_level(4);
    drive.script("put old/a 1");
    drive.share_file("old/a");
    let op = follow(drive.share(Scope::Folder("old/".into())), "old/", Some("new/"));
    drive.script("mv old/a new/a");
    // The next write to the new folder ends the move.
    let folders =
        drive.cluster.state.iter().filter(|(key, _)| key[0] == b'*' && key.ends_with(b"/"));
    let moving: Vec<_> = folders
        .map(|(key, value)| format!("moving {}={}", hex::encode(key), hex::encode(value)))
        .collect();
    drive.script("mv new/a new/a~");
    drive.cluster.admin(Op::CreateBucket { name: name("new") });
    let at = WallTime::from_unix_millis(300);
    let command = Command { request: RequestId([3; 16]), at, actor: Actor::System, op };
    let cluster = drive.cluster;
    let entry = StampedCommand { command, reading: cluster.reading, client: cluster.client };
    let mut lines = vec![format!("entry {}", hex::encode(entry.encode().unwrap()))];
    let rows = cluster.state.iter().filter(|(key, _)| key[0] == b'*');
    lines.extend(
        rows.map(|(key, value)| format!("row {}={}", hex::encode(key), hex::encode(value))),
    );
    lines.extend(moving);
    assert_golden(&lines, include_str!("golden.txt"));
}

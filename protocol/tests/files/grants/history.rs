//! From level 5, an editor sees only the versions that were current in their share.

use protocol_base::OwnerId;
use protocol_metadata::metadata::accounts::handover::Holding;
use protocol_metadata::metadata::path_grant::PathGrantOp;
use protocol_metadata::metadata::path_grant::history::SharedHistory;
use protocol_metadata::metadata::s3::{self, PageQuery};
use protocol_metadata::metadata::{Access, FeatureLevel, Op};

use super::handover::step;
use super::{bucket_at, bucket_with, give, moved};
use crate::cluster::{LATEST, assert_golden, command_line, name, root};
use crate::files::Drive;

impl Drive {
    /// Returns the digits that `ann` finds as the content of a version in a folder.
    fn seen(&self, folder: &str) -> String {
        let rights = self.recipient();
        let history = SharedHistory::new(&self.cluster.state, &rights);
        let all = PageQuery { prefix: folder.into(), limit: 100, ..PageQuery::default() };
        let rows = s3::query::versions(&history, &name("box"), &all, None).unwrap().rows;
        let contents =
            Vec::from_iter(rows.into_iter().filter_map(|(_, (it, _))| it.object.content));
        ('0'..='9')
            .filter(|digit| contents.iter().any(|it| it.root == root(&digit.to_string())))
            .collect()
    }
}

#[test]
fn history_starts_with_the_share_or_when_a_file_enters() {
    for (before, after, seen) in [
        ("put a/f 0; rm a/f", "put a/f 1; rm a/f", "1"),
        ("put a/f 0; put a/f 1", "put a/f 2; mv a/f a/g", "12"),
        ("put f 0", "put f 1; put f 2; mv f a/f; put a/f 3", "23"),
        ("put a/f 1", "put f 0; put f 2; mv f a/f", "12"),
        ("put a/f 1", "put a/f 2; mv a/f f; put f 0; put f 3; mv f a/f", "13"),
        ("put c/f 0", "put c/f 1; mv c/f a/f", "1"),
    ] {
        let mut drive = bucket_with(&format!("put a/; put c/; {before}"));
        drive.run(give("c/", "admin", Access::Write));
        drive.run(give("a/", "ann", Access::Write));
        drive.script(after);
        drive.run(give("a/", "ann", Access::Write));
        assert_eq!(drive.seen("a/"), seen, "{before}; {after}");
    }
}

#[test]
fn a_later_editor_keeps_their_own_history_through_removals_and_renames() {
    let mut drive = bucket_with("put a/f 0");
    drive.run(give("a/", "admin", Access::Write));
    drive.script("put a/f 1");
    let version = drive.cluster.index;
    drive.run(give("a/", "ann", Access::Write));
    drive.script("put a/f 2; put a/f 3");
    drive.run(Op::DeleteVersion { bucket: name("box"), key: name("a/f"), version });
    drive.script("mv a/f b/f");
    drive.run(moved("a/", "b/"));
    assert_eq!(drive.seen("b/"), "23");
}

#[test]
fn an_older_share_keeps_its_history_and_reveals_no_other() {
    let mut drive = bucket_at(4, "put old/f 1; put old/f 2; put new/; put new/g 0; put new/g 3");
    drive.run(give("old/", "ann", Access::Write));
    drive.cluster.raise_level(LATEST);
    drive.run(give("new/", "ann", Access::Write));
    drive.user = "ann";
    drive.script("mv new/g old/g");
    assert_eq!(drive.seen("old/"), "123");
}

#[test]
fn encodings_are_unchanged() {
    let mut drive = bucket_at(4, "put f 1");
    drive.cluster.raise_level(5);
    let id = drive.run(give("f", "ann", Access::Write));
    drive.script("put f 2");
    let hide = Op::from(PathGrantOp::Hide { id, is_hidden: true });
    drive.cluster.run("ann", hide.clone()).unwrap();
    let ops = [
        hide,
        step(Holding::Pins(vec![root("1")])),
        step(Holding::Charges(vec![OwnerId::from_bytes([7; 16])])),
        step(Holding::Bucket(name("box"))),
    ];
    assert!(ops.iter().all(|op| op.required_level() == FeatureLevel(5)));
    let mut lines = ops.map(command_line).to_vec();
    let rows = drive.cluster.state.iter().filter(|(key, _)| matches!(key[..], [b'=', 11..=13, ..]));
    lines.extend(
        rows.map(|(key, value)| format!("row {}={}", hex::encode(key), hex::encode(value))),
    );
    assert_golden(&lines, include_str!("history.txt"));
}

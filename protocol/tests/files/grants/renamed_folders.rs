//! The cluster records a reported rename of `a/` only if its own records of moves confirm it.

use protocol_base::limits::HISTORY_MS_MIN;
use protocol_metadata::metadata::path_grant::history::SharedHistory;
use protocol_metadata::metadata::s3::Versioning;
use protocol_metadata::metadata::trash::late_edit::EditBase;
use protocol_metadata::metadata::trash::{TrashOp, renamed_folder};
use protocol_metadata::metadata::{Access, Op, Precondition};

use super::{bucket_with, give};
use crate::cluster::name;
use crate::files::{Drive, in_box};

fn report(from: &str, to: &str) -> Op {
    Op::Trash(TrashOp::ReportRename { bucket: name("box"), from: name(from), to: name(to) })
}

/// Writes `member`, runs the steps, and returns where `reader` is told that its folder is.
fn new_name(mode: Versioning, reader: &str, member: &str, steps: &str) -> Option<String> {
    let mut drive = Drive::new(mode);
    drive.cluster.client = None;
    drive.script(&format!("put {member} 1"));
    let (base, then) =
        (EditBase { key: name(member), version: drive.cluster.index }, drive.cluster.now);
    for step in steps.split("; ") {
        match Vec::from_iter(step.split(' '))[..] {
            ["report", from, to] => _ = drive.run(report(from, to)),
            ["give", key] => _ = drive.run(give(key, "ann", Access::Write)),
            ["show", key] => _ = drive.run(give(key, "ann", Access::Read)),
            ["revert", key] => {
                let (name, precondition) = (in_box(key), Precondition::default());
                drive.run(Op::Trash(TrashOp::Revert { name, to: then, precondition }));
            }
            ["expire"] => {
                drive.pass(HISTORY_MS_MIN + 1);
                drive.cluster.admin(Op::Trash(TrashOp::ExpireHistory));
            }
            _ => drive.script(step),
        }
    }
    let state = &drive.cluster.state;
    let rights = drive.cluster.principal(reader).rights(state, &name("box")).unwrap().unwrap();
    let folder = member.trim_end_matches(|it| it != '/');
    let since = rights.shared_since(state, member).unwrap();
    renamed_folder::new_name(
        &SharedHistory::new(state, &rights),
        rights.bucket(),
        folder,
        &base,
        since,
    )
    .unwrap()
}

#[test]
fn a_folder_follows_only_its_own_confirmed_renames() {
    for (member, steps, expected) in [
        ("a/x", "mv a/x b/x; report a/ b/", Some("b/")),
        ("a/x", "put a/x 2; put b/; put b/empty/; mv a/x b/x; report a/ b/; put b/x 3", Some("b/")),
        ("a/x", "mv a/x a/y; mv a/y b/y; report a/ b/; mv b/y c/d/y; report b/ c/d/", Some("c/d/")),
        ("a/s/x", "mv a/s/x b/s/x; report a/ b/", Some("b/s/")),
        ("a/s/x", "mv a/s/x a/t/x; report a/s/ a/t/; mv a/t/x b/t/x; report a/ b/", Some("b/t/")),
        // A later folder takes the old name, and is renamed too.
        ("a/x", "mv a/x b/x; report a/ b/; put a/x 1; mv a/x c/x; report a/ c/", Some("b/")),
        ("a/x", "rm a/x; put a/x 1; mv a/x b/x; report a/ b/", None),
        // No rename was reported, or the claim is false.
        ("a/x", "mv a/x b/x", None),
        ("a/x", "put b/y 2; mv a/x b/x; report a/ b/", None),
        ("a/x", "put a/y 2; mv a/x b/x; report a/ b/", None),
        ("a/x", "put c/y 2; mv c/y b/y; mv a/x b/x; report a/ b/", None),
        ("a/x", "put b/x 1; rm a/x; report a/ b/", None),
        // The member says nothing about its folder.
        ("a/x", "put a/y 2; mv a/x c/x; mv a/y b/y; report a/ b/", None),
        ("a/x", "put a/y 2; mv a/x x; mv a/y b/y; report a/ b/; mv x a/x; mv a/x b/x", None),
        // The rename was undone, or is forgotten.
        ("a/x", "mv a/x b/x; report a/ b/; mv b/x a/x; report b/ a/", None),
        ("a/x", "mv a/x b/x; report a/ b/; revert a/x; revert b/x", None),
        ("a/x", "mv a/x b/x; report a/ b/; expire", None),
    ] {
        assert_eq!(
            new_name(Versioning::Native, "bob", member, steps).as_deref(),
            expected,
            "{steps}"
        );
    }
}

#[test]
fn every_bucket_with_history_records_renames() {
    for mode in [Versioning::Enabled, Versioning::Suspended, Versioning::Unversioned] {
        let found = new_name(mode, "bob", "a/x", "mv a/x b/x; report a/ b/");
        assert_eq!(found.is_some(), mode != Versioning::Unversioned, "{mode:?}");
    }
}

#[test]
fn a_recipient_learns_no_rename_from_before_their_share() {
    let rename = "mv s/a/x s/b/x; report s/a/ s/b/";
    let orders =
        |verb| [(format!("{verb} s/; {rename}"), true), (format!("{rename}; {verb} s/"), false)];
    for (steps, expected) in ["give", "show"].into_iter().flat_map(orders) {
        assert_eq!(new_name(Versioning::Native, "ann", "s/a/x", &steps).is_some(), expected);
    }
}

#[test]
fn a_report_needs_level_7_and_the_right_to_write_both_folders() {
    assert!(Drive::at_level(6, Versioning::Native).cluster.run("bob", report("a/", "b/")).is_err());
    let mut drive = bucket_with("put s/a/x 1");
    drive.run(give("s/", "ann", Access::Write));
    for (from, to, is_allowed) in
        [("s/a/", "s/b/", true), ("s/a/", "b/", false), ("b/", "s/b/", false)]
    {
        assert_eq!(drive.cluster.run("ann", report(from, to)).is_ok(), is_allowed, "{from} {to}");
    }
}

#[test]
fn encodings_of_level_7_are_unchanged() {
    let mut drive = Drive::at_level(4, Versioning::Native);
    drive.cluster.raise_level(7);
    drive.script("put a/x 1; mv a/x b/x");
    drive.run(report("a/", "b/"));
    let rows = drive.cluster.state.iter().filter(|(key, _)| key.starts_with(b"^\x0a"));
    let mut lines = Vec::from_iter(
        rows.map(|(key, value)| format!("{} {}", hex::encode(key), hex::encode(value))),
    );
    lines.push(hex::encode(postcard::to_stdvec(&report("a/", "b/")).unwrap()));
    assert_eq!(
        lines,
        [
            "5e0a626f78000000000000000001622f00fffffffffffffff2 0102612f010e",
            "340403626f7802612f02622f"
        ]
    );
}

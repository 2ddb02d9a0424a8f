//! A fixed link serves the content that its file had, for as long as that version exists.

use protocol_base::{Fault, Kind};
use protocol_metadata::metadata::s3::Versioning;
use protocol_metadata::metadata::share::{Scope, ShareOp, Volume, query};
use protocol_metadata::metadata::trash::TrashOp;
use protocol_metadata::metadata::{BucketSetting, FeatureLevel, Op, SettingOp};
use protocol_samples::ops;

use super::{Drive, MODES, in_box};
use crate::cluster::{LATEST, assert_golden, command_line, name, object, root};

/// Returns a drive with the file `a`, and a link that is fixed to its text `first`.
fn fixed(mode: Versioning) -> (Drive, u64) {
    let mut drive = Drive::new(mode);
    drive.script("put a first");
    let id = drive.run(fix(&drive));
    (drive, id)
}

fn fix(drive: &Drive) -> Op {
    drive.link_op(Scope::File(name("a")), true)
}

/// Returns the name under which a link serves `first`, or else its state.
fn state(drive: &Drive, id: u64) -> String {
    let link = query::share(&drive.cluster.state, id).unwrap().unwrap();
    let destination = drive.destination(id);
    match link.served_version(&drive.cluster.state, &name(link.scope.key())).unwrap() {
        Some(version) => assert_eq!(version.content.unwrap().root, root("first")),
        None if destination != "ended" => return "missing".to_owned(),
        None => {}
    }
    destination
}

#[test]
fn it_survives_saves_and_moves_while_the_bucket_keeps_its_version() {
    for mode in MODES {
        for (steps, with_history, without) in [
            ("put a first", "a", "a"),
            ("mv a b; put a private; mv b c", "c", "c"),
            ("put b other; mv a b", "b", "b"),
            ("put a 2", "a", "ended"),
            ("put a 2; mv a b", "b", "ended"),
            ("put a; put a first", "a", "ended"),
            ("put a.tmp 2; mv a.tmp a", "a", "ended"),
            ("mv a a~; put a 2; rm a~", "a", "ended"),
            ("mv a a~; mv a~ a", "a", "ended"),
            ("rm a; put a 2", "a", "ended"),
            ("rm a", "missing", "ended"),
            ("put a 2; mv a .Trashes/a", "missing", "ended"),
            ("put a 2; mv a .Trashes/a; mv .Trashes/a a", "a", "ended"),
        ] {
            let (mut drive, id) = fixed(mode);
            drive.script(steps);
            let has_history = matches!(mode, Versioning::Native | Versioning::Enabled);
            let expected = if has_history { with_history } else { without };
            assert_eq!(state(&drive, id), expected, "{mode:?}: {steps}");
            drive.run(Op::Share(ShareOp::Revoke { id }));
            assert!(drive.cluster.state.keys().all(|row| row[0] != b'~'), "{mode:?}: {steps}");
        }
    }
}

#[test]
fn every_removal_of_its_version_ends_it_for_good() {
    let removals: [fn(&mut Drive, u64); 5] = [
        |drive, version| {
            drive.run(Op::DeleteVersion { bucket: name("box"), key: name("a"), version });
        },
        |drive, _| {
            drive.keep_versions(Some(2));
            drive.script("put a 3");
        },
        |drive, _| {
            drive.script("rm a");
            drive.purge_after(400 * 86_400_000);
        },
        |drive, _| {
            drive.cluster.admin(crate::cluster::open("box"));
            drive.run(ops::rename(in_box("a"), object("docs/a")));
            drive.run(ops::rename(object("docs/a"), in_box("a")));
        },
        |drive, _| {
            drive.keep_versions(None);
            let setting = BucketSetting::ThinHistory(true);
            drive.cluster.admin(Op::Setting(SettingOp::Bucket { name: name("box"), setting }));
            drive.cluster.admin(ops::quota_bytes(name("box"), Some(10)));
            for day in 0..30 {
                drive.pass(86_400_000);
                drive.script(&format!("put a day{day}"));
            }
        },
    ];
    for (case, remove) in removals.into_iter().enumerate() {
        let (mut drive, id) = fixed(Versioning::Native);
        drive.script("put a 2");
        remove(&mut drive, id - 1);
        assert_eq!(state(&drive, id), "ended", "case {case}");
        drive.script("put a first");
        let later = drive.run(fix(&drive));
        assert_eq!(state(&drive, id), "ended", "case {case}");
        drive.run(Op::Share(ShareOp::Revoke { id }));
        assert_eq!(state(&drive, later), "a", "case {case}");
    }
}

#[test]
fn a_restore_resumes_it_and_the_restored_copy_can_replace_its_version() {
    let (mut drive, id) = fixed(Versioning::Native);
    drive.script("rm a");
    drive.run(Op::Trash(TrashOp::Undelete { name: in_box("a"), version: id - 1 }));
    assert_eq!(state(&drive, id), "a");
    drive.keep_versions(Some(2));
    drive.script("put a 2");
    assert_eq!(state(&drive, id), "a");
}

#[test]
fn an_earlier_version_needs_the_right_to_history_and_keeps_its_link_if_it_cannot_move() {
    let (mut drive, id) = fixed(Versioning::Enabled);
    drive.deny("bob", "s3:GetObjectVersion", "*");
    assert_eq!(state(&drive, id), "a");
    drive.script("put a 2");
    assert_eq!(state(&drive, id), "denied");
    drive.script("mv a b");
    assert_eq!(state(&drive, id), "missing");
}

#[test]
fn a_request_that_overlaps_its_revocation_gets_no_newer_version() {
    let (mut drive, id) = fixed(Versioning::Native);
    let link = query::share(&drive.cluster.state, id).unwrap().unwrap();
    drive.script("put a private");
    drive.run(Op::Share(ShareOp::Revoke { id }));
    assert_eq!(link.served_version(&drive.cluster.state, &name("a")).unwrap(), None);
}

#[test]
fn it_needs_level_6_and_a_file() {
    let drop_box = Scope::DropBox { prefix: String::new(), limit: Volume { bytes: 1, files: 1 } };
    for (level, scope) in
        [(5, Scope::File(name("a"))), (LATEST, Scope::Folder(String::new())), (LATEST, drop_box)]
    {
        let mut drive = Drive::at_level(level, Versioning::Native);
        drive.script("put a first");
        let op = drive.link_op(scope, true);
        assert_eq!(op.required_level(), FeatureLevel(6));
        assert_eq!(Fault::from(drive.cluster.run("bob", op).unwrap_err()).kind, Kind::Invalid);
        assert!(drive.cluster.state.keys().all(|row| row[0] != b'~'));
    }
}

#[test]
fn encodings_are_unchanged() {
    let mut drive = Drive::at_level(4, Versioning::Native);
    drive.cluster.raise_level(6);
    drive.script("put a first");
    drive.run(fix(&drive));
    let mut lines = vec![command_line(fix(&drive))];
    let rows = drive.cluster.state.iter().filter(|(key, _)| key[0] == b'~' && key[1] >= 7);
    lines.extend(
        rows.map(|(key, value)| format!("row {}={}", hex::encode(key), hex::encode(value))),
    );
    assert_golden(&lines, include_str!("fixed_links.txt"));
}

//! Each save adds one version under the document's name, and nothing else loses a version.

use protocol_base::limits::{HELD_PURGE_DELAY_MS, SAVE_MS_MAX};
use protocol_metadata::metadata::s3::{S3Op, VersionChange, Versioning};
use protocol_metadata::metadata::trash::{self, RevertAction, TrashOp};
use protocol_metadata::metadata::{Access, Label, Op, Precondition, query};

use super::{Drive, MODES, contents, in_box};
use crate::cluster::{grant, name, root};

/// The orders in which programs replace the content `OLD` of `d.txt` with `NEW`.
const SAVES: [&str; 15] = [
    "put d.txt NEW",
    // Explorer and Finder.
    "put d.txt; put d.txt NEW",
    "rm d.txt; put d.txt; put d.txt; put d.txt NEW",
    // vim on davfs2: without an upload delay, with one, and twice within it.
    "mv d.txt d.txt~; put d.txt; put d.txt NEW; rm d.txt~",
    "mv d.txt d.txt~; put d.txt; rm d.txt~; put d.txt NEW",
    "mv d.txt d.txt~; put d.txt; rm d.txt~; mv d.txt d.txt~; put d.txt; rm d.txt~; put d.txt NEW",
    // LibreOffice on davfs2: without an upload delay, and with one.
    "put lu1.tmp; put lu1.tmp; put d.txt OLD; put lu1.tmp NEW; mv lu1.tmp d.txt; put d.txt NEW",
    "put lu1.tmp; mv lu1.tmp d.txt; put d.txt NEW",
    // Word, Excel and macOS applications.
    "put ~WRD1.tmp; put ~WRD1.tmp NEW; mv d.txt ~WRL2.tmp; mv ~WRD1.tmp d.txt; rm ~WRL2.tmp",
    "put 0A1B0000 NEW; mv d.txt 7C2E91F0; mv 0A1B0000 d.txt; rm 7C2E91F0",
    "put d.txt.sb-1/d.txt NEW; mv d.txt d.txt.sb-2; mv d.txt.sb-1/d.txt d.txt; rm d.txt.sb-2",
    // The backup or the document is deleted first, or a first attempt is undone.
    "mv d.txt d.bak; rm d.bak; put d.txt NEW",
    "put new NEW; rm d.txt; mv new d.txt",
    "mv d.txt d.txt~; mv d.txt~ d.txt; put d.txt NEW",
    "mv d.txt d.txt1; put d.txt NEW; rm d.txt1",
];

/// Saves ten times, and checks the document's history and link.
fn save_ten_times(steps: &str, mode: Versioning, keep: Option<u32>) -> Drive {
    let mut drive = Drive::new(mode);
    drive.keep_versions(keep);
    drive.script("put d.txt 0");
    let link = drive.share_file("d.txt");
    let has_history = matches!(mode, Versioning::Native | Versioning::Enabled);
    let kept = if has_history { keep.unwrap_or(u32::MAX) } else { 1 };
    for new in 1..=10 {
        drive
            .script(&steps.replace("OLD", &(new - 1).to_string()).replace("NEW", &new.to_string()));
        let expected = (0..=new).rev().take(kept as usize).map(|it| Some(root(&it.to_string())));
        assert_eq!(drive.history("d.txt"), Vec::from_iter(expected), "{steps} {mode:?} {keep:?}");
        assert_eq!(drive.destination(link), "d.txt", "{steps} {mode:?}");
    }
    drive
}

#[test]
#[ignore = "long"]
fn every_order_adds_one_version_in_every_mode_and_leaves_no_copy() {
    for steps in SAVES {
        for mode in MODES {
            save_ten_times(steps, mode, Some(1));
            for keep in [None, Some(2)] {
                let drive = save_ten_times(steps, mode, keep);
                let bucket = query::bucket(&drive.cluster.state, &name("box")).unwrap().unwrap();
                // Each content has one byte, except the last.
                assert_eq!(bucket.bytes, drive.history("d.txt").len() as u64 + 1, "{steps}");
                assert_eq!(drive.side_rows(), 4, "only the link has rows after {steps}");
            }
        }
    }
}

#[test]
fn kept_backups_and_partial_writes_stay_out_of_the_history() {
    for mode in MODES {
        let drive = save_ten_times("mv d.txt d.txt~; put d.txt NEW", mode, None);
        assert_eq!(drive.history("d.txt~"), contents(&["9"]));
        save_ten_times("put d.tmp part; put d.tmp NEW; mv d.tmp d.txt", mode, Some(2));
    }
}

#[test]
fn a_save_that_stops_after_its_empty_file_evicts_nothing() {
    let mut drive = Drive::new(Versioning::Native);
    drive.keep_versions(Some(2));
    drive.script("put d 1; put d 2; put d; put d");
    assert_eq!(drive.history("d"), contents(&["", "2", "1"]));
}

#[test]
fn an_ordinary_rename_takes_the_history_along() {
    for new in ["e.doc", "d.docx", "d.md", "d", "d-old.doc", "d.doc-2.doc", "old/d.doc", "20240131"]
    {
        let mut drive = Drive::new(Versioning::Native);
        drive.script(&format!("put d.doc 1; put d.doc 2; mv d.doc {new}; put d.doc 3"));
        assert_eq!(drive.history(new), contents(&["2", "1"]), "{new}");
        assert_eq!(drive.history("d.doc"), contents(&["3"]));
    }
}

#[test]
fn a_history_is_not_purged_while_its_backup_exists_under_any_name() {
    let mut drive = Drive::new(Versioning::Native);
    drive.script("put d 1; put d 2; mv d d.bak; mv d.bak final");
    drive.purge_after(2 * HELD_PURGE_DELAY_MS);
    drive.pass(2 * HELD_PURGE_DELAY_MS);
    drive.script("rm final");
    drive.purge_after(1);
    assert_eq!(drive.history("d"), contents(&["-", "2", "1"]));
    assert_eq!(drive.history("final"), contents(&["-", "2"]));
    drive.purge_after(1000);
    assert!(drive.history("d").is_empty());
    assert_eq!(drive.side_rows(), 0);
}

#[test]
fn old_versions_those_of_others_and_those_of_other_apis_stay() {
    let mut drive = Drive::new(Versioning::Native);
    drive.cluster.admin(grant("box", "ann", Access::Write));
    drive.script("put old; put gone 1; rm gone");
    drive.pass(SAVE_MS_MAX + 1);
    drive.script("put old 1; put gone 2; put theirs");
    drive.user = "ann";
    drive.script("put theirs 1");
    drive.cluster.client = None;
    drive.script("put native; put native 1; put native 1; mv native native~");
    assert_eq!(drive.history("old"), contents(&["1", ""]));
    assert_eq!(drive.history("gone"), contents(&["2", "-", "1"]));
    assert_eq!(drive.history("theirs"), contents(&["1", ""]));
    assert_eq!(drive.history("native~"), contents(&["1", "1", ""]));
}

#[test]
fn a_user_who_may_not_delete_versions_can_save_and_removes_none() {
    let mut drive = Drive::new(Versioning::Native);
    drive.deny("bob", "s3:DeleteObjectVersion", "*");
    drive.script("put d 1; put d 1; mv d d~; put d; put d 2; rm d~");
    drive.script("put d.tmp; put d.tmp 3; mv d.tmp d");
    assert_eq!(drive.history("d"), contents(&["3", "2", "", "-", "1", "1"]));
}

#[test]
fn a_locked_version_stays() {
    let mut drive = Drive::new(Versioning::Native);
    drive.run(Op::RemoveBucket { name: name("box") });
    let location = Label::default();
    drive.run(Op::S3(S3Op::CreateBucket {
        name: name("box"),
        object_lock: true,
        public_read: false,
        location,
    }));
    drive.script("put d 1");
    let change = VersionChange::LegalHold(true);
    drive.run(Op::S3(S3Op::SetVersion { name: in_box("d"), version: None, change }));
    drive.script("mv d d~; put d; put d 1; rm d~");
    assert_eq!(drive.history("d"), contents(&["1", "1"]));
}

#[test]
fn a_restore_to_the_middle_of_a_save_gives_the_previous_content() {
    let mut drive = Drive::new(Versioning::Native);
    drive.script("put d 1; put d 1; mv d d~; put d");
    let to = drive.cluster.now;
    drive.script("rm d~; put d 2");
    let bucket = query::bucket(&drive.cluster.state, &name("box")).unwrap().unwrap();
    let scope = trash::Scope { prefix: String::new(), start: String::new(), limit: 10 };
    let steps = trash::plan(&drive.cluster.state, &bucket, &scope, to.into()).unwrap().rows;
    assert_eq!(Vec::from_iter(steps.iter().map(|(_, it)| it.action)), [RevertAction::Restore; 2]);
    for key in ["d", "d~"] {
        let precondition = Precondition::default();
        drive.run(Op::Trash(TrashOp::Revert { name: in_box(key), to, precondition }));
        assert_eq!(drive.history(key)[0], Some(root("1")));
    }
}

//! A share stays with its file or folder, and never passes to another.

use protocol_base::limits::FOLDER_MOVE_GAP_MS;
use protocol_metadata::metadata::path_grant::query;
use protocol_metadata::metadata::trash::TrashOp;
use protocol_metadata::metadata::{Access, Op};

use super::{bucket_with, give, moved, withdraw};
use crate::files::{Drive, MODES, in_box};

fn is_moving(drive: &Drive) -> bool {
    let all = query::received(&drive.cluster.state, &drive.cluster.principal("ann")).unwrap();
    all.iter().any(|share| share.is_moving(drive.cluster.now))
}

#[test]
fn a_file_keeps_its_share_through_saves_and_renames_in_every_mode() {
    for mode in MODES {
        let mut drive = Drive::new(mode);
        drive.script("put a 1");
        drive.run(give("a", "ann", Access::Read));
        for save in ["mv a a~; put a 2; rm a~", "rm a; put a 3", "put a.tmp 4; mv a.tmp a"] {
            drive.script(save);
            assert_eq!(drive.shared(), "a", "{mode:?}: {save}");
        }
        drive.script("mv a b; put a 5");
        assert_eq!(drive.shared(), "b");
        assert_eq!(drive.names(), ["b"]);
    }
}

#[test]
fn a_restore_resumes_a_share_and_another_file_ends_it() {
    for key in ["a/b", "a/"] {
        let mut drive = bucket_with("put a/; put a/b 1");
        let version = drive.cluster.index;
        drive.run(give(key, "ann", Access::Write));
        drive.script("rm a/; rm a/b");
        assert!(!drive.recipient().is_visible() && drive.names().is_empty());
        drive.run(Op::Trash(TrashOp::Undelete { name: in_box("a/b"), version }));
        assert_eq!(drive.shared(), key);
        drive.script("rm a/b; put a/b 2");
        assert_eq!(drive.grant_rows(), 0);
    }
}

#[test]
fn an_emptied_folder_stays_shared() {
    for steps in ["put a/b 1", "put a/; put a/b 1"] {
        let mut drive = bucket_with(steps);
        drive.run(give("a/", "ann", Access::Write));
        drive.user = "ann";
        drive.script("rm a/b; put a/c 2; mv a/c a/new/c");
        assert_eq!(drive.shared(), "a/");
        assert!(!is_moving(&drive));
    }
}

#[test]
fn shares_follow_an_ancestor_once_its_move_is_complete() {
    let mut drive = bucket_with("put old/a/; put old/a/b 1; put old/a/c 2");
    drive.run(give("old/a/", "ann", Access::Read));
    drive.run(give("old/a/b", "ann", Access::Write));
    drive.script("mv old/a/b new/a/b");
    assert!(is_moving(&drive));

    drive.script("mv old/a/ new/a/");
    drive.pass(FOLDER_MOVE_GAP_MS + 1);
    drive.run(moved("old/a/", "new/a/"));
    assert!(is_moving(&drive));
    assert_eq!(drive.shared(), "new/a/b old/a/");

    drive.script("mv old/a/c new/a/c");
    assert_eq!(drive.shared(), "new/a/b");
    assert!(drive.cluster.run("ann", moved("old/a/", "new/a/")).is_err());
    drive.run(moved("old/a/", "new/a/"));
    assert_eq!(drive.shared(), "new/a/ new/a/b");
    assert!(!is_moving(&drive));
}

#[test]
fn a_folder_stops_moving_if_only_a_file_left() {
    let mut drive = bucket_with("put a/; put a/b 1");
    drive.run(give("a/", "ann", Access::Read));
    drive.script("mv a/b new/b");
    assert!(is_moving(&drive));
    drive.pass(FOLDER_MOVE_GAP_MS + 1);
    assert!(!is_moving(&drive));
}

#[test]
fn a_share_does_not_follow_into_an_existing_file_or_folder() {
    let mut drive = bucket_with("put a/b 1; put private/b 2");
    drive.run(give("a/", "ann", Access::Write));
    drive.run(give("a/b", "ann", Access::Write));
    drive.script("mv a/b private/b");
    drive.run(moved("a/", "private/"));
    assert!(!drive.recipient().is_visible());
}

#[test]
fn names_are_unique_and_a_rename_takes_none_over() {
    let mut drive = bucket_with("put a/other 1; put b/x.txt 2; put c/x.txt 3");
    drive.create_team();
    let oldest = drive.run(give("a/other", "team", Access::Read));
    drive.run(give("b/x.txt", "ann", Access::Read));
    let newest = drive.run(give("c/x.txt", "ann", Access::Read));
    drive.script("mv a/other a/x.txt; mv b/x.txt d/x.txt");
    let numbered = |id: u64| format!("x (share {id}).txt");
    assert_eq!(drive.names(), [numbered(oldest), numbered(newest), "x.txt".to_owned()]);
    let admin = drive.cluster.principal("admin");
    assert_eq!(query::received_named(&drive.cluster.state, &admin, &numbered(newest)), Ok(None));
}

#[test]
fn a_folder_that_is_shared_twice_is_one_entry_under_one_name() {
    let entry = |drive: &Drive| {
        let all = query::received(&drive.cluster.state, &drive.cluster.principal("ann")).unwrap();
        let share = all.into_iter().find(|it| it.grant.key.as_str() == "a/x/").unwrap();
        (share.name, share.grant.access)
    };
    for (first, second) in [("team", "ann"), ("ann", "team")] {
        for name_holder in [None, Some("ann"), Some("team")] {
            let mut drive = bucket_with("put a/x/; put b/x/");
            drive.create_team();
            if let Some(recipient) = name_holder {
                drive.run(give("b/x/", recipient, Access::Read));
            }
            let reader = drive.run(give("a/x/", first, Access::Read));
            let names = drive.names();
            let (shown, _) = entry(&drive);
            let check = |drive: &Drive, access: Access| {
                assert_eq!(drive.names(), names, "{first} {name_holder:?}");
                assert_eq!(entry(drive), (shown.clone(), access));
            };
            let editor = drive.run(give("a/x/", second, Access::Write));
            check(&drive, Access::Write);
            drive.run(withdraw(reader));
            check(&drive, Access::Write);
            drive.run(give("a/x/", first, Access::Read));
            check(&drive, Access::Write);
            drive.run(withdraw(editor));
            check(&drive, Access::Read);
        }
    }
}

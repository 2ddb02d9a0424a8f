//! Moves, saves and feed cursors give a recipient nothing that the owner did not share.

use protocol_base::ClusterId;
use protocol_base::limits::FOLDER_MOVE_GAP_MS;
use protocol_metadata::metadata::s3::Versioning;
use protocol_metadata::metadata::share::{Scope, ShareOp};
use protocol_metadata::metadata::{Access, Op, feed, query};
use protocol_samples::ops;

use super::{bucket_with, give, moved, withdraw};
use crate::cluster::{name, object, root};
use crate::files::{Drive, MODES, follow, in_box};

/// Shares `old/` and links to it, lets `steps` empty it, and reports a move to `new/`. Returns
/// whether the share and the link followed.
fn is_followed(steps: impl FnOnce(&mut Drive)) -> [bool; 2] {
    let mut drive = bucket_with("put old/; put old/a 1; put old/b 2; put other/c 3");
    let share = drive.run(give("old/", "ann", Access::Read));
    let link = drive.share(Scope::Folder("old/".into()));
    steps(&mut drive);
    drive.run(moved("old/", "new/"));
    drive.run(follow(link, "old/", Some("new/")));
    let has_followed = drive.shared() == "new/";
    let link_has_followed = drive.destination(link) == "new/";
    assert!(link_has_followed || drive.destination(link) == "ended");
    if has_followed {
        drive.run(withdraw(share));
    }
    drive.run(Op::Share(ShareOp::Revoke { id: link }));
    assert_eq!(drive.grant_rows() + drive.side_rows(), 0);
    [has_followed, link_has_followed]
}

const MOVES: [&str; 3] = ["mv old/a new/a", "mv old/b new/b", "mv old/ new/"];

#[test]
fn other_content_makes_a_move_a_merge_unless_the_marker_has_moved() {
    for write in
        ["put new/c 4", "put new/sub/c 4", "put new/a 4", "mv other/c new/c", "put new/sub/"]
    {
        for position in 1..=MOVES.len() {
            let mut steps = MOVES.to_vec();
            steps.insert(position, write);
            let has_followed = is_followed(|drive| drive.script(&steps.join(";")));
            let (is_marker, is_renamed) = (write == "put new/sub/", position == MOVES.len());
            assert_eq!(has_followed, [is_marker || is_renamed; 2], "{steps:?}");
        }
    }
}

#[test]
fn changing_a_share_during_a_move_does_not_conceal_a_merge() {
    let mut drive = bucket_with("put old/a 1; put old/b 2");
    drive.run(give("old/", "ann", Access::Read));
    drive.script("mv old/a new/a");
    drive.run(give("old/", "ann", Access::Write));
    drive.script("put new/private 3; mv old/b new/b");
    drive.run(moved("old/", "new/"));
    assert_eq!(drive.shared(), "");
}

#[test]
fn only_a_finished_move_is_followed_after_a_pause() {
    for paused in MOVES {
        let has_followed = is_followed(|drive| {
            for step in MOVES {
                drive.script(step);
                drive.pass(if step == paused {
                    FOLDER_MOVE_GAP_MS
                } else {
                    FOLDER_MOVE_GAP_MS - 1
                });
            }
        });
        assert_eq!(has_followed, [paused == MOVES[2]; 2], "{paused}");
    }
}

#[test]
fn no_three_moves_by_an_editor_erase_the_owners_content() {
    let moves = [
        ("a/report.pdf", "box/a/x.tmp"),
        ("a/x.tmp", "box/a/report.pdf"),
        ("a/x.tmp", "mine/x"),
        ("a/report.pdf", "mine/x"),
    ];
    let mut drive = Drive::new(Versioning::Native);
    drive.keep_versions(None);
    drive.script("put a/; put a/report.pdf report");
    drive.run(give("a/", "ann", Access::Write));
    drive.user = "ann";
    drive.run(Op::CreateBucket { name: name("mine") });
    drive.cluster.put("ann", "mine/x").unwrap();
    drive.script("put a/x.tmp draft");
    let start = drive.cluster.state.clone();
    let mounted = drive.cluster.client.clone();
    // Each octal digit selects a move, and whether it comes from a drive.
    for sequence in 0..0o1000_usize {
        drive.cluster.state.clone_from(&start);
        for digit in [sequence / 64, sequence / 8 % 8, sequence % 8] {
            let (from, to) = moves[digit % 4];
            drive.cluster.client = if digit < 4 { None } else { mounted.clone() };
            if drive.history(from).first().is_some_and(Option::is_some) {
                drive.run(ops::rename(in_box(from), object(to)));
            }
        }
        let kept = [drive.history("a/report.pdf"), drive.history("a/x.tmp")].concat();
        assert!(kept.contains(&Some(root("report"))), "{sequence:03o}");
    }
}

#[test]
fn an_editors_save_of_the_same_content_keeps_the_owners_version() {
    let mut drive = Drive::new(Versioning::Native);
    drive.script("put a 1");
    let version = drive.cluster.index;
    drive.run(give("a", "ann", Access::Write));
    drive.user = "ann";
    drive.script("put a 1; put a 1");
    assert_eq!(drive.history("a").len(), 2);
    let kept = query::version(&drive.cluster.state, &name("box"), &name("a"), version).unwrap();
    assert!(kept.is_some());
}

#[test]
fn a_share_drops_to_read_under_a_name_with_private_history() {
    for key in ["a/", "a/f"] {
        for (meanwhile, last, access) in [
            ("put c/f 3; rm c/f", "c/", Access::Read),
            ("put a/f 3; rm a/f", "a/", Access::Read),
            ("mv older a/f; rm a/f", "a/", Access::Read),
            ("put c2/f 3; rm c2/f", "c/", Access::Write),
            ("put b/f 3", "a/", Access::Write),
        ] {
            let mut drive = bucket_with("put older 0; put a/f 1; put a/f2 2");
            drive.run(give(key, "ann", Access::Write));
            drive.script("rm a/f2; mv a/f b/f");
            drive.run(moved("a/", "b/"));
            drive.script(&format!("{meanwhile}; mv b/f {last}f"));
            drive.run(moved("b/", last));
            let found = drive.recipient().shared_access(&format!("{last}f"));
            assert_eq!(found, Some(access), "{key}: {meanwhile}");
        }
    }
}

#[test]
fn a_folder_that_replaces_a_deleted_one_on_a_drive_is_not_a_save() {
    for mode in MODES {
        for removal in ["rm a/; rm a/f", "rm a/f; rm a/"] {
            for rename in ["mv b/ a/; mv b/f a/f", "mv b/f a/f; mv b/ a/"] {
                let mut drive = Drive::new(mode);
                drive.script("put a/; put a/f 1; put b/; put b/f 2");
                drive.run(give("a/", "ann", Access::Read));
                drive.run(give("a/f", "ann", Access::Read));
                let links = [drive.share_file("a/f"), drive.share(Scope::Folder("a/".into()))];
                drive.script(&format!("{removal}; {rename}"));
                assert_eq!(drive.grant_rows(), 0, "{mode:?}: {removal}; {rename}");
                assert_eq!(links.map(|id| drive.destination(id)), ["ended"; 2]);
            }
        }
        let mut drive = Drive::new(mode);
        drive.script("put a/");
        drive.run(give("a/", "ann", Access::Read));
        drive.script("rm a/; put a/");
        assert_eq!(drive.grant_rows(), 0, "{mode:?}");
    }
}

#[test]
fn a_feed_cursor_ends_with_its_share() {
    let scope = |drive: &Drive| {
        let cluster = ClusterId::from_bytes([7; 16]);
        feed::Scope::of(&drive.cluster.state, cluster, &name("ann"), &drive.recipient()).unwrap()
    };
    for recipient in ["ann", "team"] {
        let mut drive = bucket_with("put a/");
        drive.create_team();
        let id = drive.run(give("a/", recipient, Access::Read));
        let cursor = feed::Cursor::new(scope(&drive), feed::Ring::new(0).head());
        drive.run(give("a/", "admin", Access::Read));
        drive.run(give("a/", recipient, Access::Write));
        assert!(cursor.position_in(&scope(&drive)).is_ok());
        drive.run(withdraw(id));
        drive.run(give("a/", recipient, Access::Read));
        assert_eq!(cursor.position_in(&scope(&drive)), Err(feed::Reset::RightsChanged));
    }
}

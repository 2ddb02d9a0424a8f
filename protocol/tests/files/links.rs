//! A link follows its file or folder, or ends. It never leads to another one.

use protocol_base::limits::{SAVE_GAP_MS, SHARE_BIND_STEP, SHARE_FOLLOW_MAX};
use protocol_metadata::metadata::s3::Versioning;
use protocol_metadata::metadata::share::{Scope, ShareOp, Volume, query};
use protocol_metadata::metadata::trash::TrashOp;
use protocol_metadata::metadata::{Access, Op, files};

use super::{Drive, MODES, follow, in_box};
use crate::cluster::{LATEST, grant};

fn drop_box(prefix: &str) -> Scope {
    Scope::DropBox { prefix: prefix.to_owned(), limit: Volume { bytes: 9, files: 9 } }
}

#[test]
fn a_file_link_follows_renames_and_survives_overwrites() {
    for mode in MODES {
        let mut drive = Drive::new(mode);
        drive.script("put scan.pdf 1; put final.pdf 2");
        let links = ["scan.pdf", "final.pdf"].map(|key| drive.share_file(key));
        drive.script("mv scan.pdf tax.pdf; put scan.pdf private; put tax.pdf 3");
        assert_eq!(drive.destination(links[0]), "tax.pdf");
        drive.script("mv tax.pdf final.pdf; mv final.pdf done/final.pdf");
        for id in links {
            assert_eq!(drive.destination(id), "done/final.pdf");
            drive.run(Op::Share(ShareOp::Revoke { id }));
        }
        assert_eq!(drive.side_rows(), 0);
    }
}

#[test]
fn another_file_under_a_free_name_ends_its_links_for_good() {
    let interruptions: [fn(&mut Drive); 3] = [
        |drive| drive.pass(SAVE_GAP_MS),
        |drive| drive.user = "admin",
        |drive| drive.cluster.client = None,
    ];
    for mode in MODES {
        for removal in ["rm dir/a", "mv dir/a a.bak"] {
            for interrupt in interruptions {
                let mut drive = Drive::new(mode);
                drive.script("put dir/a 1");
                let old = [drive.share_file("dir/a"), drive.share(Scope::Folder("dir/".into()))];
                drive.script(removal);
                interrupt(&mut drive);
                drive.script("put dir/a private");
                let new = drive.share_file("dir/a");
                for id in old {
                    assert_eq!(drive.destination(id), "ended");
                    drive.run(Op::Share(ShareOp::Revoke { id }));
                }
                assert_eq!(drive.destination(new), "dir/a");
            }
        }
    }
}

#[test]
fn a_restored_file_gets_its_links_back() {
    let mut drive = Drive::new(Versioning::Native);
    drive.cluster.client = None;
    drive.script("put dir/a 1");
    let version = drive.cluster.index;
    let links = [drive.share_file("dir/a"), drive.share(Scope::Folder("dir/".into()))];
    drive.script("rm dir/a");
    drive.run(Op::Trash(TrashOp::Undelete { name: in_box("dir/a"), version }));
    drive.script("put dir/b 2; rm dir/a; put dir/a 1");
    assert_eq!(links.map(|id| drive.destination(id)), ["dir/a", "dir/"]);
}

#[test]
fn a_folder_link_follows_only_to_a_folder_that_the_move_created() {
    for (moved_to, reported, expected) in [
        ("new/", Some("new/"), ["new/", "new/"]),
        ("private/", Some("private/"), ["ended", "private/"]),
        ("new/", Some("private/"), ["ended", "private/"]),
        ("new/", None, ["ended", "ended"]),
    ] {
        let mut drive = Drive::new(Versioning::Native);
        drive.script("put old/a 1; put old/sub/b 2; put private/c 3");
        let links = [drive.share(Scope::Folder("old/".into())), drive.share(drop_box("old/"))];
        drive.script(&format!("mv old/sub/b {moved_to}sub/b"));
        drive.run(follow(links[0], "old/", reported));
        drive.script(&format!("mv old/a {moved_to}a"));
        assert_eq!(links.map(|id| drive.destination(id)), ["old/", "old/"]);
        for (id, expected) in links.into_iter().zip(expected) {
            assert!(drive.cluster.run("ann", follow(id, "old/", reported)).is_err());
            drive.run(follow(id, "old/", reported));
            assert_eq!(drive.destination(id), expected, "{moved_to} {reported:?}");
            drive.run(Op::Share(ShareOp::Revoke { id }));
        }
        assert_eq!(drive.side_rows(), 0);
    }
}

#[test]
fn a_move_opens_no_closed_name_to_its_user_or_to_the_creator_of_a_link() {
    let mut drive = Drive::new(Versioning::Native);
    drive.cluster.admin(grant("box", "ann", Access::Write));
    drive.deny("ann", "s3:GetObject", "closed/*");
    drive.script("put a 1; put b 2");
    let owners = drive.share_file("a");
    drive.user = "ann";
    let own = drive.share_file("b");
    drive.script("mv a closed/a; put a 3");
    drive.user = "bob";
    drive.script("mv b closed/b");
    assert_eq!([owners, own].map(|id| drive.destination(id)), ["ended", "denied"]);
    let state = &drive.cluster.state;
    let link = query::share(state, own).unwrap().unwrap();
    let shown = ["ann", "bob"].map(|it| link.key_for(state, &drive.cluster.principal(it)).unwrap());
    assert_eq!(shown, ["b", "closed/b"]);
}

#[test]
fn older_links_are_bound_in_steps_and_a_move_takes_a_bounded_number_along() {
    let mut drive = Drive::at_level(3, Versioning::Native);
    drive.script("put a 1; put gone 2");
    let missing = drive.share_file("gone");
    let links =
        Vec::from_iter((0..=SHARE_BIND_STEP.max(SHARE_FOLLOW_MAX)).map(|_| drive.share_file("a")));
    drive.script("mv a b; put a 3; rm gone");
    assert_eq!(drive.destination(links[0]), "a", "level 3 is unchanged");
    assert!(!drive.cluster.state.keys().any(|key| key[0] == b'*'));
    drive.cluster.raise_level(LATEST);
    assert!(files::has_unbound_links(&drive.cluster.state).unwrap());
    drive.purge_after(1);
    assert!(!files::has_unbound_links(&drive.cluster.state).unwrap());
    drive.script("mv a c; put a private; put gone private");
    let (moved, left) = links.split_at(SHARE_FOLLOW_MAX);
    assert!(moved.iter().all(|id| drive.destination(*id) == "c"));
    assert!(left.iter().chain([&missing]).all(|id| drive.destination(*id) == "ended"));
}

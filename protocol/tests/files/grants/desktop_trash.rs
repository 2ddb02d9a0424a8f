//! Shares and links give nothing while their item is in a desktop's trash.

use protocol_metadata::metadata::Access;
use protocol_metadata::metadata::path_grant::query;
use protocol_metadata::metadata::policy::Action;
use protocol_metadata::metadata::share::Scope;

use super::{bucket_at, bucket_with, give};
use crate::cluster::name;
use crate::files::{Drive, MODES};

fn state(drive: &Drive, id: u64) -> &'static str {
    let rows = &drive.cluster.state;
    query::grant(rows, id).unwrap().unwrap().state(rows).unwrap().name()
}

#[test]
fn a_trashed_file_is_missing_until_it_returns() {
    for mode in MODES {
        for (key, is_trash) in [
            (".Trash-1000/files/a", true),
            (".Trash/0/files/a.2", true),
            ("mounted/.Trashes/501/a", true),
            (".Trash-talk/a", false),
            (".Trash-/a", false),
            ("x.Trashes/1000/a", false),
            (".Trash/1000", false),
        ] {
            let mut drive = Drive::new(mode);
            drive.script("put a 1");
            let link = drive.share_file("a");
            let share = drive.run(give("a", "ann", Access::Write));
            drive.script(&format!("mv a {key}"));
            drive.run(give(key, "ann", Access::Write));
            assert_eq!(drive.destination(link), if is_trash { "missing" } else { key });
            assert_eq!(state(&drive, share), if is_trash { "missing" } else { "active" });
            assert_eq!(drive.allows(Action::GetObject, key), !is_trash);
            assert_eq!(drive.names().is_empty(), is_trash);
            let another = drive.link_op(Scope::File(name(key)), false);
            assert_eq!(drive.cluster.run("bob", another).is_err(), is_trash);

            drive.script(&format!("mv {key} a"));
            assert_eq!(drive.destination(link), "a");
            assert!(drive.allows(Action::PutObject, "a"), "{mode:?}: {key}");
        }
    }
}

#[test]
fn a_share_of_an_outer_folder_still_covers_its_trash() {
    let mut drive = bucket_with("put top/a 1");
    drive.run(give("top/", "ann", Access::Write));
    drive.run(give("top/a", "ann", Access::Read));
    drive.user = "ann";
    drive.script("mv top/a top/.Trash-1/a");
    assert_eq!(drive.names(), ["top"]);
    drive.script("mv top/.Trash-1/a top/a");
    assert_eq!(drive.names(), ["a", "top"]);
}

#[test]
fn a_share_that_was_trashed_below_level_6_is_listed_as_active() {
    let mut drive = bucket_at(5, "put a 1");
    let link = drive.share_file("a");
    let share = drive.run(give("a", "ann", Access::Read));
    drive.script("mv a .Trashes/a");
    assert_eq!(drive.destination(link), ".Trashes/a");
    drive.cluster.raise_level(6);
    assert_eq!(drive.destination(link), "missing");
    assert_eq!((state(&drive, share), drive.shared().as_str()), ("active", ".Trashes/a"));
}

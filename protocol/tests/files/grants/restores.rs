//! From level 5, a restore reveals nothing of an earlier item, and takes shares back to their names.

use protocol_base::WallTime;
use protocol_metadata::metadata::files::sharing;
use protocol_metadata::metadata::share::{Scope, ShareOp, Volume};
use protocol_metadata::metadata::trash::{self, RevertAction, TrashOp, lineage};
use protocol_metadata::metadata::{Access, FeatureLevel, Op, Precondition, SettingOp, query};

use super::{bucket_at, bucket_with, give, moved};
use crate::cluster::{LATEST, assert_golden, command_line, name};
use crate::files::{Drive, follow, in_box};

fn publish(prefix: &str) -> Op {
    Op::Setting(SettingOp::PublishFolder {
        bucket: name("box"),
        prefix: name(prefix),
        public: true,
    })
}

impl Drive {
    /// Shares `a/` and `a/f` with `ann` and by link. The first id is the folder's link.
    fn share_both(&mut self) -> [u64; 4] {
        [
            self.share(Scope::Folder("a/".into())),
            self.share_file("a/f"),
            self.run(give("a/", "ann", Access::Write)),
            self.run(give("a/f", "ann", Access::Write)),
        ]
    }

    fn move_folder(&mut self, link: u64) {
        self.script("mv a/ b/; mv a/f b/f");
        self.run(moved("a/", "b/"));
        self.run(follow(link, "a/", Some("b/")));
    }

    fn restore(&mut self, prefix: &str, to: WallTime) {
        let bucket = query::bucket(&self.cluster.state, &name("box")).unwrap().unwrap();
        let scope = trash::Scope { prefix: prefix.into(), start: String::new(), limit: 100 };
        let mut steps = trash::plan(&self.cluster.state, &bucket, &scope, to.into()).unwrap().rows;
        steps.sort_by_key(|(_, step)| step.action == RevertAction::Delete);
        for (key, _) in steps {
            let precondition = Precondition::default();
            self.run(Op::Trash(TrashOp::Revert { name: in_box(key.as_str()), to, precondition }));
        }
    }

    /// Returns the keys of the grants, publications and links, in that order.
    fn sharing(&self) -> String {
        let all = sharing::in_bucket(&self.cluster.state, &name("box")).unwrap();
        Vec::from_iter(all.into_iter().map(|it| it.key)).join(" ")
    }
}

#[test]
fn a_restore_to_before_the_sharing_ends_it_only_if_the_name_changed_hands() {
    const ALL: &str = "a/ a/f a/ a/f";
    for (steps, kept) in [
        ("put a/f 3; put a/f 4; rm a/g", ALL),
        ("mv a/f f; put a/f 3", "a/ a/"),
        ("mv a/f b/f; mv a/g b/g; put a/f 3", ""),
        ("rm a/f; rm a/g; mv older a/f", ""),
    ] {
        for upgrade in ["first", "before sharing", "after sharing", "never"] {
            let level = if upgrade == "first" { LATEST } else { 4 };
            let mut drive = bucket_at(level, "put older 0; put older 00; put a/f 1; put a/g 2");
            let to = drive.cluster.now;
            drive.script(steps);
            if upgrade == "before sharing" {
                drive.cluster.raise_level(LATEST);
            }
            drive.share_both();
            if upgrade == "after sharing" {
                drive.cluster.raise_level(5);
            }
            drive.restore("", to);
            let expected = if upgrade == "never" { ALL } else { kept };
            assert_eq!(drive.sharing(), expected, "{steps}, upgraded {upgrade}");
        }
    }
}

#[test]
fn only_a_file_from_the_trash_of_an_earlier_folder_ends_the_sharing() {
    for (steps, kept) in
        [("put a/f 2; rm a/g", "a/ a/f a/ a/ a/f"), ("rm a/g; put a/f 2", "a/f a/f")]
    {
        for way in 0..3 {
            let mut drive = bucket_with("put a/g 1");
            drive.script(steps);
            drive.share_both();
            drive.run(publish("a/"));
            let (bucket, key) = (name("box"), name("a/g"));
            let history = query::versions(&drive.cluster.state, &bucket, &key, None, 2).unwrap();
            let version = history[1].version;
            drive.run(match way {
                0 => Op::Trash(TrashOp::Undelete { name: in_box("a/g"), version }),
                1 => Op::Restore { bucket, key, version, precondition: Precondition::default() },
                _ => Op::DeleteVersion { bucket, key, version: history[0].version },
            });
            assert_eq!(drive.sharing(), kept, "{steps}, way {way}");
        }
    }
}

#[test]
fn shares_return_when_a_rename_is_undone_and_redone() {
    for (meanwhile, access) in [("put b/f 2", Access::Write), ("put a/f secret", Access::Read)] {
        let mut drive = bucket_with("put a/; put a/f 1");
        let ids = drive.share_both();
        let before = drive.cluster.now;
        drive.move_folder(ids[0]);
        let after = drive.cluster.now;
        let bucket = query::bucket(&drive.cluster.state, &name("box")).unwrap().unwrap();
        assert_eq!(lineage::renamed_to(&drive.cluster.state, &bucket, "a/"), Ok(Some("b/".into())));
        drive.script(meanwhile);
        for (prefix, to, folder) in [("a/", before, "b/"), ("", before, "a/"), ("", after, "b/")] {
            drive.restore(prefix, to);
            for id in ids {
                drive.run(Op::Share(ShareOp::Return { id, to }));
            }
            assert_eq!(drive.sharing(), format!("{folder} {folder}f {folder} {folder}f"));
        }
        assert_eq!(drive.recipient().shared_access("b/f"), Some(access), "{meanwhile}");
    }
}

#[test]
fn a_replaced_folder_loses_every_kind_of_sharing() {
    let mut drive = bucket_with("put a/; put a/f 1");
    drive.share_both();
    drive.run(publish("a/"));
    let id =
        drive.share(Scope::DropBox { prefix: "a/".into(), limit: Volume { bytes: 9, files: 9 } });
    let end = |key, drop_box| Op::Share(ShareOp::End { name: in_box(key), drop_box });
    assert!(drive.cluster.run("ann", end("a/", None)).is_err());
    assert!(drive.cluster.run("ann", end("a/other", Some(id))).is_err());
    drive.run(end("a/", None));
    drive.run(end("a/", Some(id)));
    assert_eq!(drive.sharing(), "a/f a/f");
}

#[test]
fn encodings_are_unchanged() {
    let mut drive = bucket_at(4, "put a/; put a/f 1; put c/");
    drive.cluster.raise_level(5);
    let [id, ..] = drive.share_both();
    drive.move_folder(id);
    drive.run(publish("c/"));
    let end = ShareOp::End { name: in_box("a/"), drop_box: Some(id) };
    let ops = [end, ShareOp::Return { id, to: drive.cluster.now }].map(Op::Share);
    assert!(ops.iter().all(|op| op.required_level() == FeatureLevel(5)));
    let mut lines = ops.map(command_line).to_vec();
    let rows = drive.cluster.state.iter().filter(|(key, _)| matches!(key[..], [b'*', 8 | 9, ..]));
    lines.extend(
        rows.map(|(key, value)| format!("row {}={}", hex::encode(key), hex::encode(value))),
    );
    assert_golden(&lines, include_str!("restores.txt"));
}

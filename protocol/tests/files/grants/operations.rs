//! Tests of the operations on whole folders.

use protocol_base::limits::{FOLDER_MOVE_GAP_MS, KEY_BYTES_MAX, MOVE_VERSIONS_MAX};
use protocol_metadata::metadata::accounts::AccountOp;
use protocol_metadata::metadata::accounts::credential::{NewCredential, Secret};
use protocol_metadata::metadata::folders::plan::Planner;
use protocol_metadata::metadata::folders::record::{self, Ending, FolderOperation, Remark};
use protocol_metadata::metadata::folders::{Folder, FolderAction, FolderOp, FolderRequest, Merge};
use protocol_metadata::metadata::s3::Versioning;
use protocol_metadata::metadata::share::Scope;
use protocol_metadata::metadata::trash::{self, Point};
use protocol_metadata::metadata::{Access, Actor, Label, Op, query};

use super::{bucket_with, give, withdraw};
use crate::accounts::set_password;
use crate::cluster::{assert_golden, name};
use crate::files::{Drive, contents};

const RESTORE: FolderAction = FolderAction::Restore { allows_new_readers: false };

fn folder(prefix: &str) -> Folder {
    Folder { bucket: name("box"), prefix: prefix.to_owned() }
}

fn move_to(prefix: &str, merge: Merge) -> FolderAction {
    FolderAction::Move { to: folder(prefix), merge }
}

fn begin_op(request: FolderRequest) -> Op {
    FolderOp::Begin { request: Box::new(request), files: 0 }.into()
}

impl Drive {
    fn begin(&mut self, prefix: &str, action: FolderAction) -> u64 {
        self.run(begin_op(FolderRequest::new(folder(prefix), action)))
    }

    fn refusal_of(&mut self, prefix: &str, action: FolderAction) -> String {
        let op = begin_op(FolderRequest::new(folder(prefix), action));
        self.cluster.run(self.user, op).unwrap_err().to_string()
    }

    fn step(&mut self, id: u64) -> FolderOperation {
        self.cluster.apply(Actor::System, FolderOp::Step { id }.into()).unwrap();
        record::operation(&self.cluster.state, id).unwrap().unwrap()
    }

    fn finish(&mut self, id: u64) -> FolderOperation {
        (0..100).map(|_| self.step(id)).find(|it| it.ending().is_some()).unwrap()
    }

    fn undo(&mut self, id: u64) {
        let undo = self.finish(id).undo().unwrap();
        let id = self.run(begin_op(undo));
        self.finish(id);
    }

    /// Returns the keys of the bucket's objects, separated by spaces.
    fn keys(&self) -> String {
        let rows = self.cluster.state.keys().filter_map(|row| row.strip_prefix(b"obox\0"));
        Vec::from_iter(rows.map(|key| str::from_utf8(key).unwrap())).join(" ")
    }

    fn remarks(&self, id: u64) -> Vec<String> {
        let text = |remark| match remark {
            Remark::Refused(key, refusal) => format!("{key}: {refusal}"),
            Remark::Sharing(notice) => notice.to_string(),
        };
        record::remarks(&self.cluster.state, id).unwrap().into_iter().map(text).collect()
    }
}

#[test]
fn shares_and_links_follow_a_move_however_long_it_pauses() {
    let mut drive = bucket_with("put a/1 x; put a/1 y; put a/s/2 z; put ab x");
    drive.run(give("a/", "ann", Access::Write));
    let link = drive.share(Scope::Folder("a/s/".into()));
    let id = drive.begin("a/", move_to("b/", Merge::Never));
    drive.step(id);
    drive.pass(2 * FOLDER_MOVE_GAP_MS);
    assert_eq!(drive.finish(id).counts.done, 2);
    assert_eq!(
        (drive.keys(), drive.history("b/1")),
        ("ab b/1 b/s/2".into(), contents(&["y", "x"]))
    );
    assert_eq!((drive.shared(), drive.destination(link)), ("b/".into(), "b/s/".into()));
    assert_eq!(drive.remarks(id), [""; 0]);
    drive.undo(id);
    assert_eq!((drive.keys(), drive.shared()), ("a/1 a/s/2 ab".into(), "a/".into()));
}

#[test]
fn a_merge_ends_shares_and_its_undo_takes_only_its_own_files() {
    let mut drive = bucket_with("put a/1 x; put a/2 x; put a/3 x; put b/0 y");
    let share = drive.run(give("a/", "ann", Access::Read));
    assert!(drive.refusal_of("a/", move_to("b/", Merge::Never)).contains("already has files"));
    let id = drive.begin("a/", move_to("b/", Merge::Keep));
    drive.finish(id);
    assert_eq!(drive.shared(), "");
    assert!(drive.remarks(id)[0].starts_with(&format!("share {share} of a/ has ended")));
    drive.script("put b/2 edited; put a/3 new");
    drive.undo(id);
    assert_eq!(drive.keys(), "a/1 a/3 b/0 b/2 b/3");
}

#[test]
fn an_undo_leaves_the_destination_that_existed_and_its_shares() {
    for (script, left) in [("put team/", "own/1 team/"), ("put team/0 x", "own/1")] {
        let mut drive = bucket_with(&format!("put own/; put own/1 x; {script}"));
        drive.run(give("team/", "ann", Access::Write));
        let link = drive.share(Scope::Folder("team/".into()));
        drive.script("rm team/0");
        let id = drive.begin("own/", move_to("team/", Merge::Never));
        drive.undo(id);
        assert!(drive.keys().ends_with(left), "{}", drive.keys());
        assert!(!drive.shared().contains("own/") && drive.destination(link) != "own/");
    }
}

#[test]
fn a_folder_does_not_take_the_name_of_a_file() {
    let mut drive = bucket_with("put a/1 x; put b/report x");
    for to in ["b/report/", "b/report/new/"] {
        assert!(drive.refusal_of("a/", move_to(to, Merge::Never)).contains("\"b/report\""));
    }
}

#[test]
fn an_undo_that_needs_a_trash_is_refused_without_one() {
    let mut drive = Drive::new(Versioning::Unversioned);
    drive.script("put a/1 x");
    let (to, merge) = (folder("b/"), Merge::Never);
    for action in
        [FolderAction::Copy { to, merge, tags: None, content_type: None }, FolderAction::Delete]
    {
        let id = drive.begin("a/", action);
        let operation = drive.finish(id);
        assert!(record::undo(&drive.cluster.state, &operation).unwrap().is_err());
    }
}

#[test]
fn no_operation_deletes_or_replaces_a_newer_version() {
    for (action, saved, left, reason) in [
        (FolderAction::Delete, "a/2", "a/2 b/0 b/2", "it was saved after the operation began"),
        (
            move_to("b/", Merge::Replace),
            "a/2",
            "a/2 b/0 b/1 b/2",
            "it was saved after the operation began",
        ),
        (move_to("b/", Merge::Replace), "b/2", "a/2 b/0 b/1 b/2", "its new name is taken"),
        (move_to("b/", Merge::Overwrite), "b/2", "a/2 b/0 b/1 b/2", "its new name is taken"),
    ] {
        let mut drive = bucket_with("put a/1 x; put a/2 x; put b/0 y; put b/2 y");
        let id = drive.begin("a/", action);
        drive.script(&format!("put {saved} newer"));
        drive.finish(id);
        assert_eq!(
            (drive.keys(), drive.remarks(id)),
            (left.into(), vec![format!("a/2: {reason}")])
        );
        assert_eq!(drive.history(saved)[..1], contents(&["newer"]));
    }
}

#[test]
fn an_overwrite_deletes_the_older_files_of_its_destination_last() {
    let mut drive = bucket_with("put a/1 x; put b/0 y; put b/1 y");
    let id = drive.begin("a/", move_to("b/", Merge::Overwrite));
    drive.script("put b/9 newer");
    assert!(drive.finish(id).undo().is_err());
    assert_eq!((drive.keys(), drive.history("b/1")), ("b/1 b/9".into(), contents(&["x", "y"])));
}

#[test]
fn a_restore_brings_back_exactly_one_deletion_and_a_purge_is_audited_without_names() {
    let mut drive = bucket_with("put a/0 x; put a/1 x; put a/2 x; rm a/0");
    let id = drive.begin("a/", FolderAction::Delete);
    drive.step(id);
    drive.pass(3_000);
    drive.undo(id);
    assert_eq!(drive.keys(), "a/1 a/2");
    let purge = drive.begin("a/", FolderAction::Purge);
    drive.script("rm a/1");
    drive.finish(purge);
    assert_eq!((drive.history("a/0"), drive.history("a/1")), (vec![], contents(&["-", "x"])));
    let entry = query::audit_log(&drive.cluster.state, None, 1).unwrap().remove(0);
    assert_eq!(entry.describe().0, "trash.empty");
    assert!(!format!("{entry:?}").contains("a/"));
}

#[test]
fn a_restore_withholds_files_from_later_readers_and_hides_them_from_an_editor() {
    let mut drive = bucket_with("put a/secret x; rm a/secret; put a/1 x");
    drive.run(give("a/", "ann", Access::Write));
    drive.script("rm a/1");
    drive.user = "ann";
    let id = drive.begin("a/", RESTORE);
    drive.finish(id);
    assert_eq!((drive.keys(), drive.remarks(id)), ("a/1".into(), vec![]));
    drive.user = "bob";
    let id = drive.begin("a/", RESTORE);
    assert_eq!((drive.finish(id).counts.refused, drive.keys()), (1, "a/1".into()));
}

#[test]
fn overlapping_operations_are_refused_until_one_is_stopped() {
    let mut drive = bucket_with("put a/1 x; put a/s/2 x; put c/1 x");
    drive.run(give("a/", "ann", Access::Read));
    assert!(drive.refusal_of("a/", move_to("a/s/t/", Merge::Keep)).contains("inside it"));
    let id = drive.begin("a/", move_to("b/", Merge::Never));
    drive.step(id);
    for (prefix, action) in [("a/s/", FolderAction::Delete), ("c/", move_to("b/c/", Merge::Never))]
    {
        assert!(drive.refusal_of(prefix, action).contains("another operation"));
    }
    assert!(drive.cluster.run("ann", FolderOp::Stop { id }.into()).is_err());
    assert!(drive.cluster.run("bob", FolderOp::Step { id }.into()).is_err());
    drive.run(FolderOp::Stop { id }.into());
    assert_eq!(drive.finish(id).ending(), Some(&Ending::Stopped));
    assert_eq!((drive.keys(), drive.shared()), ("a/s/2 b/1 c/1".into(), "a/".into()));
    drive.begin("a/s/", FolderAction::Delete);
}

#[test]
fn losing_the_right_or_the_credential_ends_an_operation_but_logging_out_does_not() {
    for (loss, left) in [("right", "a/2"), ("credential", "a/2"), ("logout", "")] {
        let mut drive = bucket_with("put a/1 x; put a/2 x");
        let share = drive.run(give("a/", "ann", Access::Write));
        let (user, secret, label) = (name("ann"), Secret::Login([9; 32]), Label::default());
        let login = NewCredential { user, secret, label, ttl_ms: None, scope: None };
        let password = Actor::Bearer {
            user: name("ann"),
            token: drive.cluster.admin(set_password("ann", None)),
        };
        drive.cluster.apply(password, AccountOp::Issue(Box::new(login)).into()).unwrap();
        let token = drive.cluster.index;
        let actor = Actor::Bearer { user: name("ann"), token };
        let request = FolderRequest::new(folder("a/"), FolderAction::Delete);
        let id =
            drive.cluster.apply(actor.clone(), begin_op(request)).unwrap().created_id().unwrap();
        drive.step(id);
        match loss {
            "right" => _ = drive.run(withdraw(share)),
            "credential" => _ = drive.cluster.admin(Op::RevokeToken { id: token }),
            _ => _ = drive.cluster.apply(actor, AccountOp::LogOut.into()).unwrap(),
        }
        let is_failed = matches!(drive.finish(id).ending(), Some(Ending::Failed(_)));
        assert_eq!((drive.keys().as_str(), is_failed), (left, loss != "logout"), "{loss}");
    }
}

#[test]
fn a_file_that_would_split_the_folder_is_found_before_the_first_step() {
    let long = format!("{}/", "n".repeat(KEY_BYTES_MAX - 3));
    let history = "put a/x 1; put a/x 2;".repeat(MOVE_VERSIONS_MAX / 2) + "put a/x 3";
    for (script, from, to, reason) in [
        ("put a/xyz 1", "a/", long.as_str(), "the new name of a/xyz would be longer"),
        (history.as_str(), "a/", "b/", "cannot move box/a/x without losing versions"),
        ("put a/b/b/x 1", "a/b/", "a/", "a/b/b/x would get a name inside its own folder"),
        ("put a/x/y 1; put b/x 1", "a/", "b/", "rename or delete \"b/x\" first"),
    ] {
        let drive = bucket_with(script);
        let (source, principal) = (&drive.cluster.state, &drive.cluster.principal("bob"));
        let request = &FolderRequest::new(folder(from), move_to(to, Merge::Keep));
        let planner =
            Planner { source, principal, request, began: u64::MAX, now: drive.cluster.now };
        let file = planner.examine("").unwrap().file.unwrap();
        let refusal = planner.obstacle(&file, &Actor::User(name("bob"))).unwrap().unwrap();
        assert!(refusal.to_string().contains(reason), "{refusal}");
    }
}

#[test]
fn a_restore_to_an_earlier_time_can_tell_a_file_that_was_moved_in() {
    let mut drive = bucket_with("put old/photo x; put w/plan x");
    let to = Point::resolve(&drive.cluster.state, drive.cluster.now, None).unwrap();
    drive.script("mv old/photo w/photo; mv w/photo w/renamed; mv w/plan w/plan2; put w/new x");
    let bucket = query::bucket(&drive.cluster.state, &name("box")).unwrap().unwrap();
    let stays = |prefix, key| {
        trash::came_from_outside(&drive.cluster.state, &bucket, prefix, &name(key), to).unwrap()
    };
    assert_eq!(["w/renamed", "w/plan2", "w/new"].map(|key| stays("w/", key)), [true, false, false]);
    assert!(!stays("", "w/renamed"));
}

#[test]
fn the_trash_knows_the_deleted_files_whose_names_were_taken() {
    let mut drive = bucket_with("put a 1; put b 2; put c 3; put d 4; rm a; rm b; rm c");
    let deleted = drive.cluster.index - 6;
    drive.script("mv d a; put b 2");
    let bucket = query::bucket(&drive.cluster.state, &name("box")).unwrap().unwrap();
    let scope = trash::Scope { prefix: String::new(), start: String::new(), limit: 10 };
    let rows = trash::reused(&drive.cluster.state, &bucket, &scope, None).unwrap().rows;
    let found = rows.into_iter().map(|(key, it)| (key.to_string(), it.content.unwrap().version));
    assert_eq!(Vec::from_iter(found), [("a".to_owned(), deleted)]);
}

#[test]
fn encodings_are_unchanged() {
    let mut drive = bucket_with("put a/1 x; put a/2 x; put b/2 y; put b/1 y; rm b/1");
    drive.run(give("a/", "ann", Access::Read));
    let op = begin_op(FolderRequest::new(folder("a/"), move_to("b/", Merge::Keep)));
    let id = drive.run(op.clone());
    drive.finish(id);
    let ops = [op, FolderOp::Step { id }.into(), FolderOp::Stop { id }.into()];
    let mut lines = Vec::from_iter(ops.map(crate::cluster::command_line));
    let rows = drive
        .cluster
        .state
        .iter()
        .filter(|(key, _)| matches!(key[..], [b'[', ..] | [b'^', 12 | 13, ..]));
    lines.extend(
        rows.map(|(key, value)| format!("row {}={}", hex::encode(key), hex::encode(value))),
    );
    assert_golden(&lines, include_str!("operations.txt"));
}

//! Returning objects to an earlier time.

use std::collections::BTreeMap;

use protocol_base::WallTime;
use protocol_metadata::metadata::s3::{self, S3Op, UserMetadata, VersionChange};
use protocol_metadata::metadata::trash::{self, Point, TrashOp, TrashRefusal};
use protocol_metadata::metadata::{
    Access, Actor, ListQuery, NamedObject, ObjectName, Op, Precondition, Refusal, Tag, Tags, query,
};

use super::{cluster, delete, everything, keep_deleted, limit, rename, run, tag, versions, write};
use crate::cluster::{Cluster, LATEST, grant, name, object, root};
use crate::s3::store::{DAY_MS, change};

const HOUR_MS: u64 = DAY_MS / 24;

/// Returns the present time, and moves on from it.
fn moment(cluster: &mut Cluster) -> WallTime {
    let now = cluster.now;
    cluster.pass(1);
    now
}

/// Describes the content, tags and user metadata of each object.
fn tree(cluster: &Cluster, bucket: &str) -> BTreeMap<String, String> {
    let listing = query::list(&cluster.state, &name(bucket), &ListQuery::default()).unwrap();
    let describe = |NamedObject { name, object }| {
        let metadata =
            s3::query::current(&cluster.state, &name).unwrap().unwrap().attributes.metadata;
        let root = object.content.unwrap().root;
        (name.key.to_string(), format!("{root} {:?} {metadata:?}", object.tags))
    };
    listing.objects.into_iter().map(describe).collect()
}

fn point(cluster: &Cluster, time: WallTime) -> Point {
    Point::resolve(&cluster.state, time, None).unwrap()
}

fn check(cluster: &Cluster, bucket: &str, to: WallTime) -> Result<(), TrashRefusal> {
    let record = query::bucket(&cluster.state, &name(bucket)).unwrap().unwrap();
    trash::check_revertible(&cluster.state, &record, point(cluster, to), cluster.now).unwrap()
}

/// Carries out the plan, and returns its steps as `ACTION KEY`.
fn restore(cluster: &mut Cluster, bucket: &str, to: WallTime) -> Vec<String> {
    let record = query::bucket(&cluster.state, &name(bucket)).unwrap().unwrap();
    let plan = trash::plan(&cluster.state, &record, &everything(), point(cluster, to)).unwrap();
    let mut steps = Vec::new();
    for (key, step) in plan.rows {
        steps.push(format!("{} {key}", step.action.name()));
        let name = ObjectName { bucket: record.name.clone(), key };
        let precondition =
            step.current.map_or(Precondition::absent(), |it| Precondition::is(Tag::Version(it)));
        let refusal = run(cluster, TrashOp::Rewind { name, to, index: None, precondition }).err();
        assert_eq!(
            refusal,
            (step.action.name() == "lost").then(|| TrashRefusal::NotRetained.into())
        );
    }
    steps
}

fn set_mtime(cluster: &mut Cluster, target: &str, mtime: &str) {
    let metadata = UserMetadata::new([("mtime".to_owned(), mtime.to_owned())].into()).unwrap();
    let precondition = Precondition::default();
    cluster.s3(S3Op::SetMetadata { name: object(target), metadata, precondition }).unwrap();
}

fn expire_history(cluster: &mut Cluster) {
    while trash::has_expired_history(&cluster.state).unwrap() {
        cluster.apply(Actor::System, Op::Trash(TrashOp::ExpireHistory)).unwrap();
    }
}

#[test]
fn files_from_before_a_correction_of_the_clock_stay() {
    let cluster = &mut cluster();
    write(cluster, "docs/old", "one");
    cluster.now = cluster.now.after_millis(3 * HOUR_MS);
    for key in ["docs/early", "docs/edited", "docs/deleted"] {
        write(cluster, key, "first");
        write(cluster, key, key);
        cluster.pass(1000);
    }
    cluster.now = WallTime::from_unix_millis(cluster.now.as_unix_millis() - 3 * HOUR_MS);
    cluster.pass(60_000);
    let (before, to) = (tree(cluster, "docs"), moment(cluster));
    write(cluster, "docs/edited", "a mistake");
    write(cluster, "docs/new", "a mistake");
    delete(cluster, "docs/deleted");
    assert_eq!(restore(cluster, "docs", to), ["restore deleted", "restore edited", "delete new"]);
    assert_eq!(tree(cluster, "docs"), before);
}

#[test]
fn every_kind_of_change_is_undone_and_so_is_the_restore() {
    for bucket in ["docs", "box"] {
        let cluster = &mut cluster();
        cluster.set_versioning(true);
        write(cluster, "other/first", "one");
        let at = |key: &str| format!("{bucket}/{key}");
        for key in ["deleted", "edited", "gone", "left", "locked", "right", "same", "tagged"] {
            write(cluster, &at(key), key);
            set_mtime(cluster, &at(key), "1");
        }
        delete(cluster, &at("gone"));
        let (before, to) = (tree(cluster, bucket), moment(cluster));

        delete(cluster, &at("deleted"));
        write(cluster, &at("draft"), "saved by an editor");
        rename(cluster, &at("draft"), &at("edited"));
        write(cluster, &at("gone"), "again");
        for (from, to) in [("left", "spare"), ("right", "left"), ("spare", "right")] {
            rename(cluster, &at(from), &at(to));
        }
        write(cluster, &at("locked"), "ciphertext");
        rename(cluster, &at("locked"), &at("locked.x"));
        set_mtime(cluster, &at("tagged"), "2");
        tag(cluster, &at("tagged"), "red");
        rename(cluster, &at("tagged"), "other/tagged");
        let (damaged, undo) = (tree(cluster, bucket), moment(cluster));

        let expected = "restore deleted, restore edited, delete gone, restore left, restore locked, \
                        delete locked.x, restore right, restore tagged";
        assert_eq!(restore(cluster, bucket, to).join(", "), expected);
        assert_eq!(tree(cluster, bucket), before);
        assert!(restore(cluster, bucket, to).is_empty());
        restore(cluster, bucket, undo);
        assert_eq!(tree(cluster, bucket), damaged);
    }
}

#[test]
fn an_object_that_was_undeleted_was_absent_meanwhile() {
    let cluster = &mut cluster();
    let version = write(cluster, "docs/a", "one");
    let present = moment(cluster);
    delete(cluster, "docs/a");
    let absent = moment(cluster);
    run(cluster, TrashOp::Undelete { name: object("docs/a"), version }).unwrap();
    assert!(restore(cluster, "docs", present).is_empty());
    assert_eq!(restore(cluster, "docs", absent), ["delete a"]);
}

#[test]
fn s3_tagging_is_undone_although_it_keeps_the_modification_time() {
    let cluster = &mut cluster();
    cluster.set_versioning(true);
    let empty = moment(cluster);
    let id = cluster.write("a");
    let (before, untagged) = (tree(cluster, "box"), moment(cluster));
    let tags = Tags::new([("colour".to_owned(), "red".to_owned())].into()).unwrap();
    cluster.s3(change("a", id, VersionChange::Tags(tags))).unwrap();
    assert_eq!(restore(cluster, "box", untagged), ["restore a"]);
    assert_eq!(tree(cluster, "box"), before);
    assert_eq!(restore(cluster, "box", empty), ["delete a"]);
}

#[test]
fn trimmed_and_purged_versions_are_reported_and_not_replaced_by_others() {
    let cluster = &mut cluster();
    limit(cluster, Some(2), None);
    for key in ["docs/purged", "docs/rewritten", "docs/trimmed"] {
        write(cluster, key, "wanted");
    }
    let to = moment(cluster);
    delete(cluster, "docs/purged");
    for text in ["two", "three"] {
        write(cluster, "docs/rewritten", "wanted");
        write(cluster, "docs/trimmed", text);
    }
    cluster.pass(DAY_MS);
    let now = tree(cluster, "docs");
    assert_eq!(restore(cluster, "docs", to), ["lost purged", "lost trimmed"]);
    assert_eq!(tree(cluster, "docs"), now);
}

#[test]
fn a_step_does_not_overwrite_a_concurrent_change() {
    let cluster = &mut cluster();
    write(cluster, "docs/a", "one");
    let to = moment(cluster);
    let precondition = Precondition::is(Tag::Version(write(cluster, "docs/a", "two")));
    write(cluster, "docs/a", "three");
    let refusal = run(cluster, TrashOp::Revert { name: object("docs/a"), to, precondition });
    assert!(matches!(refusal, Err(Refusal::PreconditionFailed { .. })), "{refusal:?}");
    assert_eq!(versions(cluster, "docs/a")[0].content.as_ref().unwrap().root, root("three"));
}

#[test]
fn a_version_that_moved_to_a_hidden_bucket_stays_hidden() {
    let cluster = &mut cluster();
    write(cluster, "docs/a", "one");
    write(cluster, "secret/other", "one");
    cluster.admin(grant("docs", "ann", Access::Write));
    let to = moment(cluster);
    rename(cluster, "docs/a", "secret/a");
    let op = TrashOp::Revert { name: object("docs/a"), to, precondition: Precondition::absent() };
    let refusal = cluster.run("ann", Op::Trash(op.clone()));
    assert_eq!(refusal, Err(TrashRefusal::MovedOutOfReach.into()));
    run(cluster, op).unwrap();
}

#[test]
fn history_starts_with_the_level_the_bucket_and_its_versioning() {
    let cluster = &mut Cluster::at_level(2).with_bucket(false);
    let too_early = |bucket: &str, millis| {
        let start = WallTime::from_unix_millis(millis);
        Err(TrashRefusal::BeforeHistory { bucket: name(bucket), start })
    };
    let first = cluster.now;
    cluster.pass(10);
    cluster.raise_level(LATEST);
    cluster.pass(10);
    write(cluster, "later/a", "one");
    assert_eq!(check(cluster, "docs", first), too_early("docs", 10));
    assert_eq!(check(cluster, "later", first), too_early("later", 20));
    assert_eq!(check(cluster, "box", cluster.now), Err(TrashRefusal::Unversioned(name("box"))));
    cluster.pass(10);
    cluster.set_versioning(true);
    assert_eq!(check(cluster, "box", first), too_early("box", 30));
    assert_eq!(check(cluster, "box", cluster.now), Ok(()));
}

#[test]
fn a_restore_that_could_not_be_undone_is_refused() {
    let cluster = &mut cluster();
    cluster.set_versioning(false);
    limit(cluster, Some(1), None);
    for bucket in ["docs", "box"] {
        let refusal = check(cluster, bucket, cluster.now);
        assert_eq!(refusal, Err(TrashRefusal::Irreversible(name(bucket))));
    }
}

#[test]
fn records_last_as_long_as_the_trash_and_then_leave_no_rows() {
    let cluster = &mut cluster();
    write(cluster, "docs/a", "one");
    let to = moment(cluster);
    rename(cluster, "docs/a", "docs/b");
    let renamed = cluster.now;
    keep_deleted(cluster, "docs", Some(40 * DAY_MS)).unwrap();
    cluster.pass(39 * DAY_MS);
    expire_history(cluster);
    assert_eq!(restore(&mut cluster.clone(), "docs", to), ["restore a", "delete b"]);
    cluster.pass(DAY_MS);
    expire_history(cluster);
    let refusal = TrashRefusal::BeforeHistory { bucket: name("docs"), start: renamed };
    assert_eq!(check(cluster, "docs", to), Err(refusal));
    assert!(restore(cluster, "docs", renamed).is_empty());
    assert!(!cluster.state.keys().any(|key| key[0] == b'^' && key[1] > 1));
}

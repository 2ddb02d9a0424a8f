//! Tests of public buckets: visibility, the scan, and the catalog's limit.

use bytes::Bytes;

use super::testing::{World, bucket, content, object, put, upload, user};
use super::{
    Access, AccessOp, Bounded, Catalog, ControlOp, Effect, FeatureLevel, Grant, ObjectName, Op,
    Outcome, Precondition, Refusal, keys, query, table,
};
use crate::OwnerId;
use crate::limits::{BUCKET_SCAN_STEP, CATALOG_ENTRIES_MAX};

const STEP: u64 = BUCKET_SCAN_STEP as u64;
const FULL: Result<Outcome, Refusal> =
    Err(Refusal::TooMany { what: Bounded::CatalogEntries, limit: CATALOG_ENTRIES_MAX });

fn set_public(public: bool) -> Op {
    Op::Access(AccessOp::SetBucketPublic { bucket: bucket("docs"), public })
}

fn name(number: u64) -> ObjectName {
    object("docs", &format!("{number:04}"))
}

fn set_object(number: u64, public: bool) -> Op {
    let (ObjectName { bucket, key }, precondition) = (name(number), Precondition::default());
    Op::SetObject { bucket, key, tags: None, content_type: None, public: Some(public), precondition }
}

fn delete(number: u64) -> Op {
    let ObjectName { bucket, key } = name(number);
    Op::Delete { bucket, key, precondition: Precondition::default() }
}

fn rename(from: ObjectName, to: ObjectName) -> Op {
    let (from_precondition, to_precondition) = (Precondition::default(), Precondition::default());
    Op::Move { from, to, from_precondition, to_precondition }
}

/// A cluster at level 2 in which `ann` owns the bucket `docs`.
struct Cluster {
    world: World,
    session: u64,
}

impl Cluster {
    fn with_objects(count: u64) -> Self {
        let (mut world, session) = World::founded();
        let (level, members) = (FeatureLevel::ACCESS_CONTROL, [1].into());
        world.system(Op::Control(ControlOp::RaiseLevel { level, members })).unwrap();
        let mut cluster = Self { world, session };
        (0..count).for_each(|number| cluster.run(cluster.put(number)));
        cluster
    }

    fn upload(&self, number: u64) -> OwnerId {
        upload(self.session, number + 1)
    }

    fn put(&self, number: u64) -> Op {
        put(&name(number), self.upload(number), Precondition::default())
    }

    fn run(&mut self, op: Op) {
        self.world.user("ann", op).unwrap();
    }

    fn is_readable(&self, number: u64) -> bool {
        query::is_public(&self.world.map, &content(self.upload(number)).root).unwrap()
    }

    fn catalog(&self) -> Catalog {
        query::catalog(&self.world.map).unwrap()
    }

    /// Returns the sequence numbers of the catalog's entries, and checks their count.
    fn listed(&self) -> Vec<u64> {
        let rows = query::published(&self.world.map, None, 1000).unwrap().into_iter();
        let rows = rows.filter(|(_, row)| query::is_listed(&self.world.map, row).unwrap());
        let listed: Vec<u64> = rows.map(|(_, row)| row.sequence).collect();
        assert_eq!(listed.len() as u64, self.catalog().entries);
        listed
    }

    fn is_scanning(&self) -> bool {
        !query::scanning_buckets(&self.world.map, None, 10).unwrap().is_empty()
    }

    fn step(&mut self) {
        self.world.system(Op::ScanBucket { bucket: bucket("docs") }).unwrap();
    }

    fn finish_scan(&mut self) {
        while self.is_scanning() {
            self.step();
        }
    }

    /// Makes the catalog count other entries, so that it has this much room left.
    fn leave_room(&mut self, room: u64) {
        let catalog = Catalog { entries: CATALOG_ENTRIES_MAX - room, ..self.catalog() };
        let bytes = table::bytes(keys::CATALOG, &catalog).unwrap();
        self.world.map.insert(Bytes::from_static(keys::CATALOG), bytes);
    }
}

#[test]
fn a_large_bucket_is_listed_in_bounded_steps_beside_writes() {
    let mut cluster = Cluster::with_objects(2 * STEP + 10);
    let version = cluster.world.version(&name(0));
    cluster.run(set_public(true));
    assert_eq!(cluster.listed().len(), BUCKET_SCAN_STEP);
    assert!(cluster.is_readable(0) && !cluster.is_readable(STEP));
    // Writes on both sides of the scan's position.
    for op in [delete(1), delete(STEP + 1), cluster.put(STEP + 2), cluster.put(9000)] {
        cluster.run(op);
    }
    assert!(!cluster.is_readable(1) && cluster.is_readable(STEP + 2) && cluster.is_readable(9000));
    // A repeated request does not restart the scan.
    cluster.run(set_public(true));
    cluster.step();
    let is_change = |effect: &&Effect| matches!(effect, Effect::ObjectChanged { .. });
    assert_eq!(cluster.world.effects.iter().filter(is_change).count(), BUCKET_SCAN_STEP);
    cluster.step();
    assert!(!cluster.is_scanning());
    assert_eq!(cluster.listed().len() as u64, cluster.world.bucket("docs").objects);
    assert_eq!(cluster.world.version(&name(0)), version, "preconditions still hold");
    let catalog = cluster.catalog();
    cluster.step();
    assert_eq!(cluster.catalog(), catalog, "a late step of a former leader changes nothing");
}

#[test]
fn going_private_takes_effect_before_the_scan_and_keeps_individual_publications() {
    let count = 2 * STEP + 10;
    let mut cluster = Cluster::with_objects(count);
    cluster.run(set_object(3, true));
    cluster.run(set_public(true));
    cluster.finish_scan();
    cluster.run(set_object(count - 1, true));
    let refused = cluster.world.user("ann", set_object(3, false));
    assert_eq!(refused, Err(Refusal::BucketIsPublic { bucket: bucket("docs") }));
    let before = cluster.catalog();

    cluster.run(set_public(false));
    assert!(cluster.is_scanning() && cluster.catalog().sequence > before.sequence);
    let readable: Vec<u64> = (0..count).filter(|number| cluster.is_readable(*number)).collect();
    assert_eq!((readable, cluster.listed().len()), (vec![3, count - 1], 2));
    let withdrawn = cluster.catalog();
    cluster.run(delete(STEP + 5));
    cluster.run(cluster.put(STEP + 6));
    cluster.finish_scan();
    assert_eq!(cluster.catalog(), withdrawn, "private changes are not announced");
    cluster.world.check();
}

#[test]
fn publishing_again_during_a_scan_gives_every_entry_a_new_sequence_number() {
    let mut cluster = Cluster::with_objects(2 * STEP + 10);
    cluster.run(set_public(true));
    cluster.finish_scan();
    cluster.run(set_public(false));
    let withdrawn = cluster.catalog().sequence;
    cluster.run(set_public(true));
    cluster.run(delete(2 * STEP));
    assert_eq!(cluster.listed().len(), BUCKET_SCAN_STEP);
    cluster.finish_scan();
    assert_eq!(cluster.listed().len() as u64, 2 * STEP + 9);
    assert!(cluster.listed().iter().all(|sequence| *sequence > withdrawn));
    cluster.run(set_public(false));
    cluster.finish_scan();
    cluster.world.check();
}

#[test]
fn visibility_follows_the_bucket_that_holds_the_content() {
    let mut cluster = Cluster::with_objects(STEP + 2);
    cluster.run(Op::CreateBucket { name: bucket("other") });
    cluster.run(set_public(true));
    cluster.finish_scan();
    cluster.run(rename(name(0), object("other", "moved")));
    assert!(!cluster.is_readable(0));
    cluster.run(put(&name(1), cluster.upload(9000), Precondition::default()));
    assert!(!cluster.is_readable(1) && cluster.is_readable(9000), "only the current version");

    // The row that `docs` has yet to remove does not hide the row of another public bucket.
    cluster.run(put(&object("other", "same"), cluster.upload(STEP), Precondition::default()));
    cluster.run(Op::Access(AccessOp::SetBucketPublic { bucket: bucket("other"), public: true }));
    cluster.run(set_public(false));
    assert!(cluster.is_readable(STEP) && !cluster.is_readable(STEP + 1));
}

#[test]
fn only_the_owner_changes_visibility_and_the_audit_log_records_it() {
    assert!(World::founded().0.user("ann", set_public(true)).is_err(), "it needs level 2");
    let mut cluster = Cluster::with_objects(0);
    let grant = Grant { bucket: bucket("docs"), user: user("bob"), access: Access::Write };
    cluster.run(Op::Access(AccessOp::Grant(grant)));
    for op in [set_public(true), Op::ScanBucket { bucket: bucket("docs") }] {
        assert_eq!(op.required_level(), FeatureLevel::ACCESS_CONTROL);
        assert!(matches!(cluster.world.user("bob", op), Err(Refusal::Denied { .. })));
    }
    cluster.run(set_public(true));
    cluster.step();
    let log = query::audit_log(&cluster.world.map, None, 1).unwrap();
    assert_eq!(log[0].describe(), ("bucket.publish", "make bucket docs public".to_owned()));

    cluster.run(Op::RemoveBucket { name: bucket("docs") });
    cluster.run(Op::CreateBucket { name: bucket("docs") });
    cluster.run(cluster.put(0));
    assert!(!cluster.is_readable(0), "a new bucket of the same name is private");
}

#[test]
fn a_full_catalog_refuses_new_keys_and_pauses_the_scan() {
    let mut cluster = Cluster::with_objects(STEP + 10);
    cluster.leave_room(STEP + 9);
    assert_eq!(cluster.world.user("ann", set_public(true)), FULL);
    cluster.leave_room(STEP + 10);
    cluster.run(set_public(true));
    cluster.leave_room(4);
    cluster.step();
    cluster.step();
    assert!(cluster.is_scanning() && cluster.catalog().entries == CATALOG_ENTRIES_MAX);
    assert!(cluster.is_readable(STEP + 3) && !cluster.is_readable(STEP + 4));

    let new_key = cluster.put(9000);
    assert_eq!(cluster.world.user("ann", new_key), FULL);
    for op in [cluster.put(0), rename(name(1), name(9001)), delete(2)] {
        cluster.run(op);
    }
    cluster.step();
    assert!(cluster.is_readable(STEP + 4));
    cluster.leave_room(0);
    cluster.run(set_public(false));
    cluster.finish_scan();
    cluster.run(cluster.put(9000));
}

//! Tests of public buckets: visibility, the catalog scan and the catalog's size limit.

use bytes::Bytes;
use protocol_base::WallTime;
use protocol_base::format::encode;
use protocol_base::limits::{BUCKET_SCAN_STEP, CATALOG_ENTRIES_MAX};
use protocol_metadata::metadata::{
    Access, AccessOp, Actor, Bounded, Catalog, Command, Content, ContentType, FeatureLevel,
    ObjectName, Op, Precondition, Refusal, RequestId, query, upload_in,
};
use protocol_samples::ops;

use crate::cluster::{Applied, Cluster, grant, name, object, root};

const STEP: u64 = BUCKET_SCAN_STEP as u64;
const FULL: Applied =
    Err(Refusal::TooMany { what: Bounded::CatalogEntries, limit: CATALOG_ENTRIES_MAX });

fn set_public(public: bool) -> Op {
    Op::Access(AccessOp::SetBucketPublic { bucket: name("docs"), public })
}

fn scan() -> Op {
    Op::ScanBucket { bucket: name("docs") }
}

fn doc(number: u64) -> ObjectName {
    object(&format!("docs/{number:04}"))
}

/// Writes the content with this number under any name.
fn put_as(ObjectName { bucket, key }: ObjectName, number: u64) -> Op {
    let (root, upload) = (root(&number.to_string()), upload_in(2, number + 1));
    let content = Content { root, size: 1, content_type: ContentType::default(), upload };
    ops::put_creating(bucket, key, content)
}

fn put(number: u64) -> Op {
    put_as(doc(number), number)
}

fn set_object(number: u64, public: bool) -> Op {
    let (ObjectName { bucket, key }, precondition) = (doc(number), Precondition::default());
    Op::SetObject {
        bucket,
        key,
        tags: None,
        content_type: None,
        public: Some(public),
        precondition,
    }
}

fn delete(number: u64) -> Op {
    let ObjectName { bucket, key } = doc(number);
    Op::Delete { bucket, key, precondition: Precondition::default() }
}

fn rename(from: ObjectName, to: ObjectName) -> Op {
    ops::rename(from, to)
}

impl Cluster {
    fn with_objects(count: u64) -> Self {
        let mut cluster = Self::new();
        (0..count).for_each(|number| cluster.owner(put(number)));
        cluster
    }

    fn owner(&mut self, op: Op) {
        self.run("bob", op).unwrap();
    }

    fn is_readable(&self, number: u64) -> bool {
        query::is_public(&self.state, &root(&number.to_string())).unwrap()
    }

    fn catalog(&self) -> Catalog {
        query::catalog(&self.state).unwrap()
    }

    /// Returns the sequence numbers of the catalog's entries, and checks their count.
    fn listed(&self) -> Vec<u64> {
        let rows = query::published(&self.state, None, 1000).unwrap().into_iter();
        let rows = rows.filter(|(_, row)| query::is_listed(&self.state, row).unwrap());
        let listed: Vec<u64> = rows.map(|(_, row)| row.sequence).collect();
        assert_eq!(listed.len() as u64, self.catalog().entries);
        listed
    }

    /// Returns the number of rows for entries, roots, public buckets and scans.
    fn row_counts(&self) -> [usize; 4] {
        b"fFh1".map(|table| self.state.keys().filter(|key| key[0] == table).count())
    }

    fn is_scanning(&self) -> bool {
        !query::scanning_buckets(&self.state, None, 10).unwrap().is_empty()
    }

    fn step(&mut self) {
        self.apply(Actor::System, scan()).unwrap();
    }

    fn finish_scan(&mut self) {
        (0..3).for_each(|_| self.step());
        assert!(!self.is_scanning());
    }

    /// Inflates the catalog's entry count so that only `room` more entries fit.
    fn leave_room(&mut self, room: u64) {
        let catalog = Catalog { entries: CATALOG_ENTRIES_MAX - room, ..self.catalog() };
        let bytes = encode("a value", &catalog, usize::MAX).unwrap();
        self.state.insert(Bytes::from_static(b"C"), bytes);
    }
}

#[test]
fn a_large_bucket_is_listed_in_bounded_steps_beside_writes() {
    let mut cluster = Cluster::with_objects(2 * STEP + 10);
    let first = |cluster: &Cluster| query::object(&cluster.state, &name("docs"), &name("0000"));
    let before = first(&cluster);
    cluster.owner(set_public(true));
    assert_eq!(cluster.listed().len(), BUCKET_SCAN_STEP);
    assert!(cluster.is_readable(0) && !cluster.is_readable(STEP));
    // Writes on both sides of the scan's position.
    for op in [delete(1), delete(STEP + 1), put(STEP + 2), put(9000)] {
        cluster.owner(op);
    }
    assert!(!cluster.is_readable(1) && cluster.is_readable(STEP + 2) && cluster.is_readable(9000));
    // A repeated request does not restart the scan.
    cluster.owner(set_public(true));
    cluster.step();
    assert_eq!(cluster.listed().len(), 2 * BUCKET_SCAN_STEP);
    cluster.step();
    assert!(!cluster.is_scanning());
    assert_eq!(cluster.listed().len() as u64, 2 * STEP + 9);
    assert_eq!(first(&cluster), before, "preconditions still hold");
    let catalog = cluster.catalog();
    cluster.step();
    assert_eq!(cluster.catalog(), catalog, "a late step of a former leader changes nothing");
}

#[test]
fn going_private_takes_effect_before_the_scan_and_keeps_individual_publications() {
    let count = 2 * STEP + 10;
    let mut cluster = Cluster::with_objects(count);
    cluster.owner(set_object(3, true));
    cluster.owner(set_public(true));
    cluster.finish_scan();
    cluster.owner(set_object(count - 1, true));
    let refused = cluster.run("bob", set_object(3, false));
    assert_eq!(refused, Err(Refusal::BucketIsPublic { bucket: name("docs") }));
    let before = cluster.catalog();

    cluster.owner(set_public(false));
    assert!(cluster.is_scanning() && cluster.catalog().sequence > before.sequence);
    let readable: Vec<u64> = (0..count).filter(|number| cluster.is_readable(*number)).collect();
    assert_eq!((readable, cluster.listed().len()), (vec![3, count - 1], 2));
    let withdrawn = cluster.catalog();
    cluster.owner(delete(STEP + 5));
    cluster.owner(put(STEP + 6));
    cluster.finish_scan();
    assert_eq!(cluster.catalog(), withdrawn, "private changes are not announced");
    assert_eq!(cluster.row_counts(), [2, 2, 0, 0]);
}

#[test]
fn publishing_again_during_a_scan_gives_every_entry_a_new_sequence_number() {
    let mut cluster = Cluster::with_objects(2 * STEP + 10);
    cluster.owner(set_public(true));
    cluster.finish_scan();
    cluster.owner(set_public(false));
    let withdrawn = cluster.catalog().sequence;
    cluster.owner(set_public(true));
    cluster.owner(delete(2 * STEP));
    assert_eq!(cluster.listed().len(), BUCKET_SCAN_STEP);
    cluster.finish_scan();
    assert_eq!(cluster.listed().len() as u64, 2 * STEP + 9);
    assert!(cluster.listed().iter().all(|sequence| *sequence > withdrawn));
    cluster.owner(set_public(false));
    cluster.finish_scan();
    assert_eq!(cluster.row_counts(), [0; 4]);
}

#[test]
fn visibility_follows_the_bucket_that_holds_the_content() {
    let mut cluster = Cluster::with_objects(STEP + 2);
    cluster.owner(set_public(true));
    cluster.finish_scan();
    cluster.owner(Op::CreateBucket { name: name("other") });
    cluster.owner(rename(doc(0), object("other/moved")));
    assert!(!cluster.is_readable(0));
    cluster.owner(put_as(doc(1), 9000));
    assert!(!cluster.is_readable(1) && cluster.is_readable(9000), "only the current version");

    // The row that `docs` has yet to remove does not hide the row of another public bucket.
    cluster.owner(put_as(object("other/same"), STEP));
    cluster.owner(Op::Access(AccessOp::SetBucketPublic { bucket: name("other"), public: true }));
    cluster.owner(set_public(false));
    assert!(cluster.is_readable(STEP) && !cluster.is_readable(STEP + 1));
}

#[test]
fn only_the_owner_changes_visibility_and_the_audit_log_records_it() {
    assert!(Cluster::at_level(1).run("bob", set_public(true)).is_err(), "it needs level 2");
    let mut cluster = Cluster::with_objects(0);
    cluster.owner(grant("docs", "ann", Access::Write));
    for op in [set_public(true), scan()] {
        assert_eq!(op.required_level(), FeatureLevel(2));
        assert!(matches!(cluster.run("ann", op), Err(Refusal::Denied { .. })));
    }
    cluster.owner(set_public(true));
    cluster.step();
    let log = query::audit_log(&cluster.state, None, 1).unwrap();
    assert_eq!(log[0].describe(), ("bucket.publish", "make bucket docs public".to_owned()));

    cluster.owner(Op::RemoveBucket { name: name("docs") });
    cluster.owner(Op::CreateBucket { name: name("docs") });
    cluster.owner(put(0));
    assert!(!cluster.is_readable(0), "a new bucket of the same name is private");
}

#[test]
fn a_full_catalog_refuses_new_keys_and_pauses_the_scan() {
    let mut cluster = Cluster::with_objects(STEP + 10);
    cluster.leave_room(STEP + 9);
    assert_eq!(cluster.run("bob", set_public(true)), FULL);
    cluster.leave_room(STEP + 10);
    cluster.owner(set_public(true));
    cluster.leave_room(4);
    cluster.step();
    cluster.step();
    assert!(cluster.is_scanning() && cluster.catalog().entries == CATALOG_ENTRIES_MAX);
    assert!(cluster.is_readable(STEP + 3) && !cluster.is_readable(STEP + 4));

    assert_eq!(cluster.run("bob", put(9002)), FULL);
    for op in [put(0), rename(doc(1), doc(9001)), delete(2)] {
        cluster.owner(op);
    }
    cluster.step();
    assert!(cluster.is_readable(STEP + 4));
    cluster.leave_room(0);
    cluster.owner(set_public(false));
    cluster.finish_scan();
    cluster.owner(put(9003));
}

#[test]
fn encodings_are_unchanged() {
    let (request, at) = (RequestId([3; 16]), WallTime::from_unix_millis(1));
    for (op, end) in
        [(set_public(true), &b"\x2d\x05\x04docs\x01"[..]), (scan(), &b"\x30\x04docs"[..])]
    {
        let bytes = Command { request, at, actor: Actor::System, op }.encode().unwrap();
        assert_eq!(&bytes[19..], end);
    }
    let refusal = Refusal::BucketIsPublic { bucket: name("docs") };
    assert_eq!(&refusal.encode().unwrap()[..], b"\x01\x2b\x04docs");
    assert_eq!(&FULL.unwrap_err().encode().unwrap()[..], b"\x01\x05\x08\x80\x80\x80\x02");

    let mut cluster = Cluster::with_objects(STEP + 1);
    let version =
        query::object(&cluster.state, &name("docs"), &name("0000")).unwrap().unwrap().version;
    cluster.owner(set_public(true));
    let row = |key: &[u8]| cluster.state[key].to_vec();
    assert_eq!(row(b"hdocs"), b"\x01\x00\x80\x02");
    assert_eq!(row(b"1docs"), b"\x01\x04docs\x01\x040255");
    let key = [&b"F"[..], &root("0").to_bytes(), &[0xff; 8], b"docs\0", &version.to_be_bytes()];
    assert_eq!(row(&key.concat()), b"\x01\x04docs");
}

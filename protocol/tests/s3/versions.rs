//! Tests of bucket modes, version ids, conditions, and their effect on native commands.

use protocol_metadata::metadata::s3::{
    Condition, EtagMatch, Origin, PageQuery, PutObject, S3Refusal, UserMetadata, VersionChange,
    VersionId, query,
};
use protocol_metadata::metadata::{Access, Content, ContentType, Op, Precondition, Refusal, Tags};
use protocol_samples::ops;

use super::store::{DAY_MS, change, create, delete, id_of, key};
use crate::cluster::{Cluster, grant, name, object, root};

fn native_delete(bucket: &str, key: &str) -> Op {
    Op::Delete { bucket: name(bucket), key: name(key), precondition: Precondition::default() }
}

fn tags() -> Tags {
    Tags::new([("k".to_owned(), "v".to_owned())].into()).unwrap()
}

#[test]
fn level_1_rejects_s3_commands_and_native_commands_write_no_s3_rows() {
    let mut cluster = Cluster::at_level(1);
    let refusal = cluster.s3(create(false)).unwrap_err();
    assert!(refusal.to_string().contains("shoal cluster upgrade"), "{refusal}");
    cluster.put("bob", "docs/a").unwrap();
    let bucket = name("docs");
    let key = name("a");
    let set = ops::set_object(bucket, key, Some(tags()), None, None);
    cluster.run("bob", set).unwrap();
    cluster.run("bob", native_delete("docs", "a")).unwrap();
    assert!(cluster.s3_rows().is_empty());
}

#[test]
fn an_unversioned_bucket_keeps_one_version_and_frees_the_rest() {
    let mut cluster = Cluster::new().with_bucket(false);
    let first = cluster.upload();
    assert_eq!(cluster.write("a"), VersionId::NULL);
    let second = cluster.upload();
    cluster.put("bob", "box/a").unwrap();
    assert_eq!(cluster.ids("a"), [VersionId::NULL]);
    cluster.run("bob", native_delete("box", "a")).unwrap();
    cluster.run("bob", Op::RemoveBucket { name: name("box") }).unwrap();
    assert!(cluster.s3_rows().is_empty());
    assert!(!cluster.is_freed(second), "readers get the grace period");
    cluster.pass(1000);
    assert!(cluster.is_freed(first) && cluster.is_freed(second));
}

#[test]
fn a_delete_in_a_versioned_bucket_never_purges_older_versions() {
    let mut cluster = Cluster::new();
    cluster.put("bob", "box/early").unwrap();
    cluster.run("bob", native_delete("box", "early")).unwrap();
    cluster.set_versioning(true);
    for target in ["native", "s3"] {
        cluster.write(target);
        cluster.write(target);
    }
    cluster.run("bob", native_delete("box", "native")).unwrap();
    cluster.s3(delete("s3", None, false)).unwrap();
    cluster.pass(DAY_MS);
    assert_eq!(["early", "native", "s3"].map(|target| cluster.ids(target).len()), [2, 3, 3]);
}

#[test]
fn suspended_versioning_replaces_only_the_null_version() {
    let mut cluster = Cluster::new().with_bucket(false);
    cluster.write("a");
    cluster.set_versioning(true);
    let kept = cluster.write("a");
    assert_eq!(cluster.ids("a"), [kept, VersionId::NULL]);
    cluster.set_versioning(false);
    cluster.write("a");
    assert_eq!(cluster.ids("a"), [VersionId::NULL, kept]);
    assert_eq!(id_of(cluster.s3(delete("a", None, false))), VersionId::NULL);
    assert!(cluster.find("a", None).unwrap().object.is_delete_marker());
    cluster.s3(delete("a", Some(VersionId::NULL), false)).unwrap();
    assert_eq!(cluster.ids("a"), [kept]);
}

#[test]
fn tagging_keeps_the_id_etag_and_time_but_changes_the_native_number() {
    let mut cluster = Cluster::new().with_bucket(true);
    let ids = [cluster.write("a"), cluster.write("a")];
    cluster.pass(5000);
    for id in ids {
        let before = cluster.find("a", Some(id)).unwrap();
        cluster.s3(change("a", id, VersionChange::Tags(tags()))).unwrap();
        let after = cluster.find("a", Some(id)).unwrap();
        assert_eq!(after.object.tags, tags());
        assert_eq!((after.etag(), after.modified_s()), (before.etag(), before.modified_s()));
    }
    assert_eq!(cluster.ids("a"), [ids[1], ids[0]]);
    assert_eq!(cluster.find("a", None).unwrap().object.version, cluster.index);
    assert_eq!(cluster.find("a", Some(VersionId(cluster.index))), None);
}

#[test]
fn conditions_and_the_source_of_a_copy_are_checked_at_commit() {
    let mut cluster = Cluster::new().with_bucket(false);
    let mut put = |md5, if_match: Option<&str>, if_none_match| {
        let if_match = if_match.map(|text| EtagMatch::parse(text, false));
        let condition = Condition { if_match, if_none_match, ..Condition::default() };
        cluster.submit(PutObject { condition, ..cluster.new_put("a", md5) })
    };
    let failed = Err(Refusal::S3(S3Refusal::PreconditionFailed));
    assert!(matches!(put(1, Some("*"), None), Err(Refusal::NoObject { .. })));
    put(1, None, Some(EtagMatch::Any)).unwrap();
    assert_eq!(put(2, None, Some(EtagMatch::Any)), failed);
    let etag = format!("\"other\", \"{}\"", "01".repeat(16));
    put(2, Some(&etag), None).unwrap();
    assert_eq!(put(3, Some(&etag), None), failed);

    let origin = Origin::Copy { name: key("a"), version: cluster.index - 1, is_current: true };
    cluster.submit(PutObject { origin: origin.clone(), ..cluster.new_put("b", 2) }).unwrap();
    cluster.write("a");
    let late = cluster.submit(PutObject { origin, ..cluster.new_put("c", 2) });
    assert_eq!(late, Err(Refusal::S3(S3Refusal::SourceChanged)));
}

#[test]
fn writes_need_a_write_grant() {
    let mut cluster = Cluster::new().with_bucket(false);
    let op = Op::S3(delete("a", None, false));
    assert!(matches!(cluster.run("ann", op.clone()), Err(Refusal::NoBucket { .. })));
    cluster.admin(grant("box", "ann", Access::Read));
    assert!(matches!(cluster.run("ann", op.clone()), Err(Refusal::Denied { .. })));
    cluster.admin(grant("box", "ann", Access::Write));
    cluster.run("ann", op).unwrap();
}

#[test]
fn user_metadata_follows_a_native_move() {
    let mut cluster = Cluster::new();
    let metadata = UserMetadata::new([("mtime".to_owned(), "1.5".to_owned())].into()).unwrap();
    let content_type = ContentType::default();
    let put = ops::put(
        name("docs"),
        name("a"),
        Content { root: root("a"), size: 1, content_type, upload: cluster.upload() },
    );
    assert_eq!(put.clone().with_metadata(UserMetadata::default()), put);
    cluster.admin(put.with_metadata(metadata.clone()));
    let (from, to) = (object("docs/a"), object("docs/b"));
    let (from_precondition, to_precondition) = Default::default();
    cluster.admin(Op::Move { from, to: to.clone(), from_precondition, to_precondition });
    let moved = query::current(&cluster.state, &to).unwrap().unwrap();
    assert_eq!(moved.etag(), Some(format!("{}-1", root("a"))));
    assert_eq!(moved.attributes.metadata, metadata);
}

#[test]
fn every_page_size_lists_each_version_and_prefix_once() {
    let mut cluster = Cluster::new().with_bucket(true);
    for target in ["a", "a", "a", "a!", "b/1", "b/1", "b/2", "c", "c", "d/1"] {
        cluster.write(target);
    }
    for limit in 1..10 {
        let mut wanted = PageQuery { delimiter: "/".to_owned(), limit, ..PageQuery::default() };
        let (mut rows, mut prefixes, mut marker) = (Vec::new(), Vec::new(), None);
        loop {
            let page = query::versions(&cluster.state, &name("box"), &wanted, marker).unwrap();
            rows.extend(page.rows.iter().map(|(key, (_, newest))| format!("{key} {newest}")));
            prefixes.extend(page.prefixes);
            marker = page.rows.last().map(|(_, (version, _))| version.id());
            let Some(next) = page.next else { break };
            wanted.key_marker = next;
        }
        assert_eq!(rows, ["a true", "a false", "a false", "a! true", "c true", "c false"]);
        assert_eq!(prefixes, ["b/", "d/"]);
    }
}

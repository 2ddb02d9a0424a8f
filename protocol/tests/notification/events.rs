//! Which event each command causes.

use protocol_metadata::metadata::notification::Rule;
use protocol_metadata::metadata::s3::{
    BucketChange, Condition, Expiration, Expiry, LifecycleRule, NewObject, Origin, PutObject, S3Op,
    S3Outcome, VersionChange, VersionId,
};
use protocol_metadata::metadata::share::{NewShare, Scope, ShareOp, ShareSecret, Volume};
use protocol_metadata::metadata::trash::TrashOp;
use protocol_metadata::metadata::{
    Actor, Content, ContentType, Label, ObjectName, Op, Outcome, Precondition, Tags,
};
use protocol_samples::ops;

use super::{cluster, cluster_at, drain, queued, rule, set_rules};
use crate::cluster::{Cluster, LATEST, name, object, root};

#[track_caller]
fn causes(cluster: &mut Cluster, op: Op, expected: &[&str]) -> u64 {
    cluster.run("bob", op).unwrap();
    let index = cluster.index;
    assert_eq!(drain(cluster), expected);
    index
}

fn delete(target: &str) -> Op {
    let ObjectName { bucket, key } = object(target);
    Op::Delete { bucket, key, precondition: Precondition::default() }
}

fn tags() -> Tags {
    Tags::new([("k".to_owned(), "v".to_owned())].into()).unwrap()
}

fn s3_put(cluster: &Cluster, target: &str, origin: Origin) -> Op {
    Op::S3(S3Op::Put(Box::new(PutObject {
        name: object(target),
        root: root(target),
        size: 1,
        upload: cluster.upload(),
        object: NewObject::default(),
        condition: Condition::default(),
        origin,
    })))
}

fn s3_delete(target: &str, version: Option<VersionId>) -> Op {
    let (name, condition) = (object(target), Condition::default());
    Op::S3(S3Op::Delete { name, version, condition, bypass: false })
}

fn configure(change: BucketChange) -> Op {
    Op::S3(S3Op::ConfigureBucket { name: name("docs"), change })
}

#[test]
fn native_commands() {
    let c = &mut cluster();
    c.put("bob", "docs/a").unwrap();
    assert_eq!(drain(c), ["ObjectCreated:Put docs/a"]);
    let copy = ops::copy(object("docs/a"), object("docs/b"));
    causes(c, copy, &["ObjectCreated:Copy docs/b"]);
    let (from, to) = (object("docs/b"), object("docs/c"));
    let rename = ops::rename(from, to);
    let moved = causes(c, rename, &["ObjectRemoved:Delete docs/b", "ObjectCreated:Copy docs/c"]);

    let set = |tags, public| ops::set_object(name("docs"), name("a"), tags, None, public);
    causes(c, set(Some(tags()), None), &["ObjectTagging:Put docs/a"]);
    causes(c, set(Some(tags()), Some(false)), &[]);
    causes(c, set(Some(Tags::default()), None), &["ObjectTagging:Delete docs/a"]);

    causes(c, delete("docs/missing"), &[]);
    causes(c, delete("docs/c"), &["ObjectRemoved:Delete docs/c"]);
    let undelete = TrashOp::Undelete { name: object("docs/c"), version: moved };
    causes(c, Op::Trash(undelete), &["ObjectCreated:Copy docs/c"]);
    let marker = causes(c, delete("docs/c"), &["ObjectRemoved:Delete docs/c"]);
    let discard = TrashOp::Discard { name: object("docs/c"), marker };
    causes(c, Op::Trash(discard), &["ObjectRemoved:Delete docs/c"]);
}

#[test]
fn s3_commands_in_a_versioned_bucket() {
    let c = &mut cluster();
    causes(c, configure(BucketChange::Versioning { enabled: true }), &[]);
    let put = s3_put(c, "docs/a", Origin::Body);
    let first = causes(c, put, &["ObjectCreated:Put docs/a"]);
    let source = Origin::Copy { name: object("docs/a"), version: first, is_current: true };
    let copy = s3_put(c, "docs/b", source);
    causes(c, copy, &["ObjectCreated:Copy docs/b"]);

    let start =
        S3Op::CreateMultipart { name: object("docs/m"), object: Box::default(), checksum: None };
    let Ok(Outcome::S3(S3Outcome::MultipartCreated(id))) = c.run("bob", Op::S3(start)) else {
        panic!("the upload did not start");
    };
    let complete = s3_put(c, "docs/m", Origin::Multipart(id));
    causes(c, complete, &["ObjectCreated:CompleteMultipartUpload docs/m"]);

    let change =
        |change| Op::S3(S3Op::SetVersion { name: object("docs/a"), version: None, change });
    causes(c, change(VersionChange::Tags(tags())), &["ObjectTagging:Put docs/a"]);
    causes(c, change(VersionChange::PublicRead(true)), &["ObjectAcl:Put docs/a"]);
    causes(c, s3_delete("docs/a", None), &["ObjectRemoved:DeleteMarkerCreated docs/a"]);
    c.run("bob", s3_delete("docs/a", Some(VersionId(first)))).unwrap();
    assert_eq!(queued(c)[0].version, Some(VersionId(first)));
    assert_eq!(drain(c), ["ObjectRemoved:Delete docs/a"]);
}

#[test]
fn lifecycle_rules_have_their_own_events() {
    let c = &mut cluster();
    let expiration = Some(Expiration::Days(1));
    let rule = LifecycleRule { enabled: true, expiration, ..LifecycleRule::default() };
    let revision = causes(c, configure(BucketChange::Lifecycle(vec![rule])), &[]);
    let put = s3_put(c, "docs/a", Origin::Body);
    let version = causes(c, put, &["ObjectCreated:Put docs/a"]);
    let expiry = Expiry::Version { version, newest: version };
    c.apply(Actor::System, Op::S3(S3Op::Expire { name: object("docs/a"), revision, expiry }))
        .unwrap();
    assert_eq!(queued(c)[0].user, None);
    assert_eq!(drain(c), ["LifecycleExpiration:Delete docs/a"]);
}

#[test]
fn a_drop_box_reports_the_name_that_it_chose() {
    let c = &mut cluster();
    let link = NewShare {
        secret: ShareSecret([1; 16]),
        bucket: name("docs"),
        scope: Scope::DropBox { prefix: "in/".to_owned(), limit: Volume { bytes: 9, files: 9 } },
        label: Label::default(),
        ttl_ms: None,
        password: None,
    };
    let id = causes(c, Op::Share(ShareOp::Create(Box::new(link))), &[]);
    for expected in ["ObjectCreated:Put docs/in/a", "ObjectCreated:Put docs/in/a (2)"] {
        let (content_type, upload) = (ContentType::default(), c.upload());
        let content = Content { root: root("a"), size: 1, content_type, upload };
        causes(c, Op::Share(ShareOp::Receive { id, name: "a".to_owned(), content }), &[expected]);
    }
}

#[test]
fn filters_select_keys_and_overlapping_rules_send_one_event() {
    let c = &mut cluster();
    let photos = Rule { prefix: "p/".to_owned(), suffix: ".jpg".to_owned(), ..rule("photos") };
    let puts = Rule {
        prefix: "p/a".to_owned(),
        events: vec!["s3:ObjectCreated:Put".to_owned()],
        ..rule("puts")
    };
    set_rules(c, "bob", "docs", vec![photos, puts]).unwrap();
    for target in ["docs/p/a.jpg", "docs/p/a.png", "docs/p/b.png", "docs/a.jpg", "other/p/a.jpg"] {
        c.put("bob", target).unwrap();
    }
    c.run("bob", delete("docs/p/a.png")).unwrap();
    c.put("ann", "docs/p/refused.jpg").unwrap_err();
    let found: Vec<_> = queued(c).iter().map(|it| format!("{} {}", it.rule, it.key)).collect();
    assert_eq!(found, ["photos p/a.jpg", "puts p/a.png"]);
}

#[test]
fn a_rule_for_form_uploads_needs_level_5() {
    let rules = vec![Rule { events: vec!["s3:ObjectCreated:Post".to_owned()], ..rule("forms") }];
    for (level, is_accepted) in [(4, false), (5, true), (LATEST, true)] {
        let mut cluster = cluster_at(level);
        assert_eq!(set_rules(&mut cluster, "bob", "docs", rules.clone()).is_ok(), is_accepted);
    }
}

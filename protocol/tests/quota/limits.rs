//! Tests of which commands a quota rejects and which it still allows.

use protocol_metadata::metadata::s3::{Origin, PutObject};
use protocol_metadata::metadata::{Access, Op, Outcome, Precondition, Refusal, query};
use protocol_samples::ops;

use super::{begin, charge, cluster, part, pin, put, set_bucket, set_quota, usage_of};
use crate::cluster::{Applied, Cluster, LATEST, create_restricted, grant, name, object, root};

#[track_caller]
fn assert_over_quota(applied: Applied, payer: &str) {
    let is_over =
        matches!(&applied, Err(Refusal::UserQuotaExceeded { user, .. }) if user.as_str() == payer);
    assert!(is_over, "{applied:?}");
}

#[test]
fn pending_parts_leave_less_room_in_their_bucket_from_level_3() {
    let mut cluster = Cluster::at_level(2).with_bucket(false);
    cluster.admin(set_bucket("box", None, Some(60)));
    let id = cluster.start("a");
    part(&mut cluster, id, 1, 50).unwrap();
    put(&mut cluster, "bob", "box/old", 50).expect("level 2 keeps its behaviour");
    put(&mut cluster, "bob", "box/old", 0).unwrap();

    cluster.raise_level(LATEST);
    assert!(matches!(put(&mut cluster, "bob", "box/b", 11), Err(Refusal::QuotaExceeded { .. })));
    put(&mut cluster, "bob", "box/b", 10).unwrap();
    let whole = PutObject { origin: Origin::Multipart(id), size: 50, ..cluster.new_put("a", 1) };
    cluster.submit(whole).expect("completion needs no further room");
}

#[test]
fn undeleting_an_object_counts_against_the_object_quota() {
    let mut cluster = cluster();
    cluster.admin(Op::SetBucket {
        name: name("docs"),
        owner: None,
        keep_versions: None,
        quota_bytes: None,
        quota_objects: Some(Some(1)),
    });
    let delete = |key| Op::Delete {
        bucket: name("docs"),
        key: name(key),
        precondition: Precondition::default(),
    };
    put(&mut cluster, "bob", "docs/a", 1).unwrap();
    let Ok(Outcome::Deleted { version: Some(version) }) = cluster.run("bob", delete("a")) else {
        panic!("the object is deleted");
    };
    put(&mut cluster, "bob", "docs/b", 1).unwrap();

    let undelete = Op::DeleteVersion { bucket: name("docs"), key: name("a"), version };
    assert!(matches!(cluster.run("bob", undelete.clone()), Err(Refusal::QuotaExceeded { .. })));
    cluster.run("bob", delete("b")).unwrap();
    cluster.run("bob", undelete).unwrap();
}

#[test]
fn buckets_parts_pins_and_uploads_share_one_limit() {
    let mut cluster = cluster();
    cluster.admin(set_quota("bob", Some(100), None));
    let (id, upload) = (cluster.start("a"), begin(&mut cluster, "bob"));
    put(&mut cluster, "bob", "docs/a", 40).unwrap();
    part(&mut cluster, id, 1, 30).unwrap();
    pin(&mut cluster, "bob", "x", 20).unwrap();
    cluster.run("bob", charge(upload, 10, false)).unwrap();

    assert_over_quota(put(&mut cluster, "bob", "docs/a", 1), "bob");
    assert_over_quota(put(&mut cluster, "bob", "fresh/a", 1), "bob");
    assert_over_quota(part(&mut cluster, id, 2, 1), "bob");
    assert_over_quota(pin(&mut cluster, "bob", "y", 1), "bob");
    assert_over_quota(cluster.run("bob", charge(upload, 1, false)), "bob");
    let copy = ops::copy(object("docs/a"), object("box/copy"));
    assert_over_quota(cluster.run("bob", copy), "bob");
    assert_eq!(query::bucket(&cluster.state, &name("fresh")), Ok(None));
    assert_eq!(usage_of(&cluster, "bob").total(), 100);
}

#[test]
fn a_user_over_a_lowered_quota_can_shrink_but_not_grow() {
    let mut cluster = cluster();
    put(&mut cluster, "bob", "box/a", 50).unwrap();
    pin(&mut cluster, "bob", "x", 50).unwrap();
    cluster.admin(set_quota("bob", Some(10), Some(1)));
    assert_over_quota(put(&mut cluster, "bob", "box/a", 51), "bob");
    put(&mut cluster, "bob", "box/a", 40).unwrap();
    cluster.run("bob", Op::Unpin { root: root("x") }).unwrap();
    cluster.admin(set_quota("bob", None, None));
    put(&mut cluster, "bob", "box/a", 5000).unwrap();
}

#[test]
fn the_owner_pays_for_a_bucket_and_must_have_room_to_receive_one() {
    let mut cluster = cluster();
    cluster.admin(grant("docs", "ann", Access::Write));
    cluster.admin(set_quota("ann", Some(0), None));
    cluster.admin(set_quota("bob", Some(10), None));
    put(&mut cluster, "ann", "docs/a", 10).unwrap();
    assert_over_quota(put(&mut cluster, "ann", "docs/b", 1), "bob");
    assert_over_quota(put(&mut cluster, "admin", "docs/b", 1), "bob");
    assert_over_quota(cluster.run("admin", set_bucket("docs", Some("ann"), None)), "ann");
    cluster.admin(set_quota("ann", Some(10), None));
    cluster.admin(set_bucket("docs", Some("ann"), None));
    assert_eq!(["ann", "bob"].map(|user| usage_of(&cluster, user).total()), [10, 0]);
}

#[test]
fn the_bucket_limit_covers_every_way_to_get_a_bucket() {
    let mut cluster = cluster();
    cluster.admin(set_quota("ann", None, Some(1)));
    put(&mut cluster, "ann", "first/a", 0).unwrap();
    let full = Err(Refusal::UserBucketsExceeded { user: name("ann"), limit: 1 });
    assert_eq!(cluster.run("ann", Op::CreateBucket { name: name("second") }), full);
    assert_eq!(put(&mut cluster, "ann", "second/a", 0), full);
    assert_eq!(cluster.run("admin", set_bucket("box", Some("ann"), None)), full);
    cluster.admin(Op::RemoveBucket { name: name("box") });
    assert_eq!(cluster.run("ann", Op::S3(crate::s3::store::create(false))), full);
    put(&mut cluster, "ann", "first/b", 1).unwrap();
}

#[test]
fn a_shared_charge_may_exceed_the_quota_but_its_commit_may_not() {
    let mut cluster = cluster();
    cluster.admin(set_quota("ann", Some(100), None));
    let [source, first, second] = [(); 3].map(|()| begin(&mut cluster, "ann"));
    cluster.run("ann", charge(source, 80, false)).unwrap();
    for upload in [first, second] {
        cluster.run("ann", charge(upload, 80, true)).unwrap();
    }
    cluster.run("ann", Op::Pin { root: root("x"), size: 80, upload: first }).unwrap();
    let again = Op::Pin { root: root("y"), size: 80, upload: second };
    assert_over_quota(cluster.run("ann", again), "ann");
    let foreign = cluster.run("bob", charge(source, 1, false));
    assert_eq!(foreign, Err(Refusal::UploadExpired { upload: source }));
}

#[test]
fn only_administrators_set_quotas_which_are_audited_and_end_with_their_user() {
    let op = set_quota("ann", Some(5), None);
    assert!(matches!(Cluster::at_level(2).run("admin", op.clone()), Err(Refusal::Invalid { .. })));
    let mut cluster = cluster();
    assert!(matches!(cluster.run("ann", op.clone()), Err(Refusal::Denied { .. })));
    assert!(matches!(
        cluster.run("admin", set_quota("eve", None, None)),
        Err(Refusal::NoUser { .. })
    ));
    cluster.admin(op);
    let upload = begin(&mut cluster, "ann");
    cluster.run("ann", charge(upload, 2, false)).unwrap();
    pin(&mut cluster, "ann", "x", 3).unwrap();
    let entry = query::audit_log(&cluster.state, None, 1).unwrap().remove(0);
    let description = "change user ann: byte quota 5, bucket quota unlimited".to_owned();
    assert_eq!(entry.describe(), ("user.quota", description));

    cluster.admin(Op::RemoveUser { name: name("ann") });
    cluster.admin(create_restricted("ann"));
    pin(&mut cluster, "ann", "y", 70).unwrap();
    cluster.admin(Op::Unpin { root: root("x") });
    cluster.admin(Op::EndUpload { upload });
    assert_eq!(usage_of(&cluster, "ann").total(), 70);
}

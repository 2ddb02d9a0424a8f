//! Canned ACLs, public access blocks and ownership controls.

use protocol_metadata::metadata::AccessOp;
use protocol_metadata::metadata::policy::{Acl, Ownership, PublicAccessBlock};
use protocol_metadata::metadata::s3::{
    BucketChange, VersionChange, Website, is_public_read, version_acl,
};

use super::*;
use crate::s3::store::{configure, create, delete};

fn block(edit: fn(&mut PublicAccessBlock)) -> Op {
    let mut block = PublicAccessBlock::default();
    edit(&mut block);
    set(BucketSetting::PublicAccessBlock(Some(block)))
}

fn enforce_ownership() -> Op {
    set(BucketSetting::Ownership(Some(Ownership::BucketOwnerEnforced)))
}

fn publish_bucket(public: bool) -> Op {
    Op::Access(AccessOp::SetBucketPublic { bucket: name("box"), public })
}

fn put_with_acl(cluster: &Cluster, acl: Acl) -> Op {
    let mut put = cluster.new_put("a", 1);
    put.object.attributes.set_acl(acl);
    s3_put(put)
}

/// Returns every command that sets an ACL other than `private`. The object `a` must exist.
fn acl_commands(cluster: &Cluster) -> Vec<Op> {
    let mut object = cluster.new_put("a", 1).object;
    object.attributes.set_acl(Acl::PublicRead);
    let change = VersionChange::PublicRead(true);
    vec![
        set(BucketSetting::Acl(Acl::AuthenticatedRead)),
        set(BucketSetting::Acl(Acl::PublicReadWrite)),
        Op::S3(configure(BucketChange::PublicRead(true))),
        put_with_acl(cluster, Acl::PublicRead),
        put_with_acl(cluster, Acl::AuthenticatedRead),
        Op::S3(S3Op::CreateMultipart { name: key("a"), object: Box::new(object), checksum: None }),
        Op::S3(S3Op::SetVersion { name: key("a"), version: None, change }),
        Op::Setting(SettingOp::AuthenticatedRead { name: key("a"), version: None }),
    ]
}

/// Returns whether the ACL of `a` lets an anonymous client, and a restricted user, read it.
fn readers(cluster: &Cluster) -> [bool; 2] {
    let (ObjectName { bucket, key }, found) = (key("a"), cluster.find("a", None).unwrap());
    let acl = version_acl(&cluster.state, &bucket, &key, &found).unwrap();
    let readers =
        [NOBODY, "ann"].map(|user| cluster.rights(user).allows_by_object_acl(acl, &get("a")));
    assert_eq!(is_public_read(&cluster.state, &bucket, &key, &found), Ok(readers[0]));
    readers
}

#[test]
fn a_bucket_acl_opens_listing_and_at_most_s3_writes() {
    let mut cluster = cluster();
    for (acl, listers, is_writable) in [
        (Acl::PublicReadWrite, [true, true], true),
        (Acl::PublicRead, [true, true], false),
        (Acl::AuthenticatedRead, [false, true], false),
        (Acl::Private, [false, false], false),
    ] {
        cluster.admin(set(BucketSetting::Acl(acl)));
        assert_eq!([NOBODY, "ann"].map(|user| cluster.rights(user).allows(&list(""))), listers);
        for user in [NOBODY, "ann"] {
            assert!(!cluster.rights(user).allows(&get("a")));
            for op in [put_with_acl(&cluster, Acl::Private), Op::S3(delete("a", None, false))] {
                assert_eq!(cluster.send(user, op).is_ok(), is_writable, "{acl:?}");
            }
            let id = cluster.write("a");
            cluster.refusal(user, Op::S3(delete("a", Some(id), false)));
            cluster.refusal(user, put_with_acl(&cluster, Acl::PublicRead));
            cluster.refusal(user, cluster.s3_copy("a", "b"));
        }
        cluster.put("ann", "box/a").unwrap_err();
    }
    // The command of level 2 also replaces the ACLs that it does not know.
    cluster.admin(set(BucketSetting::Acl(Acl::PublicReadWrite)));
    cluster.admin(Op::S3(configure(BucketChange::PublicRead(true))));
    cluster.refusal(NOBODY, put_with_acl(&cluster, Acl::Private));
}

#[test]
fn an_object_acl_opens_that_version_and_no_copy() {
    let mut cluster = cluster();
    cluster.admin(put_with_acl(&cluster, Acl::AuthenticatedRead));
    assert_eq!(readers(&cluster), [false, true]);
    cluster.admin(copy_op(key("a"), None, key("b")));
    assert_eq!(cluster.find("b", None).unwrap().attributes.headers, [].into());
    for (public, expected) in [(true, [true, true]), (false, [false, false])] {
        cluster.admin(Op::Setting(SettingOp::AuthenticatedRead { name: key("a"), version: None }));
        assert_eq!(readers(&cluster), [false, true]);
        let change = VersionChange::PublicRead(public);
        cluster.admin(Op::S3(S3Op::SetVersion { name: key("a"), version: None, change }));
        assert_eq!(readers(&cluster), expected);
    }
    cluster.admin(put_with_acl(&cluster, Acl::PublicRead));
    cluster.set_policy(&[deny("ann", "GetObject", "box/a")]);
    assert_eq!(readers(&cluster), [true, false]);
}

#[test]
fn enforced_ownership_refuses_a_bucket_acl_from_a_peer() {
    let mut cluster = cluster();
    cluster.admin(enforce_ownership());
    let result = cluster.apply(Actor::System, set(BucketSetting::Acl(Acl::PublicRead)));
    assert_eq!(result, Err(SettingRefusal::AclsDisabled.into()));
}

#[test]
fn new_acls_are_refused_by_a_block_and_by_enforced_ownership() {
    for (setting, refusal) in [
        (block(|it| it.block_public_acls = true), SettingRefusal::PublicAccessBlocked),
        (enforce_ownership(), SettingRefusal::AclsDisabled),
    ] {
        let mut cluster = cluster();
        cluster.write("a");
        cluster.admin(setting);
        for op in acl_commands(&cluster) {
            assert_eq!(cluster.refusal("admin", op), refusal.clone().into());
        }
        cluster.admin(put_with_acl(&cluster, Acl::Private));
        cluster.admin(set(BucketSetting::Acl(Acl::Private)));
    }
}

#[test]
fn existing_acls_are_suspended_and_come_back() {
    let mut cluster = cluster();
    cluster.admin(put_with_acl(&cluster, Acl::PublicRead));
    for (on, off) in [
        (enforce_ownership(), set(BucketSetting::Ownership(Some(Ownership::ObjectWriter)))),
        (block(|it| it.ignore_public_acls = true), block(|it| it.block_public_acls = true)),
    ] {
        cluster.admin(on);
        assert_eq!(readers(&cluster), [false; 2]);
        cluster.admin(off);
        assert_eq!(readers(&cluster), [true; 2]);
    }
    cluster.admin(block(|it| it.ignore_public_acls = true));
    cluster.admin(set(BucketSetting::Acl(Acl::PublicReadWrite)));
    assert!(!cluster.rights("ann").allows(&list("")));
    cluster.refusal(NOBODY, put_with_acl(&cluster, Acl::Private));
    assert_eq!(cluster.run("bob", enforce_ownership()), refused(SettingRefusal::AclInUse));
}

#[test]
fn a_block_of_acls_and_publishing_exclude_each_other_in_either_order() {
    for setting in
        [block(|it| it.block_public_acls = true), block(|it| it.ignore_public_acls = true)]
    {
        let mut cluster = cluster();
        cluster.write("a");
        cluster.admin(publish_bucket(true));
        assert_eq!(cluster.refusal("bob", setting.clone()), SettingRefusal::Published.into());
        cluster.admin(publish_bucket(false));
        cluster.admin(setting);
        for op in [publish_bucket(true), set_object("a", None, Some(true))] {
            assert_eq!(cluster.refusal("bob", op), SettingRefusal::PublicAccessBlocked.into());
        }
    }
}

#[test]
fn a_deny_of_public_acls_binds_every_way_to_set_one() {
    let mut cluster = cluster();
    cluster.write("a");
    let statement = deny("*", "PutObjectAcl PutBucketAcl", "box box/*");
    cluster.set_policy(&[when(statement, "StringLike", "s3:x-amz-acl", "public-*")]);
    let change = VersionChange::PublicRead(true);
    for op in [
        publish_bucket(true),
        set_object("a", None, Some(true)),
        put_with_acl(&cluster, Acl::PublicRead),
        set(BucketSetting::Acl(Acl::PublicReadWrite)),
        Op::S3(S3Op::SetVersion { name: key("a"), version: None, change }),
    ] {
        assert!(cluster.refusal("bob", op).to_string().contains("denies"));
    }
    cluster.admin(set_object("a", None, Some(false)));
    cluster.admin(set(BucketSetting::Acl(Acl::AuthenticatedRead)));
}

#[test]
fn a_folder_for_each_user_is_not_public() {
    let own = || allow("*", "GetObject", "box/${aws:username}/*");
    let listing = |operator| {
        when(allow("*", "ListBucket", "box"), operator, "s3:prefix", "${aws:username}/*")
    };
    for (statement, is_public) in [
        (own(), false),
        (listing("StringLike"), false),
        (listing("StringLikeIfExists"), true),
        (listing("StringNotLike"), true),
        (allow("*", "GetObject", "box/${aws:username}/* box/shared/*"), true),
        (allow("*", "GetObject ListBucket", "box box/${aws:username}/*"), true),
    ] {
        let mut cluster = cluster();
        cluster.admin(block(|it| it.block_public_policy = true));
        let result = cluster.run("bob", policy_op(std::slice::from_ref(&statement)));
        assert_eq!(
            result == refused(SettingRefusal::PublicAccessBlocked),
            is_public,
            "{statement}"
        );
    }
    let mut cluster = cluster();
    cluster.admin(policy_op(&[own()]));
    cluster.admin(block(|it| it.restrict_public_buckets = true));
    assert!(cluster.rights("ann").allows(&get("ann/a")));
}

#[test]
fn a_public_policy_is_refused_or_suspended_by_a_block() {
    let anyone = || allow("*", "GetObject", "box/*");
    for (statement, is_public) in [
        (anyone(), true),
        (when(anyone(), "Bool", "aws:SecureTransport", "false"), true),
        (when(anyone(), "IpAddress", "aws:SourceIp", "0.0.0.0/1"), true),
        (when(anyone(), "NotIpAddress", "aws:SourceIp", "11.0.0.0/8"), true),
        (when(anyone(), "StringLike", "aws:username", "*"), true),
        (when(anyone(), "StringEquals", "aws:username", "${aws:username}"), true),
        (when(anyone(), "StringEqualsIfExists", "aws:username", "ann"), true),
        (when(anyone(), "IpAddress", "aws:SourceIp", "10.0.0.0/8"), false),
        (when(anyone(), "StringEquals", "aws:username", "ann"), false),
        (allow("ann", "GetObject", "box/*"), false),
    ] {
        let (mut cluster, op) = (cluster(), policy_op(std::slice::from_ref(&statement)));
        cluster.client = Some(client(Some("10.0.0.1"), false));
        cluster.admin(op.clone());
        cluster.admin(block(|it| it.block_public_policy = true));
        assert!(cluster.rights("ann").allows(&get("a")), "{statement}");
        assert_eq!(
            cluster.run("bob", op) == refused(SettingRefusal::PublicAccessBlocked),
            is_public,
            "{statement}"
        );
        cluster.admin(block(|it| it.restrict_public_buckets = true));
        let rights = cluster.rights("ann");
        assert_eq!([rights.allows(&get("a")), rights.is_visible()], [!is_public; 2], "{statement}");
        assert!(!rights.settings().has_public_policy());
    }
}

#[test]
fn removing_the_settings_or_the_bucket_leaves_no_rows() {
    let mut cluster = cluster();
    cluster.apply(Actor::System, Op::Setting(SettingOp::Encrypts { raft_id: 1 })).unwrap();
    cluster.admin(Op::Setting(SettingOp::RequireEncryption(true)));
    let start = cluster.clone();
    let website = Website::Elsewhere { host: "example.com".to_owned(), scheme: None };
    let settings = [
        (policy_op(&[deny("uma", "GetObject", "box/*")]), BucketSetting::Policy(None)),
        (block(|it| it.block_public_policy = true), BucketSetting::PublicAccessBlock(None)),
        (
            set(BucketSetting::Ownership(Some(Ownership::ObjectWriter))),
            BucketSetting::Ownership(None),
        ),
        (set(BucketSetting::Acl(Acl::PublicReadWrite)), BucketSetting::Acl(Acl::Private)),
        (set(BucketSetting::Website(Some(Box::new(website)))), BucketSetting::Website(None)),
        (set(BucketSetting::Encryption(Some(false))), BucketSetting::Encryption(None)),
    ];
    settings.iter().for_each(|(op, _)| _ = cluster.admin(op.clone()));
    assert_eq!(cluster.s3_rows().len(), start.s3_rows().len() + 5);

    let mut removed = cluster.clone();
    removed.admin(Op::RemoveBucket { name: name("box") });
    assert_eq!(removed.s3_rows(), []);
    removed.s3(create(false)).unwrap();
    settings.into_iter().for_each(|(_, removal)| _ = cluster.admin(set(removal)));
    assert_eq!([cluster.s3_rows(), removed.s3_rows()], [start.s3_rows(), start.s3_rows()]);
}

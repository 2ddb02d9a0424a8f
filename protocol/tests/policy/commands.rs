//! Every command needs exactly its actions, through either API.

use protocol_base::{Fault, Kind, WallTime};
use protocol_metadata::metadata::policy::{Acl, Header, Ownership};
use protocol_metadata::metadata::s3::{
    BucketChange, NativePut, NewObject, Part, Retention, RetentionMode, UserMetadata,
    VersionChange, VersionId, Website,
};
use protocol_metadata::metadata::{Access, AccessOp, ClassOp, Content, ContentType, query};
use protocol_samples::ops;

use super::*;
use crate::cluster::{grant, object, revoke, root};
use crate::s3::store::{DAY_MS, change, configure, delete, id_of};

const ALL: &str = "box box/*";

const GOVERNED: Retention =
    Retention { mode: RetentionMode::Governance, until: WallTime::from_unix_millis(DAY_MS) };

fn content(cluster: &Cluster) -> Content {
    let content_type = ContentType::default();
    Content { root: root("1"), size: 10, content_type, upload: cluster.upload() }
}

fn native_put(cluster: &Cluster, tags: Tags, public: bool) -> Op {
    let (ObjectName { bucket, key }, precondition) = (key("p/new"), Precondition::default());
    Op::Put {
        bucket,
        key,
        content: content(cluster),
        tags,
        public,
        precondition,
        create_bucket: true,
    }
}

fn put_with(cluster: &Cluster, edit: impl FnOnce(&mut NewObject)) -> Op {
    let mut put = cluster.new_put("p/new", 1);
    edit(&mut put.object);
    s3_put(put)
}

pub(super) fn begin_upload(
    cluster: &mut Cluster,
    user: &str,
    object: NewObject,
) -> Result<u64, Refusal> {
    let op = S3Op::CreateMultipart { name: key("p/m"), object: Box::new(object), checksum: None };
    cluster.send(user, Op::S3(op)).map(|_| cluster.index)
}

pub(super) fn put_part(cluster: &Cluster, id: u64) -> Op {
    let (upload, modified) = (cluster.upload(), WallTime::default());
    let part = Part {
        number: 1,
        root: root("1"),
        size: 10,
        upload,
        md5: [1; 16],
        checksum: None,
        modified,
    };
    Op::S3(S3Op::PutPart { name: key("p/m"), id, part })
}

pub(super) fn complete(cluster: &Cluster, id: u64) -> Op {
    s3_put(PutObject { origin: Origin::Multipart(id), ..cluster.new_put("p/m", 1) })
}

/// Returns each native command on objects below `p/`, with the actions that it needs.
fn native_commands(cluster: &mut Cluster) -> Vec<(&'static str, Op)> {
    let version = cluster.write("p/a").0;
    cluster.write("p/a");
    let (a, new, precondition) = (key("p/a"), key("p/new"), Precondition::default);
    let (bucket, key) = (|| a.bucket.clone(), || a.key.clone());
    let metadata = UserMetadata::new(tags("k=v").as_map().clone()).unwrap();
    let with_metadata = NativePut {
        name: new.clone(),
        content: content(cluster),
        tags: Tags::default(),
        public: false,
        precondition: precondition(),
        create_bucket: false,
        metadata: metadata.clone(),
    };
    let content_type = Some(name("text/plain"));
    vec![
        ("PutObject", native_put(cluster, Tags::default(), false)),
        ("PutObject PutObjectTagging", native_put(cluster, tags("k=v"), false)),
        ("PutObject PutObjectAcl", native_put(cluster, Tags::default(), true)),
        ("PutObject", Op::S3(S3Op::NativePut(Box::new(with_metadata)))),
        ("DeleteObject", Op::Delete { bucket: bucket(), key: key(), precondition: precondition() }),
        ("DeleteObjectVersion", Op::DeleteVersion { bucket: bucket(), key: key(), version }),
        (
            "DeleteObjectVersion",
            Op::DeleteVersionIf {
                bucket: bucket(),
                key: key(),
                version,
                precondition: precondition(),
            },
        ),
        ("GetObject PutObject", copy_op(a.clone(), None, new.clone())),
        ("GetObjectVersion PutObject", copy_op(a.clone(), Some(version), new.clone())),
        ("GetObject DeleteObject PutObject", move_op(a.clone(), new)),
        (
            "GetObjectVersion PutObject",
            Op::Restore { bucket: bucket(), key: key(), version, precondition: precondition() },
        ),
        ("PutObjectTagging", set_object("p/a", Some(tags("k=v")), None)),
        ("PutObjectAcl", set_object("p/a", None, Some(true))),
        ("PutObjectAcl", set_object("p/a", None, Some(false))),
        ("PutObject", set_object("p/a", None, None)),
        ("PutObject", ops::set_object(bucket(), key(), None, content_type, None)),
        (
            "PutObject",
            Op::S3(S3Op::SetMetadata { name: a.clone(), metadata, precondition: precondition() }),
        ),
    ]
}

/// Like [`native_commands`], for S3.
fn s3_commands(cluster: &mut Cluster) -> Vec<(&'static str, Op)> {
    let old = cluster.write("p/a");
    cluster.write("p/a");
    let lock = |cluster: &mut Cluster, edit: fn(&mut NewObject)| {
        id_of(cluster.run("bob", put_with(cluster, edit)))
    };
    let governed = lock(cluster, |it| it.attributes.retention = Some(GOVERNED));
    let held = lock(cluster, |it| it.attributes.legal_hold = true);
    let id = begin_upload(cluster, "bob", NewObject::default()).unwrap();
    let current = |change| Op::S3(S3Op::SetVersion { name: key("p/a"), version: None, change });
    let older = |it| Op::S3(change("p/a", old, it));
    let users_only =
        |version| Op::Setting(SettingOp::AuthenticatedRead { name: key("p/a"), version });
    let origin = Origin::Copy { name: key("p/a"), version: old.0, is_current: false };
    let release = VersionChange::Retention { retention: None, bypass: true };
    vec![
        ("PutObject", put_with(cluster, |_| {})),
        ("PutObject PutObjectTagging", put_with(cluster, |it| it.tags = tags("k=v"))),
        (
            "PutObject PutObjectAcl",
            put_with(cluster, |it| it.attributes.set_acl(Acl::AuthenticatedRead)),
        ),
        (
            "PutObject PutObjectRetention",
            put_with(cluster, |it| it.attributes.retention = Some(GOVERNED)),
        ),
        ("PutObject PutObjectLegalHold", put_with(cluster, |it| it.attributes.legal_hold = true)),
        ("PutObject GetObject", cluster.s3_copy("p/a", "p/new")),
        ("PutObject GetObjectVersion", s3_put(PutObject { origin, ..cluster.new_put("p/new", 1) })),
        ("DeleteObject", Op::S3(delete("p/a", None, false))),
        ("DeleteObjectVersion", Op::S3(delete("p/a", Some(old), false))),
        (
            "DeleteObjectVersion BypassGovernanceRetention",
            Op::S3(delete("p/new", Some(governed), true)),
        ),
        ("PutObjectTagging", current(VersionChange::Tags(tags("k=v")))),
        ("PutObjectVersionTagging", older(VersionChange::Tags(tags("k=v")))),
        ("DeleteObjectTagging", current(VersionChange::Tags(Tags::default()))),
        ("DeleteObjectVersionTagging", older(VersionChange::Tags(Tags::default()))),
        ("PutObjectAcl", current(VersionChange::PublicRead(true))),
        ("PutObjectVersionAcl", older(VersionChange::PublicRead(false))),
        ("PutObjectAcl", users_only(None)),
        ("PutObjectVersionAcl", users_only(Some(old))),
        (
            "PutObjectRetention",
            current(VersionChange::Retention { retention: Some(GOVERNED), bypass: false }),
        ),
        (
            "PutObjectRetention BypassGovernanceRetention",
            Op::S3(change("p/new", governed, release)),
        ),
        ("PutObjectLegalHold", current(VersionChange::LegalHold(true))),
        (
            "PutObjectLegalHold BypassGovernanceRetention",
            Op::S3(change("p/new", held, VersionChange::LegalHold(false))),
        ),
        (
            "PutObject",
            Op::S3(S3Op::CreateMultipart {
                name: key("p/m"),
                object: Box::default(),
                checksum: None,
            }),
        ),
        ("PutObject", put_part(cluster, id)),
        ("PutObject", complete(cluster, id)),
        ("AbortMultipartUpload", Op::S3(S3Op::AbortMultipart { name: key("p/m"), id })),
    ]
}

fn bucket_commands(_: &mut Cluster) -> Vec<(&'static str, Op)> {
    let website = Website::Elsewhere { host: "example.com".to_owned(), scheme: None };
    let s3 = |change| Op::S3(configure(change));
    vec![
        ("DeleteBucket", Op::RemoveBucket { name: name("box") }),
        ("PutBucketVersioning", s3(BucketChange::Versioning { enabled: true })),
        ("PutBucketObjectLockConfiguration", s3(BucketChange::ObjectLock(None))),
        ("PutBucketAcl", s3(BucketChange::PublicRead(true))),
        ("PutBucketCors", s3(BucketChange::Cors(Vec::new()))),
        ("PutLifecycleConfiguration", s3(BucketChange::Lifecycle(Vec::new()))),
        ("PutBucketTagging", s3(BucketChange::Tags(tags("k=v")))),
        ("PutBucketPolicy", policy_op(&[allow("ann", "*", ALL)])),
        ("DeleteBucketPolicy", set(BucketSetting::Policy(None))),
        ("PutBucketPublicAccessBlock", set(BucketSetting::PublicAccessBlock(None))),
        (
            "PutBucketOwnershipControls",
            set(BucketSetting::Ownership(Some(Ownership::ObjectWriter))),
        ),
        ("PutBucketAcl", set(BucketSetting::Acl(Acl::PublicReadWrite))),
        ("PutBucketWebsite", set(BucketSetting::Website(Some(Box::new(website))))),
        ("DeleteBucketWebsite", set(BucketSetting::Website(None))),
        ("PutEncryptionConfiguration", set(BucketSetting::Encryption(None))),
    ]
}

#[track_caller]
fn assert_denied(cluster: &mut Cluster, user: &str, op: &Op) {
    let fault = Fault::from(cluster.refusal(user, op.clone()));
    assert_eq!(fault.kind, Kind::Denied, "{user} sent {op:?}: {fault}");
}

#[test]
fn each_command_needs_exactly_its_actions() {
    for commands in [native_commands, s3_commands, bucket_commands] {
        let mut start = cluster_with(LATEST, true);
        for (actions, op) in commands(&mut start) {
            let under = |statements: &[Value]| {
                let mut cluster = start.clone();
                cluster.set_policy(statements);
                cluster
            };
            let applied = under(&[allow("ann", actions, "box box/p/*")]).run("ann", op.clone());
            assert!(applied.is_ok(), "{actions} must allow {op:?}: {applied:?}");
            assert_denied(&mut under(&[allow("ann", "*", "box/q/*")]), "ann", &op);
            for action in actions.split(' ') {
                let all_others = negated(allow("ann", action, ALL), "Action");
                assert_denied(&mut under(&[all_others]), "ann", &op);
                let mut denied = under(&[allow("ann", "*", ALL), deny("*", action, ALL)]);
                let is_exempt = |user: &str| user == "admin" && action.ends_with("BucketPolicy");
                for user in ["ann", "bob", "admin"].into_iter().filter(|user| !is_exempt(user)) {
                    assert_denied(&mut denied, user, &op);
                }
            }
        }
    }
}

#[test]
fn settings_that_s3_lacks_stay_with_the_owner_and_obey_a_deny() {
    let mut start = cluster();
    start.admin(grant("box", "eve", Access::Read));
    let bucket = || name("box");
    let publish = Op::Access(AccessOp::SetBucketPublic { bucket: bucket(), public: true });
    for (action, op) in [
        ("PutBucketAcl", grant("box", "uma", Access::Write)),
        ("PutBucketAcl", revoke("box", "eve")),
        ("PutBucketAcl", publish),
        (
            "PutLifecycleConfiguration",
            Op::Class(ClassOp::Set { bucket: bucket(), class: name("replicated") }),
        ),
        ("PutLifecycleConfiguration", ops::keep_versions(bucket(), Some(1))),
    ] {
        let mut cluster = start.clone();
        cluster.set_policy(&[allow("ann", "*", ALL), deny("bob", action, ALL)]);
        assert_denied(&mut cluster, "ann", &op);
        assert_denied(&mut cluster, "bob", &op);
        cluster.admin(op);
    }
}

#[test]
fn an_administrator_removes_a_policy_that_denies_everything() {
    let mut cluster = cluster();
    cluster.run("bob", policy_op(&[deny("*", "*", ALL)])).unwrap();
    assert_denied(&mut cluster, "bob", &set(BucketSetting::Policy(None)));
    let put = put_with(&cluster, |_| {});
    assert_denied(&mut cluster, "admin", &put);
    assert!(cluster.rights("admin").allows(&Operation::on_bucket(Action::GetBucketPolicy)));
    cluster.admin(ops::quota_bytes(name("box"), Some(100)));
    cluster.set_policy(&[deny("*", "*", "*")]);
    cluster.admin(set(BucketSetting::Policy(None)));
    cluster.run("bob", put).unwrap();
}

#[test]
fn the_commit_tests_the_request_in_its_log_entry() {
    let mut cluster = cluster();
    cluster.set_policy(&[
        when(allow("ann", "PutObject", ALL), "IpAddress", "aws:SourceIp", "10.0.0.0/8"),
        when(deny("*", "PutObject", ALL), "Bool", "aws:SecureTransport", "false"),
    ]);
    for (context, expected) in [
        (Some(client(Some("10.0.0.1"), true)), [true, true]),
        (Some(client(Some("11.0.0.1"), true)), [false, true]),
        (Some(client(Some("10.0.0.1"), false)), [false, false]),
        (None, [false, false]),
    ] {
        cluster.client = context;
        assert_eq!(["ann", "bob"].map(|user| cluster.put(user, "box/a").is_ok()), expected);
    }
}

#[test]
fn a_multipart_upload_meets_its_conditions_when_it_is_created() {
    let mut cluster = cluster();
    cluster.set_policy(&[
        when(allow("ann", "PutObject*", ALL), "StringEquals", "s3:RequestObjectTag/k", "v"),
        when(deny("*", "PutObject", ALL), "Null", "s3:x-amz-server-side-encryption", "true"),
    ]);
    let tagged = NewObject { tags: tags("k=v"), ..NewObject::default() };
    begin_upload(&mut cluster, "ann", tagged.clone()).unwrap_err();
    cluster.client.get_or_insert_default().set_header(Header::Encryption, Some("AES256"));
    begin_upload(&mut cluster, "ann", NewObject::default()).unwrap_err();
    let id = begin_upload(&mut cluster, "ann", tagged).unwrap();
    cluster.client = None;
    cluster.run("ann", put_part(&cluster, id)).unwrap();
    cluster.run("ann", complete(&cluster, id)).unwrap();
}

#[test]
fn tags_and_sources_are_tested_as_they_are_at_the_commit() {
    let mut cluster = cluster();
    cluster.set_policy(&[
        when(
            deny("*", "GetObject DeleteObject", ALL),
            "StringEquals",
            "s3:ExistingObjectTag/k",
            "keep",
        ),
        when(deny("*", "PutObject", ALL), "StringLike", "s3:x-amz-copy-source", "box/raw/*"),
        deny("*", "GetObjectTagging", "box/labelled"),
    ]);
    for (target, tag) in [("kept", "k=keep"), ("raw/a", ""), ("labelled", "k=v"), ("free", "k=v")] {
        cluster.write_tagged(target, tag);
        for op in [
            copy_op(key(target), None, key("b")),
            cluster.s3_copy(target, "b"),
            move_op(key(target), key("b")),
        ] {
            assert_eq!(cluster.clone().run("bob", op.clone()).is_ok(), target == "free", "{op:?}");
        }
    }
    assert_denied(&mut cluster, "bob", &Op::S3(delete("kept", None, false)));
}

#[test]
fn a_move_that_may_not_take_the_history_never_loses_it() {
    for is_versioned in [false, true] {
        let mut cluster = cluster();
        cluster.run("bob", Op::RemoveBucket { name: name("box") }).unwrap();
        cluster.run("bob", Op::CreateBucket { name: name("box") }).unwrap();
        if is_versioned {
            cluster.set_versioning(true);
        }
        cluster.set_policy(&[allow("ann", "GetObject PutObject DeleteObject", ALL)]);
        let old: VersionId = cluster.write("a");
        cluster.write("a");
        cluster.write("single");
        cluster.run("ann", move_op(key("single"), key("c"))).unwrap();
        let moved = cluster.run("ann", move_op(key("a"), key("b")));
        cluster.pass(DAY_MS);
        assert!(cluster.find("a", Some(old)).is_some(), "the older version is gone");
        assert_eq!(moved.is_ok(), is_versioned, "{moved:?}");
        assert_eq!(cluster.ids("b").len(), usize::from(is_versioned));
    }
}

#[test]
fn an_anonymous_client_can_send_only_s3_writes() {
    let mut cluster = cluster_with(LATEST, true);
    cluster.set_policy(&[allow("*", "*", ALL)]);
    let refused = [native_commands(&mut cluster), bucket_commands(&mut cluster)].concat();
    for (_, op) in refused {
        assert_denied(&mut cluster, NOBODY, &op);
    }
    cluster.put("bob", "docs/secret").unwrap();
    let origin =
        Origin::Copy { name: object("docs/secret"), version: cluster.index, is_current: true };
    let copy = s3_put(PutObject { origin, ..cluster.new_put("stolen", 1) });
    assert_eq!(cluster.refusal(NOBODY, copy), Refusal::NoBucket { bucket: name("docs") });

    cluster.send(NOBODY, put_with(&cluster, |_| {})).unwrap();
    assert_eq!(cluster.find("p/new", None).unwrap().object.owner.as_str(), "anonymous");
    let quota_bytes =
        Some(Some(query::bucket(&cluster.state, &name("box")).unwrap().unwrap().bytes));
    cluster.admin(Op::SetBucket {
        name: name("box"),
        owner: None,
        keep_versions: None,
        quota_bytes,
        quota_objects: None,
    });
    let over_quota = cluster.refusal(NOBODY, put_with(&cluster, |_| {}));
    assert!(matches!(over_quota, Refusal::QuotaExceeded { .. }), "{over_quota}");
}

#[test]
fn a_user_named_anonymous_gives_anonymous_clients_nothing() {
    let mut cluster = cluster();
    cluster.admin(Op::CreateUser { name: name("anonymous"), role: Role::Admin });
    cluster.set_policy(&[allow("anonymous", "*", ALL)]);
    cluster.refusal(NOBODY, put_with(&cluster, |_| {}));
    cluster.refusal(NOBODY, Op::RemoveBucket { name: name("box") });
}

#[test]
fn settings_and_anonymous_writes_need_level_3() {
    let mut cluster = Cluster::at_level(2).with_bucket(false);
    for op in [policy_op(&[allow("*", "*", ALL)]), Op::Setting(SettingOp::RequireEncryption(false))]
    {
        assert!(cluster.refusal("admin", op).to_string().contains("feature level 3"));
    }
    assert_eq!(
        cluster.refusal(NOBODY, put_with(&cluster, |_| {})),
        Refusal::TokenRevoked { id: 0 }
    );
}

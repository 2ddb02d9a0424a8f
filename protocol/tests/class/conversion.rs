//! What a change of class makes pending, and what a conversion changes.

use protocol_base::limits::CLASS_SCAN_STEP;
use protocol_metadata::metadata::s3::{Origin, PutObject};
use protocol_metadata::metadata::{ObjectVersion, UploadForm};

use super::*;

fn current(cluster: &Cluster, target: &str) -> ObjectVersion {
    let ObjectName { bucket, key } = object(target);
    query::object(&cluster.state, &bucket, &key).unwrap().unwrap()
}

fn upload_of(cluster: &Cluster, target: &str) -> OwnerId {
    current(cluster, target).content.unwrap().upload
}

fn mix(upload: OwnerId, class: &str) -> Op {
    Op::Class(ClassOp::Mix { uploads: vec![(upload, [coding(class)].into())] })
}

#[test]
fn changes_only_the_upload_and_releases_the_old_one_at_once() {
    let mut cluster = cluster(3);
    let old = put(&mut cluster, "docs/a", MIB);
    put(&mut cluster, "docs/small", 1000);
    let mut before = current(&cluster, "docs/a");
    cluster.run("bob", set("docs", "2+1")).unwrap();
    assert_eq!(query::pending_totals(&cluster.state).unwrap(), (1, MIB));

    settle(&mut cluster);
    let new = upload_of(&cluster, "docs/a");
    before.content.as_mut().unwrap().upload = new;
    assert_eq!(current(&cluster, "docs/a"), before);
    assert!(is_dead(&cluster, old) && !is_dead(&cluster, new));
    assert_eq!(query::upload_form(&cluster.state, new).unwrap(), UploadForm::Uniform(name("2+1")));

    cluster.run("bob", set("docs", "replicated")).unwrap();
    assert_eq!(query::codings(&cluster.state).unwrap(), [coding("2+1")]);
    settle(&mut cluster);
    assert_eq!(class_rows(&cluster).count(), 0);
}

#[test]
fn a_scan_finds_every_version_of_a_large_bucket() {
    let mut cluster = cluster(3);
    let count = CLASS_SCAN_STEP as u64 + 7;
    (0..count).for_each(|number| _ = put(&mut cluster, &format!("docs/{}", number % 300), MIB));
    cluster.admin(set("docs", "2+1"));
    assert!(query::is_class_scanning(&cluster.state, &name("docs")).unwrap());
    cluster.admin(Op::Class(ClassOp::Scan { bucket: Some(name("docs")) }));
    assert!(!query::is_class_scanning(&cluster.state, &name("docs")).unwrap());
    assert_eq!(query::pending_totals(&cluster.state).unwrap(), (count, count * MIB));
}

#[test]
fn an_outdated_conversion_is_refused() {
    let mut cluster = cluster(4);
    cluster.admin(set("docs", "2+1"));
    let old = put(&mut cluster, "docs/a", MIB);
    let op = convert_op(&cluster, &pending(&cluster)[0]);
    assert!(matches!(cluster.run("bob", op.clone()), Err(Refusal::Denied { .. })));
    cluster.admin(set("docs", "3+1"));
    assert!(is_conflict(&cluster.apply(Actor::System, op.clone()), "changed"));

    cluster.admin(set("docs", "2+1"));
    let Op::Class(ClassOp::Convert { to, .. }) = op else { unreachable!() };
    cluster.apply(Actor::System, Op::EndUpload { upload: to }).unwrap();
    assert_eq!(cluster.apply(Actor::System, op), Err(Refusal::UploadExpired { upload: to }));
    assert_eq!(upload_of(&cluster, "docs/a"), old);
}

#[test]
fn a_grace_period_moves_to_the_new_upload() {
    let mut cluster = cluster(3);
    cluster.admin(set("docs", "2+1"));
    let old = put(&mut cluster, "docs/a", MIB);
    let (root, content_type) = (root("docs/a"), ContentType::default());
    let content = Content { root, size: MIB, content_type, upload: old };
    let (ObjectName { bucket, key }, (tags, precondition)) = (object("docs/b"), Default::default());
    cluster.admin(Op::Put {
        bucket,
        key,
        content,
        tags,
        public: false,
        precondition,
        create_bucket: false,
    });
    let (ObjectName { bucket, key }, version) =
        (object("docs/a"), current(&cluster, "docs/a").version);
    cluster.admin(Op::DeleteVersion { bucket, key, version });
    settle(&mut cluster);
    assert!(is_dead(&cluster, old));
    let due = query::due(&cluster.state, WallTime::from_unix_millis(u64::MAX >> 1), 50).unwrap();
    let new = protocol_metadata::metadata::Due::Upload(upload_of(&cluster, "docs/b"));
    assert!(due.iter().any(|entry| entry.due == new), "{due:?}");
}

#[test]
fn an_s3_copy_follows_a_conversion_of_its_source() {
    let mut cluster = cluster(3);
    cluster.admin(set("box", "2+1"));
    let upload = put(&mut cluster, "box/a", MIB);
    let version = current(&cluster, "box/a").version;
    settle(&mut cluster);
    let origin = Origin::Copy { name: object("box/a"), version, is_current: true };
    let copy = PutObject { origin, upload, root: root("box/a"), ..cluster.new_put("b", 1) };
    cluster.submit(PutObject { size: MIB, ..copy }).unwrap();
    assert_eq!(upload_of(&cluster, "box/b"), upload_of(&cluster, "box/a"));
    assert_eq!(pending(&cluster), []);
}

#[test]
fn fragments_found_after_a_recovery_are_listed_and_converted() {
    let mut cluster = cluster(3);
    let upload = put(&mut cluster, "docs/a", MIB);
    cluster.apply(Actor::System, mix(upload, "2+1")).unwrap();
    assert_eq!(query::codings(&cluster.state).unwrap(), [coding("2+1")]);
    settle(&mut cluster);
    assert!(is_dead(&cluster, upload));
    assert_eq!(class_rows(&cluster).count(), 0);
}

#[test]
fn an_edit_keeps_its_coding_in_use_until_it_commits_or_expires() {
    for level in [3, 4, LATEST] {
        let mut cluster = cluster_at(level, 3);
        let mut begin = || {
            let upload = cluster.upload();
            cluster.apply(Actor::System, mix(upload, "2+1")).unwrap();
            upload
        };
        let (committed, abandoned) = (begin(), begin());
        cluster.run("bob", put_op("docs/a", MIB, committed)).unwrap();
        assert_eq!(pending(&cluster).len(), 1);
        pass(&mut cluster, 25 * 3_600_000);
        // From level 4, an upload expires only with its session.
        assert_eq!([abandoned, committed].map(|it| is_dead(&cluster, it)), [level == 3, false]);
        settle(&mut cluster);
        cluster.apply(Actor::System, Op::CloseSession { session: 2 }).unwrap();
        pass(&mut cluster, 3_600_000);
        assert!(is_dead(&cluster, abandoned));
        assert_eq!(class_rows(&cluster).count(), 0);
    }
}

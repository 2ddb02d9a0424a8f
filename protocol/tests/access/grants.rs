//! Tests of what grants allow, and what stays hidden without one.

use protocol_base::Kind;
use protocol_base::limits::GRANTS_MAX;
use protocol_metadata::metadata::{Access, Op, Precondition, Refusal, query};
use protocol_samples::ops;

use crate::cluster::{Applied, Cluster, create_restricted, grant, name, object, open, revoke};

fn kind(result: Applied) -> Option<Kind> {
    result.err().map(|refusal| refusal.kind())
}

fn copy(from: &str, to: &str) -> Op {
    ops::copy(object(from), object(to))
}

/// Commands that change `docs/a`, in an order in which all can succeed.
fn writes(version: u64) -> Vec<Op> {
    let (bucket, key, any) = (|| name("docs"), || name("a"), Precondition::default);
    let rename = |from, to| ops::rename(object(from), object(to));
    vec![
        copy("mine/a", "docs/a"),
        ops::set_public(bucket(), key(), true),
        Op::Restore { bucket: bucket(), key: key(), version, precondition: any() },
        Op::DeleteVersion { bucket: bucket(), key: key(), version },
        rename("docs/a", "mine/b"),
        rename("mine/a", "docs/a"),
        Op::Delete { bucket: bucket(), key: key(), precondition: any() },
    ]
}

#[test]
fn each_access_allows_exactly_its_commands() {
    for (access, write_error, manage_error) in [
        (None, Some(Kind::NotFound), Kind::NotFound),
        (Some(Access::Read), Some(Kind::Denied), Kind::Denied),
        (Some(Access::Write), None, Kind::Denied),
    ] {
        let mut cluster = Cluster::new();
        cluster.put("ann", "mine/a").unwrap();
        cluster.put("bob", "docs/a").unwrap();
        let version = cluster.index;
        if let Some(access) = access {
            cluster.run("bob", grant("docs", "ann", access)).unwrap();
        }
        assert_eq!(cluster.run("ann", copy("docs/a", "mine/c")).is_ok(), access.is_some());
        assert_eq!(cluster.put("ann", "docs/b").is_ok(), write_error.is_none());
        for op in writes(version) {
            assert_eq!(kind(cluster.run("ann", op.clone())), write_error, "{access:?} {op:?}");
        }
        let keep = ops::keep_versions(name("docs"), Some(1));
        let remove = Op::RemoveBucket { name: name("docs") };
        for op in [keep, remove, grant("docs", "ann", Access::Write), revoke("docs", "ann")] {
            assert_eq!(kind(cluster.run("ann", op)), Some(manage_error));
        }
    }
}

#[test]
fn a_taken_name_does_not_reveal_its_owner() {
    let mut cluster = Cluster::new();
    let taken = Err(Refusal::BucketNameTaken { bucket: name("docs") });
    assert_eq!(cluster.run("ann", Op::CreateBucket { name: name("docs") }), taken);
    assert_eq!(cluster.put("ann", "docs/a"), taken);
}

#[test]
fn an_unrestricted_user_writes_only_with_a_grant() {
    let mut cluster = Cluster::new();
    cluster.put("ann", "mine/a").unwrap();
    cluster.run("ann", open("mine")).unwrap();
    assert!(cluster.principal("bob").may_read(&cluster.state, &name("mine")).unwrap());
    assert_eq!(kind(cluster.put("bob", "mine/b")), Some(Kind::Denied));
    cluster.run("ann", grant("mine", "bob", Access::Write)).unwrap();
    cluster.put("bob", "mine/b").unwrap();
    cluster.run("ann", revoke("mine", "bob")).unwrap();
    assert_eq!(kind(cluster.put("bob", "mine/b")), Some(Kind::Denied));
}

#[test]
fn meaningless_grants_are_refused() {
    let mut cluster = Cluster::new();
    for (op, error) in [
        (grant("docs", "ann", Access::Manage), Kind::Invalid),
        (grant("docs", "bob", Access::Read), Kind::Invalid),
        (grant("docs", "admin", Access::Read), Kind::Invalid),
        (grant("docs", "nobody", Access::Read), Kind::NotFound),
        (revoke("docs", "ann"), Kind::NotFound),
    ] {
        assert_eq!(kind(cluster.run("bob", op)), Some(error));
    }
}

#[test]
fn grants_are_bounded_and_end_with_their_bucket() {
    let mut cluster = Cluster::new();
    for number in 0..GRANTS_MAX {
        cluster.admin(create_restricted(&format!("u{number}")));
        cluster.admin(grant("docs", &format!("u{number}"), Access::Read));
    }
    assert_eq!(kind(cluster.run("bob", grant("docs", "ann", Access::Read))), Some(Kind::Full));
    cluster.admin(grant("docs", "u999", Access::Write));
    cluster.admin(Op::RemoveBucket { name: name("docs") });
    cluster.admin(Op::CreateBucket { name: name("docs") });
    assert_eq!(query::grants_on(&cluster.state, &name("docs")), Ok(Vec::new()));
    assert_eq!(query::grants_of(&cluster.state, &name("u999")), Ok(Vec::new()));
}

#[test]
fn pages_skip_hidden_buckets_objects_and_locks() {
    let mut cluster = Cluster::new();
    let acquire = |lock: &str| Op::LockAcquire { name: name(lock), owner: name("x"), ttl_ms: 1000 };
    for bucket in ["aaa", "abc", "abc-d", "abd", "zzz"] {
        for key in ["1", "2"] {
            cluster.put("bob", &format!("{bucket}/{key}")).unwrap();
            cluster.run("bob", acquire(&format!("{bucket}/{key}"))).unwrap();
        }
    }
    cluster.admin(grant("abc", "ann", Access::Read));
    cluster.admin(grant("abc-d", "ann", Access::Write));
    for lock in ["abc/3", "aaa/3", "abc-d", "none/3"] {
        assert_eq!(kind(cluster.run("ann", acquire(lock))), Some(Kind::Denied), "{lock}");
    }
    cluster.run("ann", acquire("abc-d/3")).unwrap();

    let (ann, state) = (cluster.principal("ann"), &cluster.state);
    let (mut buckets, mut objects, mut locks) = (Vec::new(), Vec::new(), Vec::new());
    while let Some((bucket, _)) = ann.buckets(state, buckets.last(), 1).unwrap().pop() {
        buckets.push(bucket.name);
    }
    while let Some(found) = ann.objects_of(state, &name("bob"), objects.last(), 1).unwrap().pop() {
        objects.push(found.name);
    }
    while let Some(lock) = ann.locks(state, locks.last(), 1).unwrap().pop() {
        locks.push(lock.name);
    }
    assert_eq!(buckets, ["abc", "abc-d"].map(name));
    assert_eq!(objects, ["abc/1", "abc/2", "abc-d/1", "abc-d/2"].map(object));
    assert_eq!(locks, ["abc-d/1", "abc-d/2", "abc-d/3", "abc/1", "abc/2"].map(name));
}

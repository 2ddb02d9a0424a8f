//! Who can create and revoke a link, and when it stops working.

use protocol_base::limits::{SHARE_MEMORY_MS, USER_SHARES_MAX};
use protocol_base::{Kind, WallTime};
use protocol_metadata::metadata::policy::{PublicAccessBlock, RequestContext};
use protocol_metadata::metadata::share::{Inactive, NewShare, Scope, ShareOp, ShareRefusal, query};
use protocol_metadata::metadata::{Access, Op, PasswordHash, Refusal, query as native};

use super::{
    cluster, create, deny_insecure, drop_box, file, folder, has_rows, ids, inactive, link,
    new_link, refused, set_block, stored, try_link,
};
use crate::cluster::{Cluster, create_restricted, grant, name, revoke};

const PASSWORD: PasswordHash =
    PasswordHash { memory_kib: 8, passes: 1, salt: [0xAA; 16], digest: [0xBB; 32] };

#[test]
fn links_need_feature_level_3() {
    let mut cluster = Cluster::at_level(2);
    assert_eq!(try_link(&mut cluster, "bob", folder("")).unwrap_err().kind(), Kind::Invalid);
    assert!(!has_rows(&cluster));
}

#[test]
fn sharing_takes_more_than_the_default_right_to_read() {
    let mut cluster = cluster();
    let hidden = Err(Refusal::NoBucket { bucket: name("docs") });
    assert_eq!(try_link(&mut cluster, "ann", file()), hidden);
    assert_eq!(try_link(&mut cluster, "ann", Scope::File(name("missing"))), hidden);
    for scope in [file(), folder("dir/")] {
        let needs_grant = refused(ShareRefusal::NeedsGrant(name("docs")));
        assert_eq!(try_link(&mut cluster, "uma", scope), needs_grant);
    }
    cluster.admin(grant("docs", "uma", Access::Read));
    let denied = try_link(&mut cluster, "uma", drop_box("", 1, 1));
    assert_eq!(denied.unwrap_err().kind(), Kind::Denied);
    assert!(!has_rows(&cluster));
    let id = link(&mut cluster, "uma", file());
    assert_eq!(inactive(&cluster, id), None);
    cluster.admin(revoke("docs", "uma"));
    assert_eq!(inactive(&cluster, id), Some(Inactive::Denied));
}

#[test]
fn invalid_and_empty_targets_are_refused() {
    let mut cluster = cluster();
    for (scope, kind) in [
        (Scope::File(name("dir")), Kind::NotFound),
        (folder("di/"), Kind::NotFound),
        (folder("di"), Kind::Invalid),
        (folder("a\0/"), Kind::Invalid),
        (Scope::File(name("dir/")), Kind::Invalid),
        (drop_box("in", 1, 1), Kind::Invalid),
        (drop_box("../", 1, 1), Kind::Invalid),
        (drop_box("a//", 1, 1), Kind::Invalid),
        (drop_box(&"a/".repeat(400), 1, 1), Kind::Invalid),
        (drop_box("", 0, 1), Kind::Invalid),
        (drop_box("", 1, 0), Kind::Invalid),
        (drop_box("", 1, u64::MAX), Kind::Invalid),
    ] {
        assert_eq!(
            try_link(&mut cluster, "bob", scope.clone()).unwrap_err().kind(),
            kind,
            "{scope:?}"
        );
    }
    let instant = NewShare { ttl_ms: Some(0), ..new_link(&cluster, file()) };
    assert_eq!(cluster.run("bob", create(instant)).unwrap_err().kind(), Kind::Invalid);
    assert!(!has_rows(&cluster));
}

#[test]
fn only_the_creator_the_owner_and_administrators_revoke() {
    let mut cluster = cluster();
    cluster.admin(grant("docs", "ann", Access::Read));
    cluster.admin(grant("docs", "uma", Access::Write));
    for user in ["ann", "bob", "admin"] {
        let id = link(&mut cluster, "ann", file());
        let op = Op::Share(ShareOp::Revoke { id });
        assert_eq!(cluster.run("uma", op.clone()), refused(ShareRefusal::NoShare(id)));
        cluster.run(user, op).unwrap();
        assert!(!has_rows(&cluster));
    }
}

#[test]
fn a_namesake_of_the_creator_or_the_bucket_inherits_nothing() {
    let mut cluster = cluster();
    cluster.admin(grant("docs", "ann", Access::Read));
    link(&mut cluster, "ann", file());
    cluster.admin(Op::RemoveUser { name: name("ann") });
    cluster.admin(create_restricted("ann"));
    assert!(!has_rows(&cluster));

    let kept = link(&mut cluster, "bob", file());
    cluster.run("bob", Op::CreateBucket { name: name("temp") }).unwrap();
    let new = NewShare { bucket: name("temp"), ..new_link(&cluster, folder("")) };
    cluster.run("bob", create(new.clone())).unwrap();
    cluster.run("bob", Op::RemoveBucket { name: name("temp") }).unwrap();
    cluster.run("bob", Op::CreateBucket { name: name("temp") }).unwrap();
    assert_eq!(query::by_secret(&cluster.state, &new.secret.expose()).unwrap(), None);
    assert_eq!(ids(&cluster), [kept]);
}

#[test]
fn a_deny_is_tested_against_the_visitor() {
    let mut cluster = cluster();
    let id = link(&mut cluster, "bob", file());
    deny_insecure(&mut cluster, "s3:GetObject", "dir/*");
    assert_eq!(inactive(&cluster, id), Some(Inactive::Denied));
    let mut secure = RequestContext::default();
    secure.is_secure = true;
    cluster.client = Some(secure);
    assert_eq!(inactive(&cluster, id), None);
}

#[test]
fn every_flag_of_a_public_access_block_refuses_and_suspends_links() {
    let mut cluster = cluster();
    let (id, none) = (link(&mut cluster, "bob", file()), PublicAccessBlock::default());
    for block in [
        PublicAccessBlock { block_public_acls: true, ..none },
        PublicAccessBlock { ignore_public_acls: true, ..none },
        PublicAccessBlock { block_public_policy: true, ..none },
        PublicAccessBlock { restrict_public_buckets: true, ..none },
    ] {
        set_block(&mut cluster, Some(block));
        assert_eq!(inactive(&cluster, id), Some(Inactive::Blocked));
        let blocked = refused(ShareRefusal::Blocked(name("docs")));
        assert_eq!(try_link(&mut cluster, "bob", file()), blocked);
    }
    set_block(&mut cluster, Some(none));
    assert_eq!(inactive(&cluster, id), None);
}

#[test]
fn an_expired_link_stops_at_once_and_is_purged_a_day_later() {
    let mut cluster = cluster();
    let new = NewShare { ttl_ms: Some(1000), ..new_link(&cluster, file()) };
    let id = cluster.admin(create(new));
    cluster.pass(999);
    assert_eq!(inactive(&cluster, id), None);
    cluster.pass(1);
    assert_eq!(inactive(&cluster, id), Some(Inactive::Expired));
    // A wall clock that jumps ahead removes nothing.
    cluster.now = cluster.now.after_millis(10 * SHARE_MEMORY_MS);
    cluster.pass(SHARE_MEMORY_MS - 1);
    assert_eq!(ids(&cluster), [id]);
    cluster.pass(1);
    assert!(!has_rows(&cluster));
}

#[test]
fn the_links_of_a_user_are_bounded() {
    let mut cluster = cluster();
    cluster.admin(grant("docs", "ann", Access::Read));
    for _ in 0..USER_SHARES_MAX {
        link(&mut cluster, "ann", folder(""));
    }
    let id = cluster.index;
    assert_eq!(try_link(&mut cluster, "ann", file()), refused(ShareRefusal::TooManyOfUser));
    cluster.admin(Op::Share(ShareOp::Revoke { id }));
    link(&mut cluster, "ann", file());
    cluster.admin(Op::RemoveUser { name: name("ann") });
    assert!(!has_rows(&cluster));
}

#[test]
fn the_audit_log_has_neither_the_secret_nor_the_hash() {
    let mut cluster = cluster();
    let mut new = new_link(&cluster, drop_box("in/", 1024, 5));
    (new.secret.0, new.password) = ([0xCC; 16], Some(PASSWORD));
    let id = cluster.admin(create(new));
    cluster.admin(Op::Share(ShareOp::Revoke { id }));
    let log = native::audit_log(&cluster.state, None, 2).unwrap();
    let created =
        format!("create drop box link {id} to docs/in/, for 1.0 KiB in 5 files, with a password");
    assert_eq!(log[1].describe(), ("share.create", created));
    assert_eq!(log[0].describe(), ("share.revoke", format!("revoke link {id}")));
    for secret in [[0xAA; 16], [0xBB; 16], [0xCC; 16]] {
        assert!(!cluster.state.values().any(|row| row.windows(16).any(|bytes| bytes == secret)));
    }
}

#[test]
fn an_unlock_code_opens_one_link_until_its_time() {
    let mut cluster = cluster();
    let [first, second] = [(); 2].map(|()| {
        let new = NewShare { password: Some(PASSWORD), ..new_link(&cluster, file()) };
        let id = cluster.admin(create(new));
        stored(&cluster, id)
    });
    let [before, until] = [999, 1000].map(WallTime::from_unix_millis);
    let code = first.unlock_code(until).unwrap();
    assert!(first.is_unlocked_by(&code, before));
    assert!(!first.is_unlocked_by(&code, until) && !second.is_unlocked_by(&code, before));
    let extended = code.replacen("1000", "9000", 1);
    for wrong in ["", ".", "1000.", &code[..code.len() - 1], &format!("+{code}"), &extended] {
        assert!(!first.is_unlocked_by(wrong, before), "{wrong}");
    }
}

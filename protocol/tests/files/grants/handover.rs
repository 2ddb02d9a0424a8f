//! `bob` leaves, and the restricted user `heir` takes over.

use protocol_metadata::metadata::accounts::handover::{Cursor, HANDOVER_STEP, Holding, plan};
use protocol_metadata::metadata::accounts::{AccountOp, LoginOp, PasswordHash};
use protocol_metadata::metadata::follows::{self, Folder, FollowOp};
use protocol_metadata::metadata::{Access, Op, QuotaOp, Role, SettingOp, home, query, share};

use super::{bucket_with, give};
use crate::cluster::{create_restricted, grant, name, revoke, root};
use crate::files::Drive;

pub(super) fn step(holding: Holding) -> Op {
    AccountOp::HandOver { user: name("bob"), to: name("heir"), holding }.into()
}

/// Shares `f` with `ann` and by a link, whose id it returns.
fn sharing() -> (Drive, u64) {
    let mut drive = bucket_with("put f 1; put g 2");
    drive.cluster.admin(create_restricted("heir"));
    drive.run(give("f", "ann", Access::Write));
    let link = drive.share_file("f");
    (drive, link)
}

fn add_follow() -> Op {
    let to = Folder { bucket: name("box"), prefix: "far/".into() };
    let origin = protocol_base::ClusterId::from_bytes([9; 16]);
    FollowOp::Add { origin, from: to.clone(), to, max_bytes: 9, publish: false }.into()
}

/// Plans from the start, as after an interruption.
fn next_step(drive: &Drive) -> Option<Op> {
    let mut cursor = Cursor::default();
    loop {
        let (mut holdings, next) = plan(&drive.cluster.state, &name("bob"), &cursor).unwrap();
        match holdings.pop() {
            Some(holding) => return Some(step(holding)),
            None => cursor = next?,
        }
    }
}

#[test]
fn everything_passes_and_works_after_each_step() {
    let (mut drive, link) = sharing();
    drive.run(give("f", "heir", Access::Read));
    drive.run(Op::Setting(SettingOp::CreateHome));
    drive.run(add_follow());
    for number in 0..4 * HANDOVER_STEP {
        drive.cluster.pin("bob", &number.to_string());
    }
    let upload = drive.cluster.upload();
    drive.run(Op::BeginUpload { upload, ttl_ms: 1000 });
    drive.run(Op::Quota(QuotaOp::ChargeUpload { upload, bytes: 50, is_shared: false }));
    drive.run(Op::Pin { root: root("public"), size: 1, upload });
    drive.run(Op::SetPin { root: root("public"), public: true });
    let usage = query::user_usage(&drive.cluster.state, &name("bob")).unwrap();
    assert_eq!(usage.uploads, 49);
    while query::user(&drive.cluster.state, &name("bob")).unwrap().is_some() {
        let op = next_step(&drive).unwrap_or_else(|| Op::RemoveUser { name: name("bob") });
        assert!(drive.cluster.run("heir", op.clone()).is_err());
        drive.cluster.admin(op);
        assert_eq!([drive.shared(), drive.destination(link)], ["f", "f"]);
    }
    let state = &drive.cluster.state;
    assert_eq!(query::user_usage(state, &name("heir")).unwrap(), usage);
    assert_eq!(follows::query::follows(state).unwrap()[0].user.as_str(), "heir");
    assert!(query::is_public(state, &root("public")).unwrap());
    assert!(home::of(state, &name("heir")).unwrap().is_some(), "a home keeps the pins private");
}

#[test]
fn in_the_bucket_of_another_nobody_gains_or_loses_access() {
    for access in [None, Some(Access::Read), Some(Access::Write)] {
        let (mut drive, link) = sharing();
        drive.cluster.admin(Op::SetBucket {
            name: name("box"),
            owner: Some(name("admin")),
            keep_versions: None,
            quota_bytes: None,
            quota_objects: None,
        });
        if let Some(access) = access {
            drive.cluster.admin(grant("box", "bob", access));
        }
        drive.cluster.admin(step(Holding::Bucket(name("box"))));
        assert_eq!(drive.recipient().shared_access("f"), access);
        let link = share::query::share(&drive.cluster.state, link).unwrap();
        assert_eq!(link.map(|it| it.creator), access.map(|_| name("admin")));
    }
}

#[test]
fn a_handover_lifts_no_deny_and_revives_no_share() {
    let (mut drive, _) = sharing();
    drive.run(grant("box", "heir", Access::Read));
    drive.cluster.run("heir", give("g", "ann", Access::Read)).unwrap();
    drive.run(revoke("box", "heir"));
    let op = step(Holding::Bucket(name("box")));
    for user in ["bob", "heir"] {
        drive.deny(user, "s3:GetObject", "f");
        let refusal = drive.cluster.run("admin", op.clone()).unwrap_err();
        assert!(refusal.to_string().contains("change the policy"), "{refusal}");
    }
    drive.deny("bob", "s3:DeleteObjectVersion", "*");
    drive.cluster.admin(op);
    assert_eq!(drive.shared(), "f");
}

#[test]
fn a_handover_does_not_resume_a_denied_follow() {
    let mut drive = bucket_with("put f 1");
    drive.cluster.admin(create_restricted("heir"));
    drive.run(add_follow());
    drive.deny("bob", "s3:PutObject", "far/*");
    let refusal = drive.cluster.run("admin", step(Holding::Bucket(name("box")))).unwrap_err();
    assert!(refusal.to_string().contains("remove follow"), "{refusal}");
}

#[test]
fn without_a_token_in_the_cluster_an_heir_with_a_password_is_enough() {
    let mut cluster = bucket_with("put f 1").cluster;
    let hash = PasswordHash { memory_kib: 300, passes: 2, salt: [5; 16], digest: [6; 32] };
    for user in ["old", "new"] {
        cluster.admin(Op::CreateUser { name: name(user), role: Role::Admin });
    }
    cluster.admin(Op::Login(LoginOp::SetPassword { user: name("new"), hash, verified: None }));
    cluster.admin(AccountOp::Disable { user: name("admin") }.into());
    for (user, to, is_allowed) in [("new", "old", false), ("old", "new", true)] {
        let holding = Holding::Pins(Vec::new());
        let pass = AccountOp::HandOver { user: name(user), to: name(to), holding };
        for op in [pass.into(), Op::RemoveUser { name: name(user) }] {
            assert_eq!(cluster.run("new", op).is_ok(), is_allowed, "{user}");
        }
    }
}

//! Who can create, change and revoke a share, and what else ends it.

use protocol_base::limits::PATH_RECIPIENTS_MAX;
use protocol_metadata::metadata::accounts::GroupOp;
use protocol_metadata::metadata::path_grant::query::given;
use protocol_metadata::metadata::s3::Versioning;
use protocol_metadata::metadata::share::ShareRefusal;
use protocol_metadata::metadata::{Access, Op, Refusal, query};

use super::{bucket_with, give, withdraw};
use crate::cluster::{LATEST, create_restricted, grant, name, revoke};
use crate::files::Drive;

#[test]
fn invalid_shares_change_nothing() {
    let mut drive = Drive::at_level(3, Versioning::Native);
    drive.script("put a 1");
    assert!(drive.cluster.run("bob", give("a", "ann", Access::Read)).is_err());
    drive.cluster.raise_level(LATEST);
    for (key, to) in [("b", "ann"), ("a/", "ann"), ("a", "bob"), ("a", "eve"), ("a", "team")] {
        assert!(drive.cluster.run("bob", give(key, to, Access::Read)).is_err(), "{key} {to}");
    }
    assert!(drive.cluster.run("bob", give("a", "ann", Access::Manage)).is_err());
    assert_eq!(drive.grant_rows(), 0);
}

#[test]
fn a_share_can_be_changed_and_left() {
    let mut drive = bucket_with("put a 1");
    drive.cluster.admin(create_restricted("eve"));
    let id = drive.run(give("a", "ann", Access::Write));
    let changed = drive.cluster.run("bob", give("a", "ann", Access::Read));
    assert_eq!(changed.unwrap().created_id(), Some(id));
    assert_eq!(drive.recipient().shared_access("a"), Some(Access::Read));
    let log = query::audit_log(&drive.cluster.state, None, 1).unwrap();
    assert_eq!(log[0].describe().1, "give user ann read access to box/a");

    assert_eq!(drive.cluster.run("eve", withdraw(id)), Err(ShareRefusal::NoGrant(id).into()));
    drive.run(grant("box", "eve", Access::Write));
    let taken = drive.cluster.run("eve", give("a", "ann", Access::Write));
    assert_eq!(taken, Err(ShareRefusal::GivenByOther(name("bob")).into()));
    drive.cluster.run("ann", withdraw(id)).unwrap();
    assert_eq!(drive.grant_rows(), 0);
}

#[test]
fn a_share_gives_no_more_than_its_giver_has() {
    let mut drive = bucket_with("put a 1");
    drive.cluster.admin(create_restricted("eve"));
    drive.run(grant("box", "eve", Access::Write));
    drive.cluster.run("eve", give("a", "ann", Access::Write)).unwrap();
    let listed = |Drive { cluster, .. }: &Drive| {
        ["bob", "eve", "ann"].map(|user| {
            given(&cluster.state, &cluster.principal(user), Some(&name("box")), None).unwrap().len()
        })
    };
    assert_eq!(listed(&drive), [1, 1, 0]);
    drive.run(grant("box", "eve", Access::Read));
    assert_eq!(drive.recipient().shared_access("a"), Some(Access::Read));
    drive.run(revoke("box", "eve"));
    assert!(!drive.recipient().is_visible() && drive.names().is_empty());
    assert_eq!(listed(&drive), [1, 0, 0]);
    drive.cluster.admin(Op::RemoveUser { name: name("eve") });
    assert_eq!(drive.grant_rows(), 0);
}

#[test]
fn a_group_share_lasts_as_long_as_the_membership() {
    let mut drive = bucket_with("put a 1");
    drive.create_team();
    let id = drive.run(give("a", "team", Access::Read));
    let refusal = ShareRefusal::GivenToGroup(name("team"));
    assert_eq!(drive.cluster.run("ann", withdraw(id)), Err(refusal.into()));
    assert_eq!(drive.shared(), "a");
    drive
        .cluster
        .admin(Op::Group(GroupOp::RemoveMember { group: name("team"), user: name("ann") }));
    assert!(!drive.recipient().is_visible());
}

#[test]
fn removing_a_user_group_or_bucket_leaves_nothing_to_inherit() {
    for (to, removal) in [
        ("ann", Op::RemoveUser { name: name("ann") }),
        ("team", Op::Group(GroupOp::Remove { group: name("team") })),
        ("ann", Op::RemoveBucket { name: name("box") }),
    ] {
        let mut drive = Drive::new(Versioning::Unversioned);
        drive.create_team();
        drive.script("put a/b 1");
        drive.run(give("a/", to, Access::Read));
        drive.run(give("a/b", to, Access::Read));
        drive.script("rm a/b");
        assert_eq!(drive.shared(), "a/");
        drive.cluster.admin(removal);
        assert_eq!(drive.grant_rows(), 0);
    }
}

#[test]
fn a_file_at_its_limit_accepts_only_changes() {
    let mut drive = bucket_with("put a 1");
    for user in (0..PATH_RECIPIENTS_MAX).map(|number| number.to_string()) {
        drive.cluster.admin(create_restricted(&user));
        drive.run(give("a", &user, Access::Read));
    }
    let result = drive.cluster.run("bob", give("a", "ann", Access::Read));
    assert!(matches!(result, Err(Refusal::Share(ShareRefusal::TooManyGrants { .. }))));
    drive.run(give("a", "0", Access::Write));
}

//! Tests of groups and their grants.

use protocol_base::limits::{BUCKET_GROUPS_MAX, USER_GROUPS_MAX};
use protocol_metadata::metadata::accounts::{self, AccountRefusal, GroupOp};
use protocol_metadata::metadata::{Access, Op, Refusal};

use super::{add_member, create_group, grant_group, row_count};
use crate::cluster::{Cluster, create_restricted, grant, name};

/// Returns a cluster in which `ann` can read `docs` as a member of `team`.
fn with_team() -> Cluster {
    let mut cluster = Cluster::new();
    cluster.admin(create_group("team"));
    cluster.admin(add_member("team", "ann"));
    cluster.run("bob", grant_group("docs", "team", Access::Read)).unwrap();
    cluster
}

fn access(cluster: &Cluster) -> Option<Access> {
    let found = cluster.principal("ann").bucket(&cluster.state, &name("docs")).unwrap();
    found.map(|(_, access)| access)
}

#[test]
fn a_member_has_the_highest_of_their_grants_everywhere() {
    let mut cluster = with_team();
    let lock = || Op::LockAcquire { name: name("docs/x"), owner: name("me"), ttl_ms: 1000 };
    let filter = cluster.principal("ann").bucket_filter(&cluster.state).unwrap();
    assert_eq!((access(&cluster), filter), (Some(Access::Read), Some(vec![name("docs")])));
    assert!(cluster.put("ann", "docs/a").is_err() && cluster.run("ann", lock()).is_err());

    cluster.admin(create_group("editors"));
    cluster.admin(grant_group("docs", "editors", Access::Write));
    assert_eq!(access(&cluster), Some(Access::Read));
    cluster.admin(add_member("editors", "ann"));
    cluster.admin(grant("docs", "ann", Access::Read));
    cluster.put("ann", "docs/a").unwrap();
    cluster.run("ann", lock()).unwrap();
    assert_eq!(cluster.principal("ann").locks(&cluster.state, None, 10).unwrap().len(), 1);
    assert!(cluster.run("ann", grant_group("docs", "team", Access::Write)).is_err());
}

#[test]
fn only_administrators_manage_groups() {
    let mut cluster = with_team();
    for op in [
        create_group("other"),
        add_member("team", "bob"),
        Op::Group(GroupOp::RemoveMember { group: name("team"), user: name("ann") }),
        Op::Group(GroupOp::Remove { group: name("team") }),
    ] {
        assert!(matches!(cluster.run("bob", op), Err(Refusal::Denied { .. })));
    }
    for op in [
        create_group("team"),
        create_group(".."),
        add_member("team", "nobody"),
        add_member("nothing", "ann"),
        grant_group("docs", "nothing", Access::Read),
        grant_group("docs", "team", Access::Manage),
    ] {
        assert!(cluster.run("admin", op.clone()).is_err(), "{op:?}");
    }
    cluster.admin(add_member("team", "ann"));
    assert_eq!(accounts::query::groups(&cluster.state).unwrap()[0].members, 1);
}

#[test]
fn every_removal_ends_the_access_and_leaves_nothing_for_a_namesake() {
    let (team, ann, docs) = (|| name("team"), || name("ann"), || name("docs"));
    for commands in [
        vec![Op::Group(GroupOp::RemoveMember { group: team(), user: ann() })],
        vec![Op::Group(GroupOp::Revoke { bucket: docs(), group: team() })],
        vec![Op::RemoveUser { name: ann() }, create_restricted("ann")],
        vec![Op::RemoveBucket { name: docs() }, Op::CreateBucket { name: docs() }],
        vec![
            Op::Group(GroupOp::Remove { group: team() }),
            create_group("team"),
            add_member("team", "ann"),
        ],
        vec![
            Op::Group(GroupOp::Remove { group: team() }),
            create_group("team"),
            grant_group("docs", "team", Access::Write),
        ],
    ] {
        let mut cluster = with_team();
        for op in &commands {
            cluster.admin(op.clone());
        }
        assert_eq!(access(&cluster), None, "{commands:?}");
        cluster.admin(Op::Group(GroupOp::Remove { group: team() }));
        // One row reserves the name of a removed user.
        let has_departed = accounts::query::has_departed(&cluster.state, &ann()).unwrap();
        assert_eq!(row_count(&cluster), usize::from(has_departed), "{commands:?}");
    }
}

#[test]
fn the_rows_of_a_permission_check_are_bounded() {
    let mut cluster = Cluster::new();
    for number in 0..=USER_GROUPS_MAX.max(BUCKET_GROUPS_MAX) {
        let group = format!("g{number}");
        cluster.admin(create_group(&group));
        for (op, limit) in [
            (add_member(&group, "ann"), USER_GROUPS_MAX),
            (grant_group("docs", &group, Access::Read), BUCKET_GROUPS_MAX),
        ] {
            let result = cluster.run("admin", op);
            let is_full = matches!(result, Err(Refusal::Account(AccountRefusal::TooMany { .. })));
            assert!(if number < limit { result.is_ok() } else { is_full }, "{number}: {result:?}");
        }
    }
    cluster.admin(grant_group("docs", "g0", Access::Write));
    assert_eq!(access(&cluster), Some(Access::Write));
}

//! How homes are created and removed, and who can see them.

use protocol_base::limits::NEW_TRASH_MS;
use protocol_metadata::metadata::accounts::LoginOp;
use protocol_metadata::metadata::{
    Actor, BucketName, Op, PasswordHash, QuotaOp, Refusal, SettingOp, home, query, trash,
};

use crate::cluster::{Applied, Cluster, LATEST, create_restricted, name};

fn create(cluster: &mut Cluster, user: &str) -> Applied {
    cluster.run(user, Op::Setting(SettingOp::CreateHome))
}

fn home_of(cluster: &Cluster, user: &str) -> Option<BucketName> {
    home::of(&cluster.state, &name(user)).unwrap()
}

/// Invites a user, accepts the invitation, and returns their home.
fn welcome(cluster: &mut Cluster, user: &str) -> Option<BucketName> {
    let secret_hash = [1; 32];
    cluster.admin(Op::Login(LoginOp::Invite { user: name(user), secret_hash, ttl_ms: 1000 }));
    let accept =
        LoginOp::AcceptInvitation { user: name(user), secret_hash, hash: PasswordHash::default() };
    cluster.apply(Actor::System, Op::Login(accept)).unwrap();
    home_of(cluster, user)
}

#[test]
fn an_invited_user_gets_one_home_under_a_free_name() {
    let mut cluster = Cluster::at_level(6);
    // From level 7, only ann's home can take this name.
    cluster.admin(Op::CreateBucket { name: name("home-ann") });
    cluster.raise_level(LATEST);
    let home = welcome(&mut cluster, "ann").unwrap();
    assert_eq!(home.as_str(), "home-ann-2");
    assert_eq!(trash::own_period(&cluster.state, &home), Ok(Some(NEW_TRASH_MS)));
    assert!(query::indexes_contents(&cluster.state, &home).unwrap());
    create(&mut cluster, "ann").unwrap();
    assert_eq!(welcome(&mut cluster, "ann"), Some(home));
    assert_eq!(cluster.principal("ann").user().buckets, 1);
    for user in ["J..Doe_", "_", "x".repeat(64).as_str()] {
        cluster.admin(create_restricted(user));
        assert!(welcome(&mut cluster, user).is_some(), "{user}");
    }
    assert_eq!(welcome(&mut cluster, "admin"), None);
}

#[test]
fn an_invitation_works_when_no_home_is_possible() {
    let mut limited = Cluster::new();
    limited.admin(Op::Quota(QuotaOp::Set {
        user: name("ann"),
        bytes: None,
        buckets: Some(Some(0)),
    }));
    for mut cluster in [limited, Cluster::at_level(3)] {
        assert_eq!(welcome(&mut cluster, "ann"), None);
        assert!(create(&mut cluster, "ann").is_err());
    }
}

#[test]
fn an_unrestricted_user_does_not_see_the_home_of_another() {
    let mut cluster = Cluster::new();
    create(&mut cluster, "bob").unwrap();
    assert!(cluster.principal("bob").may_find_all(&cluster.state).unwrap());
    let home = welcome(&mut cluster, "ann").unwrap();
    let lock = Op::LockAcquire { name: name("home-ann/a"), owner: name("me"), ttl_ms: 60_000 };
    cluster.run("ann", lock).unwrap();
    let state = &cluster.state;
    for (user, sees) in [("bob", false), ("admin", true)] {
        let user = cluster.principal(user);
        let answers = [
            user.visible(state, &home).unwrap().is_some(),
            user.may_read(state, &home).unwrap(),
            user.may_find_all(state).unwrap(),
            user.sees_all_buckets(state).unwrap(),
            user.bucket_filter(state).unwrap().is_none_or(|all| all.contains(&home)),
            user.searchable_buckets(state).unwrap().iter().any(|it| it.bucket().name == home),
            !user.locks(state, None, 10).unwrap().is_empty(),
        ];
        assert_eq!(answers, [sees; 7]);
        assert_eq!(user.may_read_any_cid(), user.user().name.as_str() == "admin");
    }
}

#[test]
fn removing_a_user_removes_only_an_empty_home() {
    let mut cluster = Cluster::new();
    let remove = || Op::RemoveUser { name: name("ann") };
    for removal in [Op::RemoveBucket { name: name("home-ann") }, remove()] {
        create(&mut cluster, "ann").unwrap();
        cluster.admin(removal);
        assert!(cluster.state.keys().all(|key| key[0] != b'('));
    }

    cluster.admin(create_restricted("ann"));
    let home = welcome(&mut cluster, "ann").unwrap();
    cluster.put("ann", "home-ann/a").unwrap();
    assert!(matches!(cluster.run("admin", remove()), Err(Refusal::UserOwnsBuckets { .. })));
    cluster.admin(Op::SetBucket {
        name: home.clone(),
        owner: Some(name("admin")),
        keep_versions: None,
        quota_bytes: None,
        quota_objects: None,
    });
    cluster.admin(remove());
    cluster.admin(create_restricted("ann"));
    assert_eq!(welcome(&mut cluster, "ann"), Some(name("home-ann-2")));
    for user in ["ann", "bob"] {
        assert!(!cluster.principal(user).may_read(&cluster.state, &home).unwrap());
    }
}

#[test]
fn pins_are_hidden_from_other_users() {
    let mut cluster = Cluster::new();
    let pins = |cluster: &Cluster, user: &str, limit: usize| {
        cluster.principal(user).pins(&cluster.state, None, limit).unwrap()
    };
    for user in ["admin", "ann", "bob"] {
        cluster.pin(user, "x");
        cluster.pin(user, "y");
    }
    let all = pins(&cluster, "admin", 100);
    assert_eq!(all.len(), 6);
    let visible: Vec<_> = all.into_iter().filter(|(pin, _)| pin.user.as_str() == "bob").collect();
    for limit in 1..=visible.len() {
        assert_eq!(pins(&cluster, "bob", limit), visible[..limit]);
    }
}

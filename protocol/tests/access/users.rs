//! Tests of restricting, removing and recreating users.

use protocol_metadata::metadata::{Access, ListQuery, Op, Refusal, Role, query};

use crate::cluster::{
    Cluster, LATEST, create_restricted, grant, name, object, restrict, root, token,
};

#[test]
fn level_one_refuses_the_new_commands_and_writes_no_new_rows() {
    let mut cluster = Cluster::at_level(1);
    let new = [
        create_restricted("ann"),
        restrict("bob", true),
        grant("docs", "bob", Access::Read),
        token("bob", 1, Some(1)),
    ];
    for op in new {
        let refusal = cluster.run("admin", op).unwrap_err();
        assert!(refusal.to_string().contains("shoal cluster upgrade"), "{refusal}");
    }
    cluster.admin(token("bob", 1, None));
    cluster.pin("bob", "x");
    cluster.admin(Op::RemoveBucket { name: name("docs") });
    cluster.admin(Op::RemoveUser { name: name("bob") });
    cluster.admin(Op::CreateUser { name: name("bob"), role: Role::User });
    // The released build lets the new user remove the old one's pin.
    cluster.run("bob", Op::Unpin { root: root("x") }).unwrap();
    assert_eq!(cluster.new_rows(), []);
}

#[test]
fn a_converted_user_keeps_their_buckets_and_pins() {
    let mut cluster = Cluster::at_level(1);
    cluster.put("admin", "vault/a").unwrap();
    cluster.pin("bob", "own");
    cluster.pin("admin", "other");
    cluster.raise_level(LATEST);
    assert!(cluster.run("bob", restrict("bob", true)).is_err());
    assert!(cluster.run("admin", restrict("admin", true)).is_err());
    for (restricted, visible) in [(true, 1), (false, 2)] {
        cluster.admin(restrict("bob", restricted));
        let (bob, state) = (cluster.principal("bob"), &cluster.state);
        assert_eq!(bob.buckets(state, None, 10).unwrap().len(), visible);
        assert_eq!(bob.pins(state, None, 10).unwrap().len(), 1);
        assert!(bob.may_read_root(state, &root("own")).unwrap());
        assert!(!bob.may_read_root(state, &root("other")).unwrap());
    }
}

#[test]
fn a_recreated_name_inherits_nothing() {
    let mut cluster = Cluster::new();
    cluster.admin(grant("docs", "ann", Access::Write));
    cluster.put("ann", "docs/old/a").unwrap();
    cluster.pin("ann", "x");
    cluster.run("ann", Op::SetPin { root: root("x"), public: true }).unwrap();
    cluster.pin("ann", "y");
    let upload = cluster.upload();
    cluster.run("ann", Op::BeginUpload { upload, ttl_ms: 1000 }).unwrap();
    assert_eq!(query::uploads_of(&cluster.state, &name("ann")), Ok(vec![upload]));
    cluster.admin(Op::RemoveUser { name: name("ann") });
    cluster.admin(create_restricted("ann"));

    let (ann, state) = (cluster.principal("ann"), &cluster.state);
    assert_eq!(ann.buckets(state, None, 10), Ok(Vec::new()));
    assert_eq!(ann.pins(state, None, 10), Ok(Vec::new()));
    assert_eq!(ann.may_read_root(state, &root("y")), Ok(false));
    assert_eq!(query::uploads_of(state, &name("ann")), Ok(Vec::new()));
    assert!(cluster.run("ann", Op::RenewUpload { upload }).is_err());
    for op in [Op::Unpin { root: root("y") }, Op::SetPin { root: root("y"), public: true }] {
        assert_eq!(cluster.run("ann", op), Err(Refusal::NoPin { root: root("y") }));
    }

    // Pinning and unpinning the same content leaves the old pin as it was.
    cluster.pin("ann", "x");
    assert!(matches!(
        cluster.principal("ann").pins(&cluster.state, None, 10).unwrap()[..],
        [(_, false)]
    ));
    cluster.run("ann", Op::Unpin { root: root("x") }).unwrap();
    assert_eq!(cluster.principal("ann").pins(&cluster.state, None, 10), Ok(Vec::new()));
    assert_eq!(query::pins_of(&cluster.state, &root("x"), 10).unwrap().len(), 1);
    assert_eq!(query::is_public(&cluster.state, &root("x")), Ok(true));

    cluster.admin(grant("docs", "ann", Access::Write));
    cluster.put("ann", "docs/z").unwrap();
    let owned = query::owned(&cluster.state, &name("ann"), None, 1).unwrap();
    assert_eq!(owned[0].name, object("docs/z"));
    let list = ListQuery {
        owner: Some(name("ann")),
        delimiter: Some("/".into()),
        limit: 1,
        ..ListQuery::default()
    };
    let listing = query::list(&cluster.state, &name("docs"), &list).unwrap();
    assert_eq!((listing.objects, listing.prefixes, listing.next), (owned, Vec::new(), None));
}

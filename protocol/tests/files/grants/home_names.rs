//! From level 7 the name `home-NAME` belongs to its user, and any bucket can be made private.

use protocol_base::limits::NEW_TRASH_MS;
use protocol_base::{ClusterId, Fault, Kind};
use protocol_metadata::metadata::follows::{Folder, FollowOp};
use protocol_metadata::metadata::s3::{self, S3Op, Versioning};
use protocol_metadata::metadata::{
    Access, BucketName, BucketSetting, Label, Op, QuotaOp, Refusal, SettingOp, SettingRefusal,
    home, query, trash,
};

use crate::cluster::{
    Applied, Cluster, LATEST, command_line, create_restricted, grant, name, open,
};

/// A way for a user to create a bucket.
type Way = fn(&mut Cluster, &str, &str) -> Applied;

const WAYS: [Way; 4] = [
    create,
    |cluster, user, bucket| cluster.put(user, &format!("{bucket}/a")),
    |cluster, user, bucket| cluster.run(user, s3_create(bucket, false, false)),
    |cluster, user, bucket| {
        let to = Folder { bucket: name(bucket), prefix: "far/".into() };
        let (origin, from) = (ClusterId::from_bytes([9; 16]), to.clone());
        cluster.run(user, FollowOp::Add { origin, from, to, max_bytes: 9, publish: false }.into())
    },
];

fn create(cluster: &mut Cluster, user: &str, bucket: &str) -> Applied {
    cluster.run(user, Op::CreateBucket { name: name(bucket) })
}

fn s3_create(bucket: &str, object_lock: bool, public_read: bool) -> Op {
    let (name, location) = (name(bucket), Label::default());
    Op::S3(S3Op::CreateBucket { name, object_lock, public_read, location })
}

fn make_private(bucket: &str) -> Op {
    Op::Setting(SettingOp::Bucket { name: name(bucket), setting: BucketSetting::Private })
}

/// Has the unrestricted `bob` and the restricted `ann` and `Cy.Lee`. Nobody has a home.
fn cluster_at(level: u32) -> Cluster {
    let mut cluster = Cluster::at_level(level);
    cluster.admin(create_restricted("Cy.Lee"));
    cluster
}

fn cluster() -> Cluster {
    cluster_at(LATEST)
}

fn home_of(cluster: &Cluster, user: &str) -> Option<BucketName> {
    home::of(&cluster.state, &name(user)).unwrap()
}

fn may_read(cluster: &Cluster, user: &str, bucket: &str) -> bool {
    cluster.principal(user).may_read(&cluster.state, &name(bucket)).unwrap()
}

fn lookalikes(cluster: &Cluster) -> Vec<String> {
    let found = home::lookalikes(&cluster.state).unwrap();
    found.iter().map(|(bucket, user)| format!("{} {user}", bucket.name)).collect()
}

#[test]
fn the_user_or_an_administrator_makes_the_home_in_every_way() {
    for (way, asker) in WAYS.into_iter().flat_map(|way| [(way, "admin"), (way, "Cy.Lee")]) {
        let mut cluster = cluster();
        way(&mut cluster, asker, "home-cy-lee").unwrap();
        let home = home_of(&cluster, "Cy.Lee").unwrap();
        let state = &cluster.state;
        assert_eq!(home.as_str(), "home-cy-lee");
        assert_eq!(query::bucket(state, &home).unwrap().unwrap().owner, name("Cy.Lee"));
        assert_eq!(s3::query::config(state, &home).unwrap().versioning, Versioning::Native);
        assert_eq!(trash::own_period(state, &home), Ok(Some(NEW_TRASH_MS)));
        assert!(!may_read(&cluster, "bob", "home-cy-lee"));
        assert!(home_of(&cluster, "admin").is_none() && lookalikes(&cluster).is_empty());
    }
}

#[test]
fn anyone_else_is_refused_with_the_name_of_their_own_home() {
    for (way, asker) in WAYS.into_iter().flat_map(|way| [(way, "ann"), (way, "bob")]) {
        let mut cluster = cluster();
        let fault = Fault::from(way(&mut cluster, asker, "home-admin").unwrap_err());
        assert_eq!(fault.kind, Kind::Denied);
        assert!(fault.detail.ends_with(&format!("your own home is home-{asker}")), "{fault}");
        assert_eq!(query::bucket(&cluster.state, &name("home-admin")), Ok(None));
    }
}

#[test]
fn a_refusal_never_names_another_bucket_as_the_home() {
    let mut cluster = cluster_at(6);
    create(&mut cluster, "bob", "home-ann").unwrap();
    cluster.raise_level(LATEST);
    for advice in ["`shoal home --create` creates your own", "your own home is home-ann-2"] {
        let refusal = create(&mut cluster, "ann", "home-admin").unwrap_err().to_string();
        assert!(refusal.ends_with(advice), "{refusal}");
        cluster.run("ann", Op::Setting(SettingOp::CreateHome)).unwrap();
    }
}

#[test]
fn below_level_7_the_name_is_ordinary() {
    for way in WAYS {
        let mut cluster = cluster_at(6);
        way(&mut cluster, "ann", "home-admin").unwrap();
        assert!(cluster.run("ann", make_private("home-admin")).is_err());
        cluster.raise_level(LATEST);
        cluster.put("ann", "home-admin/b").unwrap();
        assert_eq!(lookalikes(&cluster), ["home-admin admin"]);
    }
}

#[test]
fn a_name_that_is_not_exactly_one_users_stays_ordinary() {
    let mut cluster = cluster();
    cluster.admin(create_restricted("cy_lee"));
    for bucket in ["home-videos", "home-an", "home-ann-2", "home-cy-lee"] {
        create(&mut cluster, "bob", bucket).unwrap();
        cluster.run("bob", open(bucket)).expect("only a home cannot be opened");
    }
    assert_eq!(lookalikes(&cluster), ["home-cy-lee Cy.Lee"]);
    cluster.admin(Op::RemoveBucket { name: name("home-cy-lee") });
    create(&mut cluster, "cy_lee", "home-cy-lee").unwrap();
    assert_eq!(home_of(&cluster, "cy_lee"), Some(name("home-cy-lee")));
}

#[test]
fn a_numbered_home_leaves_another_users_name_free() {
    for (level, expected) in [(6, "home-dee-2"), (LATEST, "home-dee-3")] {
        let mut cluster = cluster_at(level);
        create(&mut cluster, "bob", "home-dee").unwrap();
        for user in ["dee", "dee-2"] {
            cluster.admin(create_restricted(user));
        }
        cluster.run("dee", Op::Setting(SettingOp::CreateHome)).unwrap();
        assert_eq!(home_of(&cluster, "dee"), Some(name(expected)));
    }
}

#[test]
fn a_home_that_cannot_be_made_leaves_no_bucket() {
    let mut cluster = cluster();
    for op in [s3_create("home-ann", true, false), s3_create("home-ann", false, true)] {
        assert!(cluster.run("ann", op).unwrap_err().to_string().contains("names a home"));
    }
    let quota = QuotaOp::Set { user: name("ann"), bytes: None, buckets: Some(Some(0)) };
    cluster.admin(Op::Quota(quota));
    for way in WAYS {
        let refused = way(&mut cluster, "admin", "home-ann");
        assert!(matches!(refused, Err(Refusal::UserBucketsExceeded { .. })), "{refused:?}");
    }
    assert_eq!(query::bucket(&cluster.state, &name("home-ann")), Ok(None));
}

#[test]
fn the_owner_makes_a_bucket_private_and_its_grants_stay() {
    let mut cluster = cluster();
    create(&mut cluster, "ann", "home-dee").unwrap();
    cluster.admin(open("home-dee"));
    cluster.admin(create_restricted("dee"));
    cluster.admin(grant("home-dee", "dee", Access::Write));
    assert!(may_read(&cluster, "bob", "home-dee"));
    assert_eq!(lookalikes(&cluster), ["home-dee dee"]);
    for user in ["bob", "dee"] {
        assert!(cluster.run(user, make_private("home-dee")).is_err());
    }
    for user in ["ann", "admin"] {
        cluster.run(user, make_private("home-dee")).unwrap();
    }
    assert!(!may_read(&cluster, "bob", "home-dee") && may_read(&cluster, "dee", "home-dee"));
    assert!(!cluster.principal("bob").may_find_all(&cluster.state).unwrap());
    assert_eq!(lookalikes(&cluster), ["home-dee dee"], "ann still reads what is meant for dee");
    cluster.admin(Op::RemoveBucket { name: name("home-dee") });
    assert!(cluster.state.keys().all(|key| key[0] != b'('));
}

#[test]
fn the_command_and_the_refusal_keep_their_encoding() {
    let command = command_line(make_private("box"));
    assert!(command.ends_with("0003626f7809"), "{command}");
    let refusal = SettingRefusal::HomeOfAnother { bucket: name("box"), own: Some(name("own")) };
    let encoded = hex::encode(Refusal::from(refusal).encode().unwrap());
    assert!(encoded.ends_with("1203626f7801036f776e"), "{encoded}");
}

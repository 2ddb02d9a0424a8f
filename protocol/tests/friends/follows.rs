//! Tests of the rules that the state machine enforces on follows.

use protocol_metadata::metadata::follows::{
    self as follow_state, CopyRecord, Folder, FollowCopy, FollowOp, FollowRefusal,
};
use protocol_metadata::metadata::policy;
use protocol_metadata::metadata::s3::{BucketChange, S3Op, Website};
use protocol_metadata::metadata::{Access, BucketSetting, Content, ContentType, Tags, upload_in};
use protocol_samples::ops;

use super::*;
use crate::cluster::{LATEST, grant, revoke};

fn folder(prefix: &str) -> Folder {
    Folder { bucket: name("docs"), prefix: prefix.to_owned() }
}

pub(super) fn follow(to: &str, publish: bool) -> Op {
    let origin = key(2).cluster();
    FollowOp::Add { origin, from: folder(""), to: folder(to), max_bytes: 30, publish }.into()
}

/// Writes ten bytes of the thirty that the follow may use.
pub(super) fn copy(follow: u64, target: &str, replaces: Option<u64>) -> Op {
    let content_type = ContentType::default();
    let content = Content { root: root("c"), size: 10, content_type, upload: upload_in(2, 900) };
    let root = content.root;
    let record =
        CopyRecord { follow, root, catalog: (1, 2), is_published: false, replaced_at: None };
    let name = object(target);
    let copy =
        FollowCopy { name, content, tags: Tags::default(), replaces, record, written_max: 30 };
    FollowOp::Copy(Box::new(copy)).into()
}

pub(super) fn mark(cluster: &Cluster, is_published: bool) -> Op {
    let name = object("docs/f/x");
    let version = query::object(&cluster.state, &name.bucket, &name.key).unwrap().unwrap().version;
    let record = follow_state::query::record(&cluster.state, &name).unwrap().unwrap();
    FollowOp::Mark { name, version, record: CopyRecord { is_published, ..record } }.into()
}

fn as_peer(cluster: &mut Cluster, op: Op) -> Result<u64, Kind> {
    cluster.apply(Actor::System, op).map(|_| cluster.index).map_err(|refusal| refusal.kind())
}

/// Marks the copy, and returns whether it is then public.
fn set_published(cluster: &mut Cluster, is_published: bool) -> Result<bool, Kind> {
    let op = mark(cluster, is_published);
    as_peer(cluster, op)?;
    Ok(query::is_public(&cluster.state, &root("c")).unwrap())
}

#[test]
fn a_destination_is_empty_private_and_its_own() {
    let mut cluster = Cluster::new();
    cluster.put("bob", "docs/full/x").unwrap();
    cluster.put("bob", "docs/f/").unwrap();
    cluster.admin(publish("p/q/", true));
    let id = cluster.admin(follow("f/", false));
    for (op, refusal) in [
        (follow("full/", false), FollowRefusal::NotEmpty),
        (follow("f/g/", false), FollowRefusal::Overlaps(id)),
        (follow("p/", false), FollowRefusal::PublishedDestination),
        (publish("f/g/", true), FollowRefusal::PublishedDestination),
        (publish("", true), FollowRefusal::PublishedDestination),
        (FollowOp::Remove { id }.into(), FollowRefusal::NoFollow(id)),
    ] {
        assert_eq!(cluster.run("bob", op), Err(refusal.into()));
    }
    assert_eq!(as_peer(&mut cluster, copy(id, "docs/fx", None)), Err(Kind::Invalid));
}

#[test]
fn a_copy_keeps_history_and_local_edits_and_stays_within_the_limit() {
    let mut cluster = Cluster::new();
    cluster.admin(ops::keep_versions(name("docs"), Some(1)));
    let id = cluster.admin(follow("f/", false));
    let first = as_peer(&mut cluster, copy(id, "docs/f/x", None)).unwrap();
    let second = as_peer(&mut cluster, copy(id, "docs/f/x", Some(first))).unwrap();
    let sizes = |it: &Cluster| {
        follow_state::query::version_sizes(&it.state, &folder("f/"), None, 9).unwrap()
    };
    assert_eq!(sizes(&cluster).iter().map(|(_, size)| *size).collect::<Vec<_>>(), [10, 10]);
    let third = copy(id, "docs/f/x", Some(second));

    let mut edited = cluster.clone();
    edited.put("bob", "docs/f/x").unwrap();
    assert_eq!(as_peer(&mut edited, third.clone()), Err(Kind::Precondition));
    edited.admin(FollowOp::Remove { id }.into());
    edited.put("bob", "docs/f/x").unwrap();
    assert_eq!(sizes(&edited).len(), 4);
    let mut suspended = cluster.clone();
    let change = BucketChange::Versioning { enabled: false };
    suspended.admin(Op::S3(S3Op::ConfigureBucket { name: name("docs"), change }));
    assert_refused(&mut suspended, third.clone(), FollowRefusal::Unversioned(name("docs")));
    as_peer(&mut cluster, third).unwrap();
    assert_refused(&mut cluster, copy(id, "docs/f/y", None), FollowRefusal::OverLimit(id));
}

#[test]
fn a_follow_has_its_users_current_rights_and_ends_with_the_user() {
    let mut cluster = Cluster::new();
    assert!(cluster.run("ann", follow("f/", true)).is_err());
    cluster.admin(grant("docs", "ann", Access::Write));
    cluster.run("ann", follow("f/", true)).unwrap();
    let id = cluster.index;
    assert!(cluster.run("ann", copy(id, "docs/f/x", None)).is_err());
    as_peer(&mut cluster, copy(id, "docs/f/x", None)).unwrap();
    assert_eq!(set_published(&mut cluster, true), Ok(true));
    cluster.admin(revoke("docs", "ann"));
    assert!(as_peer(&mut cluster, copy(id, "docs/f/y", None)).is_err());
    assert_eq!(set_published(&mut cluster, false), Ok(false));
    assert!(set_published(&mut cluster, true).is_err());
    cluster.admin(Op::RemoveUser { name: name("ann") });
    assert_refused(&mut cluster, copy(id, "docs/f/y", None), FollowRefusal::NoFollow(id));
}

#[test]
fn files_for_friends_never_reach_a_wider_audience() {
    let mut cluster = Cluster::new();
    cluster.admin(add(2, "sea"));
    let id = cluster.admin(follow("f/", true));
    as_peer(&mut cluster, copy(id, "docs/f/x", None)).unwrap();
    let by_hand = ops::set_public(name("docs"), name("f/x"), true);
    cluster.admin(by_hand.clone());
    let mut limited = roster(2, 2);
    limited.audience = Audience::Friends;
    cluster.admin(set_roster(2, 2, limited));
    assert_eq!(set_published(&mut cluster, false), Ok(false));
    for op in [by_hand, follow("g/", true)] {
        assert_eq!(cluster.run("bob", op), Err(FollowRefusal::FriendsOnly.into()));
    }
    cluster.admin(remove(2));
    assert_eq!(set_published(&mut cluster, true), Err(Kind::Conflict));
    cluster.admin(audience(Audience::Friends));
    assert_eq!(set_published(&mut cluster, true), Ok(true));
    assert_refused(
        &mut cluster,
        audience(Audience::Everyone),
        FollowRefusal::AudienceInUse(folder("f/")),
    );
    let website = Website::Elsewhere { host: "example.com".to_owned(), scheme: None };
    let setting = BucketSetting::Website(Some(Box::new(website)));
    let serve = Op::Setting(SettingOp::Bucket { name: name("docs"), setting });
    assert_refused(&mut cluster, serve, FollowRefusal::AudienceInUse(folder("f/")));
    let text = r#"{"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Principal": "*",
        "Action": "s3:GetObject", "Resource": "arn:aws:s3:::docs/*"}]}"#;
    let policy = policy::parse(text, &name("docs")).unwrap();
    let setting = BucketSetting::Policy(Some((policy, text.to_owned())));
    cluster.admin(Op::Setting(SettingOp::Bucket { name: name("docs"), setting }));
    let refusal = FollowRefusal::PublicPolicy(name("docs"));
    assert_refused(&mut cluster, copy(id, "docs/f/y", None), refusal);
}

#[test]
fn copies_keep_their_audience_after_the_follow_ends_and_it_can_resume() {
    for level in [5, LATEST] {
        let mut cluster = Cluster::at_level(level);
        cluster.admin(add(2, "sea"));
        let mut limited = roster(2, 2);
        limited.audience = Audience::Friends;
        cluster.admin(set_roster(2, 2, limited));
        cluster.admin(audience(Audience::Friends));
        cluster.admin(grant("docs", "ann", Access::Write));
        cluster.run("ann", follow("f/", true)).unwrap();
        let id = cluster.index;
        as_peer(&mut cluster, copy(id, "docs/f/x", None)).unwrap();
        assert_eq!(set_published(&mut cluster, true), Ok(true));
        cluster.admin(remove(2));
        for end in [FollowOp::Remove { id }.into(), Op::RemoveUser { name: name("ann") }] {
            let mut cluster = cluster.clone();
            cluster.admin(end);
            for number in 0..=follow_state::FOLLOWS_MAX {
                let id = cluster.admin(follow(&format!("{number}/"), false));
                cluster.admin(FollowOp::Remove { id }.into());
            }
            let in_use = FollowRefusal::AudienceInUse(folder("f/"));
            assert_refused(&mut cluster, audience(Audience::Everyone), in_use.clone());
            // From level 6, the copies of an ended follow can be offered to friends.
            let offer = cluster.clone().apply(Actor::System, publish("", true));
            assert_eq!(offer.err(), (level == 5).then(|| FollowRefusal::FriendsOnly.into()));
            assert_eq!(
                cluster.run("bob", follow("f/", false)),
                Err(FollowRefusal::NotEmpty.into())
            );
            cluster.admin(follow("f/", false));
            assert_refused(&mut cluster, audience(Audience::Everyone), in_use);
            assert_eq!(set_published(&mut cluster, false), Ok(false));
            cluster.admin(FollowOp::Remove { id }.into());
            cluster.admin(audience(Audience::Everyone));
            let by_hand = ops::set_public(name("docs"), name("f/x"), true);
            assert_eq!(cluster.run("bob", by_hand), Err(FollowRefusal::FriendsOnly.into()));
        }
    }
}

pub(super) fn adopt(origin: u8, publish: bool) -> Op {
    let (origin, from, to) = (key(origin).cluster(), folder(""), folder("f/"));
    FollowOp::Adopt { origin, from, to, max_bytes: 30, publish }.into()
}

pub(super) fn claim(cluster: &Cluster, follow: u64) -> Op {
    let Op::Setting(SettingOp::Follow(FollowOp::Mark { name, version, record })) =
        mark(cluster, false)
    else {
        unreachable!()
    };
    FollowOp::Claim { name, version, record: CopyRecord { follow, ..record } }.into()
}

#[test]
fn files_of_a_lost_friend_can_be_given_back_and_adopted_but_stay_for_friends() {
    let mut cluster = Cluster::new();
    cluster.admin(add(2, "sea"));
    let mut limited = roster(2, 2);
    limited.audience = Audience::Friends;
    cluster.admin(set_roster(2, 2, limited));
    let id = cluster.admin(follow("f/", false));
    for name in ["docs/f/x", "docs/f/y"] {
        as_peer(&mut cluster, copy(id, name, None)).unwrap();
    }
    cluster.admin(remove(2));
    cluster.admin(FollowOp::Remove { id }.into());

    let by_hand = |key| ops::set_public(name("docs"), name(key), true);
    for offer in [publish("f/", true), by_hand("f/x")] {
        let mut cluster = cluster.clone();
        assert_refused(&mut cluster, offer.clone(), FollowRefusal::FriendsOnly);
        cluster.admin(audience(Audience::Friends));
        cluster.admin(offer);
        let in_use = FollowRefusal::AudienceInUse(folder("f/"));
        assert_refused(&mut cluster, audience(Audience::Everyone), in_use);
    }

    // The reinstalled origin publishes to everyone.
    cluster.admin(add(3, "bay"));
    assert_eq!(cluster.run("bob", adopt(3, true)), Err(FollowRefusal::FriendsOnly.into()));
    let id = cluster.admin(adopt(3, false));
    let op = claim(&cluster, id);
    as_peer(&mut cluster, op).unwrap();
    cluster.admin(set_roster(3, 3, roster(2, 3)));
    for key in ["f/x", "f/y"] {
        assert_refused(&mut cluster, by_hand(key), FollowRefusal::FriendsOnly);
    }
    cluster.admin(audience(Audience::Friends));
    cluster.admin(FollowOp::Remove { id }.into());
    cluster.admin(adopt(3, true));
    let op = mark(&cluster, true);
    assert_refused(&mut cluster, op, FollowRefusal::Unapproved(id));
    cluster.admin(FollowOp::Approve { id }.into());
    assert_eq!(set_published(&mut cluster, true), Ok(true));
}

//! Tests of friends, their invitations and rosters.

mod folders;
mod follows;
mod golden;

use protocol_base::cluster_key::PublicKey;
use protocol_base::{Kind, PeerId, WallTime};
use protocol_metadata::metadata::friends::{
    self, Audience, FRIENDS_MAX, FriendName, FriendOp, FriendRefusal, Roster,
};
use protocol_metadata::metadata::{
    AccessOp, Actor, ControlOp, FeatureLevel, Member, Op, Refusal, SettingOp, query,
};

use crate::cluster::{Cluster, name, object, root};

const EXPIRY: WallTime = WallTime::from_unix_millis(1_000);

#[track_caller]
fn assert_refused(cluster: &mut Cluster, op: Op, refusal: impl Into<Refusal>) {
    assert_eq!(cluster.apply(Actor::System, op), Err(refusal.into()));
}

fn key(number: u8) -> PublicKey {
    PublicKey::from_bytes([number; 32])
}

fn peer(number: u8) -> PeerId {
    PeerId::from_public_key([number; 32])
}

fn roster(order: u64, member: u8) -> Roster {
    Roster::new(order, vec![peer(member)], vec!["/a".to_owned()], Audience::Everyone)
}

fn invite(secret: u8, friend: Option<&str>) -> Op {
    FriendOp::Invite { secret_hash: [secret; 32], expires: EXPIRY, name: friend.map(name) }.into()
}

fn redeem(secret: u8, friend: u8) -> Op {
    let roster = roster(1, friend);
    FriendOp::Redeem { secret_hash: [secret; 32], key: key(friend), roster }.into()
}

fn add(friend: u8, local_name: &str) -> Op {
    FriendOp::Add { key: key(friend), name: name(local_name), roster: roster(1, friend) }.into()
}

fn set_roster(friend: u8, sender: u8, roster: Roster) -> Op {
    FriendOp::SetRoster { cluster: key(friend).cluster(), sender: peer(sender), roster }.into()
}

#[test]
fn the_address_needs_level_6_and_a_valid_host() {
    let set = |host: Option<&str>| Op::from(FriendOp::SetAddress { host: host.map(str::to_owned) });
    let address = |cluster: &Cluster| friends::query::address(&cluster.state).unwrap();
    assert_eq!(set(None).required_level(), FeatureLevel(6));
    for (level, is_accepted) in [(5, false), (6, true)] {
        let applied = Cluster::at_level(level).apply(Actor::System, set(Some("a.net")));
        assert_eq!(applied.is_ok(), is_accepted);
    }
    let mut cluster = Cluster::new();
    cluster.apply(Actor::System, set(Some("a.net"))).unwrap();
    assert!(cluster.apply(Actor::System, set(Some("a.net:1"))).is_err());
    assert_eq!(address(&cluster).as_deref(), Some("a.net"));
    assert_eq!(cluster.state.get(&b")\x03"[..]).unwrap()[..], b"\x01\x05a.net"[..]);
    cluster.apply(Actor::System, set(None)).unwrap();
    assert_eq!(address(&cluster), None);
}

fn remove(friend: u8) -> Op {
    FriendOp::Remove { cluster: key(friend).cluster() }.into()
}

fn audience(audience: Audience) -> Op {
    Op::Setting(SettingOp::Audience(audience))
}

/// An empty prefix stands for the whole bucket.
fn publish(prefix: &str, public: bool) -> Op {
    let bucket = name("docs");
    match prefix.parse() {
        Ok(prefix) => Op::Setting(SettingOp::PublishFolder { bucket, prefix, public }),
        Err(_) => Op::Access(AccessOp::SetBucketPublic { bucket, public }),
    }
}

fn friend_peers(cluster: &Cluster) -> Vec<u8> {
    (0..10)
        .filter(|it| friends::query::is_friend_peer(&cluster.state, peer(*it)).unwrap())
        .collect()
}

fn name_of(cluster: &Cluster, friend: u8) -> String {
    friends::query::friend(&cluster.state, key(friend).cluster()).unwrap().unwrap().name.into()
}

#[test]
fn an_invitation_admits_one_cluster_until_it_is_removed() {
    let mut cluster = Cluster::new();
    for op in [invite(1, Some("sea")), invite(2, Some("sea")), redeem(1, 2), redeem(1, 2)] {
        cluster.admin(op);
    }
    assert_eq!((name_of(&cluster, 2), friend_peers(&cluster)), ("sea".to_owned(), vec![2]));
    assert_refused(&mut cluster, redeem(1, 3), FriendRefusal::InvalidInvitation);
    cluster.admin(remove(2));
    for op in [redeem(1, 2), redeem(2, 2), set_roster(2, 2, roster(9, 2))] {
        assert!(cluster.apply(Actor::System, op).is_err());
    }
    assert!(cluster.state.keys().all(|key| key[0] != b')'));
    let log = query::audit_log(&cluster.state, None, 3).unwrap();
    let actions: Vec<_> = log.iter().map(|entry| entry.describe().0).collect();
    assert_eq!(actions, ["friend.remove", "friend.add", "friend.invite"]);
}

#[test]
fn invitations_end_by_revocation_expiry_and_recovery_and_never_join_a_peer() {
    let mut cluster = Cluster::new();
    cluster.admin(add(3, "bay"));
    let id = cluster.admin(invite(1, None));
    let member = Member { raft_id: 2, ..query::member(&cluster.state, 1).unwrap().unwrap() };
    let join = Op::Join { secret_hash: [1; 32], member: member.clone() };
    assert_refused(&mut cluster, join, Refusal::TicketUnknown);

    let mut ended = [cluster.clone(), cluster.clone(), cluster];
    ended[0].admin(FriendOp::Revoke { id }.into());
    ended[1].now = EXPIRY;
    let recover = ControlOp::Recover { survivor: member, level: FeatureLevel::LATEST };
    ended[2].apply(Actor::System, Op::Control(recover)).unwrap();
    for cluster in &mut ended {
        assert_refused(cluster, redeem(1, 2), FriendRefusal::InvalidInvitation);
        assert_eq!(friend_peers(cluster), [3]);
    }
}

#[test]
fn only_a_current_member_or_a_new_invitation_changes_a_roster() {
    let mut cluster = Cluster::new();
    cluster.admin(add(2, "sea"));
    cluster.admin(set_roster(2, 2, roster(5, 3)));
    cluster.admin(set_roster(2, 3, roster(4, 2)));
    let from_former_member = set_roster(2, 2, roster(6, 2));
    assert_refused(&mut cluster, from_former_member, FriendRefusal::UnknownSender(peer(2)));
    // Another friend that claims the same peer cannot take its access away.
    cluster.admin(add(3, "bay"));
    cluster.admin(remove(3));
    assert_eq!(friend_peers(&cluster), [3]);
    cluster.admin(invite(1, None));
    cluster.admin(redeem(1, 2));
    assert_eq!((name_of(&cluster, 2), friend_peers(&cluster)), ("sea".to_owned(), vec![2]));
}

#[test]
fn names_are_unambiguous_and_friends_are_bounded() {
    for bad in ["", "a:b", "a/b", "a b", "-a", &key(1).cluster().to_string(), &"x".repeat(64)] {
        assert!(FriendName::new(bad).is_err(), "{bad}");
    }
    let mut cluster = Cluster::new();
    for op in [invite(1, Some("sea")), add(0, "Sea"), redeem(1, 1)] {
        cluster.admin(op);
    }
    assert!(name_of(&cluster, 1).starts_with("friend-"));
    assert_refused(&mut cluster, add(2, "SEA"), FriendRefusal::NameTaken(name("SEA")));
    for number in (0..).take(FRIENDS_MAX) {
        cluster.admin(add(number, &number.to_string()));
    }
    assert_refused(&mut cluster, add(200, "late"), FriendRefusal::TooManyFriends);
    for op in [invite(2, None), remove(1), audience(Audience::Friends)] {
        assert_eq!(cluster.run("bob", op).unwrap_err().kind(), Kind::Denied);
    }
}

//! Commands on friends, published folders and follows.

use protocol_base::PeerId;
use protocol_base::cluster_key::PublicKey;
use protocol_base::limits::{BUCKET_SCAN_STEP, KEY_BYTES_MAX};
use protocol_metadata::metadata::follows::{
    CopyRecord, FOLLOWS_MAX, Folder, FollowCopy, FollowOp, Removal,
};
use protocol_metadata::metadata::friends::*;
use protocol_metadata::metadata::{
    Actor, Content, ObjectName, Op, PUBLIC_FOLDER_DEPTH_MAX, PUBLIC_FOLDERS_MAX, SettingOp,
};

use super::inputs::*;
use super::world::World;

fn cluster_key(number: usize) -> PublicKey {
    PublicKey::from_bytes(hash(number as u64))
}

fn roster(order: u64, audience: Audience) -> Roster {
    let peers = (order << 16..).take(ROSTER_PEERS_MAX).map(hash).map(PeerId::from_public_key);
    let contacts = vec!["0".repeat(CONTACT_BYTES_MAX); ROSTER_CONTACTS_MAX];
    Roster::new(order, peers.collect(), contacts, audience)
}

/// Returns a folder of the greatest depth, whose name leaves room for a short file name.
fn folder(top: char, number: usize) -> Folder {
    let parents = format!("{top}/").repeat(PUBLIC_FOLDER_DEPTH_MAX - 1);
    let last: String = padded(number, KEY_BYTES_MAX - parents.len() - 2);
    Folder { bucket: bucket(0), prefix: format!("{parents}{last}/") }
}

fn file_in(Folder { bucket, prefix }: Folder) -> ObjectName {
    ObjectName { bucket, key: format!("{prefix}f").parse().expect("the key is valid") }
}

pub(super) fn rosters(world: &mut World) {
    world.state = "most friends and invitations, largest rosters";
    let first = roster(1, Audience::Everyone);
    for number in 0..FRIENDS_MAX {
        let name = padded(number, 63);
        world.run(FriendOp::Add { key: cluster_key(number), name, roster: first.clone() }.into());
    }
    let expires = world.now().after_millis(DAY_MS);
    let invite =
        |number| FriendOp::Invite { secret_hash: hash(number), expires, name: Some(padded(0, 9)) };
    for number in 1..INVITATIONS_MAX as u64 {
        world.run(invite(number).into());
    }
    let key = cluster_key(0);
    let cluster = key.cluster();
    let next = roster(2, Audience::Friends);
    let ops = [
        invite(0),
        FriendOp::Revoke { id: world.index },
        FriendOp::Redeem { secret_hash: hash(1), key, roster: next.clone() },
        FriendOp::Add { key, name: padded(0, 9), roster: next.clone() },
        FriendOp::SetRoster { cluster, sender: first.peers[0], roster: next },
        FriendOp::Rename { cluster, name: padded(0, 9) },
        FriendOp::SetAddress { host: Some(format!("{}.{}", "a".repeat(50), "b".repeat(49))) },
        FriendOp::Remove { cluster },
    ];
    world.measure(Actor::System, ops.map(Op::from));
}

pub(super) fn folders(world: &mut World) {
    world.state = "most and deepest published and followed folders";
    let publish = |prefix: &str, public| {
        let prefix = prefix.parse().expect("the prefix is valid");
        Op::Setting(SettingOp::PublishFolder { bucket: bucket(0), prefix, public })
    };
    let large = world.large_object();
    for number in 0..=BUCKET_SCAN_STEP {
        world.write(&file_in(folder('p', number)), &large, 1);
    }
    world.measure(owner(), [publish("p/", true)]);
    for number in 0..PUBLIC_FOLDERS_MAX {
        world.run(publish(&folder('p', number).prefix, true));
    }
    let origin = cluster_key(0).cluster();
    let add = |number| {
        let to = folder('f', number);
        Op::from(FollowOp::Add { origin, from: to.clone(), to, max_bytes: 1, publish: true })
    };
    for number in 1..FOLLOWS_MAX {
        world.run_as(owner(), add(number));
    }
    world.run(slow_policy(Subject::Name));
    world.measure(owner(), [add(0)]);
    let to = folder('f', 0);
    let (from, max_bytes) = (to.clone(), 1);
    let adopt =
        FollowOp::Adopt { origin, from: from.clone(), to: to.clone(), max_bytes, publish: true };
    world.measure(owner(), [adopt.into()]);
    let exact = FollowOp::AddExact { origin, from, to, max_bytes, publish: true, adopts: true };
    let id = world.measure_and_run(owner(), exact.into());

    let name = file_in(folder('f', 0));
    let content_type = large.content_type;
    let content = Content { root: root(), size: 1, content_type, upload: world.upload() };
    let catalog = (1, 1);
    let mut record =
        CopyRecord { follow: id, root: root(), catalog, is_published: false, replaced_at: None };
    let tags = large.tags;
    let copy =
        FollowCopy { name: name.clone(), content, tags, replaces: None, record, written_max: 1 };
    let content = Content { upload: world.upload(), ..copy.content.clone() };
    let rewrite = FollowCopy { content, ..copy.clone() };
    let version = world.measure_and_run(Actor::System, FollowOp::Copy(Box::new(copy)).into());
    let rewrite = FollowCopy { replaces: Some(version), written_max: 2, ..rewrite };
    let ops = [
        FollowOp::Claim { name: name.clone(), version, record },
        FollowOp::Write { copy: Box::new(rewrite), metadata: Default::default(), is_adopted: true },
        FollowOp::ClaimEqual { name: name.clone(), version, record, origin_root: record.root },
        FollowOp::Approve { id },
        FollowOp::ConfirmExact { id, catalog, removals: 1 },
        FollowOp::Trash { id, name: name.clone(), version, reason: Removal::Deleted },
        FollowOp::ExpectPublication { id, from: folder('f', 0) },
    ];
    world.measure(Actor::System, ops.map(Op::from));
    record.is_published = true;
    world.run(Op::Setting(SettingOp::Audience(Audience::Friends)));
    let ops = [
        publish("p/", false),
        Op::Setting(SettingOp::Audience(Audience::Everyone)),
        FollowOp::Mark { name, version, record }.into(),
        FollowOp::SetLimit { id, max_bytes: 2 }.into(),
        FollowOp::Confirm { id, catalog }.into(),
        FollowOp::Remove { id }.into(),
    ];
    world.measure(Actor::System, ops);
}

//! Golden vectors for friends, published folders and follows. They must never change.

use protocol_federation::follow::{FollowerRequest, Stall};
use protocol_metadata::metadata::SettingRefusal;
use protocol_metadata::metadata::follows::{Folder, FollowOp, FollowRefusal, StallCause};
use protocol_metadata::metadata::s3::UserMetadata;

use super::follows::{adopt, claim, copy, follow, mark};
use super::*;
use crate::cluster::{assert_golden, command_line};

/// The golden vectors contain log indexes, which count one raise after level 2.
fn level_5() -> Cluster {
    let mut cluster = Cluster::at_level(2);
    cluster.raise_level(5);
    cluster
}

#[test]
fn encodings_are_unchanged_and_need_level_5() {
    let mut cluster = level_5();
    let id = cluster.admin(follow("f/", true));
    let mut commands = vec![
        invite(1, Some("sea")),
        redeem(1, 2),
        add(2, "bay"),
        set_roster(2, 2, roster(5, 3)),
        FriendOp::Rename { cluster: key(2).cluster(), name: name("cove") }.into(),
        audience(Audience::Friends),
        publish("a/", true),
        FollowOp::SetLimit { id, max_bytes: 40 }.into(),
        FollowOp::Confirm { id, catalog: (1, 7) }.into(),
        copy(id, "docs/f/x", None),
    ];
    for op in &commands {
        cluster.apply(Actor::System, op.clone()).unwrap();
    }
    commands.extend([remove(2), FriendOp::Revoke { id }.into(), FollowOp::Remove { id }.into()]);
    commands.extend([follow("f/", true), mark(&cluster, true)]);

    let mut older = Cluster::at_level(4);
    let detail = FeatureLevel(4).require(FeatureLevel(5)).unwrap_err().detail;
    let mut lines = Vec::new();
    for op in commands {
        assert_eq!(op.required_level(), FeatureLevel(5));
        assert_refused(&mut older, op.clone(), Refusal::Invalid { detail: detail.clone() });
        lines.push(command_line(op));
    }
    for refusal in [
        Refusal::from(FriendRefusal::AlreadyInvited(name("sea"))),
        FollowRefusal::OverLimit(id).into(),
        SettingRefusal::TooManyFolders.into(),
    ] {
        lines.push(format!("refusal {}", hex::encode(refusal.encode().unwrap())));
    }
    for (key, value) in cluster.state.iter().filter(|(key, _)| b")+/>".contains(&key[0])) {
        lines.push(format!("row {}={}", hex::encode(key), hex::encode(value)));
    }
    assert_golden(&lines, include_str!("golden.txt"));
}

#[test]
fn encodings_of_adoption_are_unchanged_and_need_level_6() {
    let mut older = level_5();
    let id = older.admin(follow("f/", true));
    let Op::Setting(SettingOp::Follow(FollowOp::Copy(copy))) = copy(id, "docs/f/x", None) else {
        unreachable!()
    };
    let mut cluster = older.clone();
    cluster.raise_level(6);
    cluster.admin(FollowOp::Remove { id }.into());
    cluster.admin(adopt(2, true));
    let metadata = UserMetadata::new([("mtime".to_owned(), "7".to_owned())].into()).unwrap();
    let write = Op::from(FollowOp::Write { copy, metadata, is_adopted: true });
    cluster.apply(Actor::System, write.clone()).unwrap();

    let detail = FeatureLevel(5).require(FeatureLevel(6)).unwrap_err().detail;
    let mut lines = Vec::new();
    let Op::Setting(SettingOp::Follow(FollowOp::Claim { name: file, version, record })) =
        claim(&cluster, id)
    else {
        unreachable!()
    };
    let folder = Folder { bucket: name("docs"), prefix: String::new() };
    let later: [Op; 2] = [
        FollowOp::ClaimEqual { name: file, version, record, origin_root: root("c") }.into(),
        FollowOp::ExpectPublication { id, from: folder.clone() }.into(),
    ];
    let commands = [adopt(2, true), FollowOp::Approve { id }.into(), claim(&cluster, id), write];
    for op in commands.into_iter().chain(later.clone()) {
        assert_eq!(op.required_level(), FeatureLevel(6));
        assert_refused(&mut older, op.clone(), Refusal::Invalid { detail: detail.clone() });
        lines.push(command_line(op));
    }
    for (key, value) in cluster.state.iter().filter(|(key, _)| matches!(key[..], [b'>', 3 | 4, ..]))
    {
        lines.push(format!("row {}={}", hex::encode(key), hex::encode(value)));
    }
    for op in later {
        cluster.apply(Actor::System, op).unwrap();
    }
    for (key, value) in cluster.state.iter().filter(|(key, _)| matches!(key[..], [b'>', 5 | 6, ..]))
    {
        lines.push(format!("row {}={}", hex::encode(key), hex::encode(value)));
    }
    let stall = Some(Stall {
        folder: Folder { bucket: name("docs"), prefix: "f/".into() },
        cause: StallCause::Clock,
    });
    for request in [
        FollowerRequest::Date { name: object("docs/f/x"), root: root("c") },
        FollowerRequest::Notice { cluster: key(2).cluster(), follow: id, stall },
        FollowerRequest::IsPublished { folder },
    ] {
        lines.push(format!(
            "request {}",
            hex::encode(request.to_overlay().unwrap().encode().unwrap())
        ));
    }
    assert_golden(&lines, include_str!("golden_adoption.txt"));
}

//! Generates commands for friends, published folders and follows, and checks their rows.

use protocol_base::cluster_key::PublicKey;

use super::side_tables::names;
use super::{BUCKETS, Generator};
use crate::metadata::follows::{self, CopyRecord, Folder, FollowCopy, FollowOp, Removal};
use crate::metadata::friends::{self, Audience, FriendName, FriendOp, Roster};
use crate::metadata::testing::{World, bucket, content, member, object};
use crate::metadata::{Op, SettingOp, Source, Tags, query};

impl Generator {
    pub(super) fn federation_op(&mut self, world: &World) -> Op {
        let key = PublicKey::from_bytes([self.pick(&[1, 2]); 32]);
        let cluster = key.cluster();
        let secret_hash = [self.pick(&[1, 2]); 32];
        let audience = self.pick(&[Audience::Everyone, Audience::Friends]);
        let peers = vec![member(self.below(3)).peer];
        let roster = Roster::new(self.below(3), peers, Vec::new(), audience);
        let name = FriendName::new(self.pick(&["sea", "bay"])).unwrap();
        let folder = object(self.pick(&BUCKETS), "a/");
        let public = !self.one_in(3);
        let expires = world.at.after_millis(20_000);
        match self.below(16) {
            0 => FriendOp::Invite { secret_hash, expires, name: Some(name) }.into(),
            1 => FriendOp::Redeem { secret_hash, key, roster }.into(),
            2 => FriendOp::Add { key, name, roster }.into(),
            3 => FriendOp::SetRoster { cluster, sender: member(1).peer, roster }.into(),
            4 => FriendOp::Remove { cluster }.into(),
            5 => Op::Setting(SettingOp::Audience(audience)),
            6 | 7 => {
                let prefix = folder.key;
                Op::Setting(SettingOp::PublishFolder { bucket: folder.bucket, prefix, public })
            }
            _ => self.copy_op(world).map(Op::from).unwrap_or_else(|| {
                let to = Folder { bucket: folder.bucket, prefix: folder.key.into() };
                let from = to.clone();
                let (origin, max_bytes, publish) = (cluster, 1, public);
                match self.one_in(3) {
                    adopts if self.one_in(2) => {
                        FollowOp::AddExact { origin, from, to, max_bytes, publish, adopts }.into()
                    }
                    true => FollowOp::Adopt { origin, from, to, max_bytes, publish }.into(),
                    false => FollowOp::Add { origin, from, to, max_bytes, publish }.into(),
                }
            }),
        }
    }

    /// Returns a command on a copy, if there is a follow.
    fn copy_op(&mut self, world: &World) -> Option<FollowOp> {
        let follow = follows::query::follows(&world.map).unwrap().pop()?;
        if self.one_in(8) {
            return Some(FollowOp::Remove { id: follow.id });
        }
        if self.one_in(8) {
            return Some(FollowOp::Approve { id: follow.id });
        }
        let name = object(follow.to.bucket.as_str(), "a/b");
        let replaces = world.version(&name);
        if let Some(version) = replaces.filter(|_| self.one_in(6)) {
            let reason = self.pick(&[Removal::Deleted, Removal::Confirmed]);
            return Some(FollowOp::Trash { id: follow.id, name, version, reason });
        }
        let is_published = self.one_in(2);
        let stored = follows::query::record(&world.map, &name).unwrap();
        if let Some((version, record)) = replaces.zip(stored).filter(|_| self.one_in(2)) {
            let record = CopyRecord { is_published, ..record };
            return Some(FollowOp::Mark { name, version, record });
        }
        let content = content(self.upload());
        let root = content.root;
        let record = CopyRecord {
            follow: follow.id,
            root,
            catalog: (1, 1),
            is_published,
            replaced_at: None,
        };
        let current = query::object(&world.map, &name.bucket, &name.key).unwrap();
        if let Some((version, local)) = replaces.zip(current.and_then(|it| it.content))
            && self.one_in(3)
        {
            let record = CopyRecord { root: local.root, ..record };
            if self.one_in(2) {
                return Some(FollowOp::ClaimEqual { name, version, record, origin_root: root });
            }
            return Some(FollowOp::Claim { name, version, record });
        }
        let tags = Tags::default();
        let copy = FollowCopy { name, content, tags, replaces, record, written_max: u64::MAX };
        Some(FollowOp::Copy(Box::new(copy)))
    }
}

pub(super) fn check(world: &World) {
    let state = &world.map;
    let all = friends::query::friends(state).unwrap();
    for peer in (0..3).map(|number| member(number).peer) {
        let is_listed = all.iter().any(|friend| friend.roster.peers.contains(&peer));
        assert_eq!(friends::query::is_friend_peer(state, peer), Ok(is_listed));
    }
    for follow in follows::query::follows(state).unwrap() {
        assert!(query::user(state, &follow.user).unwrap().is_some(), "{follow:?}");
        assert!(query::bucket(state, &follow.to.bucket).unwrap().is_some(), "{follow:?}");
        assert_eq!(query::publishes_later_files(state, &follow.to.bucket), Ok(false));
    }
    for name in names() {
        let current = query::object(state, &name.bucket, &name.key).unwrap();
        let record = follows::query::record(state, &name).unwrap();
        assert!(current.is_some() || record.is_none(), "{name:?}");
        let adopted = Source::get(state, &follows::keys::CopyRow::Adopted.of(&name)).unwrap();
        assert!(record.is_some() || adopted.is_none(), "{name:?}");
        let origin_root = follows::query::origin_root(state, &name).unwrap();
        assert!(adopted.is_some() || origin_root.is_none(), "{name:?}");
        let published = current.filter(|it| it.public).and_then(|it| it.content);
        let is_public = published.zip(record).is_some_and(|(it, record)| it.root == record.root);
        let flag = Source::get(state, &follows::keys::CopyRow::Public.of(&name)).unwrap();
        assert_eq!(flag.is_some(), is_public, "{name:?}");
    }
    for name in BUCKETS.map(bucket) {
        let has_folders = !query::public_folders(state, &name).unwrap().is_empty();
        assert_eq!(query::has_public_folders(state, &name), Ok(has_folders));
    }
    let rows = query::published(state, None, 1_000).unwrap();
    assert_eq!(rows.len() as u64, query::catalog(state).unwrap().entries);
}

//! Generates random commands of feature level 1.

use protocol_base::topology::{Epoch, ReplicaCount, Topology, Zone};

use super::Generator;
use crate::metadata::testing::{World, content, found, lock_name, member, root};
use crate::metadata::{
    ContentType, DisplayName, Due, DueEntry, Label, LeaseId, Match, ObjectName, Op, Precondition,
    Role, Tag, Tags, query,
};

impl Generator {
    /// Returns a recent log index, which may be a version.
    fn version(&mut self, world: &World) -> u64 {
        world.index.saturating_sub(self.below(30))
    }

    fn existing_version(&mut self, world: &World, name: &ObjectName) -> u64 {
        let versions: Vec<u64> = world.versions(name).iter().map(|v| v.version).collect();
        if versions.is_empty() || self.one_in(8) {
            return self.version(world);
        }
        self.pick(&versions)
    }

    fn precondition(&mut self, world: &World, name: &ObjectName) -> Precondition {
        let side = |generator: &mut Self| match generator.below(6) {
            0 => Some(Match::Any),
            1 => Some(Match::OneOf(vec![
                Tag::Version(world.version(name).unwrap_or(3)),
                Tag::Root(root(1)),
            ])),
            2 => Some(Match::OneOf(vec![Tag::Root(content(generator.upload()).root)])),
            _ => None,
        };
        match self.below(3) {
            0 => Precondition { if_match: side(self), if_none_match: None },
            1 => Precondition { if_match: None, if_none_match: side(self) },
            _ => Precondition::default(),
        }
    }

    pub(super) fn tags(&mut self) -> Tags {
        let value = self.pick(&["red", "blue"]);
        Tags::new([("colour".to_owned(), value.to_owned())].into()).unwrap()
    }

    /// Returns an operation on objects, buckets, pins and uploads.
    pub(in crate::metadata) fn name_op(&mut self, world: &World) -> Op {
        let name = self.object();
        let bucket_name = name.bucket.clone();
        let key_name = name.key.clone();
        let precondition = self.precondition(world, &name);
        match self.below(24) {
            0 => Op::CreateBucket { name: bucket_name },
            1 => Op::RemoveBucket { name: bucket_name },
            2 => Op::SetBucket {
                name: bucket_name,
                owner: self.one_in(4).then(|| self.user_name()),
                keep_versions: self.pick(&[
                    None,
                    Some(None),
                    Some(Some(1)),
                    Some(Some(3)),
                    Some(Some(0)),
                ]),
                quota_bytes: self.pick(&[None, Some(None), Some(Some(40)), Some(Some(90))]),
                quota_objects: self.pick(&[None, Some(None), Some(Some(1)), Some(Some(2))]),
            },
            3..=8 => {
                let mut content = content(self.upload());
                if self.one_in(30) {
                    content.size += 1;
                }
                Op::Put {
                    bucket: bucket_name,
                    key: key_name,
                    content,
                    tags: self.tags(),
                    public: self.one_in(2),
                    precondition,
                    create_bucket: self.one_in(3),
                }
            }
            9..=11 => Op::Delete { bucket: bucket_name, key: key_name, precondition },
            12 => Op::DeleteVersion {
                version: self.existing_version(world, &name),
                bucket: bucket_name,
                key: key_name,
            },
            13 => {
                let version = self.existing_version(world, &name);
                let precondition = match self.below(3) {
                    0 => Precondition::is(Tag::Version(version)),
                    1 => Precondition::is(Tag::Root(content(self.upload()).root)),
                    _ => precondition,
                };
                Op::DeleteVersionIf { bucket: bucket_name, key: key_name, version, precondition }
            }
            14 => {
                let to = self.object();
                Op::Copy {
                    version: self.one_in(2).then(|| self.existing_version(world, &name)),
                    from_precondition: precondition,
                    to_precondition: self.precondition(world, &to),
                    from: name,
                    to,
                    tags: self.one_in(2).then(|| self.tags()),
                    content_type: self.one_in(2).then(ContentType::default),
                }
            }
            15 => {
                let to = self.object();
                let to_precondition = self.precondition(world, &to);
                Op::Move { from: name, to, from_precondition: precondition, to_precondition }
            }
            16 => Op::Restore {
                version: self.existing_version(world, &name),
                bucket: bucket_name,
                key: key_name,
                precondition,
            },
            17 => Op::SetObject {
                bucket: bucket_name,
                key: key_name,
                tags: self.one_in(2).then(|| self.tags()),
                content_type: None,
                public: self.one_in(2).then_some(true),
                precondition,
            },
            18 => {
                let content = content(self.upload());
                Op::Pin { root: content.root, size: content.size, upload: content.upload }
            }
            19 => {
                let root = content(self.upload()).root;
                match self.below(3) {
                    0 => Op::Unpin { root },
                    public => Op::SetPin { root, public: public == 1 },
                }
            }
            20..=22 => {
                let mut entries = world.due();
                if self.one_in(4) {
                    // An entry that is not due, or no longer listed.
                    let due = Due::Upload(self.upload());
                    entries.truncate(47);
                    entries.push(DueEntry { at: world.at, due });
                }
                Op::Purge { entries }
            }
            _ => Op::CloseSession { session: self.pick(&self.sessions.clone()) },
        }
    }

    fn lease(&mut self, world: &World) -> (LeaseId, u64) {
        let leases = query::leases(&world.map, None, 1000).unwrap();
        match self.prng.index(leases.len()) {
            Some(index) if !self.one_in(8) => {
                let stale = u64::from(self.one_in(3));
                (leases[index].id.clone(), leases[index].renewed_index - stale)
            }
            _ => (LeaseId::Upload(self.upload()), 0),
        }
    }

    pub(super) fn lock_op(&mut self, world: &World) -> Op {
        let name = lock_name(self.pick(&["l1", "l2"]));
        let owner = lock_name(self.pick(&["o1", "o2", "o3", "o4"]));
        let held = query::lock(&world.map, &name).unwrap();
        let fence = held.map_or(0, |lock| lock.holder.fence) + u64::from(self.one_in(5));
        let ttl_ms = self.pick(&[100, 5000, 1]);
        match self.below(5) {
            0 | 1 => Op::LockAcquire { name, owner, ttl_ms },
            2 => Op::LockRenew { name, owner, fence, ttl_ms },
            3 => Op::LockRelease { name, owner, fence },
            _ => Op::LockWithdraw { name, owner },
        }
    }

    pub(super) fn cluster_op(&mut self, world: &World) -> Op {
        let raft_id = self.below(5);
        let hash = [u8::try_from(self.below(4)).unwrap(); 32];
        match self.below(20) {
            0 => found(),
            1 => Op::SetCluster {
                name: Some(DisplayName::new("atoll").unwrap()),
                replicas: ReplicaCount::new(2),
                grace_ms: Some(self.below(5000)),
            },
            2 => Op::CreateUser {
                name: self.user_name(),
                role: self.pick(&[Role::Admin, Role::User]),
            },
            3 => Op::RemoveUser { name: self.user_name() },
            4 => Op::CreateToken {
                user: self.user_name(),
                hash,
                label: Label::new("laptop").unwrap(),
            },
            5 => Op::RevokeToken { id: self.version(world) },
            6 | 7 => Op::Invite {
                secret_hash: hash,
                expires: world.at.after_millis(self.below(3000)),
                label: Label::default(),
            },
            8 => Op::RevokeTicket { id: self.version(world) },
            9..=11 => Op::Join { secret_hash: hash, member: member(raft_id) },
            12 => Op::SetMember {
                raft_id,
                name: None,
                zone: Zone::new("y"),
                capacity_bytes: Some(self.below(2)),
            },
            13 => Op::SetAddresses {
                raft_id,
                addresses: vec![self.pick(&["/dns/a/tcp/1", "nowhere"]).to_owned()],
            },
            14 => Op::Drain { raft_id },
            15 => Op::Undrain { raft_id },
            16 => Op::Drained { raft_id },
            17 => Op::RemoveMember { raft_id },
            18 => {
                let base = Epoch(self.below(12));
                let epoch = Epoch(base.0 + self.below(3));
                let replicas = ReplicaCount::new(2).unwrap();
                Op::SetTopology { base, topology: Topology::new(epoch, replicas, Vec::new()) }
            }
            _ => Op::RetireTopologies { before: Epoch(self.below(12)) },
        }
    }

    pub(super) fn upload_op(&mut self, world: &World) -> Op {
        let session = self.pick(&self.sessions.clone());
        let (lease, renewed_index) = self.lease(world);
        match self.below(8) {
            0 => Op::OpenSession { raft_id: self.below(3), ttl_ms: 1000 },
            1 => Op::RenewSession { session },
            2 | 3 => Op::BeginUpload { upload: self.upload(), ttl_ms: 1000 },
            4 => Op::RenewUpload { upload: self.upload() },
            5 => Op::EndUpload { upload: self.upload() },
            _ => Op::Expire { lease, renewed_index },
        }
    }
}

//! An in-memory metadata state, with helpers that build and apply commands.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::str::FromStr;

use bytes::Bytes;
use protocol_base::topology::{ReplicaCount, Zone};
use protocol_base::{Cid, ClusterId, Codec, OwnerId, PeerId, WallTime};
use protocol_metadata::metadata::policy::RequestContext;
use protocol_metadata::metadata::{
    Access, AccessOp, Actor, BucketSetting, ClockReading, Command, Content, ContentType, ControlOp,
    Draft, FeatureLevel, Grant, Label, Member, MemberState, ObjectName, Op, Outcome, Principal,
    Refusal, RequestId, Role, SettingOp, StampedCommand, apply_stamped, upload_in,
};
use protocol_samples::ops;

pub(crate) const LATEST: u32 = FeatureLevel::LATEST.0;

pub(crate) type Applied = Result<Outcome, Refusal>;

pub(crate) fn name<T: FromStr<Err: Debug>>(text: &str) -> T {
    text.parse().unwrap()
}

pub(crate) fn object(text: &str) -> ObjectName {
    let (bucket, key) = text.split_once('/').unwrap();
    ObjectName { bucket: name(bucket), key: name(key) }
}

pub(crate) fn root(text: &str) -> Cid {
    Cid::of(Codec::Raw, text.as_bytes())
}

pub(crate) fn grant(bucket: &str, user: &str, access: Access) -> Op {
    Op::Access(AccessOp::Grant(Grant { bucket: name(bucket), user: name(user), access }))
}

pub(crate) fn revoke(bucket: &str, user: &str) -> Op {
    Op::Access(AccessOp::Revoke { bucket: name(bucket), user: name(user) })
}

pub(crate) fn restrict(user: &str, restricted: bool) -> Op {
    Op::Access(AccessOp::SetRestricted { name: name(user), restricted })
}

pub(crate) fn create_restricted(user: &str) -> Op {
    Op::Access(AccessOp::CreateRestrictedUser { name: name(user) })
}

pub(crate) fn token(user: &str, secret: u8, ttl_ms: Option<u64>) -> Op {
    let (user, hash, label) = (name(user), [secret; 32], Label::default());
    match ttl_ms {
        Some(ttl_ms) => Op::Access(AccessOp::CreateExpiringToken { user, hash, label, ttl_ms }),
        None => Op::CreateToken { user, hash, label },
    }
}

/// Returns the line of a golden file that pins the encoding of a command.
pub(crate) fn command_line(op: Op) -> String {
    let at = WallTime::from_unix_millis(300);
    let command = Command { request: RequestId([3; 16]), at, actor: Actor::System, op };
    format!("command {}", hex::encode(command.encode().unwrap()))
}

#[track_caller]
pub(crate) fn assert_golden(lines: &[String], golden: &str) {
    let found = lines.join("\n") + "\n";
    assert!(found == golden, "the encodings are now:\n{found}");
}

#[derive(Clone, Default)]
pub(crate) struct Cluster {
    pub(crate) state: BTreeMap<Bytes, Bytes>,
    pub(crate) index: u64,
    pub(crate) now: WallTime,
    /// The leader's monotonic clock, from level 3.
    pub(crate) reading: Option<ClockReading>,
    /// The request that the following commands carry.
    pub(crate) client: Option<RequestContext>,
}

const AUDIENCE_PENDING: &[u8] = b"+\x14";

/// Lets unrestricted users read a bucket.
pub(crate) fn open(bucket: &str) -> Op {
    Op::Setting(SettingOp::Bucket { name: name(bucket), setting: BucketSetting::Open })
}

impl Cluster {
    /// Returns a cluster at the latest level, with cluster time running. It has the users `admin`
    /// (token 1), `bob`, who owns `docs`, and `ann`, who is restricted. `docs` is not private, and the
    /// audience is everyone.
    pub(crate) fn new() -> Self {
        Self::at_level(LATEST)
    }

    /// Like [`Self::new`], for tests of how an old log replays. Level 1 has no `ann`.
    ///
    /// Golden rows contain log indexes, so the number of commands for each level must not change.
    pub(crate) fn at_level(level: u32) -> Self {
        let mut cluster = Self::default();
        let first = Member {
            raft_id: 1,
            peer: PeerId::from_public_key([1; 32]),
            name: name("a0"),
            zone: Zone::new("z").unwrap(),
            capacity_bytes: 1 << 40,
            addresses: Vec::new(),
            state: MemberState::Active,
            joined: WallTime::default(),
        };
        let found = Op::Found {
            cluster: ClusterId::from_bytes([7; 16]),
            name: name("reef"),
            first,
            admin_token_hash: *Cid::of(Codec::Raw, b"admin").digest(),
            replicas: ReplicaCount::new(3).unwrap(),
            grace_ms: 1000,
        };
        cluster.apply(Actor::System, found).unwrap();
        cluster.apply(Actor::System, Op::OpenSession { raft_id: 1, ttl_ms: 1000 }).unwrap();
        cluster.admin(Op::CreateUser { name: name("bob"), role: Role::User });
        cluster.run("bob", Op::CreateBucket { name: name("docs") }).unwrap();
        if level >= 2 {
            cluster.raise_level(2);
            cluster.admin(create_restricted("ann"));
        }
        if level >= 3 {
            cluster.raise_level(3);
            cluster.admin(Op::Purge { entries: Vec::new() });
        }
        if level >= 4 {
            cluster.raise_level(level);
        }
        // Choosing the audience with a command would shift the indexes in the golden vectors.
        cluster.state.remove(AUDIENCE_PENDING);
        cluster
    }

    /// From level 3, the following commands carry clock readings, as a leader's do.
    pub(crate) fn raise_level(&mut self, level: u32) {
        let raise = ControlOp::RaiseLevel { level: FeatureLevel(level), members: [1].into() };
        self.admin(Op::Control(raise));
        if level >= 3 {
            self.reading.get_or_insert(ClockReading { leader: 1, term: 1, millis: 0 });
        }
    }

    pub(crate) fn apply(&mut self, actor: Actor, op: Op) -> Applied {
        self.index += 1;
        let request = RequestId(u128::from(self.index).to_be_bytes());
        let command = Command { request, at: self.now, actor, op };
        let bytes = StampedCommand { command, reading: self.reading, client: self.client.clone() }
            .encode()
            .unwrap();
        let entry = StampedCommand::decode(&bytes).unwrap();
        let mut draft = Draft::new(&self.state);
        let result = apply_stamped(&mut draft, self.index, &entry).unwrap();
        for (key, value) in draft.into_changes() {
            match value {
                Some(value) => self.state.insert(key, value),
                None => self.state.remove(&key),
            };
        }
        result
    }

    pub(crate) fn run(&mut self, user: &str, op: Op) -> Applied {
        self.apply(Actor::User(name(user)), op)
    }

    /// Applies a command that must succeed, and returns its log index.
    pub(crate) fn admin(&mut self, op: Op) -> u64 {
        self.run("admin", op).unwrap();
        self.index
    }

    pub(crate) fn upload(&self) -> OwnerId {
        upload_in(2, self.index)
    }

    pub(crate) fn put(&mut self, user: &str, target: &str) -> Applied {
        let ObjectName { bucket, key } = object(target);
        let content_type = ContentType::default();
        let content = Content { root: root(target), size: 1, content_type, upload: self.upload() };
        let op = ops::put_creating(bucket, key, content);
        self.run(user, op)
    }

    pub(crate) fn pin(&mut self, user: &str, text: &str) {
        self.run(user, Op::Pin { root: root(text), size: 1, upload: self.upload() }).unwrap();
    }

    pub(crate) fn principal(&self, user: &str) -> Principal {
        Principal::named(&self.state, &name(user)).unwrap().unwrap()
    }

    /// Returns the rows of the tables that level 2 added.
    pub(crate) fn new_rows(&self) -> Vec<(&Bytes, &Bytes)> {
        self.state.iter().filter(|(key, _)| b"rPaAXjJ".contains(&key[0])).collect()
    }
}

//! One bucket in the real metadata state machine, for the model test.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use protocol_api::{RestoreCheck, RestoreForecast, RestoreStep, TrashRequest};
use protocol_base::topology::{ReplicaCount, Zone};
use protocol_base::{Cid, ClusterId, Codec, Fault, Kind, PeerId, WallTime};
use protocol_metadata::metadata::rehearsal::Rehearsal;
use protocol_metadata::metadata::trash::{self, Scope, TrashOp};
use protocol_metadata::metadata::{
    Actor, Bucket, BucketName, ClockReading, Command, Content, ControlOp, Draft, FeatureLevel,
    Member, MemberState, ObjectName, Op, Precondition, RequestId, Role, StampedCommand, Tag,
    UserName, apply_stamped, query, upload_in,
};

use super::procedure::Changes;

/// `d` is the name of a file and of a folder.
pub(super) const KEYS: [&str; 6] = ["a", "b", "c", "d", "d/x", "d/y"];

pub(super) const GRACE_MS: u64 = 60_000;

/// The log index of the command that opens the upload session.
const SESSION: u64 = 2;

/// The current content of each key.
pub(super) type Tree = BTreeMap<&'static str, Cid>;

pub(super) fn bucket() -> BucketName {
    "docs".parse().unwrap()
}

pub(super) fn owner() -> UserName {
    "ann".parse().unwrap()
}

pub(super) fn name(key: &str) -> ObjectName {
    ObjectName { bucket: bucket(), key: key.parse().unwrap() }
}

#[derive(Clone, Default)]
pub(super) struct ModelBucket {
    state: BTreeMap<Bytes, Bytes>,
    pub(super) index: u64,
    pub(super) now: WallTime,
    /// Content whose blocks no peer has.
    pub(super) lost: BTreeSet<Cid>,
    /// Whether a restore has ever stored a file beside a folder of its name.
    pub(super) has_clashed: bool,
}

impl ModelBucket {
    pub(super) fn new() -> Self {
        let mut model = Self::default();
        let first = Member {
            raft_id: 1,
            peer: PeerId::from_public_key([1; 32]),
            name: "a0".parse().unwrap(),
            zone: Zone::default(),
            capacity_bytes: 1 << 40,
            addresses: Vec::new(),
            state: MemberState::Active,
            joined: WallTime::default(),
        };
        model.system(Op::Found {
            cluster: ClusterId::from_bytes([7; 16]),
            name: "model".parse().unwrap(),
            first,
            admin_token_hash: [0; 32],
            replicas: ReplicaCount::MIN,
            grace_ms: GRACE_MS,
        });
        model.system(Op::OpenSession { raft_id: 1, ttl_ms: 1000 });
        let level = FeatureLevel::LATEST;
        model.system(Op::Control(ControlOp::RaiseLevel { level, members: [1].into() }));
        model.system(Op::CreateUser { name: owner(), role: Role::User });
        model.user(Op::CreateBucket { name: bucket() }).unwrap();
        model
    }

    fn stamped(&self, number: u64, actor: Actor, op: Op) -> StampedCommand {
        let request = RequestId(u128::from(number).to_be_bytes());
        let reading = ClockReading { leader: 1, term: 1, millis: self.now.as_unix_millis() };
        let command = Command { request, at: self.now, actor, op };
        StampedCommand { command, reading: Some(reading), client: None }
    }

    fn apply(&mut self, actor: Actor, op: Op) -> Result<(), Fault> {
        self.index += 1;
        self.now = self.now.after_millis(10);
        let mut draft = Draft::new(&self.state);
        let result = apply_stamped(&mut draft, self.index, &self.stamped(self.index, actor, op));
        for (key, value) in draft.into_changes() {
            match value {
                Some(value) => self.state.insert(key, value),
                None => self.state.remove(&key),
            };
        }
        Ok(result.unwrap().map(drop)?)
    }

    pub(super) fn system(&mut self, op: Op) {
        self.apply(Actor::System, op).unwrap();
    }

    pub(super) fn user(&mut self, op: Op) -> Result<(), Fault> {
        self.apply(Actor::User(owner()), op)
    }

    /// Stores one byte of new content, or of `root` again.
    pub(super) fn put(&mut self, key: &str, root: Option<Cid>) -> Result<(), Fault> {
        let ObjectName { bucket, key } = name(key);
        let root = root.unwrap_or(Cid::of(Codec::Raw, &self.index.to_be_bytes()));
        let upload = upload_in(SESSION, self.index);
        let content = Content { root, size: 1, content_type: Default::default(), upload };
        let (tags, precondition) = Default::default();
        self.user(Op::Put {
            bucket,
            key,
            content,
            tags,
            public: false,
            precondition,
            create_bucket: false,
        })
    }

    pub(super) fn delete(&mut self, key: &str) -> Result<(), Fault> {
        let ObjectName { bucket, key } = name(key);
        self.user(Op::Delete { bucket, key, precondition: Precondition::default() })
    }

    pub(super) fn rename(&mut self, from: &str, to: &str) -> Result<(), Fault> {
        let (from_precondition, to_precondition) = Default::default();
        self.user(Op::Move { from: name(from), to: name(to), from_precondition, to_precondition })
    }

    pub(super) fn keep_versions(&mut self, count: Option<u32>) {
        self.system(Op::SetBucket {
            name: bucket(),
            owner: None,
            keep_versions: Some(count),
            quota_bytes: None,
            quota_objects: None,
        });
    }

    /// Lets the trash period pass.
    pub(super) fn expire_trash(&mut self) {
        self.now = self.now.after_millis(2 * GRACE_MS);
        self.system(Op::Purge { entries: Vec::new() });
        let now = query::cluster_clock(&self.state).unwrap().unwrap().now;
        while let entries = query::due(&self.state, now, 16).unwrap()
            && !entries.is_empty()
        {
            self.system(Op::Purge { entries });
        }
    }

    pub(super) fn record(&self) -> Bucket {
        query::bucket(&self.state, &bucket()).unwrap().unwrap()
    }

    pub(super) fn tree(&self) -> Tree {
        let current = |key| query::object(&self.state, &bucket(), &name(key).key).unwrap();
        KEYS.into_iter().filter_map(|key| Some((key, current(key)?.content?.root))).collect()
    }

    /// Returns the content of a key's versions, newest first.
    pub(super) fn history(&self, key: &str) -> Vec<Cid> {
        let versions = query::versions(&self.state, &bucket(), &name(key).key, None, 1000).unwrap();
        versions.into_iter().filter_map(|version| Some(version.content?.root)).collect()
    }

    /// Returns the changes that take the keys with `prefix` to a time, or else out of the trash.
    pub(super) fn plan(&self, prefix: &str, to: Option<WallTime>) -> Changes {
        let scope = Scope { prefix: prefix.to_owned(), start: String::new(), limit: KEYS.len() };
        let Some(to) = to else {
            let rows = trash::list(&self.state, &bucket(), &scope, None, self.now).unwrap().rows;
            let versions = rows.into_iter().filter_map(|(key, deleted)| {
                Some((key.into(), deleted.content?.version.to_string()))
            });
            return Changes::from_trash(versions.collect());
        };
        let rows = trash::plan(&self.state, &self.record(), &scope, to.into()).unwrap().rows;
        let steps = rows.into_iter().map(|(key, step)| RestoreStep {
            key: key.into(),
            action: step.action.name().to_owned(),
            current: step.current.map(|version| version.to_string()),
        });
        Changes::to_time(steps.map(Into::into).collect(), &to.as_unix_millis().to_string())
    }

    pub(super) fn check(&self, request: &RestoreCheck) -> RestoreForecast {
        let changes = request.earlier.iter().chain(&request.changes).zip(self.index + 1..);
        let commands = Vec::from_iter(changes.map(|(change, number)| {
            let mut stamped = self.stamped(number, Actor::User(owner()), op_of(change));
            stamped.command.at = self.now.after_millis(1);
            StampedCommand { reading: None, ..stamped }
        }));
        let (earlier, commands) = commands.split_at(request.earlier.len());
        let mut rehearsal = Rehearsal::after(request.added_bytes, request.added_objects);
        let steps = rehearsal.run(&self.state, &self.record(), earlier, commands).unwrap();
        let read_error =
            |root| self.lost.contains(&root).then(|| Fault::new(Kind::Corrupt, "lost"));
        RestoreForecast::new(steps, rehearsal, read_error)
    }
}

pub(super) fn op_of(request: &TrashRequest) -> Op {
    if let TrashRequest::Restore { key, version } = request {
        return Op::Trash(TrashOp::Undelete { name: name(key), version: version.parse().unwrap() });
    }
    let TrashRequest::Revert { key, at, current, .. } = request else { panic!("a restore purges") };
    let current = current.as_ref().map(|version| Tag::Version(version.parse().unwrap()));
    Op::Trash(TrashOp::Revert {
        name: name(key),
        to: WallTime::from_unix_millis(at.parse().unwrap()),
        precondition: current.map_or(Precondition::absent(), Precondition::is),
    })
}

//! Names, values and policies of the largest size that the limits allow.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::str::FromStr;

use protocol_base::limits::*;
use protocol_base::topology::{ReplicaCount, Zone};
use protocol_base::{Cid, Codec, PeerId, WallTime};
use protocol_federation::catalog::{ClusterKey, ClusterSeed};
use protocol_metadata::metadata::s3::{
    Attributes, Condition, NewObject, Origin, PutObject, S3Op, UserMetadata,
};
use protocol_metadata::metadata::share::{NewShare, Scope, ShareOp, ShareSecret, Volume};
use protocol_metadata::metadata::{
    AccessOp, Actor, BucketName, BucketSetting, ContentType, Label, Member, MemberState,
    ObjectName, Op, Precondition, SettingOp, Tags, UserName, policy,
};
use serde_json::{Value, json};

use super::world::World;

pub(crate) const DAY_MS: u64 = 86_400_000;
pub(crate) const SEED: ClusterSeed = ClusterSeed([7; 32]);

/// Returns a name of `length` bytes. Names differ only at the end, which makes comparisons slow.
pub(crate) fn padded<T: FromStr<Err: Debug>>(number: usize, length: usize) -> T {
    format!("{number:0length$}").parse().expect("the name is valid")
}

pub fn user(number: usize) -> UserName {
    padded(number, USER_NAME_BYTES_MAX)
}

pub fn bucket(number: usize) -> BucketName {
    padded(number, BUCKET_NAME_BYTES_MAX)
}

pub fn object(number: usize) -> ObjectName {
    ObjectName { bucket: bucket(0), key: padded(number, KEY_BYTES_MAX) }
}

pub(crate) fn label() -> Label {
    padded(0, LABEL_BYTES_MAX)
}

pub fn owner() -> Actor {
    Actor::User(user(0))
}

pub(crate) fn admin() -> Actor {
    Actor::User(UserName::admin())
}

pub(crate) fn root() -> Cid {
    Cid::of(Codec::Raw, b"")
}

pub(crate) fn hash(number: u64) -> [u8; 32] {
    *Cid::of(Codec::Raw, &number.to_be_bytes()).digest()
}

pub(crate) fn member(raft_id: u64) -> Member {
    Member {
        raft_id,
        peer: PeerId::from_public_key(hash(raft_id)),
        name: padded(0, NAME_BYTES_MAX),
        zone: Zone::new(&format!("{raft_id:0NAME_BYTES_MAX$}")).expect("the zone is valid"),
        capacity_bytes: 1 << 40,
        addresses: vec!["/".repeat(ADDRESS_BYTES_MAX); PEER_ADDRESSES_MAX],
        state: MemberState::Active,
        joined: WallTime::default(),
    }
}

pub(crate) fn replicas(count: u8) -> ReplicaCount {
    ReplicaCount::new(count).expect("the count is valid")
}

pub fn found() -> Op {
    Op::Found {
        cluster: ClusterKey::from_seed(SEED.0).public().cluster(),
        name: padded(0, NAME_BYTES_MAX),
        first: member(1),
        admin_token_hash: hash(0),
        replicas: replicas(3),
        grace_ms: DAY_MS,
    }
}

/// The text is not ASCII, which is quicker to validate.
fn tag_text(number: usize, length: usize) -> String {
    format!("{}{number:06}", "é".repeat((length - 6) / 2))
}

pub(crate) fn tags(number: usize) -> Tags {
    let tag = |name| (tag_text(name, TAG_NAME_BYTES_MAX), tag_text(number, TAG_VALUE_BYTES_MAX));
    Tags::new((0..TAGS_MAX).map(tag).collect()).expect("the tags are valid")
}

/// Returns user metadata with the most entries.
fn dense_metadata() -> BTreeMap<String, String> {
    const LETTERS: &str = "abcdefghijklmnopqrstuvwxyz0123456789!#$%&'*+-.^_`|~";
    let mut names = vec![String::new()];
    for stem in 0..2 * LETTERS.len() {
        let stem = names[stem].clone();
        names.extend(LETTERS.chars().map(|letter| format!("{stem}{letter}")));
    }
    let mut bytes = 0;
    let fitting = names.into_iter().skip(1).take_while(|name| {
        bytes += name.len();
        bytes <= USER_METADATA_BYTES_MAX
    });
    fitting.map(|name| (name, String::new())).collect()
}

pub fn small_object() -> NewObject {
    NewObject {
        content_type: ContentType::default(),
        tags: Tags::default(),
        attributes: Attributes::default(),
    }
}

pub(crate) fn setting(setting: BucketSetting) -> Op {
    Op::Setting(SettingOp::Bucket { name: bucket(0), setting })
}

pub fn move_op(from: ObjectName, to: ObjectName) -> Op {
    Op::Move {
        from,
        to,
        from_precondition: Precondition::default(),
        to_precondition: Precondition::default(),
    }
}

pub fn delete_op(ObjectName { bucket, key }: ObjectName) -> Op {
    Op::Delete { bucket, key, precondition: Precondition::default() }
}

pub fn create_multipart(object: &NewObject) -> Op {
    Op::S3(S3Op::CreateMultipart {
        name: self::object(0),
        object: Box::new(object.clone()),
        checksum: None,
    })
}

/// What the patterns of a policy are tested against.
#[derive(Clone, Copy, Debug)]
pub enum Subject {
    Name,
    Prefix,
    Tag,
}

/// Returns the command that sets a Deny with as many copies of `pattern` as fit in a policy.
pub fn policy_of(subject: Subject, pattern: &str) -> Op {
    let document = |count: usize| {
        let mut deny =
            json!({ "Effect": "Deny", "Principal": "*", "Action": "*", "Resource": "*" });
        let like = |key: &str| json!({ "StringLike": { key: vec![pattern; count] } });
        match subject {
            Subject::Name => {
                deny["Resource"] = Value::from(vec![format!("arn:aws:s3:::*/{pattern}"); count])
            }
            Subject::Prefix => deny["Condition"] = like("s3:prefix"),
            Subject::Tag => {
                deny["Condition"] =
                    like(&format!("s3:ExistingObjectTag/{}", tag_text(0, TAG_NAME_BYTES_MAX)))
            }
        }
        json!({ "Version": "2012-10-17", "Statement": deny }).to_string()
    };
    let first = document(1).len();
    let document = document(1 + (POLICY_BYTES_MAX - first) / (document(2).len() - first));
    let policy = policy::parse(&document, &bucket(0)).expect("the policy is valid");
    setting(BucketSetting::Policy(Some((policy, document))))
}

/// Every byte of these patterns is a pass over the text, and only the last one fails.
pub fn slow_policy(subject: Subject) -> Op {
    policy_of(subject, &format!("*{}x*", "?".repeat(250)))
}

impl World {
    /// Thousands of metadata entries make a state slow to build, so only timed runs have them.
    /// Otherwise one entry fills the limit.
    pub fn large_object(&self) -> NewObject {
        let entries = match self.clock {
            Some(_) => dense_metadata(),
            None => [("n".to_owned(), "v".repeat(USER_METADATA_BYTES_MAX - 1))].into(),
        };
        let attributes = Attributes {
            metadata: UserMetadata::new(entries).expect("the metadata is valid"),
            headers: [("cache-control".to_owned(), "v".repeat(S3_HEADERS_BYTES_MAX))].into(),
            ..Attributes::default()
        };
        NewObject { content_type: padded(0, CONTENT_TYPE_BYTES_MAX), tags: tags(0), attributes }
    }

    pub(crate) fn put_op(&self, name: ObjectName, object: NewObject, origin: Origin) -> Op {
        Op::S3(S3Op::Put(Box::new(PutObject {
            name,
            root: root(),
            size: CODED_BYTES_MIN,
            upload: self.upload(),
            object,
            condition: Condition::default(),
            origin,
        })))
    }

    /// Writes versions and returns the last one's number. If they have tags, those all differ.
    pub fn write(&mut self, name: &ObjectName, object: &NewObject, count: usize) -> u64 {
        for number in 0..count {
            let mut object = object.clone();
            if !object.tags.as_map().is_empty() {
                object.tags = tags(number);
            }
            self.run(self.put_op(name.clone(), object, Origin::Body));
        }
        self.index
    }

    pub fn drop_box_op(&self) -> Op {
        let prefix = "0".repeat(DROP_PREFIX_BYTES_MAX - 1) + "/";
        let limit = Volume { bytes: u64::MAX, files: DROP_FILES_MAX };
        self.share_op(Scope::DropBox { prefix, limit })
    }

    pub(crate) fn share_op(&self, scope: Scope) -> Op {
        Op::Share(ShareOp::Create(self.new_share(scope)))
    }

    pub(crate) fn fixed_link_op(&self, file: &ObjectName) -> Op {
        Op::Share(ShareOp::CreateFixed(self.new_share(Scope::File(file.key.clone()))))
    }

    fn new_share(&self, scope: Scope) -> Box<NewShare> {
        Box::new(NewShare {
            secret: ShareSecret(u128::from(self.index).to_be_bytes()),
            bucket: bucket(0),
            scope,
            label: label(),
            ttl_ms: Some(DAY_MS),
            password: None,
        })
    }

    pub(crate) fn token_op(&self, user: UserName) -> Op {
        Op::Access(AccessOp::CreateExpiringToken {
            user,
            hash: hash(self.index),
            label: label(),
            ttl_ms: DAY_MS,
        })
    }
}

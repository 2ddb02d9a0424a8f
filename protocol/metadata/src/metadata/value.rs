//! The records that the metadata tables store and queries return.
//!
//! Their encoding is frozen (see [`protocol_base::format`]), so adding a field needs a new format version.

use protocol_base::topology::{ReplicaCount, Zone};
use protocol_base::{Cid, ClusterId, OwnerId, PeerId, WallTime};
use serde::{Deserialize, Serialize};

use super::lease::LeaseId;
use super::name::{
    BucketName, ContentType, DisplayName, Label, LockName, ObjectKey, ObjectName, Tags, UserName,
};

/// An update of an optional limit. `None` keeps the limit and `Some(None)` removes it.
pub type Change<T> = Option<Option<T>>;

/// Cluster-wide settings.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Settings {
    /// The cluster's id.
    pub cluster: ClusterId,
    /// Its display name.
    pub name: DisplayName,
    /// The default number of replicas of each block.
    pub replicas: ReplicaCount,
    /// How long deleted content stays recoverable, in milliseconds of cluster time.
    pub grace_ms: u64,
    /// When the cluster was created.
    pub founded: WallTime,
}

/// What a user may do.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Role {
    /// May do everything.
    Admin,
    /// May create buckets, and write to owned and granted ones.
    User,
}

/// A user.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct User {
    /// The name.
    pub name: UserName,
    /// What the user may do.
    pub role: Role,
    /// When the user was created.
    pub created: WallTime,
    /// The number of buckets that the user owns.
    pub buckets: u64,
    /// The number of the user's tokens.
    pub tokens: u32,
}

/// A bearer token. Anyone who presents its secret acts as its user.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Token {
    /// The id for listing and revoking it: the log index that created it.
    pub id: u64,
    /// The user that it authenticates.
    pub user: UserName,
    /// SHA-256 of the secret.
    pub hash: [u8; 32],
    /// The token's purpose.
    pub label: Label,
    /// When it was created.
    pub created: WallTime,
}

/// A bucket's settings and usage counters.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Bucket {
    /// The name.
    pub name: BucketName,
    /// The owner.
    pub owner: UserName,
    /// When it was created.
    pub created: WallTime,
    /// How many versions with content to keep of each object. `None` keeps all.
    pub keep_versions: Option<u32>,
    /// The limit on the total size of all versions.
    pub quota_bytes: Option<u64>,
    /// The limit on the number of objects.
    pub quota_objects: Option<u64>,
    /// The number of keys whose current version is not a delete marker.
    pub objects: u64,
    /// The number of versions, including delete markers.
    pub versions: u64,
    /// The total size of all versions, before deduplication.
    pub bytes: u64,
}

/// The content of an object version.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Content {
    /// The root CID of its DAG.
    pub root: Cid,
    /// The size in bytes.
    pub size: u64,
    /// The media type.
    pub content_type: ContentType,
    /// The upload that owns the blocks.
    pub upload: OwnerId,
}

/// One version of an object.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ObjectVersion {
    /// The version number: the log index of the command that wrote it. APIs show it in decimal.
    pub version: u64,
    /// The user who wrote it.
    pub owner: UserName,
    /// When it was written.
    pub modified: WallTime,
    /// The content, or `None` for a delete marker.
    pub content: Option<Content>,
    /// Searchable key-value tags.
    pub tags: Tags,
    /// Whether non-members may find and read it.
    pub public: bool,
}

impl ObjectVersion {
    /// Returns whether this version marks the object as deleted.
    #[must_use]
    pub const fn is_delete_marker(&self) -> bool {
        self.content.is_none()
    }

    /// Returns the bytes of its content; 0 for a delete marker.
    #[must_use]
    pub fn size(&self) -> u64 {
        self.content.as_ref().map_or(0, |content| content.size)
    }
}

/// A committed upload that is referenced or within its grace period.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Upload {
    /// The root of what was uploaded.
    pub root: Cid,
    /// The size of the content, in bytes.
    pub size: u64,
    /// The number of versions and pins that refer to it. At zero, it is on the due list.
    pub count: u64,
}

/// Keeps content alive by its CID, without an object name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pin {
    /// The root.
    pub root: Cid,
    /// The user who pinned it.
    pub user: UserName,
    /// The size of the content, in bytes.
    pub size: u64,
    /// The upload that owns the blocks.
    pub upload: OwnerId,
    /// When it was pinned.
    pub created: WallTime,
}

/// A claim on a resource that expires unless it is renewed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lease {
    /// What the lease protects.
    pub id: LeaseId,
    /// The lease's time to live, in milliseconds.
    pub ttl_ms: u64,
    /// The log index of its creation or last renewal.
    pub renewed_index: u64,
    /// The user who holds it, or `None` for a peer.
    pub user: Option<UserName>,
}

/// An open upload session. It protects the blocks of a peer's uncommitted uploads.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Session {
    /// The member that opened it.
    pub raft_id: u64,
}

/// The holder of a lock.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LockHolder {
    /// The owner name that the client gave.
    pub owner: LockName,
    /// The fencing token: the log index of the grant.
    pub fence: u64,
}

/// A held lock. A free lock has no record.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lock {
    /// The name.
    pub name: LockName,
    /// The holder.
    pub holder: LockHolder,
    /// The number of waiters.
    pub waiting: u32,
}

/// An entry in a lock's queue.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LockWaiter {
    /// The owner name that the client gave.
    pub owner: LockName,
    /// The log index at which it joined the queue. The lowest is served first.
    pub place: u64,
}

/// Whether a member stores blocks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum MemberState {
    /// It stores blocks in proportion to its capacity.
    Active,
    /// Its blocks are moving to other members.
    Draining,
    /// Other members hold all its blocks, so it can be switched off.
    Drained,
}

/// A peer of the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Member {
    /// Its Raft id, which is tied to its data directory.
    pub raft_id: u64,
    /// Its peer id.
    pub peer: PeerId,
    /// Its display name.
    pub name: DisplayName,
    /// Its zone.
    pub zone: Zone,
    /// The bytes that it offers for blocks. A gateway offers 0.
    pub capacity_bytes: u64,
    /// Its multiaddresses, at most [`protocol_base::limits::PEER_ADDRESSES_MAX`].
    pub addresses: Vec<String>,
    /// Whether it is active, draining or drained.
    pub state: MemberState,
    /// When it joined.
    pub joined: WallTime,
}

/// Whether a ticket can still be used.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TicketState {
    /// It can be used until it expires.
    Open,
    /// A member joined with it.
    Used {
        /// The member's Raft id.
        raft_id: u64,
    },
    /// It was revoked.
    Revoked,
}

/// A join ticket. Its secret admits one peer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ticket {
    /// The id for listing and revoking it: the log index that created it.
    pub id: u64,
    /// SHA-256 of the secret.
    pub secret_hash: [u8; 32],
    /// When it expires, on the wall clock.
    pub expires: WallTime,
    /// A description of the ticket's purpose.
    pub label: Label,
    /// When it was created.
    pub created: WallTime,
    /// Whether it is open, used or revoked.
    pub state: TicketState,
}

/// Something that is scheduled for permanent removal.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Due {
    /// An upload whose grace period is running.
    Upload(OwnerId),
    /// An object that was deleted, with all its versions.
    Object {
        /// Its bucket.
        bucket: BucketName,
        /// Its key.
        key: ObjectKey,
    },
    /// A ticket that is no longer usable, identified by the hash of its secret.
    Ticket([u8; 32]),
    /// The tombstones of a closed session.
    Session(u64),
    /// An S3 multipart upload that ended or was abandoned, with its parts.
    Multipart {
        /// Its object.
        name: ObjectName,
        /// Its id.
        id: u64,
    },
}

/// An entry of the due list, which schedules permanent removals.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct DueEntry {
    /// The deadline, in cluster time once that has started and in wall time before.
    pub at: WallTime,
    /// What to remove.
    pub due: Due,
}

/// The counts of resources that have a limit, and the last session number.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Totals {
    /// Users.
    pub users: u64,
    /// Administrators.
    pub admins: u64,
    /// Buckets.
    pub buckets: u64,
    /// Members.
    pub members: u64,
    /// Tickets, used and expired ones included.
    pub tickets: u64,
    /// Leases.
    pub leases: u64,
    /// The most recently opened session. A session's number is the log index that opened it.
    pub session_last: u64,
}

/// The catalog row of a public object.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Published {
    /// Its name.
    pub name: ObjectName,
    /// The catalog's sequence number when the entry was added. It counts only public changes,
    /// because a log index would reveal how much private data is written.
    pub sequence: u64,
}

/// The version and size of the cluster's public catalog.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Catalog {
    /// Increases when disaster recovery starts a new history of the log.
    pub epoch: u64,
    /// Increases with every change.
    pub sequence: u64,
    /// The number of objects in it.
    pub entries: u64,
}

impl Default for Catalog {
    /// Returns the catalog of a new cluster.
    fn default() -> Self {
        Self { epoch: 1, sequence: 0, entries: 0 }
    }
}

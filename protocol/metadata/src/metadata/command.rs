//! The commands that change the metadata, as they are stored in the Raft log.
//!
//! A command carries every non-deterministic input of `apply`: the time, the actor and random ids.
//! The encoding is frozen (see [`protocol_base::format`]), so operations are only appended.

use protocol_base::cluster_key::ClusterSeed;
use protocol_base::topology::{Epoch, ReplicaCount, Topology, Zone};
use protocol_base::{Cid, ClusterId, OwnerId, WallTime};
use serde::{Deserialize, Serialize};

use super::access::AccessOp;
use super::accounts::{AccountOp, LoginOp};
use super::actor::Actor;
use super::alerts::AlertOp;
use super::control::ControlOp;
use super::follows::FollowOp;
use super::friends::FriendOp;
use super::lease::LeaseId;
use super::name::{
    BucketName, ContentType, DisplayName, Label, LockName, ObjectKey, ObjectName, Tags, UserName,
};
use super::path_grant::PathGrantOp;
use super::precondition::Precondition;
use super::s3::S3Op;
use super::setting::SettingOp;
use super::share::ShareOp;
use super::value::{Change, Content, DueEntry, Member, Role};

/// Identifies a request across its retries. The client chooses it at random.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct RequestId(pub [u8; 16]);

impl core::fmt::Debug for RequestId {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.write_str(&hex::encode(self.0))
    }
}

/// One entry of the log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Command {
    /// The id by which a retry is recognized, so that the command is applied once.
    pub request: RequestId,
    /// The leader's wall clock when the command was proposed.
    pub at: WallTime,
    /// The sender.
    pub actor: Actor,
    /// The operation.
    pub op: Op,
}

/// An operation on the metadata. In the `Set*` variants, a field that is `None` keeps its value.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Op {
    /// Creates the cluster with its first member, the user `admin`, a token for that user and the
    /// topology of epoch 1. This is the first command in the log.
    Found {
        /// The cluster's id.
        cluster: ClusterId,
        /// Its name.
        name: DisplayName,
        /// Its first member.
        first: Member,
        /// SHA-256 of the token of `admin`.
        admin_token_hash: [u8; 32],
        /// The number of replicas of each block.
        replicas: ReplicaCount,
        /// How long deleted content stays recoverable, in milliseconds.
        grace_ms: u64,
    },
    /// Changes settings of the cluster. For administrators.
    SetCluster {
        /// The new name.
        name: Option<DisplayName>,
        /// The new number of replicas of each block.
        replicas: Option<ReplicaCount>,
        /// The new grace period in milliseconds. It applies only to later deletions.
        grace_ms: Option<u64>,
    },

    /// Creates a user. For administrators.
    CreateUser {
        /// The name.
        name: UserName,
        /// What the user may do.
        role: Role,
    },
    /// Removes a user who owns no bucket, along with their tokens and grants. For administrators.
    RemoveUser {
        /// The name.
        name: UserName,
    },
    /// Creates a token. For the user and administrators.
    CreateToken {
        /// The user that the token authenticates.
        user: UserName,
        /// SHA-256 of the secret.
        hash: [u8; 32],
        /// The token's purpose.
        label: Label,
    },
    /// Revokes a token. For its user and administrators.
    RevokeToken {
        /// The token's id.
        id: u64,
    },

    /// Creates a bucket that the actor owns. `admin` owns one that [`Actor::System`] creates.
    CreateBucket {
        /// Its name.
        name: BucketName,
    },
    /// Removes a bucket without objects and versions. For its owner.
    ///
    /// From feature level 4, a bucket with many multipart uploads or links takes several commands.
    /// All but the last give [`super::Outcome::Purged`].
    RemoveBucket {
        /// Its name.
        name: BucketName,
    },
    /// Changes a bucket. Its owner may set `keep_versions`; the other fields are for
    /// administrators.
    SetBucket {
        /// Its name.
        name: BucketName,
        /// The new owner.
        owner: Option<UserName>,
        /// How many versions to keep of each object. It takes effect at the object's next write.
        keep_versions: Change<u32>,
        /// The byte quota.
        quota_bytes: Change<u64>,
        /// The object quota.
        quota_objects: Change<u64>,
    },

    /// Writes a new version of an object.
    Put {
        /// Its bucket.
        bucket: BucketName,
        /// Its key.
        key: ObjectKey,
        /// The uploaded content.
        content: Content,
        /// Its tags.
        tags: Tags,
        /// Whether non-members may find and read it.
        public: bool,
        /// The condition on the current version.
        precondition: Precondition,
        /// Whether to create the bucket if it is missing.
        create_bucket: bool,
    },
    /// Makes a delete marker the object's current version. Does nothing if the object is missing.
    Delete {
        /// Its bucket.
        bucket: BucketName,
        /// Its key.
        key: ObjectKey,
        /// The condition on the current version.
        precondition: Precondition,
    },
    /// Removes one version, if it exists. If it was current, the previous version becomes current.
    DeleteVersion {
        /// Its bucket.
        bucket: BucketName,
        /// Its key.
        key: ObjectKey,
        /// The version number.
        version: u64,
    },
    /// Copies an object's content to another name. The copy does not inherit the public flag.
    Copy {
        /// The source.
        from: ObjectName,
        /// The version to copy, or `None` for the current one.
        version: Option<u64>,
        /// The destination.
        to: ObjectName,
        /// The condition on the source.
        from_precondition: Precondition,
        /// The condition on the destination.
        to_precondition: Precondition,
        /// The tags of the copy, or `None` to keep the source's.
        tags: Option<Tags>,
        /// The content type of the copy, or `None` to keep the source's.
        content_type: Option<ContentType>,
    },
    /// Renames an object atomically. From feature level 3 its older versions move with it.
    Move {
        /// The old name.
        from: ObjectName,
        /// The new name.
        to: ObjectName,
        /// The condition on the source.
        from_precondition: Precondition,
        /// The condition on the destination.
        to_precondition: Precondition,
    },
    /// Writes a new version with the content, tags and type of an older one.
    Restore {
        /// Its bucket.
        bucket: BucketName,
        /// Its key.
        key: ObjectKey,
        /// The version number.
        version: u64,
        /// The condition on the current version.
        precondition: Precondition,
    },
    /// Changes an object's tags, content type or visibility. A new version replaces the current
    /// one, unless nothing changes or the version is locked.
    SetObject {
        /// Its bucket.
        bucket: BucketName,
        /// Its key.
        key: ObjectKey,
        /// The complete new set of tags.
        tags: Option<Tags>,
        /// The new content type.
        content_type: Option<ContentType>,
        /// Whether non-members may find and read it.
        public: Option<bool>,
        /// The condition on the current version.
        precondition: Precondition,
    },
    /// Pins content for the actor, which keeps it without an object name. An existing pin switches
    /// to the new upload.
    Pin {
        /// Its root.
        root: Cid,
        /// The size in bytes.
        size: u64,
        /// The upload that owns the blocks.
        upload: OwnerId,
    },
    /// Removes the actor's pin of a root. System and administrators remove every user's pin of it.
    Unpin {
        /// Its root.
        root: Cid,
    },
    /// Permanently removes what is due in cluster time. Skips entries that are not yet due or no
    /// longer on the due list.
    Purge {
        /// At most [`protocol_base::limits::PURGE_ENTRIES_MAX`].
        entries: Vec<DueEntry>,
    },

    /// Opens an upload session for a member. The session's number prefixes the ids of its uploads.
    OpenSession {
        /// The member.
        raft_id: u64,
        /// The lease's time to live, in milliseconds.
        ttl_ms: u64,
    },
    /// Renews a session's lease.
    RenewSession {
        /// The session's number.
        session: u64,
    },
    /// Closes a session, if it is open.
    CloseSession {
        /// The session's number.
        session: u64,
    },
    /// Gives an upload of an open session its own lease, so that it can outlive the session.
    BeginUpload {
        /// The upload's id.
        upload: OwnerId,
        /// The lease's time to live, in milliseconds.
        ttl_ms: u64,
    },
    /// Renews an upload's lease.
    RenewUpload {
        /// The upload's id.
        upload: OwnerId,
    },
    /// Ends an upload, whether or not it was committed. Does nothing if it has already ended.
    EndUpload {
        /// The upload's id.
        upload: OwnerId,
    },
    /// Ends a lease that was not renewed in time.
    Expire {
        /// The lease.
        lease: LeaseId,
        /// The value of [`super::Lease::renewals`] that the leader saw.
        renewed_index: u64,
    },

    /// Acquires a lock or joins its queue. If the owner already holds or awaits it, renews that
    /// lease.
    LockAcquire {
        /// The lock's name.
        name: LockName,
        /// The client that requests it.
        owner: LockName,
        /// The lease time of the queue entry and then of the lock, in milliseconds.
        ttl_ms: u64,
    },
    /// Renews a lock's lease.
    LockRenew {
        /// The lock's name.
        name: LockName,
        /// The holder.
        owner: LockName,
        /// The fencing token of the grant.
        fence: u64,
        /// The new lease time, in milliseconds.
        ttl_ms: u64,
    },
    /// Releases a lock and grants it to the first waiter.
    LockRelease {
        /// The lock's name.
        name: LockName,
        /// The holder.
        owner: LockName,
        /// The fencing token of the grant.
        fence: u64,
    },
    /// Leaves a lock's queue. Does nothing if the owner is not waiting.
    LockWithdraw {
        /// The lock's name.
        name: LockName,
        /// The waiter.
        owner: LockName,
    },

    /// Creates a join ticket. For administrators.
    Invite {
        /// SHA-256 of its secret.
        secret_hash: [u8; 32],
        /// When it expires, on the wall clock.
        expires: WallTime,
        /// A description of the ticket's purpose.
        label: Label,
    },
    /// Revokes a join ticket. For administrators.
    RevokeTicket {
        /// The ticket's id.
        id: u64,
    },
    /// Adds a peer to the cluster and consumes its ticket.
    Join {
        /// SHA-256 of the ticket's secret.
        secret_hash: [u8; 32],
        /// The new member. Its `state` and `joined` are ignored: it is active from the command's
        /// time.
        member: Member,
    },
    /// Changes a member's name, zone or capacity. For administrators.
    SetMember {
        /// The member's Raft id.
        raft_id: u64,
        /// The new name.
        name: Option<DisplayName>,
        /// The new zone.
        zone: Option<Zone>,
        /// The new capacity.
        capacity_bytes: Option<u64>,
    },
    /// Replaces a member's network addresses.
    SetAddresses {
        /// The member's Raft id.
        raft_id: u64,
        /// All its addresses.
        addresses: Vec<String>,
    },
    /// Starts moving a member's blocks to other members. For administrators.
    Drain {
        /// The member's Raft id.
        raft_id: u64,
    },
    /// Makes a draining or drained member active again. For administrators.
    Undrain {
        /// The member's Raft id.
        raft_id: u64,
    },
    /// Records that other members hold all the blocks of a draining member.
    Drained {
        /// The member's Raft id.
        raft_id: u64,
    },
    /// Removes a member. Its Raft id can never rejoin. For administrators.
    RemoveMember {
        /// The member's Raft id.
        raft_id: u64,
    },

    /// Replaces the topology if the current epoch is still `base`.
    SetTopology {
        /// The epoch from which the new topology was computed.
        base: Epoch,
        /// The new topology, which has a higher epoch.
        topology: Topology,
    },
    /// Removes old topologies, but never the current one.
    RetireTopologies {
        /// The lowest epoch to keep.
        before: Epoch,
    },

    /// [`Op::DeleteVersion`] with a precondition. It is proposed only if there is one, because
    /// earlier builds cannot decode this variant.
    DeleteVersionIf {
        /// Its bucket.
        bucket: BucketName,
        /// Its key.
        key: ObjectKey,
        /// The version number.
        version: u64,
        /// The condition on that version, whether or not it is current.
        precondition: Precondition,
    },
    /// Stores the key that signs the catalog. It must be the key from which the cluster id was
    /// derived.
    SetCatalogKey {
        /// The secret seed for `protocol_federation::catalog::ClusterKey::from_seed`.
        seed: ClusterSeed,
    },
    /// Publishes or unpublishes the actor's pin.
    SetPin {
        /// Its root.
        root: Cid,
        /// Whether non-members may read the content.
        public: bool,
    },
    /// Upgrades and disaster recovery.
    Control(ControlOp),
    /// Restricted users, grants and token expiry.
    Access(AccessOp),
    /// The S3 data model.
    S3(S3Op),
    /// Creates an S3 access key. For the user and administrators. Gives [`super::Outcome::TokenCreated`].
    CreateS3Key(super::s3_key::CreateS3Key),
    /// Updates the catalog rows of a bucket's next [`protocol_base::limits::BUCKET_SCAN_STEP`] objects after
    /// its visibility changed. Does nothing if no scan is pending. For the leader.
    ScanBucket {
        /// The bucket.
        bucket: BucketName,
    },
    /// User quotas and usage.
    Quota(super::quota::QuotaOp),
    /// Storage classes and conversions.
    Class(super::class::ClassOp),
    /// Policies, websites, encryption and related settings.
    Setting(SettingOp),
    /// Deleted objects, and restores to an earlier time.
    Trash(super::trash::TrashOp),
    /// Passwords, invitations and browser sessions.
    Login(LoginOp),
    /// Groups and their grants.
    Group(super::accounts::GroupOp),
    /// Share links, and uploads through them.
    Share(ShareOp),
    /// Webhooks, notification rules and deliveries.
    Notification(super::notification::NotificationOp),
    /// Operations on all files of a folder.
    Folder(super::folders::FolderOp),
}

impl From<AccountOp> for Op {
    fn from(op: AccountOp) -> Self {
        Self::Login(LoginOp::Account(op))
    }
}

impl From<AlertOp> for Op {
    fn from(op: AlertOp) -> Self {
        Self::Setting(SettingOp::Alert(op))
    }
}

impl From<FollowOp> for Op {
    fn from(op: FollowOp) -> Self {
        Self::Setting(SettingOp::Follow(op))
    }
}

impl From<FriendOp> for Op {
    fn from(op: FriendOp) -> Self {
        Self::Setting(SettingOp::Friend(op))
    }
}

impl From<PathGrantOp> for Op {
    fn from(op: PathGrantOp) -> Self {
        Self::Share(ShareOp::Grant(op))
    }
}

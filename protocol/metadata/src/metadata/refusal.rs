//! The reasons for which the state machine rejects a command.
//!
//! A rejected command changes nothing. Its error kind and message are the same on every peer.
//! Failures of the peer itself are [`super::ApplyError`].

use core::time::Duration;

use bytes::Bytes;
use protocol_base::error::{Fault, Kind};
use protocol_base::format::{FormatError, decode, encode};
use protocol_base::limits::ANSWER_BYTES_MAX;
use protocol_base::topology::Epoch;
use protocol_base::{Cid, OwnerId, PeerId, WallTime};
use serde::{Deserialize, Serialize};

use super::lease::LeaseId;
use super::name::{BucketName, LockName, ObjectKey, UserName};
use super::s3::S3Refusal;

/// A resource whose count has a fixed limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Bounded {
    /// Users of the cluster.
    Users,
    /// Tokens of one user.
    Tokens,
    /// Buckets of the cluster.
    Buckets,
    /// Members of the cluster.
    Members,
    /// Stored tickets, including used and expired ones.
    Tickets,
    /// Active leases.
    Leases,
    /// Waiters of one lock.
    Waiters,
    /// Grants on one bucket, or of one user.
    Grants,
    /// Entries in the catalog.
    CatalogEntries,
}

/// The kinds of bucket quota.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Quota {
    /// Bytes of all versions.
    Bytes,
    /// Objects.
    Objects,
}

/// The permission that a denied command required.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Need {
    /// The administrator role.
    Admin,
    /// Ownership of the bucket, or the administrator role.
    BucketOwner {
        /// The bucket.
        bucket: BucketName,
    },
    /// Being the given user, or an administrator.
    Owner {
        /// The user who owns the resource.
        user: UserName,
    },
    /// A user as the actor, rather than a peer.
    User,
    /// Write access to a bucket.
    WriteAccess {
        /// The bucket.
        bucket: BucketName,
    },
    /// A lock name within a bucket that the restricted user has access to.
    BucketLock,
}

/// Why a command was rejected.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Refusal {
    /// The cluster has not been created.
    #[error("the cluster is not initialized; create a cluster or join one with a ticket")]
    NotFounded,
    /// The cluster has already been created.
    #[error("the cluster is already initialized; join it with a ticket")]
    AlreadyFounded,
    /// An argument is invalid.
    #[error("{detail}")]
    Invalid {
        /// The argument and its valid values.
        detail: String,
    },
    /// The actor's user no longer exists.
    #[error("user {user} no longer exists; ask an administrator for a new token")]
    UnknownActor {
        /// The user.
        user: UserName,
    },
    /// The actor lacks a permission.
    #[error("permission denied for {actor}: {}", needed(need))]
    Denied {
        /// The actor's name.
        actor: String,
        /// The missing permission.
        need: Need,
    },
    /// A resource has reached its limit.
    #[error("{} (the limit is {limit})", bounded(*what))]
    TooMany {
        /// The resource.
        what: Bounded,
        /// Its limit.
        limit: u64,
    },

    /// The name is taken.
    #[error("user {user} already exists; choose another name")]
    UserExists {
        /// The user.
        user: UserName,
    },
    /// No such user.
    #[error("user {user} does not exist; check the spelling, including capitals")]
    NoUser {
        /// The user.
        user: UserName,
    },
    /// The user owns buckets.
    #[error(
        "user {user} owns {buckets} buckets; remove them, or transfer them with `shoal user rm {user} --to OTHER`"
    )]
    UserOwnsBuckets {
        /// The user.
        user: UserName,
        /// The number of buckets.
        buckets: u64,
    },
    /// The cluster would be left without a permanent administrator token.
    #[error(
        "this would leave the cluster without lasting access for an administrator; first create a token that does not expire, for {user} or for another administrator"
    )]
    LastAdmin {
        /// The user.
        user: UserName,
    },
    /// Another token has the same secret.
    #[error("a token with this secret already exists; use a different secret")]
    TokenExists,
    /// No such token.
    #[error("token {id} does not exist; it may already have been revoked")]
    NoToken {
        /// The token's id.
        id: u64,
    },

    /// The name is taken.
    #[error("bucket {bucket} already exists and belongs to {owner}; choose another name")]
    BucketExists {
        /// The bucket.
        bucket: BucketName,
        /// Its owner.
        owner: UserName,
    },
    /// No such bucket.
    #[error("bucket {bucket} does not exist; create it with `shoal bucket create {bucket}`")]
    NoBucket {
        /// The bucket.
        bucket: BucketName,
    },
    /// The bucket is not empty.
    #[error(
        "bucket {bucket} holds {objects} objects and {versions} versions; remove them first (deleted objects count while they are in the trash; `shoal rm -r --deleted {bucket}` empties it)"
    )]
    BucketNotEmpty {
        /// The bucket.
        bucket: BucketName,
        /// Objects in it.
        objects: u64,
        /// Versions in it, including those of deleted objects.
        versions: u64,
    },
    /// A bucket quota would be exceeded.
    #[error("bucket {bucket} would exceed its quota of {limit} {}", quota_advice(*quota, bucket))]
    QuotaExceeded {
        /// The bucket.
        bucket: BucketName,
        /// The kind of quota.
        quota: Quota,
        /// Its value.
        limit: u64,
    },
    /// No such object, or it was deleted.
    #[error("object {bucket}/{key} does not exist")]
    NoObject {
        /// Its bucket.
        bucket: BucketName,
        /// Its key.
        key: ObjectKey,
    },
    /// No such version, or it is a delete marker.
    #[error(
        "version {version} of {bucket}/{key} does not exist or has no content; list the object's versions"
    )]
    NoVersion {
        /// Its bucket.
        bucket: BucketName,
        /// Its key.
        key: ObjectKey,
        /// The version number.
        version: u64,
    },
    /// The object does not meet the precondition.
    #[error("precondition failed: {}; check the current state before retrying", state(current.as_ref()))]
    PreconditionFailed {
        /// The current version and root, or `None` if the object does not exist.
        current: Option<(u64, Cid)>,
    },
    /// The upload has ended, so its blocks may have been freed.
    #[error(
        "upload {upload} has ended and its blocks may have been deleted; upload the content again"
    )]
    UploadExpired {
        /// The upload's id.
        upload: OwnerId,
    },
    /// The upload was already committed with different content.
    #[error(
        "upload {upload} is already used for {root} ({size} bytes); start a new upload for different content"
    )]
    UploadMismatch {
        /// The upload's id.
        upload: OwnerId,
        /// The root that it was committed with.
        root: Cid,
        /// The size of that content, in bytes.
        size: u64,
    },
    /// The root is not pinned.
    #[error("{root} is not pinned; it may belong to a named object or already have been removed")]
    NoPin {
        /// The root CID.
        root: Cid,
    },

    /// A lease has ended.
    #[error("the lease of {lease} was lost; another client may now hold the resource")]
    LeaseLost {
        /// The lease.
        lease: LeaseId,
    },

    /// No ticket has this secret.
    #[error(
        "the ticket is unknown: this cluster did not issue it, or it is too old; create a new one with `shoal cluster invite`"
    )]
    TicketUnknown,
    /// No ticket has this id.
    #[error("ticket {id} does not exist; it may already have been removed")]
    NoTicket {
        /// The ticket's id.
        id: u64,
    },
    /// Another ticket has the same secret.
    #[error("a ticket with this secret already exists; use a different secret")]
    TicketExists,
    /// The ticket has expired.
    #[error("the ticket expired; create a new one with `shoal cluster invite`")]
    TicketExpired {
        /// When it expired.
        expires: WallTime,
    },
    /// The ticket was used.
    #[error(
        "the ticket was used by another peer and is valid only once; create a new one with `shoal cluster invite`"
    )]
    TicketUsed,
    /// The ticket was revoked.
    #[error("the ticket was revoked; create a new one with `shoal cluster invite`")]
    TicketRevoked,
    /// The Raft id was removed and may never vote again.
    #[error(
        "this peer (Raft ID {raft_id:x}) was removed from the cluster; start it with an empty data directory and a new ticket"
    )]
    MemberRemoved {
        /// The member's Raft id.
        raft_id: u64,
    },
    /// Another peer has this id.
    #[error(
        "Raft ID {raft_id:x} belongs to another peer because a data directory was copied; start this peer with an empty data directory"
    )]
    MemberExists {
        /// The member's Raft id.
        raft_id: u64,
    },
    /// The peer is a member under another id.
    #[error(
        "peer {peer} is already a member with a different data directory; remove that member first"
    )]
    PeerIsMember {
        /// The peer's id.
        peer: PeerId,
    },
    /// No such member.
    #[error("no member has Raft ID {raft_id:x}; list members with `shoal cluster peers`")]
    NoMember {
        /// The member's Raft id.
        raft_id: u64,
    },
    /// The only member cannot be removed.
    #[error("cannot remove the last member of a cluster")]
    LastMember,
    /// The member is not draining.
    #[error("the member with Raft ID {raft_id:x} is not draining")]
    NotDraining {
        /// The member's Raft id.
        raft_id: u64,
    },
    /// Another topology was committed first.
    #[error("the topology changed concurrently and is now at epoch {}; retry", current.0)]
    EpochMoved {
        /// The current epoch.
        current: Epoch,
    },

    /// The actor's token was revoked.
    #[error("you were signed out, or your token was revoked; sign in again")]
    TokenRevoked {
        /// The token's id.
        id: u64,
    },
    /// The owner tried to leave the queue of a lock that it already holds.
    #[error("{owner} holds {name}; releasing the lock requires its fencing token")]
    HoldsLock {
        /// The lock.
        name: LockName,
        /// Its holder.
        owner: LockName,
    },
    /// A bucket of this name exists, and is hidden from the user.
    #[error("the bucket name {bucket} is not available; choose another name")]
    BucketNameTaken {
        /// The name.
        bucket: BucketName,
    },
    /// The user has no grant on the bucket.
    #[error("user {user} has no grant on bucket {bucket}; list grants with `shoal grant {bucket}`")]
    NoGrant {
        /// The bucket.
        bucket: BucketName,
        /// The user.
        user: UserName,
    },
    /// The token's lifetime has ended.
    #[error("your token has expired; sign in again")]
    TokenExpired {
        /// The token's id.
        id: u64,
    },
    /// A token that expires tried to create one that would last longer.
    #[error("the token in use expires in {} s and cannot create a token that outlives it; choose a shorter lifetime with --expires", left_ms / 1000)]
    TokenOutlivesCreator {
        /// The remaining lifetime of the token in use, in milliseconds.
        left_ms: u64,
    },
    /// A reason that is specific to the S3 data model.
    #[error("{0}")]
    S3(S3Refusal),
    /// An object cannot be unpublished while its bucket is public.
    #[error(
        "every object in bucket {bucket} is public; move the object to another bucket, or run `shoal unpublish --bucket {bucket}` first"
    )]
    BucketIsPublic {
        /// The bucket.
        bucket: BucketName,
    },
    /// A user would store more than their quota allows.
    #[error(
        "user {user} would exceed their quota of {limit} bytes, of which {used} are in use; `shoal user quota {user}` shows what counts and how to make room, and an administrator can raise it; old versions and the trash count, except in buckets with --thin-history true"
    )]
    UserQuotaExceeded {
        /// The user who pays for the data.
        user: UserName,
        /// The quota in bytes.
        limit: u64,
        /// The usage before the command, in bytes.
        used: u64,
    },
    /// A user would own more buckets than their quota allows.
    #[error(
        "user {user} may own at most {limit} buckets; use an existing bucket, or ask an administrator to raise the quota"
    )]
    UserBucketsExceeded {
        /// The user.
        user: UserName,
        /// The quota.
        limit: u64,
    },
    /// The peers, zones or settings of the cluster do not fit a storage class.
    #[error("{detail}")]
    ClassConflict {
        /// What does not fit.
        detail: String,
    },
    /// A policy or another setting of feature level 3 rejected the command.
    #[error(transparent)]
    Setting(super::setting::SettingRefusal),
    /// A reason that is specific to passwords, sessions and groups.
    #[error(transparent)]
    Account(super::accounts::AccountRefusal),
    /// A reason that is specific to share links.
    #[error(transparent)]
    Share(super::share::ShareRefusal),
    /// A reason that is specific to webhooks.
    #[error(transparent)]
    Notification(super::notification::NotificationRefusal),
    /// A reason that is specific to folder operations.
    #[error(transparent)]
    Folder(super::folders::FolderRefusal),
}

fn needed(need: &Need) -> String {
    match need {
        Need::Admin => "this requires an administrator".to_owned(),
        Need::BucketOwner { bucket } => {
            format!("this requires the owner of bucket {bucket} or an administrator")
        }
        Need::Owner { user } => format!("this requires user {user} or an administrator"),
        Need::User => "this requires a user token".to_owned(),
Need::WriteAccess { bucket } => format!("this requires write access to bucket {bucket}"),
Need::BucketLock => "a restricted user's locks must be named BUCKET/NAME, in a bucket that the user can write to".to_owned(),
    }
}

const fn bounded(what: Bounded) -> &'static str {
    match what {
        Bounded::Users => "too many users; remove some first",
        Bounded::Tokens => "too many tokens for this user; revoke some first",
        Bounded::Grants => "too many grants on this bucket or for this user; revoke some first",
        Bounded::CatalogEntries => {
            "too many public objects for the catalog; unpublish or delete some first"
        }
        Bounded::Buckets => "too many buckets; remove some first",
        Bounded::Members => "too many members; remove some first",
        Bounded::Tickets => {
            "too many tickets; wait until old ones are removed, one day after they expire"
        }
        Bounded::Leases => "too many leases (locks, lock waiters and uploads); try again later",
        Bounded::Waiters => "too many clients are waiting for this lock; try again later",
    }
}

fn quota_advice(quota: Quota, bucket: &BucketName) -> String {
    match quota {
        Quota::Bytes => format!(
            "bytes, which also counts unfinished multipart uploads, and old versions and deleted \
             objects unless the owner has run `shoal bucket set {bucket} --thin-history true`; \
             raise the quota with `shoal bucket set {bucket} --quota SIZE`, or remove data \
             permanently with `shoal rm --deleted -r {bucket}` or `shoal rm --version`"
        ),
        Quota::Objects => format!(
            "objects; remove objects, or raise the quota with \
             `shoal bucket set {bucket} --quota-objects COUNT`"
        ),
    }
}

fn state(current: Option<&(u64, Cid)>) -> String {
    match current {
        // The CID is left out, because the requester may be allowed only to write.
        Some((version, _)) => format!("the object is at version {version}"),
        None => "the object does not exist".to_owned(),
    }
}

impl Refusal {
    /// Returns the error kind, which tells a client how to react.
    #[must_use]
    pub const fn kind(&self) -> Kind {
        match self {
            Self::NotFounded => Kind::Unavailable,
            Self::S3(refusal) => refusal.kind(),
            Self::Share(refusal) => refusal.kind(),
            Self::Notification(refusal) => refusal.kind(),
            Self::Folder(refusal) => refusal.kind(),
            Self::Account(refusal) => refusal.kind(),
            Self::Setting(refusal) => refusal.kind(),
            Self::Invalid { .. } | Self::HoldsLock { .. } => Kind::Invalid,
            Self::UnknownActor { .. }
            | Self::TokenRevoked { .. }
            | Self::TokenExpired { .. }
            | Self::TokenOutlivesCreator { .. }
            | Self::Denied { .. }
            | Self::TicketUnknown
            | Self::TicketExpired { .. }
            | Self::TicketUsed
            | Self::TicketRevoked
            | Self::MemberRemoved { .. } => Kind::Denied,
            Self::TooMany { what, .. } => match what {
                Bounded::Leases | Bounded::Waiters => Kind::Busy,
                Bounded::Users
                | Bounded::Tokens
                | Bounded::Buckets
                | Bounded::Members
                | Bounded::Grants
                | Bounded::CatalogEntries
                | Bounded::Tickets => Kind::Full,
            },
            Self::QuotaExceeded { .. }
            | Self::UserQuotaExceeded { .. }
            | Self::UserBucketsExceeded { .. } => Kind::Full,
            Self::NoUser { .. }
            | Self::NoToken { .. }
            | Self::NoBucket { .. }
            | Self::NoObject { .. }
            | Self::NoVersion { .. }
            | Self::NoPin { .. }
            | Self::NoGrant { .. }
            | Self::NoTicket { .. }
            | Self::NoMember { .. } => Kind::NotFound,
            Self::PreconditionFailed { .. } => Kind::Precondition,
            Self::AlreadyFounded
            | Self::UserExists { .. }
            | Self::UserOwnsBuckets { .. }
            | Self::LastAdmin { .. }
            | Self::TokenExists
            | Self::BucketExists { .. }
            | Self::BucketNameTaken { .. }
            | Self::BucketNotEmpty { .. }
            | Self::BucketIsPublic { .. }
            | Self::UploadExpired { .. }
            | Self::UploadMismatch { .. }
            | Self::LeaseLost { .. }
            | Self::TicketExists
            | Self::MemberExists { .. }
            | Self::PeerIsMember { .. }
            | Self::LastMember
            | Self::NotDraining { .. }
            | Self::ClassConflict { .. }
            | Self::EpochMoved { .. } => Kind::Conflict,
        }
    }

    /// Encodes the refusal.
    ///
    /// # Errors
    /// [`FormatError::TooLong`] beyond [`ANSWER_BYTES_MAX`].
    pub fn encode(&self) -> Result<Bytes, FormatError> {
        encode("an error response", self, ANSWER_BYTES_MAX)
    }

    /// Decodes a refusal.
    pub fn decode(bytes: &[u8]) -> Result<Self, FormatError> {
        decode("an error response", bytes, ANSWER_BYTES_MAX)
    }
}

impl From<Refusal> for Fault {
    fn from(refusal: Refusal) -> Self {
        let kind = refusal.kind();
        // An estimate: with this many leases or waiters, one is likely to end within a second.
        let retry_after = matches!(kind, Kind::Busy).then_some(Duration::from_secs(1));
        Self { kind, detail: refusal.to_string(), retry_after }
    }
}

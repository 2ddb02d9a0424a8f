//! Commands for the bucket and cluster settings from feature level 3 on, and their refusals.

use core::time::Duration;

use protocol_base::{Kind, PeerId};
use serde::{Deserialize, Serialize};

use super::alerts::AlertOp;
use super::follows::{FollowOp, FollowRefusal};
use super::friends::{Audience, FriendOp, FriendRefusal};
use super::https::HttpsOp;
use super::name::{BucketName, ObjectKey, ObjectName};
use super::policy::{Acl, Action, Ownership, Policy, PublicAccessBlock};
use super::public_bucket::PUBLIC_FOLDERS_MAX;
use super::refusal::Refusal;
use super::s3::{VersionId, Website};
use super::trash::TrashRefusal;
use super::value::Member;

/// A command that changes a bucket or cluster setting. Variants are only appended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SettingOp {
    /// Changes a bucket's setting.
    Bucket { name: BucketName, setting: BucketSetting },
    /// Gives a version the `authenticated-read` ACL.
    AuthenticatedRead { name: ObjectName, version: Option<VersionId> },
    /// Sets whether every member must encrypt its data. For administrators.
    RequireEncryption(bool),
    /// Records that a member encrypts. A Raft id belongs to one data directory, so that cannot
    /// change. For peers.
    Encrypts { raft_id: u64 },
    /// Like [`super::Op::Join`], for a peer that encrypts.
    JoinEncrypted { secret_hash: [u8; 32], member: Box<Member> },
    /// Sets or removes the base URL of share links and invitations. For administrators.
    ClusterUrl(Option<String>),
    /// Sets whether uploads continue with one copy while only one storage peer is online. For
    /// administrators.
    DegradedWrites(bool),
    /// Changes the cluster's CA or an ACME record.
    Https(HttpsOp),
    /// Records that `holder` has synced blocks that no other peer has. Refused unless degraded
    /// writes are on. For peers.
    MarkSingleCopies { holder: PeerId },
    /// Removes the mark of `holder`, unless it was renewed after the log entry `index`. For peers.
    ClearSingleCopies { holder: PeerId, index: u64 },
    /// Creates the actor's home, unless they have one. For any user.
    CreateHome,
    /// Sets whether uploads wait for a slow zone. For administrators.
    WaitForZones(bool),
    /// Changes the friends or their invitations.
    Friend(FriendOp),
    /// Sets who may search and fetch published content. For administrators.
    Audience(Audience),
    /// Publishes a folder with its later files, or withdraws it and the published folders below it.
    /// `prefix` ends in a slash. For the bucket's owner.
    PublishFolder { bucket: BucketName, prefix: ObjectKey, public: bool },
    /// Changes a follow or one of its copies.
    Follow(FollowOp),
    /// Changes the receivers of alerts.
    Alert(AlertOp),
    /// Sets whether a member is part-time. For administrators.
    PartTime { peer: PeerId, is_part_time: bool },
    /// Records whether the leader sees a member online. For peers.
    Presence { peer: PeerId, is_online: bool },
    /// Sets whether the users whom an administrator added can list each other. For administrators.
    ListPeople(bool),
    /// Sets whether alerts and webhooks are held. For administrators, from feature level 8.
    HoldDeliveries(bool),
}

/// A new value for a bucket's setting. `None` removes it. Variants are only appended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum BucketSetting {
    /// A policy and the document that it was parsed from.
    Policy(Option<(Policy, String)>),
    PublicAccessBlock(Option<PublicAccessBlock>),
    Ownership(Option<Ownership>),
    Acl(Acl),
    Website(Option<Box<Website>>),
    /// Default encryption with `AES256`. The value is S3's `BucketKeyEnabled`, which has no effect.
    Encryption(Option<bool>),
    /// How many milliseconds a native bucket keeps deleted objects, instead of the grace period.
    KeepDeleted(Option<u64>),
    /// Whether search covers the text inside the bucket's documents. Needs feature level 4.
    IndexContents(bool),
    /// Whether old versions are thinned instead of counting against quotas. Needs feature level 5.
    ThinHistory(bool),
    /// Hides the bucket from unrestricted users, like a home. Needs feature level 7.
    Private,
    /// Lets unrestricted users read the bucket, unless it is a home. Needs feature level 8.
    Open,
    /// Makes the bucket its owner's home, in place of any other. Needs feature level 8.
    Home,
}

impl BucketSetting {
    /// Returns the action that the change needs.
    #[must_use]
    pub const fn action(&self) -> Action {
        match self {
            Self::Policy(Some(_)) => Action::PutBucketPolicy,
            Self::Policy(None) => Action::DeleteBucketPolicy,
            Self::PublicAccessBlock(_) => Action::PutBucketPublicAccessBlock,
            Self::Ownership(_) => Action::PutBucketOwnershipControls,
            Self::Acl(_) | Self::Private | Self::Open | Self::Home => Action::PutBucketAcl,
            Self::Website(Some(_)) => Action::PutBucketWebsite,
            Self::Website(None) => Action::DeleteBucketWebsite,
            Self::Encryption(_) => Action::PutEncryptionConfiguration,
            Self::KeepDeleted(_) | Self::IndexContents(_) | Self::ThinHistory(_) => {
                Action::PutLifecycleConfiguration
            }
        }
    }

    /// Returns a description for the audit log.
    pub(super) fn describe(&self) -> String {
        let (is_set, what) = match self {
            Self::Policy(Some((policy, _))) if policy.is_public() => (true, "a public policy"),
            Self::Policy(policy) => (policy.is_some(), "the policy"),
            Self::PublicAccessBlock(block) => (block.is_some(), "the public access block"),
            Self::Ownership(ownership) => (ownership.is_some(), "the ownership controls"),
            Self::Acl(acl) => return format!("set the ACL to {}", acl.name()),
            Self::Website(website) => (website.is_some(), "the website"),
            Self::Encryption(encryption) => (encryption.is_some(), "the default encryption"),
            Self::KeepDeleted(Some(millis)) => {
                let period = protocol_base::duration::format(Duration::from_millis(*millis));
                return format!("keep deleted objects for {period}");
            }
            Self::KeepDeleted(None) => (false, "the period for deleted objects"),
            Self::IndexContents(is_on) => return format!("index contents {is_on}"),
            Self::ThinHistory(is_on) => return format!("thin history {is_on}"),
            Self::Private => return "make it private".to_owned(),
            Self::Home => return "make it the home of its owner".to_owned(),
            Self::Open => return "open it to unrestricted users".to_owned(),
        };
        format!("{} {what}", if is_set { "set" } else { "remove" })
    }
}

/// Why a setting rejected a command, or was rejected. Variants are only appended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum SettingRefusal {
    #[error(
        "permission denied for {actor}: the policy of bucket {bucket} {} s3:{} for this request",
        if *is_denied { "denies" } else { "does not allow" },
        action.name()
    )]
    ByPolicy { actor: String, action: Action, bucket: BucketName, is_denied: bool },
    #[error(
        "the bucket's public access block forbids a public ACL, publishing, or a policy with any public statement"
    )]
    PublicAccessBlocked,
    #[error("the bucket does not accept ACLs, because its ownership is BucketOwnerEnforced")]
    AclsDisabled,
    #[error("BucketOwnerEnforced needs a bucket whose ACL is private")]
    AclInUse,
    #[error("invalid policy: user {0} does not exist")]
    UnknownPrincipal(String),
    #[error(
        "the bucket is published, or has a published folder; run `shoal unpublish --bucket` before you block public access"
    )]
    Published,
    #[error(
        "server-side encryption needs every peer to encrypt its data; an administrator can confirm \
         that with `shoal cluster config --require-encryption true`"
    )]
    EncryptionNotRequired,
    #[error(
        "not every member encrypts its data ({0}); replace those peers with new ones that have \
         --encryption-key-file"
    )]
    Unencrypted(String),
    #[error("bucket {0} has default encryption; remove that setting from every bucket first")]
    EncryptionInUse(BucketName),
    #[error(
        "this cluster requires encryption; empty the new peer's data directory and start it with --encryption-key-file"
    )]
    JoinUnencrypted,
    #[error(
        "the object is encrypted with a customer key (SSE-C), so only S3 requests with that key can use its content"
    )]
    CustomerKey,
    #[error(transparent)]
    Trash(TrashRefusal),
    #[error("another peer changed the certificate at the same time; try again")]
    StaleRevision,
    #[error(transparent)]
    Friend(FriendRefusal),
    #[error(transparent)]
    Follow(FollowRefusal),
    #[error(
        "everything in folder {0:?} is published; move this out of it, or withdraw that folder with `shoal unpublish --folder`"
    )]
    FolderIsPublic(String),
    #[error(
        "too many published folders in this bucket; withdraw some first (the limit is {PUBLIC_FOLDERS_MAX})"
    )]
    TooManyFolders,
    #[error("alert receiver {0} does not exist; `shoal alert ls` lists them")]
    NoAlertReceiver(u64),
    /// `own` is the actor's home, or the name that creates it, unless another bucket has that name.
    #[error(
        "the name {bucket} is reserved for another user's home; {}",
        own.as_ref().map_or_else(
            || "`shoal home --create` creates your own".to_owned(),
            |own| format!("your own home is {own}"),
        )
    )]
    HomeOfAnother { bucket: BucketName, own: Option<BucketName> },
}

impl SettingRefusal {
    pub(super) const fn kind(&self) -> Kind {
        match self {
            Self::ByPolicy { .. }
            | Self::PublicAccessBlocked
            | Self::JoinUnencrypted
            | Self::HomeOfAnother { .. } => Kind::Denied,
            Self::UnknownPrincipal(_) => Kind::Invalid,
            Self::Trash(refusal) => refusal.kind(),
            Self::Friend(refusal) => refusal.kind(),
            Self::Follow(refusal) => refusal.kind(),
            Self::NoAlertReceiver(_) => Kind::NotFound,
            Self::TooManyFolders => Kind::Full,
            Self::AclsDisabled
            | Self::FolderIsPublic(_)
            | Self::AclInUse
            | Self::Published
            | Self::EncryptionNotRequired
            | Self::Unencrypted(_)
            | Self::EncryptionInUse(_)
            | Self::StaleRevision
            | Self::CustomerKey => Kind::Conflict,
        }
    }
}

impl From<SettingRefusal> for Refusal {
    fn from(refusal: SettingRefusal) -> Self {
        Self::Setting(refusal)
    }
}

impl From<FollowRefusal> for Refusal {
    fn from(refusal: FollowRefusal) -> Self {
        SettingRefusal::Follow(refusal).into()
    }
}

impl From<FollowRefusal> for protocol_base::Fault {
    fn from(refusal: FollowRefusal) -> Self {
        Refusal::from(refusal).into()
    }
}

impl From<FriendRefusal> for Refusal {
    fn from(refusal: FriendRefusal) -> Self {
        SettingRefusal::Friend(refusal).into()
    }
}

impl From<FriendRefusal> for protocol_base::Fault {
    fn from(refusal: FriendRefusal) -> Self {
        Refusal::from(refusal).into()
    }
}

impl From<TrashRefusal> for Refusal {
    fn from(refusal: TrashRefusal) -> Self {
        Self::Setting(SettingRefusal::Trash(refusal))
    }
}

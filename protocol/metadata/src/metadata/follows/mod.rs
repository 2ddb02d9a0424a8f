//! Follows, which keep a local copy of another cluster's folder. They need feature level 5.
//!
//! The leader plans the copies, and the state machine enforces these rules:
//!
//! 1. A follow writes only below its destination, with its user's current rights.
//! 2. It replaces only the version that was planned, and keeps that version.
//! 3. Its destination never overlaps a published folder, so a copy is public only by its own flag.
//! 4. It does not publish to everyone what the origin publishes to friends, even after it has ended.
//! 5. It does not publish an adopted copy before its user approves. Adoption needs feature level 6.
//! 6. Only an *exact* follow deletes, and only an unedited copy, which goes to the trash. That needs
//!    feature level 8.

pub(super) mod keys;
pub mod query;

use core::fmt;
use core::time::Duration;

use protocol_base::limits::KEY_BYTES_MAX;
use protocol_base::{Cid, ClusterId, Kind, WallTime};
use serde::{Deserialize, Serialize};

use super::name::{BucketName, ObjectName, Tags, UserName};
use super::s3::UserMetadata;
use super::value::Content;

/// Follows of one cluster. Each keeps a catalog from being evicted. A new follow can take the
/// place of an ended one.
pub const FOLLOWS_MAX: usize = 64;

/// A folder in this cluster or another.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Folder {
    pub bucket: BucketName,
    /// Empty for the whole bucket. Otherwise it ends in a slash.
    pub prefix: String,
}

impl Folder {
    /// Returns whether an object is in this folder, at any depth.
    #[must_use]
    pub fn contains(&self, name: &ObjectName) -> bool {
        self.bucket == name.bucket && name.key.as_str().starts_with(&self.prefix)
    }

    pub(super) fn overlaps(&self, bucket: &BucketName, prefix: &str) -> bool {
        self.bucket == *bucket
            && (self.prefix.starts_with(prefix) || prefix.starts_with(&self.prefix))
    }

    #[must_use]
    pub fn is_valid(&self) -> bool {
        (self.prefix.is_empty() || self.prefix.ends_with('/'))
            && self.prefix.len() < KEY_BYTES_MAX
            && !self.prefix.contains('\0')
    }
}

impl fmt::Display for Folder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.bucket, self.prefix)
    }
}

/// A followed folder.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Follow {
    /// The log index that created it.
    pub id: u64,
    pub user: UserName,
    pub origin: ClusterId,
    pub from: Folder,
    pub to: Folder,
    /// The limit on the size of all versions in the destination.
    pub max_bytes: u64,
    /// Whether the user asked to publish the copies. See [`query::publishes`].
    pub publish: bool,
    /// Whether the origin's last roster limited its audience. This outlasts the friendship.
    pub friends_only: bool,
    /// The total size of all copies that were ever written.
    pub written_bytes: u64,
    pub consent: Option<Consent>,
    /// An ended follow is kept, so that it can resume and its copies keep their audience.
    pub has_ended: bool,
}

/// How a follow treats the files that were in its destination. It outlasts the end of the follow.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Adoption {
    /// Whether a local file that equals the origin's becomes a copy without being fetched.
    pub is_on: bool,
    /// The log index of the last approval. Copies that were adopted before it may be published.
    pub approved: u64,
    /// Whether the destination held files for friends only, which no origin's audience overrides.
    pub friends_only: bool,
}

/// The record of a follow that deletes what its origin has removed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Exactness {
    /// The start of the period that the counts cover. A confirmation begins one, and so does the first
    /// deletion after [`Self::PERIOD`].
    pub since: WallTime,
    /// The number of [`Removal::Deleted`] copies, which count towards a mass deletion.
    pub deleted: u64,
    /// The number of copies whose deletion the user has confirmed, and which still exist.
    pub confirmed: u64,
}

impl Exactness {
    pub const PERIOD: Duration = Duration::from_secs(24 * 3600);

    #[must_use]
    pub fn is_running(&self, now: WallTime) -> bool {
        now.since(self.since) < Self::PERIOD
    }
}

/// Why an exact follow deletes a copy. Variants are only appended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Removal {
    /// Another copy has its content.
    Renamed,
    Deleted,
    Confirmed,
}

/// Why a follow is not up to date, in terms that its origin can act on. Variants are only appended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum StallCause {
    /// The origin lists nothing in the folder, or has ended its publication.
    Unpublished,
    /// The clocks differ so much that the origin's catalog heads are ignored.
    Clock,
    /// The origin announces an older catalog than the one that was copied.
    OlderCatalog,
    NeedsConsent,
    OverLimit,
}

/// A user's consent to a mass rewrite.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Consent {
    /// The log index at which it was given.
    pub index: u64,
    /// The epoch and sequence number of the origin's catalog at that time.
    pub catalog: (u64, u64),
}

/// What a follow last wrote under a name. An overwrite keeps the record, and a deletion removes it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CopyRecord {
    /// The follow's id.
    pub follow: u64,
    pub root: Cid,
    /// The epoch and sequence number of the origin's catalog that listed the file.
    pub catalog: (u64, u64),
    /// Whether the follow published the copy. A user may have withdrawn it since.
    pub is_published: bool,
    /// When the follow last replaced an earlier copy.
    pub replaced_at: Option<WallTime>,
}

/// The arguments of [`FollowOp::Copy`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FollowCopy {
    pub name: ObjectName,
    pub content: Content,
    pub tags: Tags,
    /// The version that must be current, or `None` if the object must be absent.
    pub replaces: Option<u64>,
    pub record: CopyRecord,
    /// The most that [`Follow::written_bytes`] may reach. It keeps the jobs of several plans from
    /// exceeding the size limit together.
    pub written_max: u64,
}

/// A command on a follow. Variants are only appended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum FollowOp {
    /// Starts a follow for the actor, and creates a missing bucket. It resumes an ended follow with
    /// the same origin and destination. Gives [`super::Outcome::TokenCreated`] with its id.
    Add { origin: ClusterId, from: Folder, to: Folder, max_bytes: u64, publish: bool },
    /// Changes the size limit. For the follow's user and administrators.
    SetLimit { id: u64, max_bytes: u64 },
    /// Records a [`Consent`]. For the follow's user and administrators.
    Confirm { id: u64, catalog: (u64, u64) },
    /// Ends a follow, and leaves its copies as they are. For its user and administrators.
    Remove { id: u64 },
    /// Writes a copy. Gives [`super::Outcome::Written`]. For peers.
    Copy(Box<FollowCopy>),
    /// Replaces the record of a current version, and publishes or withdraws the version if the
    /// record's flag changes. For peers.
    Mark { name: ObjectName, version: u64, record: CopyRecord },
    /// Like [`Self::Add`], for a destination that may have files. It turns on [`Adoption`].
    Adopt { origin: ClusterId, from: Folder, to: Folder, max_bytes: u64, publish: bool },
    /// Lets a follow publish the copies that it has adopted so far. For its user and administrators.
    Approve { id: u64 },
    /// Makes a current version an adopted copy, without changing it. For peers.
    Claim { name: ObjectName, version: u64, record: CopyRecord },
    /// Like [`Self::Copy`], with the file's date. A copy that may have taken blocks from an
    /// unapproved one `is_adopted` too.
    Write { copy: Box<FollowCopy>, metadata: UserMetadata, is_adopted: bool },
    /// Like [`Self::Claim`], for a version whose bytes the origin lists under another CID.
    ClaimEqual { name: ObjectName, version: u64, record: CopyRecord, origin_root: Cid },
    /// Records that the origin has a published folder or bucket that overlaps `from`. The follow
    /// stalls if that ends, even if single files stay public. For peers.
    ExpectPublication { id: u64, from: Folder },
    /// Like [`Self::Add`] or [`Self::Adopt`], for an exact follow. Those two make a resumed follow inexact.
    AddExact {
        origin: ClusterId,
        from: Folder,
        to: Folder,
        max_bytes: u64,
        publish: bool,
        adopts: bool,
    },
    /// Like [`Self::Confirm`], and lets an exact follow delete this many copies.
    ConfirmExact { id: u64, catalog: (u64, u64), removals: u64 },
    /// Moves the current version of a copy to the trash. For peers.
    Trash { id: u64, name: ObjectName, version: u64, reason: Removal },
}

impl FollowOp {
    pub(super) const fn adopts(&self) -> bool {
        matches!(self, Self::Adopt { .. } | Self::AddExact { adopts: true, .. })
    }

    /// Returns the action and its description for the audit log.
    pub(super) fn describe(&self) -> (&'static str, String) {
        match self {
            Self::Add { origin, from, to, publish, .. }
            | Self::Adopt { origin, from, to, publish, .. }
            | Self::AddExact { origin, from, to, publish, .. } => {
                let kind = if *publish { "published" } else { "private" };
                let exact = if matches!(self, Self::AddExact { .. }) { ", exact" } else { "" };
                let how = if self.adopts() { ", adopting its files" } else { "" };
                (
                    "follow.add",
                    format!("add a {kind}{exact} follow from {origin}:{from} to {to}{how}"),
                )
            }
            Self::Approve { id } => {
                ("follow.approve", format!("approve the adopted files of follow {id}"))
            }
            Self::SetLimit { id, max_bytes } => {
                ("follow.set", format!("limit follow {id} to {max_bytes} bytes"))
            }
            Self::Confirm { id, .. } | Self::ConfirmExact { id, .. } => {
                ("follow.confirm", format!("confirm the changes of follow {id}"))
            }
            Self::Remove { id } => ("follow.remove", format!("remove follow {id}")),
            Self::Copy(_)
            | Self::Mark { .. }
            | Self::Claim { .. }
            | Self::ClaimEqual { .. }
            | Self::ExpectPublication { .. }
            | Self::Trash { .. }
            | Self::Write { .. } => ("other", "unknown action".to_owned()),
        }
    }
}

/// Why a [`FollowOp`] was rejected, or a follow prevented a command. Variants are only appended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum FollowRefusal {
    #[error("follow {0} does not exist; list follows with `shoal follow ls`")]
    NoFollow(u64),
    #[error(
        "too many follows; remove one, and delete its copies if they are only for friends (the limit is {FOLLOWS_MAX})"
    )]
    TooMany,
    #[error(
        "the destination already has files; choose a new or empty folder, or start from those files with --adopt"
    )]
    NotEmpty,
    #[error("the destination overlaps that of follow {0}; choose another folder")]
    Overlaps(u64),
    #[error(
        "bucket {0} does not keep old versions; enable versioning, so that replaced files stay restorable"
    )]
    Unversioned(BucketName),
    #[error(
        "a follow's destination cannot overlap a published folder or bucket; keep them apart, and let the follow publish its copies (--publish)"
    )]
    PublishedDestination,
    #[error(
        "the origin publishes only to friends, so its files can be published only after `shoal cluster config --audience friends`, in a bucket without a website, and either by a follow with --publish or after `shoal follow rm`"
    )]
    FriendsOnly,
    #[error(
        "{0} publishes files that their origin shows only to friends; first run `shoal follow rm {0}` if it is still followed, and then `shoal unpublish -r {0}`, or `shoal unpublish --folder` for a published folder"
    )]
    AudienceInUse(Folder),
    #[error("follow {0} would exceed its size limit; raise it with `shoal follow set`")]
    OverLimit(u64),
    #[error(
        "the origin publishes only to friends, but bucket {0} has a public policy; remove the policy or choose another bucket"
    )]
    PublicPolicy(BucketName),
    #[error("an adopted file stays private until you run `shoal follow approve {0}`")]
    Unapproved(u64),
}

impl FollowRefusal {
    pub(super) const fn kind(&self) -> Kind {
        match self {
            Self::NoFollow(_) => Kind::NotFound,
            Self::TooMany | Self::OverLimit(_) => Kind::Full,
            Self::NotEmpty
            | Self::Overlaps(_)
            | Self::Unversioned(_)
            | Self::PublishedDestination
            | Self::FriendsOnly
            | Self::PublicPolicy(_)
            | Self::Unapproved(_)
            | Self::AudienceInUse(_) => Kind::Conflict,
        }
    }
}

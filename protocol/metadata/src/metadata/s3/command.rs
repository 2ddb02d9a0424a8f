//! Commands of the S3 data model, and their results. Variants are only appended.

use protocol_base::{Cid, OwnerId, WallTime};
use serde::{Deserialize, Serialize};

use super::{
    Algorithm, Attributes, ChecksumType, Condition, CorsRule, DefaultRetention, LifecycleRule,
    Part, Retention, UserMetadata, VersionId, Versioning,
};
use crate::metadata::command::Op;
use crate::metadata::name::{BucketName, ContentType, Label, ObjectKey, ObjectName, Tags};
use crate::metadata::policy::{Action, NewVersion};
use crate::metadata::precondition::Precondition;
use crate::metadata::value::Content;

/// A command. Unless noted, it needs write access to the bucket.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum S3Op {
    /// Creates a bucket that is unversioned, unless it has object lock. For any user.
    CreateBucket {
        /// Its name.
        name: BucketName,
        /// Whether to enable versioning and object lock.
        object_lock: bool,
        /// Whether anonymous requests may list it.
        public_read: bool,
        /// The region to report, or empty.
        location: Label,
    },
    /// Changes a bucket's settings. For its owner.
    ConfigureBucket {
        /// The bucket.
        name: BucketName,
        /// The change.
        change: BucketChange,
    },
    /// Writes a version.
    Put(Box<PutObject>),
    /// Like [`Op::Put`], with user metadata.
    NativePut(Box<NativePut>),
    /// Deletes a key according to the bucket's mode, or removes one version.
    Delete {
        /// The object.
        name: ObjectName,
        /// The version to remove.
        version: Option<VersionId>,
        /// Applies to that version, or else to the newest. If there is none, nothing happens.
        condition: Condition,
        /// Overrides governance mode, if the user owns the bucket.
        bypass: bool,
    },
    /// Changes a version and keeps its id and modification time.
    SetVersion {
        /// The object.
        name: ObjectName,
        /// The version, or `None` for the current one.
        version: Option<VersionId>,
        /// The change.
        change: VersionChange,
    },
    /// Starts a multipart upload.
    CreateMultipart {
        /// The future object.
        name: ObjectName,
        /// Its metadata.
        object: Box<NewObject>,
        /// The checksum that every part and the object get.
        checksum: Option<(Algorithm, ChecksumType)>,
    },
    /// Adds or replaces a part, and postpones the upload's expiry.
    PutPart {
        /// The future object.
        name: ObjectName,
        /// The upload.
        id: u64,
        /// The part.
        part: Part,
    },
    /// Ends a multipart upload and frees its parts.
    AbortMultipart {
        /// The future object.
        name: ObjectName,
        /// The upload.
        id: u64,
    },
    /// Applies a lifecycle rule, unless the rules or the object changed. For peers.
    Expire {
        /// The object.
        name: ObjectName,
        /// The log index that set the rules which the proposer evaluated.
        revision: u64,
        /// What expired.
        expiry: Expiry,
    },
    /// Replaces the current version's user metadata. Like [`Op::SetObject`], it renumbers the version.
    SetMetadata {
        /// The object.
        name: ObjectName,
        /// Its new user metadata.
        metadata: UserMetadata,
        /// Applies to the current version.
        precondition: Precondition,
    },
}

/// A change to a bucket's settings. An empty list removes the setting.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum BucketChange {
    /// Enables or suspends versioning.
    Versioning {
        /// Whether to enable it.
        enabled: bool,
    },
    /// Enables object lock and sets the default retention.
    ObjectLock(Option<DefaultRetention>),
    /// Sets whether anonymous requests may list the bucket.
    PublicRead(bool),
    /// Replaces the CORS rules.
    Cors(Vec<CorsRule>),
    /// Replaces the lifecycle rules.
    Lifecycle(Vec<LifecycleRule>),
    /// Replaces the tags.
    Tags(Tags),
}

impl BucketChange {
    /// Returns the action that the change needs.
    #[must_use]
    pub const fn action(&self) -> Action {
        match self {
            Self::Versioning { .. } => Action::PutBucketVersioning,
            Self::ObjectLock(_) => Action::PutBucketObjectLockConfiguration,
            Self::PublicRead(_) => Action::PutBucketAcl,
            Self::Cors(_) => Action::PutBucketCors,
            Self::Lifecycle(_) => Action::PutLifecycleConfiguration,
            Self::Tags(_) => Action::PutBucketTagging,
        }
    }

    /// Returns a description for the audit log.
    #[must_use]
    pub const fn describe(&self) -> &'static str {
        match self {
            Self::Versioning { enabled: true } => "enable versioning",
            Self::Versioning { enabled: false } => "suspend versioning",
            Self::ObjectLock(Some(_)) => "enable object lock with a default retention",
            Self::ObjectLock(None) => "enable object lock without a default retention",
            Self::PublicRead(true) => "allow anonymous listing",
            Self::PublicRead(false) => "forbid anonymous listing",
            Self::Cors(_) => "set the CORS rules",
            Self::Lifecycle(_) => "set the lifecycle rules",
            Self::Tags(_) => "set the tags",
        }
    }
}

/// A change to a version.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum VersionChange {
    /// Replaces the tags.
    Tags(Tags),
    /// Sets whether anonymous requests may read it.
    PublicRead(bool),
    /// Sets or removes the retention period.
    Retention {
        /// The new period.
        retention: Option<Retention>,
        /// Overrides governance mode, if the user owns the bucket.
        bypass: bool,
    },
    /// Places or lifts a legal hold. Only the bucket's owner can lift one.
    LegalHold(bool),
}

/// The metadata of a new version.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewObject {
    /// Its media type.
    pub content_type: ContentType,
    /// Its tags.
    pub tags: Tags,
    /// Its attributes. The state machine sets the id.
    pub attributes: Attributes,
}

impl NewObject {
    /// Describes the new object for the permission check.
    #[must_use]
    pub const fn described<'a>(
        &'a self,
        key: &'a ObjectKey,
        source: Option<&'a ObjectName>,
    ) -> NewVersion<'a> {
        NewVersion {
            key,
            tags: &self.tags,
            attributes: &self.attributes,
            is_published: false,
            source,
        }
    }
}

/// Where the content of a new version comes from.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Origin {
    /// The request body.
    Body,
    /// Another version, which must still exist.
    Copy {
        /// Its object.
        name: ObjectName,
        /// Its number.
        version: u64,
        /// Whether it must still be current.
        is_current: bool,
    },
    /// The multipart upload with this id, which the command ends.
    Multipart(u64),
}

/// The arguments of [`S3Op::Put`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PutObject {
    /// The object.
    pub name: ObjectName,
    /// The root of its content.
    pub root: Cid,
    /// Its size in bytes.
    pub size: u64,
    /// The owner of its blocks.
    pub upload: OwnerId,
    /// Its metadata.
    pub object: NewObject,
    /// Applies to the current version.
    pub condition: Condition,
    /// Where the content comes from.
    pub origin: Origin,
}

/// The arguments of [`S3Op::NativePut`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NativePut {
    /// The object.
    pub name: ObjectName,
    /// Its content.
    pub content: Content,
    /// Its tags.
    pub tags: Tags,
    /// Whether to publish it.
    pub public: bool,
    /// Applies to the current version.
    pub precondition: Precondition,
    /// Whether to create a missing bucket.
    pub create_bucket: bool,
    /// Its user metadata.
    pub metadata: UserMetadata,
}

/// Something that a lifecycle rule removes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Expiry {
    /// A version or a delete marker.
    Version {
        /// Its number.
        version: u64,
        /// The number of the key's newest version when the rules were evaluated.
        newest: u64,
    },
    /// The multipart upload with this id.
    Multipart(u64),
}

/// The version that a command wrote, changed or removed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct VersionInfo {
    /// Its id.
    pub id: VersionId,
    /// Its modification time.
    pub modified: WallTime,
    /// Whether it is a delete marker.
    pub is_marker: bool,
    /// The mode of its bucket.
    pub versioning: Versioning,
}

/// The result of a command that has more to report than success.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum S3Outcome {
    /// A version was written, changed or removed.
    Version(VersionInfo),
    /// A multipart upload with this id was created.
    MultipartCreated(u64),
}

impl Op {
    /// Makes an [`Op::Put`] also store user metadata. With any metadata, the result needs feature
    /// level 2. Other commands are returned unchanged.
    #[must_use]
    #[expect(clippy::wildcard_enum_match_arm, reason = "only a put carries metadata")]
    pub fn with_metadata(self, metadata: UserMetadata) -> Self {
        match self {
            Self::Put { bucket, key, content, tags, public, precondition, create_bucket }
                if !metadata.is_empty() =>
            {
                let name = ObjectName { bucket, key };
                let put = NativePut {
                    name,
                    content,
                    tags,
                    public,
                    precondition,
                    create_bucket,
                    metadata,
                };
                Self::S3(S3Op::NativePut(Box::new(put)))
            }
            other => other,
        }
    }
}

//! The stored form of events, and of the queue in which they wait.

use core::net::IpAddr;

use protocol_base::WallTime;
use serde::{Deserialize, Serialize};

use super::WebhookName;
use crate::metadata::name::{BucketName, ObjectKey, UserName};
use crate::metadata::s3::VersionId;

/// What happened to an object. Variants are only appended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum EventKind {
    Put,
    Copy,
    CompleteMultipart,
    Delete,
    DeleteMarker,
    Expire,
    ExpireWithMarker,
    PutTags,
    DeleteTags,
    PutAcl,
    /// A form upload, from feature level 5.
    Post,
}

impl EventKind {
    pub(super) const ALL: [Self; 11] = [
        Self::Put,
        Self::Copy,
        Self::CompleteMultipart,
        Self::Delete,
        Self::DeleteMarker,
        Self::Expire,
        Self::ExpireWithMarker,
        Self::PutTags,
        Self::DeleteTags,
        Self::PutAcl,
        Self::Post,
    ];

    /// Returns its name in S3, without `s3:`.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Put => "ObjectCreated:Put",
            Self::Post => "ObjectCreated:Post",
            Self::Copy => "ObjectCreated:Copy",
            Self::CompleteMultipart => "ObjectCreated:CompleteMultipartUpload",
            Self::Delete => "ObjectRemoved:Delete",
            Self::DeleteMarker => "ObjectRemoved:DeleteMarkerCreated",
            Self::Expire => "LifecycleExpiration:Delete",
            Self::ExpireWithMarker => "LifecycleExpiration:DeleteMarkerCreated",
            Self::PutTags => "ObjectTagging:Put",
            Self::DeleteTags => "ObjectTagging:Delete",
            Self::PutAcl => "ObjectAcl:Put",
        }
    }

    pub(in crate::metadata) const fn is_removal(self) -> bool {
        matches!(self, Self::Delete | Self::DeleteMarker | Self::Expire | Self::ExpireWithMarker)
    }
}

/// One change, as it waits for one webhook. It does not keep the object's content alive.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Event {
    pub kind: EventKind,
    /// The log index of the change.
    pub index: u64,
    pub at: WallTime,
    /// `None` if the cluster made the change by itself.
    pub user: Option<UserName>,
    pub source: Option<IpAddr>,
    pub bucket: BucketName,
    pub bucket_owner: UserName,
    pub key: ObjectKey,
    pub version: Option<VersionId>,
    /// The size and the ETag. A removal has neither.
    pub content: Option<(u64, String)>,
    /// The ID of the rule that selected it.
    pub rule: String,
    /// How many events were dropped between the previous one and this one.
    pub dropped_before: u64,
}

/// The queue of one webhook. Its events have the positions `first..next`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Outbox {
    pub name: WebhookName,
    /// The log index that created the webhook. A later one of the same name has another id.
    pub id: u64,
    /// A copy of the webhook's `max_backlog`, so that a write reads only this small row.
    pub max_backlog: u64,
    pub first: u64,
    pub next: u64,
    /// How many rules name the webhook.
    pub rules: u64,
    /// Events dropped since an administrator last reset the count.
    pub dropped: u64,
    /// Events dropped since the last one that was queued.
    pub gap: u64,
    /// Why the last request failed, until one succeeds.
    pub error: Option<String>,
}

impl Outbox {
    /// Returns how many events wait.
    #[must_use]
    pub const fn backlog(&self) -> u64 {
        self.next.saturating_sub(self.first)
    }
}

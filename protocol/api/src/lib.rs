//! Request and response types of the HTTP API.
//!
//! Fields are never renamed or removed, because clients of other versions read them. A new
//! field needs a default, and a request omits it while it has that value, so that older peers accept
//! the request.
//! `#[schema(as = ..)]` keeps the name that a type has in `/openapi.json`.

mod access;
mod accounts;
mod activity;
pub mod alerts;
mod attendance;
mod block_lookup;
mod bucket;
mod capacity;
mod catalog;
mod changes;
mod class;
mod class_status;
mod cluster;
mod cluster_options;
mod contents;
mod copies;
pub mod dav;
mod digest;
mod disk;
pub mod doctor;
pub mod documents;
mod encryption;
mod endpoints;
mod file_attributes;
mod file_grant;
mod follow;
mod freeze;
mod friend;
mod fsck;
pub mod gateway;
mod handover;
mod health;
mod holders;
mod listeners;
mod local_admin;
mod lock;
mod moves;
mod object;
pub mod oidc;
mod operation;
mod peer_details;
mod permissions;
mod photos;
mod queue;
mod quota;
mod range;
pub mod s3;
mod s3_key;
mod safety;
mod search;
mod settings;
mod share;
mod status;
mod trash;
mod upload_parts;
mod webhook;

use core::time::Duration;

use protocol_base::error::{Fault, Kind};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

pub use access::{
    Dependents, NewToken, NewUser, Secret, Session, SetDisplayName, SetUser, Token, Tokens, User,
    UserKey, UserState, Users,
};
pub use accounts::{
    AcceptInvitation, Account, BrowserSession, BrowserSessions, CheckInvitation, GROUP_PREFIX,
    Group, Groups, Invitation, InvitationLink, Login, NewGroup, NewInvitation, SecretText,
    SetPassword, SignIn,
};
pub use activity::{ActivityList, ActivityRow, UndoPlan, UndoRequest, UndoStep};
pub use attendance::{Attendance, MemberAttendance};
pub use block_lookup::{BlockLookup, HeldBlocks};
pub use bucket::{
    Bucket, BucketUpdate, Buckets, CREATED_BUCKET_HEADER, CreatedBucket, DefaultRetentionInfo,
    LifecycleRuleInfo, NOT_HOME_HEADER, whole_home_refusal,
};
pub use capacity::{Capacity, CapacityState, CodedCapacity, LastSpace};
pub use catalog::{Clusters, Imported, KnownCluster, OwnCatalog, RemoteListing};
pub use changes::{ChangeList, FeedReset, ObjectChange};
pub use class::{ClassList, ClassPreview, Conversion};
pub use class_status::{ClassFacts, ClassStatus, CodedClass};
pub use cluster::{Cluster, CreateInvite, Invite, Invited, Invites, Peer, SetPeer};
pub use cluster_options::{ClusterOptions, SetClusterOptions};
pub use contents::{
    ContentCoverage, ENCODING_HEADER, Indexing, RetriedPage, Snippet, SnippetMark,
    TRUNCATED_HEADER, TextInfo, UnreadableFile, UnreadablePage,
};
pub use copies::{CopyCount, CopyReport, UploadMargin};
pub use digest::{DigestAlgorithm, DigestError, parse_digests};
pub use disk::{DiskErrors, DiskState, DiskStatus, Weakness};
pub use encryption::{ClusterEncryption, MemberEncryption, SetEncryption};
pub use endpoints::{
    CertificateStatus, Endpoints, LocalNames, PeerEndpoint, RootCertificate,
    certificate_fingerprint,
};
pub use file_attributes::FileAttributes;
pub use file_grant::{
    CreateFileGrant, FileGrantInfo, FileGrantList, HOME_FOLDER, Home, People, SHARED_FOLDER,
    SharedBucket, SharedItem, SharedList,
};
pub use follow::{
    AddFollow, FollowDiagnosis, FollowInfo, FollowList, FollowState, SetFollow, StalledFollower,
};
pub use freeze::{FreezeRequest, Frozen};
pub use friend::{
    AddFriend, AddedFriend, Audience, Connectivity, Exposure, FriendInfo, FriendList, FriendTicket,
    InviteFriend, LinkRecord, NameLookup, Reach, RenameFriend,
};
pub use fsck::{FsckContent, FsckPage, FsckProblem, FsckState, RepairReport};
pub use handover::{GivenShare, GivenShares, Handover, HandoverRequest};
pub use health::{Health, HealthState, clock_error, quorum_error};
pub use holders::{FileHolder, FileHolders};
pub use listeners::{Listener, Listeners};
pub use local_admin::{ADMIN_SOCKET, AdminTokenFile};
pub use lock::{Lock, LockAnswer, LockOp, LockRequest, LockState, Locks};
pub use moves::{MOVES_MAX, MoveBatch, MoveResult, MoveResults, ObjectMove, Whereabouts};
pub use object::{
    ContentInfo, Deleted, Listing, Object, ObjectOp, ObjectRequest, ObjectSchema, ObjectStatus,
    RetentionInfo, SetContent, Source, UnreadableList, UploadBegun, Versions,
};
pub use operation::{
    FolderName, FolderOperation, MergeRule, OperationFile, OperationList, OperationRequest,
    OperationState, RefusedFile,
};
pub use peer_details::{NewerNames, PeerDetails, PeerReport, STARVED_LAG_MS};
pub use permissions::{
    AuditLog, AuditRecord, BUCKET_HEADER, Grant, GrantAccess, Grants, MOUNT_HEADER, OBJECT_HEADER,
    SetGrant, VERSION_HEADER,
};
pub use photos::{Photo, PhotoList, PhotoMonth, PhotoMonths};
pub use protocol_blocks::repair::{RepairStatus, ScrubProgress};
pub use queue::{DeadLetter, Moved, Queue};
pub use quota::{QuotaReport, SetQuota, Space};
pub use range::{Part, RangeHeader};
pub use s3_key::{S3_REGION, S3KeySecret};
pub use safety::{COPIES_HEADER, Safety, SafetyFacts, ZONES_HEADER};
pub use search::{Hit, Holder, Mark, Marked, Match, SearchPage, SearchState, Searched};
pub use settings::{ClusterSettings, MemberVersion, STALE_HEADER, SetClusterSettings, SetGc};
pub use share::{
    CreateShare, DropLimits, DropUsage, MovedFolder, RenamedFolder, ReplacedItem, RestoredPrefix,
    ShareInfo, ShareList, ShareNotices, WriterReach, ZipSummary,
};
pub use status::{Link, PeerStats, PeerStatus, Status};
pub use trash::{
    RestoreCheck, RestoreForecast, RestorePlan, RestoreStep, StepForecast, TrashEntry, TrashList,
    TrashRequest,
};
pub use upload_parts::{JoinParts, UploadedPart};
pub use webhook::{NewWebhook, SavedWebhook, SetWebhook, WebhookInfo, WebhookList, WebhookStatus};

/// An error, as a problem document (RFC 9457).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Problem {
    /// URI that identifies the kind of error.
    #[serde(rename = "type")]
    pub type_uri: String,
    /// Human-readable kind of error.
    pub title: String,
    /// HTTP status code.
    pub status: u16,
    /// What failed and why.
    pub detail: String,
    /// Machine-readable kind of error, such as `not_found`.
    pub kind: String,
    /// Suggested delay before a retry, in milliseconds.
    pub retry_after_ms: Option<u64>,
}

impl From<&Fault> for Problem {
    fn from(fault: &Fault) -> Self {
        let millis = |after: Duration| u64::try_from(after.as_millis()).unwrap_or(u64::MAX);
        Self {
            type_uri: format!("urn:shoal:problem:{}", fault.kind.name()),
            title: fault.kind.name().replace('_', " "),
            status: fault.kind.http_status(),
            detail: fault.detail.clone(),
            kind: fault.kind.name().to_owned(),
            retry_after_ms: fault.retry_after.map(millis),
        }
    }
}

impl From<Problem> for Fault {
    fn from(problem: Problem) -> Self {
        Self {
            // A newer peer may send an error kind that this build does not know.
            kind: Kind::from_name(&problem.kind).unwrap_or(Kind::Internal),
            detail: problem.detail,
            retry_after: problem.retry_after_ms.map(Duration::from_millis),
        }
    }
}

/// Stored content. Response to `POST content`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Stored {
    /// Root CID.
    pub cid: String,
    /// Content size in bytes.
    pub size: u64,
    /// Total size of its blocks in bytes, including duplicates.
    pub dag_bytes: u64,
    /// Number of blocks, including duplicates.
    pub blocks: u64,
}

#[cfg(test)]
mod tests {
    use core::time::Duration;

    use protocol_base::error::{Fault, Kind};

    use super::Problem;

    #[test]
    fn a_fault_survives_as_a_problem_document() {
        for kind in Kind::ALL {
            let fault = Fault {
                kind,
                detail: "what, on what, why".to_owned(),
                retry_after: Some(Duration::from_millis(1500)),
            };
            let json = serde_json::to_string(&Problem::from(&fault)).unwrap();
            let problem: Problem = serde_json::from_str(&json).unwrap();
            assert_eq!(Fault::from(problem), fault);
        }
    }
}

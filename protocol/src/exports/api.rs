//! The public items of `protocol-api`. A hidden alias is the earlier name of a renamed item.

/// Request and response types of the HTTP API. A daemon's `/openapi.json` describes every field.
pub mod api {
    #[doc(hidden)]
    pub use protocol_api::RangeHeader as Asked;
    pub use protocol_api::{
        AcceptInvitation, AuditLog, AuditRecord, BlockLookup, Capacity, CapacityState,
        CheckInvitation, ClassFacts, ClassList, ClassPreview, ClassStatus, Cluster,
        ClusterEncryption, ClusterSettings, Clusters, CodedCapacity, CodedClass, ContentInfo,
        Conversion, CreateInvite, DeadLetter, DefaultRetentionInfo, Deleted, DigestAlgorithm,
        DigestError, DiskState, DiskStatus, DropLimits, DropUsage, FeedReset, FileAttributes,
        FsckPage, FsckProblem, FsckState, GROUP_PREFIX, GrantAccess, Health, HealthState,
        HeldBlocks, Imported, InvalidAttribute, Invitation, InvitationLink, Invite, Invited,
        Invites, JoinParts, KnownCluster, LifecycleRuleInfo, Link, Listener, Listeners, Lock,
        LockAnswer, LockOp, LockRequest, LockState, Locks, Login, Mark, Marked, MemberEncryption,
        MemberVersion, Moved, NewGroup, NewInvitation, NewToken, NewUser, NewWebhook,
        OBJECT_HEADER, ObjectOp, ObjectRequest, ObjectStatus, OwnCatalog, Part, Peer, PeerStats,
        PeerStatus, Problem, Queue, QuotaReport, RangeHeader, RepairReport, RepairStatus,
        RestorePlan, RestoreStep, RetentionInfo, S3_REGION, S3KeySecret, STALE_HEADER,
        SavedWebhook, ScrubProgress, SearchState, Searched, SecretText, SetClusterSettings,
        SetContent, SetEncryption, SetGc, SetGrant, SetPassword, SetQuota, SetUser, SetWebhook,
        SignIn, Source, Stored, TrashEntry, TrashList, TrashRequest, UploadBegun, UploadedPart,
        VERSION_HEADER, WebhookInfo, WebhookList, WebhookStatus, ZipSummary, clock_error,
        parse_digests, quorum_error,
    };

    pub use crate::released::accounts::{
        Account, AccountList, BrowserSession, BrowserSessions, CreateSession, CreateToken,
        CreateUser, Grant, GrantDetails, Grants, Group, GroupDetails, Groups, Secret,
        SecretDetails, Session, SessionDetails, Token, TokenDetails, TokenList, Tokens, User,
        UserDetails, UserList, Users,
    };
    pub use crate::released::buckets::{
        Bucket, BucketDetails, BucketInfo, BucketInfoList, BucketList, BucketRequest, Buckets,
        SetBucket,
    };
    pub use crate::released::objects::{
        ChangeList, Found, Hit, Listing, Object, ObjectChange, ObjectDetails, ObjectInfo,
        ObjectInfoList, ObjectList, VersionInfoList, Versions,
    };
    pub use crate::released::shares::{CreateShare, ShareInfo, ShareList};
    pub use crate::released::status::{SetPeer, Status, StatusReport};

    /// Parsers for WebDAV (RFC 4918), and the forms in which its properties and locks are stored.
    pub mod dav {
        pub use protocol_api::dav::{
            BODY_BYTES_MAX, DavPath, Holder, IfHeader, LockRequest, Properties, PropertyName,
            PropertyQuery, PropertyUpdate, ResourceState, escape, is_lock_name, lock_name,
            lock_seconds,
        };
    }

    /// A bucket's settings as documents, in the JSON shapes of the AWS CLI.
    pub mod documents {
        pub use protocol_api::documents::{
            AbortUploads, AllConditions, CorsDocument, CorsRuleDocument, DefaultRetentionDocument,
            ExpireCurrent, ExpireNoncurrent, KeyFilter, KeyFilterRule, LifecycleDocument,
            LifecycleFilter, LifecycleRuleDocument, NotificationDocument, NotificationFilter,
            NotificationRuleDocument, ObjectLockDocument, ObjectLockRule, PolicySummary,
            PublicAccessBlockDocument, RedirectAll, RedirectCondition, RedirectTarget,
            RoutingRuleDocument, TagCondition, VersioningDocument, WebsiteDocument, WebsiteError,
            WebsiteIndex, parse,
        };
    }

    /// Content negotiation for the IPFS gateway: the `Accept` header and the query parameters of
    /// <https://specs.ipfs.tech/http-gateways/trustless-gateway/>.
    pub mod gateway {
        pub use protocol_api::gateway::{
            CAR_TYPE, DagScope, EntityBytes, Format, NegotiationError, RAW_TYPE,
        };
    }

    /// Parses and authenticates S3 requests.
    pub mod s3 {
        pub use protocol_api::s3::{
            BodyDecoder, ChunkSigner, Domains, Form, FormReader, Head, Policy, Rejection,
            Signature, Trailers, encode_path, encode_query, expand_references, parse_date,
            parse_query,
        };

        /// Encryption with a key that the client supplies (SSE-C).
        pub mod customer_key {
            pub use protocol_api::s3::customer_key::{
                CustomerKey, Nonce, ObjectKey, SealedManifest,
            };
        }
    }
}

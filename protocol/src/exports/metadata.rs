//! The public items of `protocol-metadata`. A hidden alias is the earlier name of a renamed item.

/// The file format of metadata backups, as a streaming encoder and decoder.
pub mod backup {
    pub use protocol_metadata::backup::{
        BackupDecoder, BackupEncoder, BackupError, BackupHeader, MAGIC, Rows,
    };
}

/// The replicated state machine: objects, versions, users, members, tickets, topology, locks and
/// leases.
pub mod metadata {
    #[doc(hidden)]
    pub use protocol_metadata::metadata::RequestParams as Asked;
    pub use protocol_metadata::metadata::{
        Access, AccessOp, Actor, ApplyError, AuditEntry, Bounded, Bucket, BucketClass, BucketName,
        BucketSetting, Catalog, Change, ClassOp, ClockReading, ClusterClock, Command, Content,
        ContentType, ControlOp, CreateS3Key, DIRECTORY_TYPE, DisplayName, Draft, Due, DueEntry,
        Effect, FeatureLevel, Grant, Label, Lease, LeaseId, ListQuery, Listing, Lock, LockHolder,
        LockName, LockWaiter, Match, Member, MemberState, Misfit, NameError, NamedObject, Need,
        NoTag, ObjectKey, ObjectName, ObjectVersion, Op, Outcome, PasswordHash, PendingVersion,
        Pin, Precondition, Principal, Published, Quota, QuotaOp, Recovery, Reference, Refusal,
        RequestId, RequestParams, Role, S3AccessKey, S3Credentials, S3SecretKey, Session,
        SettingOp, SettingRefusal, Settings, Source, SourceError, StampedCommand, Tag, Tags,
        Ticket, TicketState, Token, Totals, UnsupportedLevel, Upload, UploadForm, UploadState,
        Usage, User, UserName, UserQuota, Written, apply, apply_stamped, check, decode_answer,
        desired_topology, encode_answer, may_write, recall, recovery_index, session_of, upload_in,
    };

    /// Passwords, invitations, browser sessions and groups.
    pub mod accounts {
        pub use protocol_metadata::metadata::accounts::{
            AccountRefusal, Group, GroupGrant, GroupName, GroupOp, Invitation, LoginOp,
            LoginSession, Password, PasswordHash,
        };

        /// Queries for passwords, invitations, sessions and groups.
        pub mod query {
            pub use protocol_metadata::metadata::accounts::query::{
                grants_of, grants_on, group, groups, groups_of, invitation, invitation_of, members,
                password, session, session_with_secret, sessions, signed_out,
            };
        }
    }

    /// The change feed: which keys recent commands changed, and cursors into that history.
    pub mod feed {
        pub use protocol_metadata::metadata::feed::{
            Cursor, InvalidCursor, Page, Position, Record, Reset, Ring, Scope, apply_recording,
        };
    }

    /// Bucket notifications: webhooks, the rules that select events for them, and their outboxes.
    pub mod notification {
        pub use protocol_metadata::metadata::notification::{
            BACKLOG_DEFAULT, BACKLOG_MAX, BATCH_MAX, ERROR_BYTES_MAX, Event, EventKind,
            NotificationOp, NotificationRefusal, Outbox, Rule, SignedRequest, WEBHOOKS_MAX,
            Webhook, WebhookChange, WebhookName, WebhookSecret, retry_delay,
        };

        /// Reads of the notification table.
        pub mod query {
            pub use protocol_metadata::metadata::notification::query::{
                Status, discarded, events, outbox, outboxes, rules, statuses, webhook,
            };
        }
    }

    /// Bucket policies and the other settings that decide who may use a bucket.
    pub mod policy {
        pub use protocol_metadata::metadata::policy::{
            AccessSettings, Acl, Action, Header, InvalidNetwork, Network, NewVersion, Operation,
            Ownership, Policy, PolicyError, PublicAccessBlock, RequestContext, Rights,
            access_settings, document, parse,
        };
    }

    /// Read-only queries on the metadata.
    pub mod query {
        pub use protocol_metadata::metadata::query::{
            ContentCursor, ContentName, ContentPage, InvalidCursor, ListQuery, Listing,
            NamedContent, NamedObject, OpenUploads, S3Key, UploadState, audit_log, bucket,
            bucket_class, buckets, catalog, catalog_key, check_class, check_size, class_scans,
            cluster_clock, codings, committed_upload, committed_uploads, contents,
            conversion_targets, due, encrypts, gc_paused, grants_of, grants_on, is_bucket_public,
            is_class_scanning, is_counting_usage, is_listed, is_object_public, is_public,
            is_removed, is_scanning, is_upload_of, is_valid, layout, leases, level, list, lock,
            lock_waiters, locks, member, member_of, members, object, open_uploads, owned,
            pending_totals, pending_versions, pin, pins, pins_of, public_roots, published,
            recovery, requires_encryption, roots_of, s3_access_key, s3_key, scan_budget,
            scanning_buckets, settings, ticket, tickets, timeouts, token_expiry, tokens,
            topologies, topology, totals, upload_form, upload_roots, upload_state, uploads_of,
            user, user_of_token, user_quota, user_usage, users, version, versions,
        };
    }

    /// The replicated data model of the S3 API.
    pub mod s3 {
        pub use protocol_api::s3::Form;
        pub use protocol_metadata::metadata::s3::{
            Algorithm, Assembly, Attributes, BucketChange, BucketConfig, Checksum, ChecksumType,
            Condition, CorsRule, DefaultRetention, EtagMatch, Expiration, Expiry, LifecycleRule,
            LifecycleScan, ListedPart, Manifest, Multipart, NativePut, NewObject, Origin, Page,
            PageQuery, Part, PartSummary, Period, PutObject, ReadCondition, ReadVerdict, Retention,
            RetentionMode, RoutingRule, RuleFilter, S3Op, S3Outcome, S3Refusal, SchemaError,
            Scheme, UserMetadata, Version, VersionChange, VersionId, VersionInfo, Versioning,
            Website, XmlError, check_schema, check_xml, hex, is_public_read, is_xml_char,
            select_parts, version_acl,
        };

        /// Reads of the S3 side tables.
        pub mod query {
            pub use protocol_metadata::metadata::s3::query::{
                attributes, bucket_tags, completed, config, cors, current, encryption, find,
                lifecycle, lifecycle_revisions, parts, upload, uploads, versions, website,
                with_attributes,
            };
        }
    }

    /// Share links: secret URLs for a file, a folder or a drop box.
    pub mod share {
        pub use protocol_metadata::metadata::share::{
            Inactive, NewShare, Scope, Share, ShareOp, ShareRefusal, ShareSecret, Volume,
        };

        /// Reads of the link table.
        pub mod query {
            pub use protocol_metadata::metadata::share::query::{
                Index, by_secret, due, share, shares,
            };
        }
    }

    /// Deleted objects, and the record of changes from which an object returns to an earlier time.
    pub mod trash {
        pub use protocol_metadata::metadata::trash::{
            Deleted, Page, RevertAction, RevertStep, Scope, TrashOp, TrashRefusal,
            check_revertible, has_expired_history, list, own_period, period, plan,
        };
    }

    /// Chooses which members are Raft voters, one change at a time.
    pub mod voters {
        pub use protocol_metadata::metadata::voters::{
            Change, VoterView, is_confirmed, may_leave, next_change, voter_count,
        };
    }
}

/// The stored and transmitted forms of Raft's state, and the policies that Shoal adds to Raft.
pub mod raft {
    pub use protocol_metadata::raft::{
        ANY_RAFT_ID, Appended, Ballot, BatchSize, Configuration, Content, EARLIER_MARKS_MAX,
        Identity, LogId, Mark, MarkerCheck, Marks, NoQuorum, Progress, QuorumContact, RaftEnvelope,
        RaftRequest, RaftResponse, Record, StoredConfiguration, VoteRequest, Voted, check_markers,
        decode, encode, has_marker_quorum, is_snapshot_overdue, open, quorum_silence, seal,
        should_pause_sending,
    };
    #[doc(hidden)]
    pub use protocol_metadata::raft::{
        ANY_RAFT_ID as ANYBODY, LogId as Place, MarkerCheck as Standing, NoQuorum as OutOfTouch,
        QuorumContact as Touch, RaftEnvelope as Letter, RaftRequest as Ask, RaftResponse as Answer,
        StoredConfiguration as Configured, VoteRequest as Candidacy, check_markers as judge,
        has_marker_quorum as is_enough, should_pause_sending as keeps_quiet,
    };
}

//! The replicated state machine: objects, versions, users, members, tickets, topology, locks and
//! leases.
//!
//! The state is an ordered byte map ([`Source`]). [`apply`] executes one Raft command on a
//! [`Draft`] over it. Every peer applies the same commands in the same order and so reaches the
//! same state. Time and randomness arrive in the log entry. A command makes a bounded number of
//! reads and writes whatever the size of the state, and queries are paginated.
//!
//! The "Metadata" section of `docs/internals/protocol.md` describes the tables and commands, and why they are
//! safe.

mod access;
pub mod accounts;
mod actor;
pub mod address;
pub mod alerts;
mod apply;
pub mod attendance;
mod audit;
mod class;
mod clock;
mod command;
mod command_rules;
mod control;
mod desired;
mod effect;
pub(crate) mod feature;
pub mod feed;
pub mod files;
pub mod folders;
pub mod follows;
pub mod friends;
mod gc_backlog;
pub mod home;
pub mod https;
mod keys;
mod lease;
pub mod lineage;
mod log_entry;
pub mod meter;
mod name;
pub mod notification;
mod outcome;
pub mod path_grant;
pub mod policy;
mod precondition;
mod principal;
mod public_bucket;
pub mod query;
mod quota;
mod reference;
mod refusal;
pub mod rehearsal;
mod request;
pub mod rescue;
pub mod s3;
mod s3_key;
mod setting;
pub mod share;
mod source;
mod table;
pub mod thinning;
pub mod trash;
mod value;
pub mod voters;

#[cfg(test)]
mod backup_test;
#[cfg(test)]
mod cluster_test;
#[cfg(test)]
mod control_test;
#[cfg(test)]
mod desired_test;
#[cfg(test)]
mod format_test;
#[cfg(test)]
mod lineage_test;
#[cfg(test)]
mod list_test;
#[cfg(test)]
mod lock_test;
#[cfg(test)]
mod model_test;
#[cfg(test)]
mod object_test;
#[cfg(test)]
mod public_test;
#[cfg(test)]
mod random_test;
#[cfg(test)]
mod request_test;
#[cfg(test)]
mod testing;
#[cfg(test)]
mod voters_test;

pub use access::{Access, AccessOp, Grant};
pub use accounts::PasswordHash;
pub use actor::Actor;
pub use apply::{apply, apply_stamped, check, check_room, may_write, recall};
pub use audit::AuditEntry;
pub use class::{BucketClass, ClassOp, PendingVersion, UploadForm};
pub use clock::{ClockReading, ClusterClock};
pub use command::{Command, Op, RequestId};
pub use control::{ControlOp, Recovery, recovery_index};
pub use desired::desired_topology;
pub use effect::Effect;
pub use gc_backlog::GcBacklog;
pub use lease::LeaseId;
pub use log_entry::StampedCommand;
pub use name::{
    BucketName, ContentType, DisplayName, Label, LockName, NameError, ObjectKey, ObjectName, Tags,
    UserName,
};
pub use outcome::{Outcome, Written, decode_answer, encode_answer};
pub use precondition::{Match, NoTag, Precondition, Tag};
pub use principal::Principal;
pub use protocol_base::level::{FeatureLevel, UnsupportedLevel};
pub use public_bucket::{PUBLIC_FOLDER_DEPTH_MAX, PUBLIC_FOLDERS_MAX};
pub use query::{ListQuery, Listing, NamedObject, UploadState};
pub use quota::{QuotaOp, Usage, UserQuota};
pub use reference::{DIRECTORY_TYPE, Misfit, Reference};
pub use refusal::{Bounded, Need, Quota, Refusal};
pub use request::RequestParams;
pub use s3_key::{CreateS3Key, S3AccessKey, S3Credentials, S3SecretKey};
pub use setting::{BucketSetting, SettingOp, SettingRefusal};
pub use source::{ApplyError, Draft, Source, SourceError};
pub use table::{session_of, upload_in};
pub use value::{
    Bucket, Catalog, Change, Content, Due, DueEntry, Lease, Lock, LockHolder, LockWaiter, Member,
    MemberState, ObjectVersion, Pin, Published, Role, Session, Settings, Ticket, TicketState,
    Token, Totals, Upload, User,
};

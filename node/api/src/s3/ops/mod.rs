//! The S3 operation handlers. Each translates one operation into metadata queries and commands.

pub(super) mod acl;
pub(super) mod bucket;
pub(super) mod complete;
pub(super) mod copy;
pub(super) mod cors;
pub(super) mod delete;
mod expiry;
pub(super) mod lifecycle;
pub(super) mod list;
pub(super) mod lock;
pub(super) mod multipart;
pub(super) mod notification;
pub(super) mod policy;
pub(super) mod read;
pub(super) mod settings;
pub(super) mod tagging;
pub(super) mod unconfigured;
pub(super) mod write;

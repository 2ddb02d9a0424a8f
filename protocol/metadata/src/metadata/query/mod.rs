//! Read-only queries on the metadata. They check no permissions; [`super::Principal`] does.
//!
//! Each function reads one consistent [`super::Source`]. Pages are sorted: pass the key of a page's
//! last row as `after` to get the next. `limit` is capped at [`LIST_ROWS_MAX`].

mod access;
mod blocks;
mod class;
mod cluster;
mod content;
mod control;
mod history_count;
mod indexed_buckets;
mod list;
mod lock;
mod object;
mod public_bucket;
mod quota;
mod s3_key;
mod upload;
mod user;

use protocol_base::limits::LIST_ROWS_MAX;

use super::name::ObjectName;
use super::value::ObjectVersion;

pub use super::clock::{cluster_clock, saved_at};
pub use access::{audit_log, grants_of, grants_on, token_expiry};
pub use blocks::{roots_of, upload_roots};
pub use class::{
    bucket_class, check_class, class_scans, codings, conversion_targets, is_class_scanning, layout,
    pending_totals, pending_versions, upload_form,
};
pub use cluster::{
    catalog, catalog_key, due, is_removed, member, member_of, members, settings, ticket, tickets,
    topologies, topology, totals,
};
pub use content::{
    ContentCursor, ContentName, ContentPage, InvalidCursor, NamedContent, OpenUploads,
    committed_upload, committed_uploads, contents, open_uploads,
};
pub use control::{
    allows_degraded_writes, cluster_url, encrypts, gc_paused, holds_deliveries, level,
    lists_people, recovery, requires_encryption, single_copies, timeouts, waits_for_zones,
};
pub use history_count::{HistoryBytes, HistoryCount};
pub use indexed_buckets::{content_buckets, indexes_contents};
pub use list::{ListQuery, Listing, list};
pub use lock::{leases, lock, lock_waiters, locks, uploads_of};
pub use object::{
    bucket, buckets, is_public, object, owned, pin, pins, pins_of, public_roots, published,
    version, versions,
};
pub use public_bucket::{
    catalog_changes, changes_audience, is_bucket_public, is_catalog_row, is_in_publication,
    is_lasting, is_listed, is_object_public, is_scanning, is_version_listed, public_folder_of,
    public_folders, publishes_anything, scan_budget, scanning_buckets,
};
pub use quota::{check_size, is_counting_usage, user_history, user_quota, user_usage};
pub use s3_key::{S3Key, s3_access_key, s3_key};
pub use upload::{UploadState, guard_collection, is_upload_of, upload_state};
pub use user::{
    is_valid, token, tokens, user, user_ignoring_case, user_names, user_of_token, users,
};

pub(super) use access::{account, grant, has_pin, pins_by};
pub(super) use class::all_members;
pub(super) use lock::locks_under;
pub(super) use object::{Verdict, owned_in};
pub(super) use public_bucket::{
    has_public_folders, publication_key, publishes_later_files, publishing_buckets,
};
pub(super) use upload::{Liveness, is_orphaned, liveness};

/// An object's name and current version.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NamedObject {
    /// Its name.
    pub name: ObjectName,
    /// Its current version.
    pub object: ObjectVersion,
}

fn page(limit: usize) -> usize {
    limit.min(LIST_ROWS_MAX)
}

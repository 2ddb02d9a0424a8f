//! The object data path: uploads, downloads, range edits and locks.
//!
//! These modules drive the state machines in `protocol_blocks::transfer`, which make the decisions.
//! Request and response formats belong to the API front ends.

pub(crate) mod coded;
mod context;
mod degraded;
mod download;
mod edit;
pub mod folders;
mod forward_buffer;
mod freeze;
mod idempotency;
mod join;
mod late;
mod locks;
pub mod loss;
mod metrics;
mod multipart;
mod path;
pub(crate) mod presence;
mod propose;
mod provenance;
mod quota;
mod reclaimable;
mod redundancy;
mod release;
pub(crate) mod replica;
mod root;
// Public for the simulator.
pub mod s3;
mod staged;
mod thumbnails;
mod upload;
mod write;

pub use context::ObjectContext;
pub use download::{Download, block, download};
pub use edit::{EditAt, edit_object, edit_with_metadata};
pub use locks::{Acquire, LockWaits, acquire as acquire_lock, lock_name};
pub use metrics::ObjectMetrics;
pub use multipart::{begin_upload, end_upload, put_block, refer, upload_part};
pub(crate) use multipart::{begin_upload_with_ttl, while_renewed};
pub use provenance::Base;
pub use root::Root;
pub use upload::{UploadOptions, Uploaded};
pub use write::{Body, Change, Description, pin_body, pin_content, put_body, put_object};

pub(crate) use context::TransferState;
pub(crate) use degraded::offline_storage_peer;
pub use download::block_of;
pub use freeze::{Frozen, freeze};
pub use join::join_parts;
pub use late::WriteTerms;
pub use late::put_object_late;
pub use multipart::{put_block_for, upload_part_for};
pub(crate) use path::PathReader;
pub use path::block_at_path;
pub use propose::dry_run;
pub use propose::new_request;
pub use propose::propose;
pub(crate) use provenance::{blocks_of, referenced};
pub use provenance::{held_blocks, uploaded_block};
pub use quota::within_quota;
pub(crate) use redundancy::follow_zone_setting;
pub(crate) use thumbnails::sweep_thumbnails;
pub use thumbnails::{ImageDecoder, ThumbnailSize, thumbnail};
pub(crate) use upload::{ClaimOutcome, ReplicaWrite, source_in_zone};

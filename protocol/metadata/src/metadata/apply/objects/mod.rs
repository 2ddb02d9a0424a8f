//! Applies the commands on buckets, objects and uploads, and keeps their history, classes, quotas and
//! events consistent.

mod bucket;
mod class;
mod due;
pub(super) mod events;
mod folder_rename;
mod folders;
mod history;
mod notification;
pub(super) mod object;
mod pin;
mod quota;
mod rename;
pub(super) mod room;
mod s3;
pub(super) mod save;
pub(super) mod thinning;
mod trash;
pub(super) mod upload;
mod write;

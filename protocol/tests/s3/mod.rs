//! The S3 data model in the metadata state machine.

mod golden;
mod lifecycle;
mod lock;
mod metadata;
mod multipart;
mod store;
mod versions;

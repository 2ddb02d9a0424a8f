//! Tests of the S3 data model in the metadata state machine.

mod clock;
mod golden;
mod lifecycle;
mod lock;
mod metadata;
mod moves;
mod multipart;
mod request;
pub(crate) mod store;
mod versions;

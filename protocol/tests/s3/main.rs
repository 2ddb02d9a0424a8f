//! The S3 data model in the metadata state machine.
#![cfg(test)]

#[expect(dead_code, reason = "the access tests use the other helpers")]
#[path = "../access/cluster.rs"]
mod cluster;
mod golden;
mod lifecycle;
mod lock;
mod metadata;
mod multipart;
mod store;
mod versions;

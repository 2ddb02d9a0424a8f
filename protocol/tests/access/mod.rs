//! Tests of restricted users, grants, token expiry and the audit log in the metadata state machine.

mod audit;
mod golden;
mod grants;
mod public_buckets;
mod s3_keys;
mod tokens;
mod users;

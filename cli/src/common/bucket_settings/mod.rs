//! Reads and edits a bucket's S3 settings.

pub(crate) mod edits;
pub(crate) mod setting;

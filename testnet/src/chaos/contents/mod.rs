//! Scenarios for search inside documents.

pub(crate) mod api;
pub(super) mod local;
pub(super) mod remote;

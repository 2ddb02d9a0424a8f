//! Lists the public modules, with one file for each internal crate.

pub(crate) mod api;
pub(crate) mod base;
pub(crate) mod blocks;
pub(crate) mod federation;
pub(crate) mod metadata;

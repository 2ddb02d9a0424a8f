//! Lists the public modules, with one file for each internal crate.
#![expect(clippy::module_inception, reason = "a crate can have the name of its main module")]

pub(crate) mod api;
pub(crate) mod base;
pub(crate) mod blocks;
pub(crate) mod federation;
pub(crate) mod metadata;

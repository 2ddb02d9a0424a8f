//! Lists the public modules, with one file for each internal crate.
#![expect(clippy::module_inception, reason = "a crate can have the name of its main module")]

pub(crate) mod api;
pub(crate) mod drivers;
pub(crate) mod peer;
pub(crate) mod runtime;
pub(crate) mod services;

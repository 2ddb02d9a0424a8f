//! Lists the public modules, with one file for each internal crate.

pub(crate) mod api;
pub(crate) mod drivers;
pub(crate) mod peer;
pub(crate) mod runtime;
pub(crate) mod services;

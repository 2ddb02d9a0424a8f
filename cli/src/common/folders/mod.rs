//! The saved list of the folders that sync in the background.

pub(crate) mod files;
pub(crate) mod registry;

//! Streams files and directory trees to and from the cluster, and verifies them.

pub(crate) mod fetch;
pub(crate) mod part;
pub(crate) mod send;
pub(crate) mod source;
pub(crate) mod tree;
pub(crate) mod tree_download;

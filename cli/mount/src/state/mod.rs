//! What a mount knows, and how that changes. Nothing here performs I/O or reads a clock.
//!
//! A *path* is relative to the mounted folder. That of a folder ends in a slash, except the root's, which is empty.

mod draft;
mod listing;
mod nodes;
mod seen;
mod stream;
mod symlink;

use std::collections::BTreeSet;

pub(crate) use draft::{BaseName, Draft, Source, Unsent};
pub(crate) use listing::{Listing, NAME_BYTES_MAX};
pub(crate) use nodes::{Ino, Node, Nodes};
use protocol_base::Cid;
pub(crate) use seen::{Program, Seen};
use serde::{Deserialize, Serialize};
pub(crate) use stream::{LEAF_BYTES, Stream, Upload, leaf_of};

pub(crate) const NANOS_PER_SECOND: i64 = 1_000_000_000;

/// The largest file. The list of its blocks is held in memory.
pub(crate) const FILE_BYTES_MAX: u64 = 1 << 40;

/// One version of a file, or of the marker of a folder. Times are Unix nanoseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Entry {
    pub(crate) cid: Cid,
    pub(crate) size: u64,
    pub(crate) version: u64,
    pub(crate) written: i64,
    pub(crate) attributes: Attributes,
    /// False for a directory tree, and for an object that is encrypted with a customer's key.
    pub(crate) is_readable: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) symlink: Option<cli_transfer::symlink::Symlink>,
}

/// What a program can set, besides the content.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Attributes {
    pub(crate) mode: u32,
    pub(crate) modified: i64,
}

impl Attributes {
    /// Returns the attributes of an object that has recorded none.
    pub(crate) fn default_for(path: &str, written: i64) -> Self {
        Self { mode: if is_folder(path) { 0o755 } else { 0o644 }, modified: written }
    }
}

pub(crate) fn is_folder(path: &str) -> bool {
    path.is_empty() || path.ends_with('/')
}

/// Returns the folder that holds `path`.
pub(crate) fn parent(path: &str) -> &str {
    let end = path.strip_suffix('/').unwrap_or(path).rfind('/');
    &path[..end.map_or(0, |slash| slash + 1)]
}

/// Returns whether `paths` has `path`, or a folder above it.
pub(crate) fn covers(paths: &BTreeSet<String>, path: &str) -> bool {
    paths.contains(path) || path.match_indices('/').any(|(at, _)| paths.contains(&path[..=at]))
}

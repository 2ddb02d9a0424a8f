//! Compares the build cost and query latency of Shoal's search index with SQLite FTS5.
//!
//! The index is the daemon's own type, but no daemon runs. Both indexes answer the same queries,
//! one at a time, in the process that has just built them.

mod entries;
mod fts5;
mod measure;

pub(super) use entries::{KINDS, entry, generate_query};
pub(super) use measure::{OBJECTS_DEFAULT, run};

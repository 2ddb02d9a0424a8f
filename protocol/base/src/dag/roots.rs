//! The roots of stored content.

use crate::Cid;

/// The blocks from which all blocks of some stored content are reachable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ContentRoots {
    /// The root of the content's DAG.
    pub root: Cid,
    /// The part list of a multipart object, which lies outside the DAG.
    pub manifest: Option<Cid>,
}

impl ContentRoots {
    /// Returns the roots of a DAG alone, without a part list.
    #[must_use]
    pub const fn of_dag(root: Cid) -> Self {
        Self::new(root, None)
    }

    /// Returns the roots of a DAG and of its optional part list.
    #[must_use]
    pub const fn new(root: Cid, manifest: Option<Cid>) -> Self {
        Self { root, manifest }
    }
}

//! Errors from building and reading DAGs.
//!
//! Blocks are verified against their CIDs first, so these errors are faults of the DAG's author or
//! of the request, never of the peer that supplied a block.

use crate::cid::CidError;
use crate::error::Kind;

/// Why a DAG cannot be built or read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DagError {
    /// A block violates the format. Every replica of it has the same defect.
    #[error("block is malformed: {reason}")]
    Malformed { reason: &'static str },
    /// A link has a type of CID that Shoal does not store.
    #[error("block has a link that cannot be followed: {source}")]
    LinkUnsupported {
        #[from]
        source: CidError,
    },
    /// The range starts past the end of the file, or ends before it starts.
    #[error("range from byte {start} lies outside a file of {size} bytes")]
    RangeOutside {
        /// The requested start offset.
        start: u64,
        /// The file's length in bytes.
        size: u64,
    },
    /// The content is neither a file nor a directory, for example a symlink.
    #[error("content is not a file")]
    NotAFile,
    /// Expected a file, found a directory.
    #[error("content is a directory, not a file")]
    IsDirectory,
    /// Expected a directory, found something else.
    #[error("content is not a directory")]
    NotADirectory,
    /// An entry name is unsafe: empty, `.`, `..`, or containing `/` or NUL.
    #[error("{name:?} is not a valid directory entry name")]
    NameInvalid {
        /// The invalid name, truncated to 80 characters.
        name: String,
    },
    /// A name that occurs twice in one directory.
    #[error("directory has more than one entry named {name:?}")]
    NameTwice {
        /// The duplicate name, truncated to 80 characters.
        name: String,
    },
}

impl DagError {
    /// Returns the error kind to report to the client.
    #[must_use]
    pub const fn kind(&self) -> Kind {
        match self {
            Self::Malformed { .. }
            | Self::LinkUnsupported { .. }
            | Self::RangeOutside { .. }
            | Self::NotAFile
            | Self::IsDirectory
            | Self::NotADirectory
            | Self::NameInvalid { .. }
            | Self::NameTwice { .. } => Kind::Invalid,
        }
    }
}

pub(crate) const fn malformed(reason: &'static str) -> DagError {
    DagError::Malformed { reason }
}

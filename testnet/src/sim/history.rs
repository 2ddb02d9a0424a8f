//! The history of client requests on object keys, which `properties::named` checks for
//! linearizability.
//!
//! Each request records its start and end. If its process crashed or its result was indeterminate,
//! it may have taken effect or may still do so.

use protocol::{Cid, Kind};

/// An object version that a client observed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Seen {
    /// The version number.
    pub version: u64,
    /// The root of its content.
    pub root: Cid,
}

/// The precondition of a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Condition {
    /// No precondition.
    Anyhow,
    /// The object must not exist.
    Absent,
    /// This version must be current.
    Version(u64),
}

/// The operation that a client requested.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum What {
    /// Writes a new version.
    Write {
        /// The content root, if the client knows it in advance.
        root: Option<Cid>,
        /// The precondition.
        condition: Condition,
    },
    /// Deletes the object.
    Delete,
    /// Reads the current version.
    Read,
}

/// The response that a client received.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Told {
    /// No response, or an indeterminate one. The request may have taken effect or may still do so.
    Nothing,
    /// The request was rejected and had no effect.
    Refused(Kind),
    /// The write succeeded.
    Written {
        /// The new version.
        now: Seen,
        /// The version that it replaced.
        replaced: Option<u64>,
    },
    /// The version of the delete marker, or `None` if the object did not exist.
    Deleted(Option<u64>),
    /// The current version, or `None` if the object does not exist.
    Found(Option<Seen>),
}

/// One request on one key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Request {
    /// The object key.
    pub key: String,
    /// When it began, in virtual nanoseconds.
    pub begun: u64,
    /// When it ended, or `u64::MAX` if it has no definite response.
    pub ended: u64,
    /// The operation.
    pub what: What,
    /// The response.
    pub told: Told,
}

impl Request {
    /// Returns a request that begins now.
    #[must_use]
    pub fn begin(key: String, begun: u64, what: What) -> Self {
        Self { key, begun, ended: u64::MAX, what, told: Told::Nothing }
    }

    /// Returns the version that the request is known to have created: an object version or a delete
    /// marker.
    #[must_use]
    pub fn version(&self) -> Option<u64> {
        match self.told {
            Told::Written { now, .. } => Some(now.version),
            Told::Deleted(version) => version,
            Told::Nothing | Told::Refused(_) | Told::Found(_) => None,
        }
    }

    /// Returns whether this is a write or delete with an unknown outcome.
    #[must_use]
    pub fn is_in_doubt(&self) -> bool {
        self.told == Told::Nothing && self.what != What::Read
    }
}

/// Returns whether an error of this kind guarantees that the request has no effect, now or later.
#[must_use]
pub fn is_final(kind: Kind) -> bool {
    match kind {
        Kind::NotFound
        | Kind::Conflict
        | Kind::Invalid
        | Kind::Denied
        | Kind::Busy
        | Kind::Precondition => true,
        // The proposal may still be in flight, or the peer failed without learning its outcome.
        Kind::Unavailable | Kind::Full | Kind::Corrupt | Kind::Internal => false,
    }
}

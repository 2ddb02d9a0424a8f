//! The history of client requests on object keys, which `properties::linearizability` checks for
//! linearizability.
//!
//! Each request records its start and end. If its process crashed or its result was indeterminate,
//! it may have taken effect or may still do so.

use protocol_base::{Cid, Kind};

/// An object version that a client observed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ObservedVersion {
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
pub enum Operation {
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
pub enum Response {
    /// No response, or an indeterminate one. The request may have taken effect or may still do so.
    Nothing,
    /// The request was rejected and had no effect.
    Refused(Kind),
    /// The write succeeded.
    Written {
        /// The new version.
        now: ObservedVersion,
        /// The version that it replaced.
        replaced: Option<u64>,
    },
    /// The version of the delete marker, or `None` if the object did not exist.
    Deleted(Option<u64>),
    /// The current version, or `None` if the object does not exist.
    Found(Option<ObservedVersion>),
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
    pub what: Operation,
    /// The response.
    pub told: Response,
}

impl Request {
    /// Returns a request that started at `begun` and has no response yet.
    #[must_use]
    pub fn begin(key: String, begun: u64, what: Operation) -> Self {
        Self { key, begun, ended: u64::MAX, what, told: Response::Nothing }
    }

    /// Returns the version that the request is known to have created: an object version or a delete
    /// marker.
    #[must_use]
    pub fn version(&self) -> Option<u64> {
        match self.told {
            Response::Written { now, .. } => Some(now.version),
            Response::Deleted(version) => version,
            Response::Nothing | Response::Refused(_) | Response::Found(_) => None,
        }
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

//! The error type that peers, clients and protocols share.
//!
//! This is the only place that maps a [`Kind`] to an HTTP status, an exit status or a wire code.

use core::fmt;
use core::time::Duration;

/// The category of an error. Each calls for a different reaction from the caller.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Kind {
    /// The resource does not exist. Retrying will not help.
    NotFound,
    /// The request conflicts with the current state, for example because the resource exists.
    Conflict,
    /// The request is invalid and must be corrected.
    Invalid,
    /// The caller lacks permission.
    Denied,
    /// A bounded resource is exhausted. Retry after `retry_after`.
    Busy,
    /// Too few peers responded in time. Retry later or through another peer.
    Unavailable,
    /// There is not enough storage. Free space or add capacity.
    Full,
    /// Stored bytes do not match their CID.
    Corrupt,
    /// A bug in Shoal, or a failure of the host.
    Internal,
    /// A precondition of the request no longer holds.
    Precondition,
}

impl Kind {
    /// Every kind, in wire order: the wire code is the index plus one.
    pub const ALL: [Self; 10] = [
        Self::NotFound,
        Self::Conflict,
        Self::Invalid,
        Self::Denied,
        Self::Busy,
        Self::Unavailable,
        Self::Full,
        Self::Corrupt,
        Self::Internal,
        Self::Precondition,
    ];

    /// Returns the `snake_case` name used in problem documents.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::NotFound => "not_found",
            Self::Conflict => "conflict",
            Self::Invalid => "invalid",
            Self::Denied => "denied",
            Self::Busy => "busy",
            Self::Unavailable => "unavailable",
            Self::Full => "full",
            Self::Corrupt => "corrupt",
            Self::Internal => "internal",
            Self::Precondition => "precondition_failed",
        }
    }

    /// The inverse of [`Self::name`].
    #[must_use]
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|kind| kind.name() == name)
    }

    #[must_use]
    pub const fn http_status(self) -> u16 {
        match self {
            Self::NotFound => 404,
            Self::Conflict => 409,
            Self::Invalid => 400,
            Self::Denied => 403,
            Self::Busy => 429,
            Self::Unavailable => 503,
            Self::Full => 507,
            Self::Corrupt => 502,
            Self::Internal => 500,
            Self::Precondition => 412,
        }
    }

    /// Returns the exit status of the `shoal` client.
    #[must_use]
    pub const fn exit_status(self) -> u8 {
        match self {
            Self::Internal => 1,
            Self::Invalid => 2,
            Self::NotFound => 3,
            Self::Conflict | Self::Precondition => 4,
            // Unlike a busy or offline peer, an exhausted quota or a full disk also fails the next
            // attempt.
            Self::Denied | Self::Full => 5,
            Self::Busy | Self::Unavailable => 6,
            Self::Corrupt => 7,
        }
    }

    /// Returns the code used in peer messages.
    #[must_use]
    pub const fn wire_code(self) -> u32 {
        match self {
            Self::NotFound => 1,
            Self::Conflict => 2,
            Self::Invalid => 3,
            Self::Denied => 4,
            Self::Busy => 5,
            Self::Unavailable => 6,
            Self::Full => 7,
            Self::Corrupt => 8,
            Self::Internal => 9,
            Self::Precondition => 10,
        }
    }

    /// The inverse of [`Self::wire_code`]. Unknown codes become [`Kind::Internal`].
    #[must_use]
    pub fn from_wire_code(code: u32) -> Self {
        Self::ALL.into_iter().find(|kind| kind.wire_code() == code).unwrap_or(Self::Internal)
    }
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// An error as it is reported to a client or another peer.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{detail}")]
pub struct Fault {
    pub kind: Kind,
    /// A one-line message: what failed, on what, and why.
    pub detail: String,
    /// How long to wait before a retry may succeed.
    pub retry_after: Option<Duration>,
}

impl Fault {
    /// Returns an error without a retry delay.
    #[must_use]
    pub fn new(kind: Kind, detail: impl Into<String>) -> Self {
        Self { kind, detail: detail.into(), retry_after: None }
    }

    /// Returns a [`Kind::Busy`] error with a retry delay.
    #[must_use]
    pub fn busy(detail: impl Into<String>, retry_after: Duration) -> Self {
        Self { kind: Kind::Busy, detail: detail.into(), retry_after: Some(retry_after) }
    }
}

#[cfg(test)]
mod tests {
    use super::Kind;

    #[test]
    fn names_and_wire_codes_round_trip() {
        for (index, kind) in Kind::ALL.into_iter().enumerate() {
            assert_eq!(Kind::from_name(kind.name()), Some(kind));
            assert_eq!(Kind::from_wire_code(kind.wire_code()), kind);
            assert_eq!(kind.wire_code() as usize, index + 1);
        }
        assert_eq!(Kind::from_wire_code(1000), Kind::Internal);
        assert_eq!(Kind::from_name("nonsense"), None);
    }
}

//! Why a file operation failed, and the `errno` that a program gets for it.

use std::path::Path;
use std::{fmt, io};

use cli_client::changes;
use protocol_base::{Fault, Kind};
use rustix::io::Errno;

pub(crate) type Result<T> = std::result::Result<T, Error>;

#[derive(Clone, Debug)]
pub(crate) enum Error {
    /// An outcome that needs no explanation, such as a missing file.
    Plain(Errno),
    /// A failure on this computer, with its explanation.
    Local(Errno, String),
    /// The cluster no longer has the version that a file shows.
    Gone,
    Cluster(Fault),
}

impl Error {
    pub(crate) fn of_disk(operation: &str, path: &Path, error: &io::Error) -> Self {
        let errno =
            Errno::from_io_error(error).filter(|it| [Errno::NOSPC, Errno::DQUOT].contains(it));
        Self::Local(errno.unwrap_or(Errno::IO), format!("{operation} {}: {error}", path.display()))
    }

    pub(crate) fn is(&self, kind: Kind) -> bool {
        matches!(self, Self::Cluster(fault) if fault.kind == kind)
    }

    /// Returns whether the object was not as this mount had last seen it.
    pub(crate) fn is_race(&self) -> bool {
        self.is(Kind::Precondition) || self.is(Kind::NotFound)
    }

    pub(crate) fn is_outage(&self) -> bool {
        matches!(self, Self::Cluster(fault) if changes::is_transient(fault))
    }

    /// No error from the cluster gives `ENOENT`, which a program would take for a deletion.
    pub(crate) fn errno(&self) -> Errno {
        match self {
            Self::Plain(errno) | Self::Local(errno, _) => *errno,
            Self::Gone => Errno::STALE,
            Self::Cluster(fault) => match fault.kind {
                Kind::Full if fault.detail.contains("quota") => Errno::DQUOT,
                Kind::Full => Errno::NOSPC,
                Kind::Denied => Errno::ACCESS,
                Kind::Conflict => Errno::PERM,
                Kind::Invalid => Errno::INVAL,
                Kind::NotFound => Errno::STALE,
                Kind::Precondition => Errno::BUSY,
                Kind::Unavailable | Kind::Busy => Errno::HOSTDOWN,
                Kind::Corrupt | Kind::Internal => Errno::IO,
            },
        }
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Plain(errno) => errno.fmt(f),
            Self::Gone => f.write_str("the cluster no longer has the version of an open file"),
            Self::Local(_, detail) | Self::Cluster(Fault { detail, .. }) => f.write_str(detail),
        }
    }
}

impl From<Errno> for Error {
    fn from(errno: Errno) -> Self {
        Self::Plain(errno)
    }
}

impl From<Fault> for Error {
    fn from(fault: Fault) -> Self {
        Self::Cluster(fault)
    }
}

impl From<Error> for Fault {
    fn from(error: Error) -> Self {
        let Error::Cluster(fault) = error else {
            return Self::new(Kind::Internal, error.to_string());
        };
        fault
    }
}

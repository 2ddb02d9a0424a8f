//! Reasons for a command to end early, and their exit statuses.

use std::io;
use std::path::Path;

use protocol_base::{Fault, Kind};

/// Why a command ended early.
#[derive(Debug)]
pub enum Failure {
    /// An error. It is printed on standard error, and its kind sets the exit status.
    Error(Fault),
    /// The reader closed standard output, as `head` does. This is not an error.
    OutputClosed,
    /// Exit with this status and print nothing further.
    Status(u8),
}

impl From<Fault> for Failure {
    fn from(fault: Fault) -> Self {
        Self::Error(fault)
    }
}

impl Failure {
    pub fn exit_status(&self) -> u8 {
        match self {
            Self::Error(fault) => fault.kind.exit_status(),
            Self::OutputClosed => 0,
            Self::Status(status) => *status,
        }
    }
}

/// Classifies an error from writing to standard output.
pub fn stdout_failure(error: &io::Error) -> Failure {
    if error.kind() == io::ErrorKind::BrokenPipe {
        return Failure::OutputClosed;
    }
    Failure::Error(Fault::new(io_kind(error), format!("cannot write to standard output: {error}")))
}

/// Converts a file error. `operation` starts the message, as in `"cannot read"`.
pub fn io_fault(operation: &str, path: &Path, error: &io::Error) -> Fault {
    Fault::new(io_kind(error), format!("{operation} {}: {error}", path.display()))
}

#[expect(clippy::wildcard_enum_match_arm, reason = "`io::ErrorKind` is non-exhaustive")]
fn io_kind(error: &io::Error) -> Kind {
    match error.kind() {
        io::ErrorKind::NotFound => Kind::NotFound,
        io::ErrorKind::PermissionDenied => Kind::Denied,
        io::ErrorKind::AlreadyExists => Kind::Conflict,
        io::ErrorKind::InvalidInput | io::ErrorKind::InvalidFilename => Kind::Invalid,
        io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => Kind::Full,
        _ => Kind::Internal,
    }
}

//! Errors with the status codes and XML bodies that WebDAV clients expect.

use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use protocol_api::dav::DavPath;
use protocol_base::{Fault, Kind};
use protocol_metadata::metadata::{Refusal, SourceError};

use super::multistatus;
use crate::common::problem::{self, Failure};

pub(super) type Result<T, E = DavError> = std::result::Result<T, E>;

#[derive(Debug)]
pub(super) enum DavError {
    Fault(Fault),
    /// A status that no [`Kind`] has.
    Status(StatusCode, String),
    /// The request lacks the token of this file's lock.
    Locked(DavPath),
    /// The metadata cannot be read. `Call::read` hands this back to the metadata service.
    Unreadable(SourceError),
}

impl DavError {
    pub(super) fn new(kind: Kind, detail: impl Into<String>) -> Self {
        Self::Fault(Fault::new(kind, detail))
    }

    /// Changes the kind of a fault from `from` to `to`.
    pub(super) fn with_kind(self, from: Kind, to: Kind) -> Self {
        match self {
            Self::Fault(fault) if fault.kind == from => Self::Fault(Fault { kind: to, ..fault }),
            Self::Fault(_) | Self::Status(..) | Self::Locked(_) | Self::Unreadable(_) => self,
        }
    }

    pub(super) fn is(&self, kind: Kind) -> bool {
        matches!(self, Self::Fault(fault) if fault.kind == kind)
    }

    pub(super) fn status(&self) -> StatusCode {
        match self {
            Self::Fault(fault) => StatusCode::from_u16(fault.kind.http_status())
                .unwrap_or(StatusCode::INTERNAL_SERVER_ERROR),
            Self::Status(status, _) => *status,
            Self::Locked(_) => StatusCode::LOCKED,
            Self::Unreadable(_) => StatusCode::INTERNAL_SERVER_ERROR,
        }
    }

    pub(super) fn detail(&self) -> String {
        match self {
            Self::Fault(Fault { detail, .. })
            | Self::Status(_, detail)
            | Self::Unreadable(SourceError { detail }) => detail.clone(),
            Self::Locked(path) => format!("{path} is locked by another client"),
        }
    }
}

impl From<Fault> for DavError {
    fn from(fault: Fault) -> Self {
        Self::Fault(fault)
    }
}

impl From<Failure> for DavError {
    fn from(Failure(fault): Failure) -> Self {
        Self::Fault(fault)
    }
}

impl From<Refusal> for DavError {
    fn from(refusal: Refusal) -> Self {
        Self::Fault(refusal.into())
    }
}

impl From<SourceError> for DavError {
    fn from(error: SourceError) -> Self {
        Self::Unreadable(error)
    }
}

impl IntoResponse for DavError {
    fn into_response(self) -> Response {
        let status = self.status();
        let detail = self.detail();
        match self {
            Self::Fault(fault) => Failure(fault).into_response(),
            Self::Unreadable(_) => Failure(Fault::new(Kind::Internal, detail)).into_response(),
            Self::Status(..) => {
                let kind =
                    if status == StatusCode::UNAUTHORIZED { Kind::Denied } else { Kind::Invalid };
                problem::at_status(status, &Fault::new(kind, detail))
            }
            Self::Locked(path) => {
                let href = path.href();
                let condition = format!(
                    "<D:lock-token-submitted><D:href>{href}</D:href></D:lock-token-submitted>"
                );
                multistatus::document(status, "error", &condition)
            }
        }
    }
}

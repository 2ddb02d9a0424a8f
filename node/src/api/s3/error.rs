//! Translates Shoal's failures into S3 errors.

use axum::http::StatusCode;
use protocol::metadata::s3::{S3Refusal, SchemaError};
use protocol::metadata::{Bounded, Refusal, SourceError};
use protocol::{Fault, Kind};
use s3s::{S3Error, S3ErrorCode as Code};

/// An S3 error that `?` can convert Shoal's failures into.
#[derive(Debug)]
pub(super) struct Error(pub(super) S3Error);

pub(super) type Result<T> = std::result::Result<T, Error>;

/// Builds an [`Error`] from the name of an S3 error code and a format string.
macro_rules! error {
    ($code:ident, $($message:tt)+) => {
        $crate::api::s3::error::Error(s3s::s3_error!($code, $($message)+))
    };
}
pub(super) use error;

impl Error {
    /// Returns an error with a code that `s3s` does not know.
    pub(super) fn custom(code: &'static str, status: StatusCode, message: String) -> Self {
        let mut error = S3Error::with_message(Code::Custom(code.into()), message);
        error.set_status_code(status);
        Self(error)
    }

    /// Keeps the refusal as the error's source, for [`super::details`].
    fn refused(code: Code, refusal: Refusal) -> Self {
        let mut error = S3Error::with_message(code, refusal.to_string());
        error.set_source(Box::new(refusal));
        Self(error)
    }

    pub(super) fn payload_mismatch() -> Self {
        let message = "the body does not match x-amz-content-sha256".to_owned();
        Self::custom("XAmzContentSHA256Mismatch", StatusCode::BAD_REQUEST, message)
    }
}

impl From<SourceError> for Error {
    fn from(error: SourceError) -> Self {
        error!(InternalError, "{error}")
    }
}

impl From<SchemaError> for Error {
    fn from(error: SchemaError) -> Self {
        match matches!(error, SchemaError::Unsupported(_)) {
            true => error!(NotImplemented, "{error}"),
            false => error!(MalformedXML, "{error}"),
        }
    }
}

impl From<Fault> for Error {
    fn from(Fault { kind, detail, .. }: Fault) -> Self {
        let code = match kind {
            Kind::Invalid => Code::InvalidArgument,
            Kind::Denied => Code::AccessDenied,
            Kind::Precondition => Code::PreconditionFailed,
            Kind::Conflict => Code::OperationAborted,
            Kind::Busy => Code::SlowDown,
            // A missing block is not a missing key: a client that is told so may delete its copy.
            Kind::Unavailable | Kind::NotFound => Code::ServiceUnavailable,
            Kind::Corrupt | Kind::Internal => Code::InternalError,
            Kind::Full => {
                return Self::custom(
                    "InsufficientStorage",
                    StatusCode::INSUFFICIENT_STORAGE,
                    detail,
                );
            }
        };
        Self(S3Error::with_message(code, detail))
    }
}

impl From<S3Refusal> for Error {
    fn from(refusal: S3Refusal) -> Self {
        let code = match refusal {
            S3Refusal::Locked => Code::AccessDenied,
            S3Refusal::LockNotEnabled | S3Refusal::TooManyUploads => Code::InvalidRequest,
            S3Refusal::LockNeedsVersioning => Code::InvalidBucketState,
            S3Refusal::PreconditionFailed => Code::PreconditionFailed,
            S3Refusal::NoVersion => Code::NoSuchVersion,
            S3Refusal::DeleteMarker => Code::MethodNotAllowed,
            S3Refusal::SourceChanged => Code::ConditionalRequestConflict,
            S3Refusal::NoUpload => Code::NoSuchUpload,
            S3Refusal::InvalidPart(_) => Code::InvalidPart,
            S3Refusal::InvalidPartOrder => Code::InvalidPartOrder,
            S3Refusal::PartTooSmall(_) => Code::EntityTooSmall,
        };
        Self::refused(code, refusal.into())
    }
}

impl From<Refusal> for Error {
    #[expect(clippy::wildcard_enum_match_arm, reason = "the others translate by their kind")]
    fn from(refusal: Refusal) -> Self {
        let code = match refusal {
            Refusal::S3(refusal) => return refusal.into(),
            Refusal::QuotaExceeded { .. } | Refusal::UserQuotaExceeded { .. } => {
                return Self::custom("QuotaExceeded", StatusCode::FORBIDDEN, refusal.to_string());
            }
            Refusal::NoBucket { .. } => Code::NoSuchBucket,
            Refusal::NoObject { .. } => Code::NoSuchKey,
            Refusal::BucketExists { .. } | Refusal::BucketNameTaken { .. } => {
                Code::BucketAlreadyExists
            }
            Refusal::BucketNotEmpty { .. } => Code::BucketNotEmpty,
            Refusal::TooMany { what: Bounded::Buckets, .. }
            | Refusal::UserBucketsExceeded { .. } => Code::TooManyBuckets,
            // The peer lost its session. Sending the request again works.
            Refusal::UploadExpired { .. } => Code::ServiceUnavailable,
            _ => return Fault::from(refusal).into(),
        };
        Self::refused(code, refusal)
    }
}

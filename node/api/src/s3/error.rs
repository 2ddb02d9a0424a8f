//! Translates Shoal's failures into S3 errors.

use std::iter::successors;

use axum::http::{HeaderMap, HeaderValue, StatusCode, header};
use protocol_api::s3::Rejection;
use protocol_base::{Fault, Kind};
use protocol_metadata::metadata::s3::{S3Refusal, SchemaError};
use protocol_metadata::metadata::share::ShareRefusal;
use protocol_metadata::metadata::trash::TrashRefusal;
use protocol_metadata::metadata::{Bounded, Refusal, SettingRefusal, SourceError};
use quick_xml::escape::partial_escape;
use s3s::{S3Error, S3ErrorCode as Code, StdError};

/// An S3 error that `?` can convert Shoal's failures into.
#[derive(Debug)]
pub(super) struct Error(pub(super) S3Error);

pub(super) type Result<T> = std::result::Result<T, Error>;

/// Builds an [`Error`] from the name of an S3 error code and a format string.
macro_rules! error {
    ($code:ident, $($message:tt)+) => {
        $crate::s3::error::Error(s3s::s3_error!($code, $($message)+))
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

    /// Translates an error from reading a request body. The HTTP body adapters wrap the decoder's
    /// [`Rejection`] in their own errors, so this searches the source chain for it.
    pub(super) fn of_body(cause: StdError) -> Self {
        let outermost: &(dyn std::error::Error + 'static) = cause.as_ref();
        let mut chain = successors(Some(outermost), |cause| cause.source());
        match chain.find_map(|cause| cause.downcast_ref::<Rejection>()) {
            Some(rejection) => rejection.clone().into(),
            None => error!(IncompleteBody, "{cause}"),
        }
    }

    /// Returns the error for too many anonymous requests. Like the limit on public links, it uses
    /// status 429, so that anonymous clients cannot trigger alerts on 5xx responses.
    pub(super) fn too_many_guests() -> Self {
        let mut error = error!(SlowDown, "too many anonymous requests; retry later or sign them");
        error.0.set_status_code(StatusCode::TOO_MANY_REQUESTS);
        let retry = (header::RETRY_AFTER, HeaderValue::from_static("1"));
        error.0.set_headers(HeaderMap::from_iter([retry]));
        error
    }
}

impl From<Rejection> for Error {
    fn from(Rejection { code, message, .. }: Rejection) -> Self {
        match Code::from_bytes(code.as_bytes()).filter(|code| code.status_code().is_some()) {
            Some(code) => Self(S3Error::with_message(code, message)),
            None => Self::custom(code, StatusCode::BAD_REQUEST, message),
        }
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
            // Never report a missing block as a missing key. A client that sees `NoSuchKey` may
            // delete its own copy.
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
            Refusal::QuotaExceeded { .. }
            | Refusal::UserQuotaExceeded { .. }
            | Refusal::Setting(SettingRefusal::Trash(TrashRefusal::HistoryFull))
            | Refusal::Share(ShareRefusal::OwnerFull) => {
                return Self::custom("QuotaExceeded", StatusCode::FORBIDDEN, refusal.to_string());
            }
            Refusal::Setting(SettingRefusal::AclsDisabled) => Code::AccessControlListNotSupported,
            Refusal::Setting(SettingRefusal::AclInUse) => Code::InvalidBucketAclWithObjectOwnership,
            Refusal::Setting(SettingRefusal::UnknownPrincipal(_)) => Code::MalformedPolicy,
            Refusal::Setting(SettingRefusal::Published) => Code::InvalidBucketState,
            // Clients retry a 501 or a 409, and the Go SDK drops the message of `InvalidRequest`.
            Refusal::Setting(SettingRefusal::EncryptionNotRequired) => Code::InvalidArgument,
            Refusal::NoBucket { .. } => Code::NoSuchBucket,
            Refusal::NoObject { .. } => Code::NoSuchKey,
            Refusal::BucketExists { .. } | Refusal::BucketNameTaken { .. } => {
                Code::BucketAlreadyExists
            }
            Refusal::BucketNotEmpty { .. } => Code::BucketNotEmpty,
            Refusal::TooMany { what: Bounded::Buckets, .. }
            | Refusal::UserBucketsExceeded { .. } => Code::TooManyBuckets,
            // The peer's session expired, which ended its upload. The client can retry the request.
            Refusal::UploadExpired { .. } => Code::ServiceUnavailable,
            _ => return Fault::from(refusal).into(),
        };
        Self::refused(code, refusal)
    }
}

/// The body of an error response. Both fields are escaped for XML.
pub(super) struct ErrorDocument {
    pub(super) code: String,
    pub(super) message: String,
}

impl ErrorDocument {
    /// Reads a document that `s3s` wrote, and supplies the message if it has none.
    pub(super) fn parse(text: &str) -> Self {
        let element = |tag: &str| text.split_once(tag)?.1.split('<').next();
        let code = element("<Code>").unwrap_or("InternalError");
        let message = element("<Message>").filter(|message| !message.is_empty());
        let message = message.unwrap_or_else(|| default_message(code));
        Self { code: code.to_owned(), message: message.to_owned() }
    }

    pub(super) fn render(&self, request_id: Option<&str>) -> String {
        let Self { code, message } = self;
        let id = request_id.map(|id| format!("<RequestId>{id}</RequestId>")).unwrap_or_default();
        format!(
            "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\
             <Error><Code>{code}</Code><Message>{message}</Message>{id}</Error>"
        )
    }
}

/// Returns a message for an error that `s3s` raises without one.
fn default_message(code: &str) -> &'static str {
    match code {
        "InvalidBucketName" => "S3 reserves this bucket name; choose another",
        "KeyTooLongError" => "a key can have at most 1024 bytes",
        "MalformedXML" => {
            "the XML body is missing or not well-formed, or an element is missing, repeated, \
             misplaced or has an invalid value"
        }
        "MissingRequestBodyError" => "this operation needs an XML body",
        "InternalError" => "internal error; see the peer's log",
        _ => "the request is not valid for this operation",
    }
}

/// Returns the body of an S3 error response.
pub(crate) fn error_document(code: &'static str, message: &str) -> String {
    let message = partial_escape(message).into_owned();
    ErrorDocument { code: code.to_owned(), message }.render(None)
}

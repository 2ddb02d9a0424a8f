//! Parses and authenticates S3 requests.
//!
//! [`Head`] is the only reading of a request's host, path, query and headers. [`Signature`] is
//! verified against it, and the operation is chosen from it, so the two cannot disagree.
//! [`BodyDecoder`] removes a body's framing and verifies it as it streams.

/// Builds a [`Rejection`] from the name of an S3 error code and a format string.
macro_rules! reject {
    ($code:ident, $($message:tt)+) => {
        $crate::s3::Rejection { code: stringify!($code), message: format!($($message)+) }
    };
}

mod body;
mod chunked;
pub mod customer_key;
mod form;
mod head;
mod host;
mod policy;
mod query_headers;
mod references;
mod signature;
mod v2;
mod v4;

pub use body::{BodyDecoder, Trailers};
pub use form::{Form, FormReader};
pub use head::{Head, encode_query, parse_query};
pub use host::Domains;
pub use policy::Policy;
pub use references::expand_references;
pub use signature::Signature;
pub use v4::ChunkSigner;

pub use protocol_base::date::parse_date;
pub use protocol_metadata::metadata::s3::encode_path;

/// Why a request is refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{code}: {message}")]
pub struct Rejection {
    /// The S3 error code, such as `AccessDenied`.
    pub code: &'static str,
    /// What is wrong with the request.
    pub message: String,
}

type Result<T> = core::result::Result<T, Rejection>;

/// Parses decimal digits. Unlike `str::parse`, it accepts no sign.
fn number(digits: &str) -> Option<u64> {
    digits.parse().ok().filter(|_| digits.bytes().all(|byte| byte.is_ascii_digit()))
}

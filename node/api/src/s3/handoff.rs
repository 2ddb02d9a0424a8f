//! Rewrites an authenticated S3 request into the form that is passed to the `s3s` crate.
//!
//! `s3s` parses some values more strictly than S3 does, and others more loosely. It therefore gets
//! only values that it reads as intended. Operations find the originals in [`Received`].

use std::borrow::Cow;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, UNIX_EPOCH};

use axum::http::request::Parts;
use axum::http::{Extensions, HeaderMap, HeaderValue};
use bytes::Bytes;
use percent_encoding::{CONTROLS, utf8_percent_encode};
use protocol_api::s3::{Head, parse_date};
use protocol_metadata::metadata::BucketName;
use s3s::dto::Range;

use super::auth::is_read;
use super::describe::CONTENT_HEADERS;
use super::error::{Error, Result, error};
use super::fields::{Params, insert_header};
use crate::common::client::context_of;

/// Headers that `s3s` does not see, besides the content headers. With `Authorization` or
/// `Content-Type` it would authenticate the request a second time. It rejects valid values of the
/// others, such as a list of ETags.
const HIDDEN_HEADERS: [&str; 9] = [
    "authorization",
    "content-length",
    "content-type",
    "if-match",
    "if-none-match",
    "x-amz-copy-source-if-match",
    "x-amz-copy-source-if-none-match",
    "x-amz-decoded-content-length",
    "x-amz-tagging",
];

/// Parameters that `s3s` does not see, for the same reasons as [`HIDDEN_HEADERS`].
const HIDDEN_PARAMS: [&str; 3] = ["Signature", "X-Amz-Signature", "response-expires"];

/// The headers that hold a customer's key. `s3s` must not see them, because it can log requests.
const KEY_HEADERS: [&str; 2] = [
    "x-amz-server-side-encryption-customer-key",
    "x-amz-copy-source-server-side-encryption-customer-key",
];

/// Receives the trailers of a body once they are verified.
pub(super) type TrailerSlot = Arc<OnceLock<HeaderMap>>;

/// A request extension with the headers and parameters as they were authenticated.
#[derive(Clone)]
pub(super) struct Received {
    pub(super) bucket: Option<BucketName>,
    /// The bucket's URL as the client reaches it, without a final slash.
    pub(super) bucket_url: String,
    /// Empty if the request addresses no object.
    pub(super) key: String,
    /// Receives the XML body of a request for a bucket.
    pub(super) document: Arc<OnceLock<Bytes>>,
    pub(super) headers: HeaderMap,
    pub(super) params: Params,
    pub(super) trailers: TrailerSlot,
}

impl Received {
    pub(super) fn of(head: &Head, extensions: &Extensions) -> Result<Self> {
        let mut headers = HeaderMap::new();
        for (name, value) in &head.headers {
            insert_header(&mut headers, name, value)?;
        }
        if head
            .params
            .iter()
            .any(|(name, _)| KEY_HEADERS.iter().any(|key| key.eq_ignore_ascii_case(name)))
        {
            return Err(error!(
                InvalidArgument,
                "a customer key must be in a header, because URLs get logged"
            ));
        }
        let bucket = head.bucket.clone();
        let key = head.key.clone();
        let params = Params(head.params.clone());
        Ok(Self {
            bucket,
            bucket_url: head.bucket_url(context_of(extensions).is_secure),
            key,
            document: Arc::default(),
            headers,
            params,
            trailers: Arc::default(),
        })
    }

    pub(super) fn missing() -> Error {
        error!(InternalError, "the request reached an operation without being parsed")
    }
}

/// Replaces the target and headers of `parts`. `length` is that of the decoded `body`, if known.
pub(super) fn request(
    mut parts: Parts,
    head: &Head,
    body: s3s::Body,
    length: Option<u64>,
) -> Result<s3s::HttpRequest> {
    let target = head.canonical_target(&HIDDEN_PARAMS);
    parts.uri = target.parse().map_err(|_| error!(InvalidURI, "the URL is too long"))?;
    parts.headers.clear();
    for (name, value) in &head.headers {
        if let Some(value) = normalize(name, value, is_read(head)) {
            insert_header(&mut parts.headers, name, &value)?;
        }
    }
    if let Some(length) = length {
        parts.headers.insert("content-length", HeaderValue::from(length));
    }
    Ok(s3s::HttpRequest::from_parts(parts, body))
}

/// Returns the value of a header as `s3s` should see it, or `None` to omit the header.
fn normalize<'a>(name: &str, value: &'a str, is_read: bool) -> Option<Cow<'a, str>> {
    match name {
        _ if HIDDEN_HEADERS.contains(&name) || CONTENT_HEADERS.contains(&name) => None,
        _ if KEY_HEADERS.contains(&name) => None,
        _ if value.is_empty() => Some(value.into()),
        // RFC 9110, section 14.2: a server may ignore `Range`. S3 does so for several ranges.
        "range" => {
            let value = value.to_ascii_lowercase().replace([' ', '\t'], "");
            Range::parse(&value).is_ok().then_some(value.into())
        }
        // Section 13.1: a read ignores an invalid date. A write must not lose its precondition.
        _ if name.ends_with("modified-since") || name == "x-amz-if-match-last-modified-time" => {
            let date = parse_date(value).map(|date| Duration::from_millis(date.as_unix_millis()));
            let date = date.map(|date| Cow::from(httpdate::fmt_http_date(UNIX_EPOCH + date)));
            date.or((!is_read).then_some(value.into()))
        }
        "x-amz-copy-source" => Some(utf8_percent_encode(value, CONTROLS).into()),
        "x-amz-bypass-governance-retention" | "x-amz-bucket-object-lock-enabled" => {
            Some(value.to_ascii_lowercase().into())
        }
        _ if name.starts_with("x-amz-meta-") => is_encoded(value).then_some(value.into()),
        _ => Some(value.into()),
    }
}

/// Returns whether a value consists of RFC 2047 words, which `s3s` decodes. It would reject or
/// shorten a value that only resembles them, and it ends a word at any whitespace.
fn is_encoded(value: &str) -> bool {
    value.split(' ').all(|word| {
        let parts: Vec<&str> = word.split('?').collect();
        matches!(parts[..], ["=", _, "B" | "b" | "Q" | "q", _, "="])
            && !word.contains(char::is_whitespace)
    })
}

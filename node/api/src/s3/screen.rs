//! Rejects S3 requests that use unsupported features, instead of silently ignoring them.

use axum::http::HeaderMap;

use super::encryption;
use super::error::{Result, error};
use super::fields::Params;

/// Prefixes of the headers for S3 features that Shoal does not implement.
const UNSUPPORTED_HEADER_PREFIXES: [&str; 4] =
    ["x-amz-grant-", "x-amz-mfa", "x-amz-write-offset-bytes", "x-amz-if-match-initiated-time"];

/// The storage classes whose objects are readable at once. They do not affect how data is stored.
const STORAGE_CLASSES: [&str; 6] = [
    "STANDARD",
    "REDUCED_REDUNDANCY",
    "STANDARD_IA",
    "ONEZONE_IA",
    "INTELLIGENT_TIERING",
    "GLACIER_IR",
];

/// The operations that copy an object or part of one.
const COPY_OPERATIONS: [&str; 2] = ["CopyObject", "UploadPartCopy"];

/// The operations that take a new object's metadata from their headers.
const NEW_OBJECT_OPERATIONS: [&str; 3] = ["PutObject", "CopyObject", "CreateMultipartUpload"];

/// The writes that enforce `If-Match` and `If-None-Match`.
const CONDITIONAL_WRITES: [&str; 4] =
    ["PutObject", "CopyObject", "CompleteMultipartUpload", "DeleteObject"];

/// `s3s` routes a request with an unknown subresource to one of these operations.
const FALLBACKS: [&str; 6] =
    ["CreateBucket", "DeleteBucket", "PutObject", "CopyObject", "DeleteObject", "ListObjects"];

/// The query parameters of the [`FALLBACKS`] operations and of version 2 signatures, besides `x-*`.
const PARAMETERS: [&str; 11] = [
    "versionId",
    "prefix",
    "delimiter",
    "marker",
    "max-keys",
    "encoding-type",
    "AWSAccessKeyId",
    "Expires",
    "Signature",
    "content-type",
    "content-md5",
];

/// Checks the headers and parameters of a request for `operation`.
pub(super) fn check_request(operation: &str, headers: &HeaderMap, params: &Params) -> Result<()> {
    for (name, value) in headers {
        check_field(operation, name.as_str(), value.as_bytes())?;
    }
    for (name, value) in &params.0 {
        let lower = name.to_ascii_lowercase();
        check_field(operation, &lower, value.as_bytes())?;
        let is_known = lower.starts_with("x-") || PARAMETERS.contains(&name.as_str());
        // An unknown parameter without a value may be an unsupported subresource. One with a value
        // is harmless in a listing.
        let is_harmless = operation == "ListObjects" && !value.is_empty();
        let is_misrouted =
            (!is_known && !is_harmless) || (name == "versionId" && operation != "DeleteObject");
        if (is_misrouted && FALLBACKS.contains(&operation)) || lower.starts_with("x-amz-copy-") {
            return Err(error!(NotImplemented, "the {name:?} parameter is not supported here"));
        }
    }
    Ok(())
}

/// Checks one header, parameter or form field. `name` is in lower case.
pub(super) fn check_field(operation: &str, name: &str, value: &[u8]) -> Result<()> {
    let takes_acl = ["CreateBucket", "PutBucketAcl", "PutObjectAcl"].contains(&operation);
    let is_read = ["Get", "Head", "List"].iter().any(|verb| operation.starts_with(verb));
    let is_supported = match name {
        "x-amz-storage-class" => {
            value.is_empty() || STORAGE_CLASSES.iter().any(|class| class.as_bytes() == value)
        }
        "x-amz-object-ownership" => operation == "CreateBucket",
        "x-amz-website-redirect-location" => NEW_OBJECT_OPERATIONS.contains(&operation),
        "x-amz-source-expected-bucket-owner" => COPY_OPERATIONS.contains(&operation),
        "x-amz-acl" => {
            value == b"private" || takes_acl || NEW_OBJECT_OPERATIONS.contains(&operation)
        }
        "if-match" | "if-none-match" => is_read || CONDITIONAL_WRITES.contains(&operation),
        "if-modified-since" | "if-unmodified-since" => is_read,
        _ if name.starts_with("x-amz-server-side-encryption") => encryption::applies_to(operation),
        _ if name.starts_with("x-amz-copy-source-server-side-encryption") => {
            COPY_OPERATIONS.contains(&operation)
        }
        _ if name.starts_with("x-amz-object-lock-") => NEW_OBJECT_OPERATIONS.contains(&operation),
        _ => !UNSUPPORTED_HEADER_PREFIXES.iter().any(|prefix| name.starts_with(prefix)),
    };
    if is_supported {
        return Ok(());
    }
    if name == "x-amz-storage-class" {
        return Err(error!(NotImplemented, "{name} must be one of {}", STORAGE_CLASSES.join(", ")));
    }
    Err(error!(NotImplemented, "{name} is not supported, or not with this value or operation"))
}

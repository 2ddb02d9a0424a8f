//! Rejects version selectors, preconditions and similar restrictions that the requested S3
//! operation would ignore.
//!
//! Without this, a misspelt `versionId` would address the current version, and an empty
//! `If-Match` would make a write unconditional.

use axum::http::HeaderMap;

use super::error::{Result, error};
use super::fields::Params;

/// Parameters that any request may have, besides `x-*`. Most belong to version 2 signatures.
const COMMON_PARAMETERS: [&str; 6] =
    ["AWSAccessKeyId", "Expires", "Signature", "content-type", "content-md5", "encoding-type"];

/// Subresources of an object that `s3s` does not know, and routes to `GetObject`.
const UNKNOWN_SUBRESOURCES: [&str; 2] = ["annotation", "part"];

/// Headers with an integer value. `s3s` ignores whatever follows the digits.
const INTEGER_HEADERS: [&str; 4] =
    ["x-amz-if-match-size", "x-amz-mp-object-size", "x-amz-max-parts", "x-amz-part-number-marker"];

/// Returns the operation name for an `s3s` input type name, such as `GetObject` for
/// `GetObjectInput`.
pub(super) fn operation_of(input_type: &str) -> &str {
    input_type.trim_end_matches("Input")
}

/// Returns the parameters that select what `operation` acts on.
fn parameters(operation: &str) -> &'static [&'static str] {
    match operation {
        "GetObject" | "HeadObject" => &["versionId", "partNumber"],
        "DeleteObject" | "GetObjectAttributes" => &["versionId"],
        "DeleteObjects" => &["delete"],
        "ListObjects" => &["prefix", "delimiter", "marker"],
        "ListObjectsV2" => &["prefix", "delimiter", "start-after", "continuation-token"],
        "ListObjectVersions" => &["prefix", "delimiter", "key-marker", "version-id-marker"],
        "ListMultipartUploads" => &["prefix", "delimiter", "key-marker", "upload-id-marker"],
        "CreateMultipartUpload" => &["uploads"],
        "UploadPart" | "UploadPartCopy" => &["uploadId", "partNumber"],
        "AbortMultipartUpload" | "CompleteMultipartUpload" => &["uploadId"],
        "GetObjectTagging" | "PutObjectTagging" | "DeleteObjectTagging" => {
            &["tagging", "versionId"]
        }
        "GetObjectAcl" | "PutObjectAcl" => &["acl", "versionId"],
        "GetObjectRetention" | "PutObjectRetention" => &["retention", "versionId"],
        "GetObjectLegalHold" | "PutObjectLegalHold" => &["legal-hold", "versionId"],
        "PutBucketAcl" => &["acl"],
        "PutBucketCors" | "DeleteBucketCors" => &["cors"],
        "PutBucketLifecycleConfiguration" | "DeleteBucketLifecycle" => &["lifecycle"],
        "PutBucketTagging" | "DeleteBucketTagging" => &["tagging"],
        "PutBucketPolicy" | "DeleteBucketPolicy" => &["policy"],
        "PutPublicAccessBlock" | "DeletePublicAccessBlock" => &["publicAccessBlock"],
        "PutBucketOwnershipControls" | "DeleteBucketOwnershipControls" => &["ownershipControls"],
        "PutBucketEncryption" | "DeleteBucketEncryption" => &["encryption"],
        "PutBucketWebsite" | "DeleteBucketWebsite" => &["website"],
        "PutBucketNotificationConfiguration" => &["notification"],
        "PutBucketVersioning" => &["versioning"],
        "PutObjectLockConfiguration" => &["object-lock"],
        _ => &[],
    }
}

/// Checks a request for `operation`. `headers` includes those from a presigned query.
pub(super) fn check(operation: &str, headers: &HeaderMap, params: &Params) -> Result<()> {
    // A browser upload uses only its form fields, which the signed policy covers. It ignores the
    // request's headers and query.
    if operation == "PostObject" {
        return Ok(());
    }
    let is_read = ["Get", "Head", "List"].iter().any(|verb| operation.starts_with(verb));
    for (name, value) in &params.0 {
        check_parameter(operation, is_read, name, value)?;
    }
    for (name, value) in headers {
        let name = name.as_str();
        let value = value.to_str().unwrap_or("?");
        if INTEGER_HEADERS.contains(&name) && value.parse::<u64>().is_err() {
            return Err(error!(InvalidArgument, "{name} must be a non-negative integer"));
        }
        if !is_read {
            check_write_header(operation, name, value)?;
        }
    }
    Ok(())
}

fn check_parameter(operation: &str, is_read: bool, name: &str, value: &str) -> Result<()> {
    // SDKs name the intended operation in `x-id`. Routing falls back to these two when a request
    // lacks the parameter or header that selects it.
    if name == "x-id" && matches!(operation, "PutObject" | "DeleteObject") && value != operation {
        return Err(error!(
            InvalidArgument,
            "x-id names {value:?}, but the request is a {operation}"
        ));
    }
    let known = parameters(operation);
    if known.contains(&name) || COMMON_PARAMETERS.contains(&name) {
        return Ok(());
    }
    if let Some(meant) = known.iter().find(|each| letters(each).eq(letters(name))) {
        return Err(error!(InvalidArgument, "unknown parameter {name:?}; use {meant:?}"));
    }
    // Links to objects often carry parameters of their own, so a read ignores those.
    let is_ignored = match is_read {
        true => !(value.is_empty() && UNKNOWN_SUBRESOURCES.contains(&name)),
        false => name.starts_with("x-") || name.starts_with("X-"),
    };
    if is_ignored {
        return Ok(());
    }
    Err(error!(NotImplemented, "{operation} does not support the {name:?} parameter"))
}

/// Yields the letters and digits of a name in lower case, for matching misspelt parameters.
fn letters(name: &str) -> impl Iterator<Item = u8> {
    name.bytes().filter(u8::is_ascii_alphanumeric).map(|byte| byte.to_ascii_lowercase())
}

fn check_write_header(operation: &str, name: &str, value: &str) -> Result<()> {
    let is_selector = ["if-match", "if-none-match", "x-amz-if-", "x-amz-copy-"]
        .iter()
        .any(|prefix| name.starts_with(prefix));
    if is_selector && value.is_empty() {
        return Err(error!(InvalidArgument, "{name} must not be empty"));
    }
    let is_applied = match name {
        "x-amz-if-match-size" | "x-amz-if-match-last-modified-time" => operation == "DeleteObject",
        "x-amz-copy-source"
        | "x-amz-copy-source-server-side-encryption-customer-algorithm"
        | "x-amz-copy-source-server-side-encryption-customer-key"
        | "x-amz-copy-source-server-side-encryption-customer-key-md5"
        | "x-amz-copy-source-if-match"
        | "x-amz-copy-source-if-none-match"
        | "x-amz-copy-source-if-modified-since"
        | "x-amz-copy-source-if-unmodified-since" => {
            ["CopyObject", "UploadPartCopy"].contains(&operation)
        }
        "x-amz-copy-source-range" => operation == "UploadPartCopy",
        "x-amz-version-id" => !operation.starts_with("Delete"),
        // `PutObject` would replace the whole object with a partial range, so accept only a range
        // that covers all of the content.
        "content-range" => operation != "PutObject" || is_whole(value),
        "x-amz-bucket-namespace" => value == "global",
        _ => !is_selector || !name.starts_with("x-amz-"),
    };
    if is_applied {
        return Ok(());
    }
    Err(error!(NotImplemented, "{operation} does not support the header {name}: {value}"))
}

/// Returns whether a `Content-Range` covers the complete content.
fn is_whole(range: &str) -> bool {
    let Some((last, size)) = range.strip_prefix("bytes 0-").and_then(|rest| rest.split_once('/'))
    else {
        return false;
    };
    last.parse::<u64>().is_ok_and(|last| last.checked_add(1).is_some_and(|n| size.parse() == Ok(n)))
}

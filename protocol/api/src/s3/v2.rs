//! AWS Signature Version 2, which older clients use and boto3 uses for some presigned URLs.

use std::collections::BTreeMap;

use aws_lc_rs::hmac;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use protocol_base::WallTime;

use super::signature::{check_expiry, request_date};
use super::{Head, Result, Signature, number};

/// The parameters that a version 2 signature covers, separated by spaces.
const SUBRESOURCES: &str = "accelerate acl analytics cors defaultObjectAcl delete inventory \
    lifecycle location logging metrics notification object-lock partNumber policy replication \
    requestPayment response-cache-control response-content-disposition response-content-encoding \
    response-content-language response-content-type response-expires restore select select-type \
    storageClass tagging torrent uploadId uploads versionId versioning versions website";

/// Reads the `KEY:SIGNATURE` of an `Authorization` header.
pub(super) fn of_header(head: &Head, credentials: &str, now: WallTime) -> Result<Signature> {
    let (access_key, provided) = credentials.split_once(':').ok_or_else(|| {
        reject!(InvalidArgument, "the Authorization header must have the form AWS KEY:SIGNATURE")
    })?;
    request_date(head, now)?;
    // `x-amz-date` is signed with the other `x-amz-` headers, and replaces `Date`.
    let date = head.header("date").filter(|_| head.header("x-amz-date").is_none());
    signature(head, access_key, provided, date.unwrap_or_default())
}

pub(super) fn of_query(head: &Head, provided: &str, now: WallTime) -> Result<Signature> {
    let expires = head.param("Expires").unwrap_or_default();
    let (Some(access_key), Some(seconds)) = (head.param("AWSAccessKeyId"), number(expires)) else {
        return Err(reject!(
            AccessDenied,
            "a version 2 presigned URL needs AWSAccessKeyId, and Expires in Unix seconds"
        ));
    };
    check_expiry("URL", WallTime::from_unix_millis(seconds.saturating_mul(1000)), now)?;
    signature(head, access_key, provided, expires)
}

fn signature(head: &Head, access_key: &str, provided: &str, date: &str) -> Result<Signature> {
    let header = |name: &str| head.header(name).unwrap_or_default();
    let md5 = header("content-md5");
    let content_type = header("content-type");
    let mut text = format!("{}\n{md5}\n{content_type}\n{date}\n", head.method);
    for (name, value) in head.headers.iter().filter(|(name, _)| name.starts_with("x-amz-")) {
        text.extend([name.as_str(), ":", value.as_str(), "\n"]);
    }
    if let Some(bucket) = head.bucket.as_ref().filter(|_| head.is_virtual_host) {
        text.extend(["/", bucket.as_str()]);
    }
    text.push_str(&head.raw_path);
    for (index, (name, value)) in subresources(head)?.into_iter().enumerate() {
        let separator = if index == 0 { "?" } else { "&" };
        text.extend([separator, name, if value.is_empty() { "" } else { "=" }, value]);
    }
    Ok(Signature {
        access_key: access_key.to_owned(),
        provided: provided.to_owned(),
        scope: None,
        candidates: vec![text],
        signed_headers: Vec::new(),
        is_form: false,
    })
}

/// Returns the signed parameters. Rejects those that have an effect but are not reliably signed.
fn subresources(head: &Head) -> Result<BTreeMap<&str, &str>> {
    let is_signed = |name: &str| SUBRESOURCES.split(' ').any(|each| each == name);
    let mut signed = BTreeMap::new();
    for (name, value) in &head.params {
        // Values are signed unescaped, so `a=1%26versionId=2` has the signature of two parameters.
        let hides_another = is_signed(name)
            && value.split('&').skip(1).filter_map(|rest| rest.split('=').next()).any(is_signed);
        if hides_another
            || ["retention", "legal-hold"].contains(&name.as_str())
            || name.to_ascii_lowercase().starts_with("x-amz-")
        {
            return Err(reject!(AccessDenied, "the {name:?} parameter needs Signature Version 4"));
        }
        if is_signed(name) {
            signed.insert(name.as_str(), value.as_str());
        }
    }
    Ok(signed)
}

pub(super) fn sign(secret: &str, text: &str) -> String {
    let key = hmac::Key::new(hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY, secret.as_bytes());
    STANDARD.encode(hmac::sign(&key, text.as_bytes()))
}

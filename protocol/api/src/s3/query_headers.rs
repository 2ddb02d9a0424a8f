//! Query parameters that stand for headers, as in a presigned URL.
//!
//! The signature check and the operation both get them from [`find`]. A signed header that is left
//! out of the request therefore either takes effect from the query or fails the signature.

use std::collections::BTreeMap;

use super::{Head, Result, Signature};

/// Prefixes of the `x-amz-` headers that SDKs move into the query without listing them as signed.
/// Only headers that affect an operation are listed.
const AMZ_PREFIXES: [&str; 16] = [
    "x-amz-acl",
    "x-amz-bucket-",
    "x-amz-bypass-",
    "x-amz-checksum-",
    "x-amz-if-",
    "x-amz-meta-",
    "x-amz-metadata-directive",
    "x-amz-mp-object-size",
    "x-amz-object-lock-",
    "x-amz-tagging",
    "x-amz-expected-bucket-owner",
    "x-amz-object-ownership",
    "x-amz-server-side-encryption",
    "x-amz-source-expected-bucket-owner",
    "x-amz-storage-class",
    "x-amz-website-redirect-location",
];

/// The headers that describe a body. `Expires` is absent, because that parameter is a URL's expiry.
const CONTENT_HEADERS: [&str; 7] = [
    "cache-control",
    "content-disposition",
    "content-encoding",
    "content-language",
    "content-length",
    "content-md5",
    "content-type",
];

/// The checksums of an empty body. SDKs add one to a presigned URL when they do not have the body.
const PLACEHOLDERS: [(&str, &str); 5] = [
    ("x-amz-checksum-crc32", "AAAAAA=="),
    ("x-amz-checksum-crc32c", "AAAAAA=="),
    ("x-amz-checksum-crc64nvme", "AAAAAAAAAAA="),
    ("x-amz-checksum-sha1", "2jmj7l5rSw0yVb/vlWAYkK/YBwk="),
    ("x-amz-checksum-sha256", "47DEQpj8HBSa+/TImW+5JCeuQeRkm5NMpJWZG3hSuFU="),
];

/// Returns the headers that the query gives, by lower-case name.
///
/// `signed` has the sorted names in the `SignedHeaders` of a version 4 signature. No other kind of
/// signature covers the whole query, so without it the query gives no content headers.
pub(super) fn find(head: &Head, signed: Option<&[String]>) -> Result<BTreeMap<String, String>> {
    let takes_content = signed.is_some() && ["PUT", "POST"].contains(&head.method.as_str());
    let mut found = BTreeMap::<String, String>::new();
    for (param, value) in &head.params {
        let name = param.to_ascii_lowercase();
        if takes_content && CONTENT_HEADERS.contains(&name.as_str()) {
            let value = value.trim_ascii();
            let other = found.get(&name).map(String::as_str).or(head.header(&name));
            check_content(&name, value, other)?;
            found.insert(name, value.to_owned());
        } else if is_amz_header(&name, value, signed.unwrap_or_default()) {
            // `Head::parse` has compared the parameter with its header.
            found.insert(name, value.clone());
        }
    }
    Ok(found)
}

fn is_amz_header(name: &str, value: &str, signed: &[String]) -> bool {
    if signed.binary_search_by(|each| each.as_str().cmp(name)).is_ok() {
        // A copy's source selects the operation, so it must be a real header.
        return name.starts_with("x-amz-") && !name.starts_with("x-amz-copy-");
    }
    AMZ_PREFIXES.iter().any(|prefix| name.starts_with(prefix))
        && !PLACEHOLDERS.contains(&(name, value))
}

/// Compares a content header from the query with the `other` value that the request gives it.
fn check_content(name: &str, value: &str, other: Option<&str>) -> Result<()> {
    match other {
        Some(other) if other != value => Err(reject!(
            InvalidArgument,
            "the URL sets {name} to {value:?}, but the request also sets it to {other:?}"
        )),
        // The HTTP server limits the body only by the real header.
        None if name == "content-length" => Err(reject!(
            MissingContentLength,
            "the URL sets {name} to {value:?}, so the request must send that header too"
        )),
        _ => Ok(()),
    }
}

impl Head {
    /// Adds the headers that the query gives. `signature` is the request's, if it has one.
    ///
    /// # Errors
    /// If a parameter contradicts its header.
    pub fn adopt_query_headers(&mut self, signature: Option<&Signature>) -> Result<()> {
        let version_4 = signature.filter(|signature| signature.scope.is_some());
        let found = find(self, version_4.map(|signature| signature.signed_headers.as_slice()))?;
        // An operation ignores `x-` parameters, but would refuse the others as unknown.
        self.params.retain(|(param, _)| {
            let name = param.to_ascii_lowercase();
            name.starts_with("x-") || !found.contains_key(&name)
        });
        for (name, value) in found {
            self.headers.entry(name).or_insert(value);
        }
        Ok(())
    }
}

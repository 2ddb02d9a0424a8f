//! The request line and headers of an S3 request.

use std::collections::{BTreeMap, BTreeSet};

use percent_encoding::{percent_decode_str, utf8_percent_encode};
use protocol_metadata::metadata::BucketName;
use protocol_metadata::metadata::s3::RESERVED;

use super::{Domains, Result, encode_path};

/// Headers that cannot be repeated, besides most that start with `x-amz-`.
const SINGLE_VALUE_HEADERS: [&str; 7] = [
    "authorization",
    "content-disposition",
    "content-md5",
    "content-type",
    "date",
    "expires",
    "host",
];

/// Prefixes of the `x-amz-` headers whose values are lists.
const LIST_HEADER_PREFIXES: [&str; 4] =
    ["x-amz-meta-", "x-amz-grant-", "x-amz-object-attributes", "x-amz-optional-object-attributes"];

/// Prefixes of the headers whose values may be stored, and so must be UTF-8.
const STORED_HEADER_PREFIXES: [&str; 4] = ["x-amz-", "content-", "cache-control", "expires"];

/// A request without its body. Every header and parameter has exactly one value, except `events`
/// in a `GET`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Head {
    /// The HTTP method.
    pub method: String,
    /// The bucket, from the host name or the path.
    pub bucket: Option<BucketName>,
    /// The decoded key. It is empty if the request addresses no object.
    pub key: String,
    /// The decoded query parameters, in the order sent.
    pub params: Vec<(String, String)>,
    /// Header values by lower-case name. The lines of a repeated header are joined with commas.
    pub headers: BTreeMap<String, String>,
    pub(super) raw_path: String,
    pub(super) path: String,
    pub(super) is_virtual_host: bool,
}

impl Head {
    /// Parses a request. `target` is its path and query as sent.
    ///
    /// # Errors
    /// If the target is not percent-encoded UTF-8, the bucket name is invalid, or a header or
    /// parameter has several values where one is expected.
    pub fn parse<'a>(
        method: &str,
        target: &str,
        headers: impl IntoIterator<Item = (&'a str, &'a [u8])>,
        domains: &Domains,
    ) -> Result<Self> {
        let headers = join_headers(headers)?;
        let (raw_path, query) = target.split_once('?').unwrap_or((target, ""));
        let path = decode(raw_path).filter(|_| raw_path.starts_with('/'));
        let (Some(path), Some(params)) = (path, parse_query(query)) else {
            return Err(reject!(InvalidURI, "the path and query must be percent-encoded UTF-8"));
        };
        check_params(method, &params, &headers)?;
        let hosted = headers.get("host").and_then(|host| domains.bucket(host));
        let (bucket, key) = match (hosted.as_deref(), &path[1..]) {
            (Some(bucket), key) => (Some(bucket), key),
            (None, "") => (None, ""),
            (None, rest) => {
                let (bucket, key) = rest.split_once('/').unwrap_or((rest, ""));
                (Some(bucket), key)
            }
        };
        let bucket = bucket.map(BucketName::new).transpose();
        Ok(Self {
            method: method.to_owned(),
            bucket: bucket.map_err(|reason| reject!(InvalidBucketName, "{reason}"))?,
            key: key.to_owned(),
            params,
            headers,
            raw_path: raw_path.to_owned(),
            path,
            is_virtual_host: hosted.is_some(),
        })
    }

    /// Returns the value of a header. `name` is in lower case.
    #[must_use]
    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name).map(String::as_str)
    }

    /// Returns the value of a query parameter.
    #[must_use]
    pub fn param(&self, name: &str) -> Option<&str> {
        self.params.iter().find(|(each, _)| each == name).map(|(_, value)| value.as_str())
    }

    /// Returns an equivalent path-style target in canonical encoding, without the parameters in
    /// `omit`. Any URL parser reads the same bucket, key and parameters from it.
    #[must_use]
    pub fn canonical_target(&self, omit: &[&str]) -> String {
        let path = match &self.bucket {
            Some(bucket) => encode_path(&format!("/{bucket}/{}", self.key)),
            None => "/".to_owned(),
        };
        format!("{path}?{}", self.canonical_query(omit))
    }

    /// Returns the URL of the request's bucket, without a final slash, in the style of addressing
    /// that the client used. Without a `Host` header, it is only a path.
    #[must_use]
    pub fn bucket_url(&self, is_secure: bool) -> String {
        let scheme = if is_secure { "https" } else { "http" };
        let origin = self.header("host").map_or(String::new(), |host| format!("{scheme}://{host}"));
        match &self.bucket {
            Some(bucket) if !self.is_virtual_host => format!("{origin}/{bucket}"),
            _ => origin,
        }
    }

    pub(super) fn canonical_query(&self, omit: &[&str]) -> String {
        let params = self.params.iter().map(|(name, value)| (name.as_str(), value.as_str()));
        encode_query(params.filter(|(name, _)| !omit.contains(name)))
    }

    /// Like [`Self::canonical_query`], but keeps the order of a repeated parameter's values.
    pub(super) fn query_sorted_by_name(&self, omit: &[&str]) -> String {
        let params = self.params.iter().filter(|(name, _)| !omit.contains(&name.as_str()));
        let mut encoded: Vec<_> =
            params.map(|(name, value)| (encode(name), encode(value))).collect();
        encoded.sort_by(|(first, _), (second, _)| first.cmp(second));
        encoded.iter().map(|(name, value)| format!("{name}={value}")).collect::<Vec<_>>().join("&")
    }
}

fn join_headers<'a>(
    lines: impl IntoIterator<Item = (&'a str, &'a [u8])>,
) -> Result<BTreeMap<String, String>> {
    let mut headers = BTreeMap::<String, String>::new();
    for (name, value) in lines {
        let name = name.to_ascii_lowercase();
        let has_prefix = |prefixes: &[&str]| prefixes.iter().any(|each| name.starts_with(each));
        if has_prefix(&STORED_HEADER_PREFIXES) && core::str::from_utf8(value).is_err() {
            return Err(reject!(InvalidArgument, "header {name} is not UTF-8"));
        }
        let is_single = SINGLE_VALUE_HEADERS.contains(&name.as_str())
            || (has_prefix(&["x-amz-"]) && !has_prefix(&LIST_HEADER_PREFIXES));
        let value = String::from_utf8_lossy(value.trim_ascii());
        match headers.get_mut(&name) {
            Some(_) if is_single => {
                return Err(reject!(InvalidArgument, "header {name} appears more than once"));
            }
            Some(list) => list.extend([",", value.as_ref()]),
            None => _ = headers.insert(name, value.into_owned()),
        }
    }
    Ok(headers)
}

/// Rejects repeated parameters. An `x-amz-` parameter stands for a header, so its name has no case
/// and it must not contradict that header.
fn check_params(
    method: &str,
    params: &[(String, String)],
    headers: &BTreeMap<String, String>,
) -> Result<()> {
    let mut seen = BTreeSet::new();
    for (name, value) in params {
        let header = Some(name.to_ascii_lowercase()).filter(|name| name.starts_with("x-amz-"));
        if let Some(header) = &header
            && !["x-amz-date", "x-amz-content-sha256"].contains(&header.as_str())
            && headers.get(header).is_some_and(|sent| sent != value)
        {
            return Err(reject!(InvalidArgument, "parameter {name:?} contradicts its header"));
        }
        let is_list = method == "GET" && name == "events";
        if !is_list && !seen.insert(header.unwrap_or_else(|| name.clone())) {
            return Err(reject!(InvalidArgument, "parameter {name:?} appears more than once"));
        }
    }
    Ok(())
}

fn encode(text: &str) -> String {
    utf8_percent_encode(text, RESERVED).to_string()
}

fn decode(text: &str) -> Option<String> {
    percent_decode_str(text).decode_utf8().ok().map(String::from)
}

/// Decodes a query string, in which `+` is a space. Returns `None` if the result is not UTF-8.
#[must_use]
pub fn parse_query(query: &str) -> Option<Vec<(String, String)>> {
    let query = query.replace('+', " ");
    let pairs = query.split('&').filter(|pair| !pair.is_empty()).map(|pair| {
        let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
        Some((decode(name)?, decode(value)?))
    });
    pairs.collect()
}

/// Encodes parameters as a query string, sorted by name.
pub fn encode_query<'a>(params: impl IntoIterator<Item = (&'a str, &'a str)>) -> String {
    let sorted: BTreeSet<_> =
        params.into_iter().map(|(name, value)| (encode(name), encode(value))).collect();
    sorted.iter().map(|(name, value)| format!("{name}={value}")).collect::<Vec<_>>().join("&")
}

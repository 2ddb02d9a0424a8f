//! Reads the metadata of a new object from request headers.

use std::collections::BTreeMap;

use axum::http::HeaderMap;
use protocol_api::s3::parse_query;
use protocol_base::limits::{S3_HEADERS_BYTES_MAX, USER_METADATA_BYTES_MAX};
use protocol_metadata::metadata::policy::Acl;
use protocol_metadata::metadata::s3::{
    Attributes, NewObject, Retention, RetentionMode, UserMetadata, is_xml_char,
};
use protocol_metadata::metadata::{ContentType, Tags};
use s3s::dto::{Metadata, Timestamp, TimestampFormat};

use super::error::{Result, error};
use super::fields::{self, header};
use crate::common::file_details::guess_type;

/// The headers, other than `Content-Type`, that are stored with an object and returned with it.
pub(super) const CONTENT_HEADERS: [&str; 5] =
    ["cache-control", "content-disposition", "content-encoding", "content-language", "expires"];

/// Size of `x-amz-website-redirect-location`, as in S3.
const REDIRECT_BYTES_MAX: usize = 2 << 10;

pub(super) const ACLS: [Acl; 4] =
    [Acl::Private, Acl::AuthenticatedRead, Acl::PublicRead, Acl::PublicReadWrite];

/// Tags per object, as in S3.
pub(super) const OBJECT_TAGS_MAX: usize = 10;

/// Builds a new object's metadata from the request headers. `metadata` holds the `x-amz-meta-*`
/// values as decoded by `s3s`.
///
/// Without a `Content-Type`, the media type is guessed from `key`.
pub(super) fn new_object(
    headers: &HeaderMap,
    key: Option<&str>,
    metadata: Option<Metadata>,
) -> Result<NewObject> {
    let content_type = header(headers, "content-type")?.map(ContentType::new).transpose();
    let content_type = content_type.map_err(|reason| error!(InvalidArgument, "{reason}"))?;
    let legal_hold = match header(headers, "x-amz-object-lock-legal-hold")? {
        Some("ON") => true,
        Some("OFF") | None => false,
        Some(_) => return Err(error!(InvalidArgument, "a legal hold must be ON or OFF")),
    };
    let mut attributes = Attributes {
        headers: content_headers(headers)?,
        metadata: user_metadata(headers, metadata)?,
        retention: retention(headers)?,
        legal_hold,
        ..Attributes::default()
    };
    attributes.set_acl(canned_acl(headers)?.unwrap_or_default());
    let class = header(headers, Attributes::STORAGE_CLASS)?.filter(|class| *class != "STANDARD");
    for (name, value) in
        [(Attributes::STORAGE_CLASS, class), (Attributes::REDIRECT, redirect(headers)?)]
    {
        attributes.headers.extend(value.map(|value| (name.to_owned(), value.to_owned())));
    }
    let tags = header(headers, "x-amz-tagging")?.map(query_tags).transpose()?;
    let content_type = content_type.or_else(|| key.map(guess_type)).unwrap_or_default();
    Ok(NewObject { content_type, tags: tags.unwrap_or_default(), attributes })
}

/// Returns whether a stored header is not one of those that describe the content.
pub(super) fn is_extension(name: &str) -> bool {
    !CONTENT_HEADERS.contains(&name)
}

fn redirect(headers: &HeaderMap) -> Result<Option<&str>> {
    let location = header(headers, Attributes::REDIRECT)?;
    let is_valid = |text: &str| {
        text.len() <= REDIRECT_BYTES_MAX
            && ["/", "http://", "https://"].iter().any(|start| text.starts_with(start))
    };
    match location.is_none_or(is_valid) {
        true => Ok(location),
        false => Err(error!(
            InvalidArgument,
            "a redirect location must start with /, http:// or https://, and have at most 2 KiB"
        )),
    }
}

fn content_headers(headers: &HeaderMap) -> Result<BTreeMap<String, String>> {
    let mut stored = BTreeMap::new();
    for name in CONTENT_HEADERS {
        let mut value = header(headers, name)?.unwrap_or_default().to_owned();
        if name == "content-encoding" && value.contains("aws-chunked") {
            // The `aws-chunked` coding applies to the request, not to the object.
            let codings = value.split(',').map(str::trim).filter(|each| *each != "aws-chunked");
            value = codings.collect::<Vec<_>>().join(", ");
        }
        if !value.is_empty() {
            stored.insert(name.to_owned(), value);
        }
    }
    if stored.values().map(String::len).sum::<usize>() > S3_HEADERS_BYTES_MAX {
        return Err(error!(
            MetadataTooLarge,
            "content headers exceed {S3_HEADERS_BYTES_MAX} bytes"
        ));
    }
    Ok(stored)
}

fn user_metadata(headers: &HeaderMap, decoded: Option<Metadata>) -> Result<UserMetadata> {
    let mut entries = BTreeMap::new();
    for name in headers.keys() {
        if let Some(key) = name.as_str().strip_prefix("x-amz-meta-") {
            let raw = header(headers, name.as_str())?.unwrap_or_default();
            let value = decoded.as_ref().and_then(|decoded| decoded.get(key));
            entries.insert(key.to_owned(), value.map_or(raw, String::as_str).to_owned());
        }
    }
    let size: usize = entries.iter().map(|(name, value)| name.len() + value.len()).sum();
    if size > USER_METADATA_BYTES_MAX {
        return Err(error!(
            MetadataTooLarge,
            "user metadata exceeds {USER_METADATA_BYTES_MAX} bytes"
        ));
    }
    Ok(UserMetadata::new(entries)?)
}

/// Returns the ACL that `x-amz-acl` names, or `None` if it is absent.
pub(super) fn canned_acl(headers: &HeaderMap) -> Result<Option<Acl>> {
    let parse = |name| match name {
        // A bucket's owner always has full control of its objects.
        "bucket-owner-full-control" | "bucket-owner-read" => Ok(Acl::Private),
        _ => {
            let found = ACLS.into_iter().find(|acl| acl.name() == name);
            found.ok_or_else(|| {
                error!(NotImplemented, "ACL {name:?} is not supported; use a bucket policy")
            })
        }
    };
    header(headers, "x-amz-acl")?.map(parse).transpose()
}

pub(super) fn retention_mode(text: &str) -> Option<RetentionMode> {
    [RetentionMode::Governance, RetentionMode::Compliance]
        .into_iter()
        .find(|mode| mode_name(*mode) == text)
}

pub(super) const fn mode_name(mode: RetentionMode) -> &'static str {
    match mode {
        RetentionMode::Governance => "GOVERNANCE",
        RetentionMode::Compliance => "COMPLIANCE",
    }
}

fn retention(headers: &HeaderMap) -> Result<Option<Retention>> {
    let mut names =
        headers.keys().filter_map(|name| name.as_str().strip_prefix("x-amz-object-lock-"));
    if let Some(name) =
        names.find(|name| !["mode", "retain-until-date", "legal-hold"].contains(name))
    {
        return Err(error!(NotImplemented, "x-amz-object-lock-{name} is not supported"));
    }
    let mode = header(headers, "x-amz-object-lock-mode")?;
    let until = header(headers, "x-amz-object-lock-retain-until-date")?;
    if mode.is_none() && until.is_none() {
        return Ok(None);
    }
    let until = until.and_then(|text| Timestamp::parse(TimestampFormat::DateTime, text).ok());
    let (Some(mode), Some(until)) = (mode.and_then(retention_mode), until) else {
        return Err(error!(InvalidArgument, "retention needs both a valid mode and a valid date"));
    };
    Ok(Some(Retention { mode, until: fields::wall_time(until, "the retention date")? }))
}

/// Parses tags in the form of a query string.
fn query_tags(text: &str) -> Result<Tags> {
    let pairs = parse_query(text)
        .ok_or_else(|| error!(InvalidTag, "x-amz-tagging is not percent-encoded UTF-8"))?;
    tags(pairs, OBJECT_TAGS_MAX)
}

/// Validates up to `limit` tags.
pub(super) fn tags(pairs: Vec<(String, String)>, limit: usize) -> Result<Tags> {
    let count = pairs.len();
    let tags: BTreeMap<String, String> = pairs.into_iter().collect();
    if count > limit || tags.len() < count {
        return Err(error!(InvalidTag, "at most {limit} tags are allowed, each with its own key"));
    }
    if tags.iter().any(|(name, value)| name.chars().count() > 128 || value.chars().count() > 256) {
        return Err(error!(InvalidTag, "a tag's key can have 128 characters, and its value 256"));
    }
    if !tags.iter().all(|(name, value)| name.chars().chain(value.chars()).all(is_xml_char)) {
        return Err(error!(InvalidTag, "a tag contains a character that XML does not allow"));
    }
    Tags::new(tags).map_err(|reason| error!(InvalidTag, "{reason}"))
}

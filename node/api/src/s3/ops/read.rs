//! Reads an object, a range or a part of it, or its attributes.

use axum::http::{HeaderName, HeaderValue, header};
use protocol_base::limits::{LIST_ROWS_MAX, S3_PARTS_MAX};
use protocol_metadata::metadata::policy::{Action, Operation};
use protocol_metadata::metadata::s3::{
    Attributes, LifecycleRule, PartSummary, ReadVerdict, S3Refusal, Version, VersionId,
};
use protocol_metadata::metadata::{ObjectKey, Tags};
use s3s::dto::*;

use super::expiry;
use crate::common::conditions;
use crate::s3::call::Call;
use crate::s3::content::Readable;
use crate::s3::digest::{self, set_checksum};
use crate::s3::error::{Result, error};
use crate::s3::{describe, encryption, fields};

/// The attribute names that `GetObjectAttributes` accepts.
const ATTRIBUTES: [&str; 5] = ["ETag", "Checksum", "ObjectParts", "StorageClass", "ObjectSize"];

/// The request parameters that `GetObject` and `HeadObject` share.
struct Wanted {
    key: String,
    version_id: Option<String>,
    range: Option<Range>,
    part_number: Option<i32>,
}

macro_rules! wanted {
    ($input:ident) => {
        Wanted {
            key: $input.key,
            version_id: $input.version_id,
            range: $input.range,
            part_number: $input.part_number,
        }
    };
}

/// Fills the fields that the outputs of `GetObject` and `HeadObject` share.
macro_rules! described {
    ($output:ident, $attributes:expr) => {{
        let attributes = $attributes;
        let retention = attributes.retention;
        $output {
            metadata: Some(attributes.metadata.as_map().clone().into_iter().collect()),
            object_lock_mode: retention
                .map(|retention| ObjectLockMode::from_static(describe::mode_name(retention.mode))),
            object_lock_retain_until_date: retention
                .map(|retention| fields::timestamp(retention.until)),
            object_lock_legal_hold_status: attributes
                .legal_hold
                .then(|| ObjectLockLegalHoldStatus::from_static(ObjectLockLegalHoldStatus::ON)),
            ..Default::default()
        }
    }};
}

pub(in crate::s3) async fn get(call: &mut Call, input: GetObjectInput) -> Result<GetObjectOutput> {
    let (version, content, range) = select(call, wanted!(input)).await?;
    // Set the object's headers aside while the download starts, so that an error response does not
    // carry them.
    let reply = std::mem::take(&mut call.reply);
    let body = content.body(call, range).await?;
    call.reply = reply;
    let output = described!(GetObjectOutput, version.attributes);
    Ok(GetObjectOutput { body: Some(body), ..output })
}

pub(in crate::s3) async fn head(
    call: &mut Call,
    input: HeadObjectInput,
) -> Result<HeadObjectOutput> {
    let (version, ..) = select(call, wanted!(input)).await?;
    Ok(described!(HeadObjectOutput, version.attributes))
}

/// Returns the `x-amz-expiration` header if one of `rules` expires the version. For a delete marker
/// that was requested by `id`, returns `Last-Modified` and `Allow` instead.
pub(in crate::s3) fn status(
    version: &Version,
    key: &ObjectKey,
    id: Option<VersionId>,
    rules: &[LifecycleRule],
) -> Vec<(HeaderName, HeaderValue)> {
    let object = &version.object;
    let mut headers = Vec::new();
    if !object.is_delete_marker() {
        let expiry = expiry::of_object(rules, key, &object.tags, object.size(), object.modified);
        headers.extend(expiry.map(|text| (HeaderName::from_static("x-amz-expiration"), text)));
    } else if id.is_some() {
        headers.push((header::LAST_MODIFIED, fields::http_date(object.modified)));
        headers.push((header::ALLOW, "DELETE".to_owned()));
    }
    headers.into_iter().filter_map(|(name, text)| Some((name, text.try_into().ok()?))).collect()
}

/// Finds the version and the bytes to send, and sets the response headers.
async fn select(
    call: &mut Call,
    wanted: Wanted,
) -> Result<(Version, Readable, std::ops::Range<u64>)> {
    if wanted.part_number.is_some_and(|number| !(1..=fields::int(S3_PARTS_MAX)).contains(&number)) {
        return Err(error!(InvalidArgument, "partNumber must be from 1 to {S3_PARTS_MAX}"));
    }
    let wants_checksum = match fields::header(&call.headers, "x-amz-checksum-mode")? {
        Some(mode) if mode.eq_ignore_ascii_case(ChecksumMode::ENABLED) => true,
        Some(_) => return Err(error!(InvalidArgument, "x-amz-checksum-mode must be ENABLED")),
        None => false,
    };
    let (mut version, opened) =
        call.version(&wanted.key, wanted.version_id.as_deref(), true).await?;
    // The right to read the content does not cover the object's tags or lock.
    let may = |action: Action| {
        let operation =
            Operation::on_object(action.versioned(wanted.version_id.is_some()), &wanted.key);
        opened.rights.allows(&operation.with_existing_tags(Some(&version.object.tags)))
    };
    let hides_tags = !version.object.tags.as_map().is_empty() && !may(Action::GetObjectTagging);
    version.attributes.retention.take_if(|_| !may(Action::GetObjectRetention));
    version.attributes.legal_hold =
        version.attributes.legal_hold && may(Action::GetObjectLegalHold);
    if hides_tags {
        version.object.tags = Tags::default();
    }
    let key = encryption::open_to_read(call, &version.attributes)?;
    let readable = Readable::new(&mut version, key)?;
    let content = version.object.content.clone().ok_or(S3Refusal::DeleteMarker)?;
    let attributes = &version.attributes;
    let mut headers = vec![("content-type", content.content_type.to_string())];
    for name in describe::CONTENT_HEADERS
        .into_iter()
        .chain([Attributes::STORAGE_CLASS, Attributes::REDIRECT])
    {
        headers.extend(attributes.headers.get(name).map(|value| (name, value.clone())));
    }
    for name in ["content-type"].into_iter().chain(describe::CONTENT_HEADERS) {
        if let Some(value) = call.params.get(&format!("response-{name}")) {
            if opened.principal.is_none() {
                return Err(error!(InvalidRequest, "response-{name} needs a signed request"));
            }
            headers.push((name, value.to_owned()));
        }
    }
    let is_range_valid = check_conditions(call, &version, &headers)?;

    let mut checksum = digest::object_checksum(attributes);
    let mut range = None;
    match (wanted.range.filter(|_| is_range_valid), wanted.part_number, attributes.assembly) {
        (Some(_), Some(_), _) => {
            return Err(error!(InvalidRequest, "Range and partNumber cannot be combined"));
        }
        (Some(requested), None, _) => {
            let Some(found) = requested.check(content.size).ok().filter(|found| !found.is_empty())
            else {
                call.set_header("content-range", &format!("bytes */{}", content.size))?;
                return Err(error!(InvalidRange, "the object has {} bytes", content.size));
            };
            (range, checksum) = (Some(found), None);
        }
        (None, Some(number), Some(_)) => {
            let parts = parts_of(call, &readable).await?;
            let index = usize::try_from(number).ok().and_then(|number| number.checked_sub(1));
            let Some(index) = index.filter(|index| *index < parts.len()) else {
                return Err(error!(InvalidPart, "the object has {} parts", parts.len()));
            };
            let start: u64 = parts[..index].iter().map(|part| part.size).sum();
            range = Some(start..start + parts[index].size);
            checksum = checksum.and(parts[index].checksum.as_ref().map(digest::text_of));
            headers.push(("x-amz-mp-parts-count", parts.len().to_string()));
        }
        (None, Some(1), None) => range = Some(0..content.size),
        (None, Some(_), None) => return Err(error!(InvalidPart, "the object has one part")),
        (None, None, _) => {}
    }
    if let Some(range) = range.as_ref().filter(|range| !range.is_empty()) {
        let value = format!("bytes {}-{}/{}", range.start, range.end - 1, content.size);
        headers.push(("content-range", value));
    }
    let range = range.unwrap_or(0..content.size);
    if let Some((algorithm, text)) = checksum.filter(|_| wants_checksum) {
        let kind = digest::type_name(attributes.checksum_type).as_str().to_owned();
        headers.extend([(digest::header_name(algorithm), text), ("x-amz-checksum-type", kind)]);
    }
    let tags = version.object.tags.as_map().len();
    headers.extend((tags > 0).then(|| ("x-amz-tagging-count", tags.to_string())));
    headers.extend([
        ("accept-ranges", "bytes".to_owned()),
        ("x-shoal-cid", content.root.to_string()),
        ("content-length", (range.end - range.start).to_string()),
    ]);
    for (name, value) in headers {
        call.set_header(name, &value)?;
    }
    Ok((version, readable, range))
}

async fn parts_of(call: &Call, content: &Readable) -> Result<Vec<PartSummary>> {
    Ok(content.parts(call).await?.into_iter().map(|(part, _)| part).collect())
}

/// Sets the `ETag` and `Last-Modified` headers and evaluates the preconditions. Returns whether
/// `If-Range` allows a range.
fn check_conditions(
    call: &mut Call,
    version: &Version,
    headers: &[(&'static str, String)],
) -> Result<bool> {
    let etag = format!("\"{}\"", version.etag().unwrap_or_default());
    let modified = fields::http_date(version.object.modified);
    call.set_header("etag", &etag)?;
    call.set_header("last-modified", &modified)?;
    match conditions::of_read(&call.headers).evaluate(version) {
        ReadVerdict::Proceed => Ok(conditions::allows_range(&call.headers, |tag| tag == etag)),
        ReadVerdict::NotModified => {
            for (name, value) in headers {
                if ["cache-control", "expires"].contains(name) {
                    call.set_header(name, value)?;
                }
            }
            Err(error!(NotModified, "Not Modified"))
        }
        ReadVerdict::Failed => Err(S3Refusal::PreconditionFailed.into()),
    }
}

pub(in crate::s3) async fn attributes(
    call: &mut Call,
    input: GetObjectAttributesInput,
) -> Result<GetObjectAttributesOutput> {
    let (mut version, opened) =
        call.version(&input.key, input.version_id.as_deref(), false).await?;
    // As in S3, this needs the right to read the object. Its own action can only be denied.
    let action = Action::GetObjectAttributes.versioned(input.version_id.is_some());
    let operation =
        Operation::on_object(action, &input.key).with_existing_tags(Some(&version.object.tags));
    if opened.rights.denies(&operation) {
        opened.require(&operation)?;
    }
    let key = encryption::open_to_read(call, &version.attributes)?;
    let content = Readable::new(&mut version, key)?;
    let names = input.object_attributes.iter().flat_map(|names| names.as_str().split(','));
    let names: Vec<&str> = names.map(str::trim).collect();
    if let Some(name) = names.iter().find(|name| !ATTRIBUTES.contains(name)) {
        return Err(error!(
            InvalidArgument,
            "{name:?} is not one of the attributes {ATTRIBUTES:?}"
        ));
    }
    check_conditions(call, &version, &[])?;
    let attributes = &version.attributes;
    let mut output = GetObjectAttributesOutput {
        last_modified: Some(fields::timestamp(version.object.modified)),
        e_tag: version.etag().filter(|_| names.contains(&"ETag")).map(ETag::Strong),
        object_size: names.contains(&"ObjectSize").then(|| fields::long(version.object.size())),
        storage_class: names
            .contains(&"StorageClass")
            .then(|| attributes.storage_class().to_owned().into()),
        ..Default::default()
    };
    if names.contains(&"Checksum") && attributes.checksum.is_some() {
        let checksum_type = digest::object_checksum_type(attributes);
        let mut checksum = Checksum { checksum_type, ..Default::default() };
        set_checksum!(checksum, digest::object_checksum(attributes));
        output.checksum = Some(checksum);
    }
    if attributes.assembly.is_some() && names.contains(&"ObjectParts") {
        let after: usize = fields::unsigned(input.part_number_marker, "the marker")?.unwrap_or(0);
        let limit = fields::unsigned(input.max_parts, "max-parts")?.unwrap_or(LIST_ROWS_MAX);
        let limit = limit.min(LIST_ROWS_MAX);
        let all = parts_of(call, &content).await?;
        let page = all.iter().enumerate().skip(after).take(limit);
        let parts = page.map(|(index, part)| {
            let part_number = Some(fields::int(index + 1));
            let size = Some(fields::long(part.size));
            let mut listed = ObjectPart { part_number, size, ..Default::default() };
            let checksum = part.checksum.as_ref().filter(|_| attributes.checksum.is_some());
            set_checksum!(listed, checksum.map(digest::text_of));
            listed
        });
        let parts: Vec<ObjectPart> = parts.collect();
        output.object_parts = Some(GetObjectAttributesParts {
            is_truncated: Some(after + parts.len() < all.len()),
            max_parts: Some(fields::int(limit)),
            next_part_number_marker: Some(fields::int(after + parts.len())),
            part_number_marker: Some(fields::int(after)),
            total_parts_count: Some(fields::int(all.len())),
            parts: Some(parts),
        });
    }
    Ok(output)
}

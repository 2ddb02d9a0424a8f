//! Builds the XML elements that identify the subject of an S3 error, such as `Key` in `NoSuchKey`.

use protocol_base::limits::S3_PART_BYTES_MIN;
use protocol_metadata::metadata::Refusal;
use protocol_metadata::metadata::s3::S3Refusal;
use s3s::S3Error;

use super::call::Call;
use super::render::element;

const CONDITIONS: [&str; 9] = [
    "If-Match",
    "If-None-Match",
    "If-Unmodified-Since",
    "x-amz-if-match-size",
    "x-amz-if-match-last-modified-time",
    "x-amz-copy-source-If-Match",
    "x-amz-copy-source-If-None-Match",
    "x-amz-copy-source-If-Modified-Since",
    "x-amz-copy-source-If-Unmodified-Since",
];

/// Returns the XML elements to add to the error that `call` failed with.
pub(super) fn of(error: &S3Error, call: &Call) -> String {
    // Prefer the names in the refusal to those in the request, because the error may concern the
    // source of a copy.
    let refusal = error.source().and_then(|source| source.downcast_ref::<Refusal>());
    let optional =
        |name, text: Option<&str>| text.map_or(String::new(), |text| element(name, text));
    match (refusal, error.code().as_str()) {
        (Some(Refusal::NoBucket { bucket }), _) => element("BucketName", bucket.as_str()),
        (Some(Refusal::NoObject { key, .. }), _) => element("Key", key.as_str()),
        (Some(Refusal::S3(S3Refusal::InvalidPart(number))), _) => {
            optional("UploadId", call.params.get("uploadId"))
                + &element("PartNumber", &number.to_string())
        }
        (Some(Refusal::S3(S3Refusal::PartTooSmall(number))), _) => {
            element("MinSizeAllowed", &S3_PART_BYTES_MIN.to_string())
                + &element("PartNumber", &number.to_string())
        }
        (Some(Refusal::S3(S3Refusal::DeleteMarker)), _) => element("ResourceType", "DeleteMarker"),
        (_, "NoSuchUpload" | "InvalidPartOrder") => {
            optional("UploadId", call.params.get("uploadId"))
        }
        (_, "NoSuchVersion") => optional("VersionId", call.params.get("versionId")),
        (_, "InvalidRange") => {
            let requested = call.headers.get("range").and_then(|value| value.to_str().ok());
            let range = call.reply.get("content-range").and_then(|value| value.to_str().ok());
            let size = range.and_then(|range| range.strip_prefix("bytes */"));
            optional("RangeRequested", requested) + &optional("ActualObjectSize", size)
        }
        (_, "PreconditionFailed") => {
            // With several conditions, it is not known which one failed.
            let mut sent = CONDITIONS.into_iter().filter(|name| call.headers.contains_key(*name));
            optional("Condition", sent.next().filter(|_| sent.next().is_none()))
        }
        (
            _,
            "BucketAlreadyExists"
            | "BucketAlreadyOwnedByYou"
            | "BucketNotEmpty"
            | "NoSuchBucketPolicy"
            | "NoSuchCORSConfiguration"
            | "NoSuchWebsiteConfiguration"
            | "NoSuchLifecycleConfiguration"
            | "NoSuchTagSet"
            | "ObjectLockConfigurationNotFoundError",
        ) => element("BucketName", call.bucket.as_str()),
        _ => String::new(),
    }
}

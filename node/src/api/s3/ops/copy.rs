//! Copies an object, or a range of one into a part.

use protocol::metadata::s3::{
    Attributes, ChecksumType, LifecycleRule, NewObject, Origin, PutObject, ReadCondition,
    ReadVerdict, S3Op, S3Refusal, Version, VersionId, hex, query,
};
use protocol::metadata::{Access, Content, ObjectKey, ObjectName, Refusal, Source};
use s3s::S3ErrorCode;
use s3s::dto::*;

use super::{expiry, multipart, write};
use crate::api::s3::call::{Call, Opened, unsigned};
use crate::api::s3::digest::{self, set_checksum};
use crate::api::s3::error::{Result, error};
use crate::api::s3::payload::Payload;
use crate::api::s3::{describe, fields};
use crate::env::Env;

/// The most attempts for one copy. A copy is retried if its source is replaced before it commits.
const ATTEMPTS_MAX: usize = 4;

/// The source object of a copy, and the preconditions on it.
#[derive(Clone)]
struct CopyFrom {
    name: ObjectName,
    id: Option<VersionId>,
    condition: ReadCondition,
}

/// The version that a [`CopyFrom`] resolved to.
struct Resolved {
    version: Version,
    content: Content,
    reported_id: Option<String>,
    /// The lifecycle rules of the target's bucket.
    rules: Vec<LifecycleRule>,
}

impl CopyFrom {
    fn parse(call: &Call, source: &CopySource, since: [Option<Timestamp>; 2]) -> Result<Self> {
        let CopySource::Bucket { bucket, key, version_id } = source else {
            return Err(error!(NotImplemented, "access points are not supported"));
        };
        let key = ObjectKey::new(key).map_err(|reason| error!(InvalidArgument, "{reason}"))?;
        let [modified_since_s, unmodified_since_s] = since.map(|time| time.map(fields::seconds));
        Ok(Self {
            name: ObjectName { bucket: fields::bucket_name(bucket)?, key },
            id: fields::version_id(version_id.as_deref())?,
            condition: ReadCondition {
                if_match: fields::etags(&call.headers, "x-amz-copy-source-if-match")?,
                if_none_match: fields::etags(&call.headers, "x-amz-copy-source-if-none-match")?,
                modified_since_s,
                unmodified_since_s,
            },
        })
    }

    async fn resolve(&self, call: &Call) -> Result<Resolved> {
        let Self { name: ObjectName { bucket, key }, id, condition } = self.clone();
        call.read(Access::Write, move |state: &dyn Source, opened: Opened| {
            opened.principal.ok_or_else(unsigned)?.authorize(state, &bucket, Access::Read)??;
            let found = query::find(state, &bucket, &key, id)?;
            let content = found.as_ref().and_then(|found| found.object.content.clone());
            let (version, content) = match (found, content, id) {
                (Some(version), Some(content), _) => (version, content),
                (Some(_), None, Some(_)) => {
                    return Err(error!(InvalidRequest, "the source is a delete marker"));
                }
                (None, _, Some(_)) => return Err(S3Refusal::NoVersion.into()),
                _ => {
                    return Err(
                        Refusal::NoObject { bucket: bucket.clone(), key: key.clone() }.into()
                    );
                }
            };
            if condition.evaluate(&version) != ReadVerdict::Proceed {
                return Err(S3Refusal::PreconditionFailed.into());
            }
            let is_reported =
                id.is_some() || query::config(state, &bucket)?.versioning.is_configured();
            let reported_id = is_reported.then(|| version.id().to_string());
            let rules = query::lifecycle(state, &opened.bucket.name)?;
            Ok(Resolved { version, content, reported_id, rules })
        })
        .await
    }
}

pub(in crate::api::s3) async fn object(
    call: &Call,
    input: CopyObjectInput,
) -> Result<CopyObjectOutput> {
    let since = [input.copy_source_if_modified_since, input.copy_source_if_unmodified_since];
    let from = CopyFrom::parse(call, &input.copy_source, since)?;
    let name = call.name(&input.key)?;
    let requested = describe::new_object(&call.headers, input.metadata)?;
    let changes_something = replaces(call, "x-amz-metadata-directive")?
        || replaces(call, "x-amz-tagging-directive")?
        || digest::requested_algorithm(&call.headers)?.is_some()
        || input.storage_class.is_some();
    if from.name == name && from.id.is_none() && !changes_something {
        return Err(error!(
            InvalidRequest,
            "a copy onto itself must replace the object's metadata"
        ));
    }
    for _ in 1..ATTEMPTS_MAX {
        match attempt(call, &from, &name, requested.clone()).await {
            Err(error) if *error.0.code() == S3ErrorCode::ConditionalRequestConflict => {}
            result => return result,
        }
    }
    attempt(call, &from, &name, requested).await
}

fn replaces(call: &Call, directive: &str) -> Result<bool> {
    match fields::header(&call.headers, directive)? {
        Some("REPLACE") => Ok(true),
        Some("COPY") | None => Ok(false),
        Some(_) => Err(error!(InvalidArgument, "{directive} must be COPY or REPLACE")),
    }
}

async fn attempt(
    call: &Call,
    from: &CopyFrom,
    name: &ObjectName,
    mut object: NewObject,
) -> Result<CopyObjectOutput> {
    let Resolved { version, content, reported_id, rules } = from.resolve(call).await?;
    let Content { mut root, size, content_type, mut upload } = content;
    let Attributes { md5, checksum, checksum_type, assembly, headers, metadata, .. } =
        version.attributes;
    object.attributes = Attributes { md5, checksum, checksum_type, assembly, ..object.attributes };
    if !replaces(call, "x-amz-metadata-directive")? {
        object.content_type = content_type;
        (object.attributes.headers, object.attributes.metadata) = (headers, metadata);
    }
    if !replaces(call, "x-amz-tagging-directive")? {
        object.tags = version.object.tags;
    }
    let condition = fields::condition(&call.headers)?;

    // The copy shares the source's blocks. They are read only to compute a different checksum.
    let mut staged = None;
    let algorithm = digest::requested_algorithm(&call.headers)?;
    let inherited = object.attributes.checksum.as_ref().map(|checksum| checksum.algorithm);
    if algorithm.is_some() && algorithm != inherited {
        write::precheck(call, name, &object, &condition).await?;
        let payload = Payload::of_content(call, root, 0..size, algorithm).await?;
        let (stored, digests) = payload.stage(call).await?;
        (root, upload) = (stored.root(), stored.owner());
        staged = Some(stored);
        object.attributes = Attributes {
            md5: Some(digests.md5),
            checksum: digests.checksum,
            checksum_type: ChecksumType::FullObject,
            assembly: None,
            ..object.attributes
        };
    }

    let mut result = CopyObjectResult {
        e_tag: Some(ETag::Strong(object.attributes.etag(&root))),
        checksum_type: digest::object_checksum_type(&object.attributes),
        ..Default::default()
    };
    set_checksum!(result, digest::object_checksum(&object.attributes));
    let (version, is_current) = (version.object.version, from.id.is_none());
    let origin = Origin::Copy { name: from.name.clone(), version, is_current };
    let tags = object.tags.clone();
    let put = PutObject { name: name.clone(), root, size, upload, object, condition, origin };
    let info = call.commit(S3Op::Put(Box::new(put)), staged).await?;
    result.last_modified = info.map(|info| fields::timestamp(info.modified));
    Ok(CopyObjectOutput {
        copy_object_result: Some(result),
        copy_source_version_id: reported_id,
        version_id: fields::reported_id(info),
        expiration: info
            .and_then(|info| expiry::of_object(&rules, &name.key, (&tags, size), info.modified)),
        ..Default::default()
    })
}

pub(in crate::api::s3) async fn part(
    call: &Call,
    input: UploadPartCopyInput,
) -> Result<UploadPartCopyOutput> {
    let since = [input.copy_source_if_modified_since, input.copy_source_if_unmodified_since];
    let from = CopyFrom::parse(call, &input.copy_source, since)?;
    let slot = multipart::Slot::open(call, &input.key, &input.upload_id, input.part_number).await?;
    let Resolved { content, reported_id, .. } = from.resolve(call).await?;
    let range = match input.copy_source_range.as_deref().map(Range::parse) {
        None => 0..content.size,
        Some(Ok(Range::Int { first, last: Some(last) })) if last < content.size => first..last + 1,
        Some(Ok(Range::Int { last: Some(_), .. })) => {
            return Err(error!(InvalidRange, "the source has only {} bytes", content.size));
        }
        Some(_) => {
            return Err(error!(InvalidArgument, "the source range must be bytes=FIRST-LAST"));
        }
    };
    let payload = Payload::of_content(call, content.root, range, None).await?;
    let digests = slot.fill(call, payload).await?;
    let mut result = CopyPartResult {
        e_tag: Some(ETag::Strong(hex(&digests.md5))),
        last_modified: Some(fields::timestamp(call.node.env().wall())),
        ..Default::default()
    };
    set_checksum!(result, digests.checksum.as_ref().map(digest::text_of));
    Ok(UploadPartCopyOutput {
        copy_part_result: Some(result),
        copy_source_version_id: reported_id,
        ..Default::default()
    })
}

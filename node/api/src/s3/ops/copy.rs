//! Copies an object, or a range of one into a part.

use std::sync::Arc;

use node_runtime::env::Env;
use protocol_metadata::metadata::path_grant::history::SharedHistory;
use protocol_metadata::metadata::policy::{Action, Operation};
use protocol_metadata::metadata::s3::{
    Attributes, LifecycleRule, NewObject, Origin, PutObject, ReadCondition, ReadVerdict, S3Op,
    S3Refusal, Version, VersionId, query,
};
use protocol_metadata::metadata::{Content, ObjectKey, ObjectName, Refusal, Source};
use s3s::S3ErrorCode;
use s3s::dto::*;

use super::{expiry, multipart, write};
use crate::s3::call::{Call, Opened};
use crate::s3::content::Readable;
use crate::s3::digest::{self, set_checksum};
use crate::s3::encryption::{self, Subject};
use crate::s3::error::{Result, error};
use crate::s3::payload::Payload;
use crate::s3::{describe, fields};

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
    readable: Readable,
    reported_id: Option<String>,
    /// The lifecycle rules of the target's bucket.
    rules: Vec<LifecycleRule>,
}

impl CopyFrom {
    fn parse(call: &mut Call, source: &CopySource, since: [Option<Timestamp>; 2]) -> Result<Self> {
        let CopySource::Bucket { bucket, key, version_id } = source else {
            return Err(error!(NotImplemented, "access points are not supported"));
        };
        let key = ObjectKey::new(key).map_err(|reason| error!(InvalidArgument, "{reason}"))?;
        let [modified_since_s, unmodified_since_s] = since.map(|time| time.map(fields::seconds));
        let name = ObjectName { bucket: fields::bucket_name(bucket)?, key };
        call.wanted.source = Some(name.clone());
        Ok(Self {
            name,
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
        const OWNER: &str = "x-amz-source-expected-bucket-owner";
        let owner = fields::header(&call.headers, OWNER)?.map(str::to_owned);
        let context = Arc::clone(&call.context);
        let read = move |state: &dyn Source, opened: Opened| {
            let source = Opened::open(state, &bucket, opened.principal, &context)?;
            let found = query::find(state, &bucket, &key, id)?;
            let found = SharedHistory::new(state, &source.rights).filter(&key, found)?;
            let get = Operation::on_object(Action::GetObject.versioned(id.is_some()), key.as_str());
            let get = get.with_existing_tags(found.as_ref().map(|found| &found.object.tags));
            source.rights.check_source(&get).map_err(|refusal| source.refused(refusal))?;
            source.expect_owner(OWNER, owner.as_deref())?;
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
            Ok((version, content, reported_id, rules))
        };
        let (mut version, content, reported_id, rules) = call.read(read).await?;
        let key = encryption::open(call, Subject::CopySource, &version.attributes)?;
        let readable = Readable::new(&mut version, key)?;
        Ok(Resolved { version, content, readable, reported_id, rules })
    }
}

pub(in crate::s3) async fn object(
    call: &mut Call,
    input: CopyObjectInput,
) -> Result<CopyObjectOutput> {
    let since = [input.copy_source_if_modified_since, input.copy_source_if_unmodified_since];
    let from = CopyFrom::parse(call, &input.copy_source, since)?;
    let name = call.name(&input.key)?;
    let requested = describe::new_object(&call.headers, Some(&input.key), input.metadata)?;
    let changes_something = replaces(call, "x-amz-metadata-directive")?
        || replaces(call, "x-amz-tagging-directive")?
        || digest::requested_algorithm(&call.headers)?.is_some()
        || input.storage_class.is_some()
        || input.website_redirect_location.is_some()
        || encryption::is_requested(call);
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
    let Resolved { version, content, readable, reported_id, rules } = from.resolve(call).await?;
    let Content { mut root, size, content_type, mut upload } = content;
    let Attributes { md5, checksum, checksum_type, assembly, headers, metadata, .. } =
        version.attributes;
    object.attributes = Attributes { md5, checksum, checksum_type, assembly, ..object.attributes };
    if !replaces(call, "x-amz-metadata-directive")? {
        object.content_type = content_type;
        object.attributes.metadata = metadata;
        object.attributes.headers.retain(|name, _| describe::is_extension(name));
        object
            .attributes
            .headers
            .extend(headers.into_iter().filter(|(name, _)| !describe::is_extension(name)));
    }
    if !replaces(call, "x-amz-tagging-directive")? {
        object.tags = version.object.tags;
    }
    let condition = fields::condition(&call.headers)?;

    write::precheck(call, name, &object, &condition).await?;
    let key = encryption::begin(call, &mut object.attributes).await?;

    // The copy shares the source's blocks, unless it needs another checksum or another key.
    let mut staged = None;
    let mut reported = object.attributes.clone();
    let inherited = object.attributes.checksum.as_ref().map(|checksum| checksum.algorithm);
    let algorithm = digest::requested_algorithm(&call.headers)?.or(inherited);
    if algorithm != inherited || key.is_some() || readable.is_encrypted() {
        let payload = Payload::of_content(call, &readable, 0..size, algorithm).await?;
        let stored;
        (stored, reported) =
            write::stage(call, payload, key.as_ref(), &mut object.attributes).await?;
        (root, upload) = (stored.root(), stored.owner());
        staged = Some(stored);
    }

    let mut result = CopyObjectResult {
        e_tag: Some(ETag::Strong(reported.etag(&root))),
        checksum_type: digest::object_checksum_type(&reported),
        ..Default::default()
    };
    set_checksum!(result, digest::object_checksum(&reported));
    let version = version.object.version;
    let is_current = from.id.is_none();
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
            .and_then(|info| expiry::of_object(&rules, &name.key, &tags, size, info.modified)),
        ..Default::default()
    })
}

pub(in crate::s3) async fn part(
    call: &mut Call,
    input: UploadPartCopyInput,
) -> Result<UploadPartCopyOutput> {
    let since = [input.copy_source_if_modified_since, input.copy_source_if_unmodified_since];
    let from = CopyFrom::parse(call, &input.copy_source, since)?;
    let slot = multipart::Slot::open(call, &input.key, &input.upload_id, input.part_number).await?;
    let Resolved { content, readable, reported_id, .. } = from.resolve(call).await?;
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
    let payload = Payload::of_content(call, &readable, range, None).await?;
    let digests = slot.fill(call, payload).await?;
    let mut result = CopyPartResult {
        e_tag: Some(ETag::Strong(hex::encode(digests.md5))),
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

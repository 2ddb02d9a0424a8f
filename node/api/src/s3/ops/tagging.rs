//! Tags of objects and buckets. An object's tags are the ones that the native API shows and searches.

use protocol_base::limits::TAGS_MAX;
use protocol_metadata::metadata::s3::{BucketChange, VersionChange, query};
use protocol_metadata::metadata::{Source, Tags};
use s3s::dto::*;

use crate::s3::call::{Call, Opened};
use crate::s3::describe::{self, OBJECT_TAGS_MAX};
use crate::s3::error::{Result, error};

pub(super) fn parse(tagging: Tagging, limit: usize) -> Result<Tags> {
    let pair = |tag: Tag| (tag.key.unwrap_or_default(), tag.value.unwrap_or_default());
    describe::tags(tagging.tag_set.into_iter().map(pair).collect(), limit)
}

pub(super) fn tag_set(tags: &std::collections::BTreeMap<String, String>) -> Vec<Tag> {
    tags.iter()
        .map(|(key, value)| Tag { key: Some(key.clone()), value: Some(value.clone()) })
        .collect()
}

pub(in crate::s3) async fn of_object(
    call: &mut Call,
    input: GetObjectTaggingInput,
) -> Result<GetObjectTaggingOutput> {
    let (version, _) = call.version(&input.key, input.version_id.as_deref(), false).await?;
    Ok(GetObjectTaggingOutput { tag_set: tag_set(version.object.tags.as_map()), version_id: None })
}

pub(in crate::s3) async fn set_object(
    call: &Call,
    input: PutObjectTaggingInput,
) -> Result<PutObjectTaggingOutput> {
    let change = VersionChange::Tags(parse(input.tagging, OBJECT_TAGS_MAX)?);
    let version_id = call.change_version(&input.key, input.version_id.as_deref(), change).await?;
    Ok(PutObjectTaggingOutput { version_id })
}

pub(in crate::s3) async fn clear_object(
    call: &Call,
    input: DeleteObjectTaggingInput,
) -> Result<DeleteObjectTaggingOutput> {
    let change = VersionChange::Tags(Tags::default());
    let version_id = call.change_version(&input.key, input.version_id.as_deref(), change).await?;
    Ok(DeleteObjectTaggingOutput { version_id })
}

pub(in crate::s3) async fn of_bucket(
    call: &Call,
    _: GetBucketTaggingInput,
) -> Result<GetBucketTaggingOutput> {
    let read = |state: &dyn Source, open: Opened| Ok(query::bucket_tags(state, &open.bucket.name)?);
    let tags = call.read(read).await?;
    if tags.as_map().is_empty() {
        return Err(error!(NoSuchTagSet, "the bucket has no tags"));
    }
    Ok(GetBucketTaggingOutput { tag_set: tag_set(tags.as_map()) })
}

pub(in crate::s3) async fn set_bucket(
    call: &Call,
    input: PutBucketTaggingInput,
) -> Result<PutBucketTaggingOutput> {
    call.configure(BucketChange::Tags(parse(input.tagging, TAGS_MAX)?)).await?;
    Ok(PutBucketTaggingOutput::default())
}

pub(in crate::s3) async fn clear_bucket(
    call: &Call,
    _: DeleteBucketTaggingInput,
) -> Result<DeleteBucketTaggingOutput> {
    call.configure(BucketChange::Tags(Tags::default())).await?;
    Ok(DeleteBucketTaggingOutput::default())
}

//! Buckets and their versioning state.

use protocol::api::S3_REGION;
use protocol::metadata::s3::{BucketChange, S3Op, Versioning};
use protocol::metadata::{Access, Label, Op, Refusal, Source};
use s3s::S3Request;
use s3s::dto::*;

use crate::api::s3::auth::Caller;
use crate::api::s3::call::{Call, Opened, unsigned};
use crate::api::s3::error::{Result, error};
use crate::api::s3::{describe, fields};
use crate::env::real::RealEnv;
use crate::meta::Freshness;
use crate::node::Node;

pub(in crate::api::s3) async fn list(
    node: &Node<RealEnv>,
    request: S3Request<ListBucketsInput>,
) -> Result<ListBucketsOutput> {
    let S3Request { input, mut extensions, .. } = request;
    let principal = extensions.remove::<Caller>().ok_or_else(unsigned)?.principal;
    if input.bucket_region.is_some() {
        return Err(error!(NotImplemented, "buckets cannot be listed by region"));
    }
    let owner = fields::owner(&principal.user().name);
    let limit = fields::unsigned(input.max_buckets, "max-buckets")?.unwrap_or(usize::MAX);
    let after = input.continuation_token.as_deref().filter(|token| !token.is_empty());
    let after = after.map(fields::bucket_name).transpose()?;
    let read = move |state: &dyn Source| principal.buckets(state, after.as_ref(), usize::MAX);
    let mut found = node.meta().read(Freshness::Local, read).await?;
    let prefix = input.prefix.as_deref().unwrap_or_default();
    found.retain(|(bucket, _)| bucket.name.as_str().starts_with(prefix));
    let is_truncated = found.len() > limit;
    found.truncate(limit);
    let next = found.last().filter(|_| is_truncated).map(|(bucket, _)| bucket.name.to_string());
    let buckets = found.into_iter().map(|(bucket, _)| Bucket {
        name: Some(bucket.name.into()),
        creation_date: Some(fields::timestamp(bucket.created)),
        bucket_region: None,
    });
    Ok(ListBucketsOutput {
        buckets: Some(buckets.collect()),
        continuation_token: next,
        owner: Some(owner),
        prefix: input.prefix,
    })
}

pub(in crate::api::s3) async fn create(
    call: &Call,
    input: CreateBucketInput,
) -> Result<CreateBucketOutput> {
    let configuration = input.create_bucket_configuration.unwrap_or_default();
    if configuration.bucket.is_some() || configuration.location.is_some() {
        return Err(error!(NotImplemented, "directory buckets are not supported"));
    }
    let region = configuration.location_constraint.as_ref().map_or("", |region| region.as_str());
    let location = Label::new(if region == S3_REGION { "" } else { region })
        .map_err(|reason| error!(InvalidLocationConstraint, "{reason}"))?;
    let object_lock = input.object_lock_enabled_for_bucket.unwrap_or(false);
    let public_read = describe::canned_acl(&call.headers)?.unwrap_or(false);
    let op = S3Op::CreateBucket { name: call.bucket.clone(), object_lock, public_read, location };
    match call.propose(Op::S3(op), None).await? {
        Ok(_) => {}
        Err(refusal @ Refusal::BucketExists { .. }) => {
            // Many clients create their bucket before every upload. As in S3's default region,
            // that succeeds, unless the bucket is not what the request asks for.
            let Ok(Opened { config, .. }) = call.open(Access::Write).await else {
                return Err(refusal.into());
            };
            if (object_lock && !config.object_lock) || public_read != config.public_read {
                return Err(error!(
                    BucketAlreadyOwnedByYou,
                    "the bucket exists with other settings"
                ));
            }
        }
        Err(refusal) => return Err(refusal.into()),
    }
    Ok(CreateBucketOutput { location: Some(format!("/{}", call.bucket)) })
}

pub(in crate::api::s3) async fn delete(
    call: &Call,
    _: DeleteBucketInput,
) -> Result<DeleteBucketOutput> {
    call.propose(Op::RemoveBucket { name: call.bucket.clone() }, None).await??;
    Ok(DeleteBucketOutput::default())
}

pub(in crate::api::s3) async fn head(call: &Call, _: HeadBucketInput) -> Result<HeadBucketOutput> {
    let location = call.list(|_: &dyn Source, opened: Opened| Ok(opened.config.location)).await?;
    let region = if location.as_str().is_empty() { S3_REGION } else { location.as_str() };
    Ok(HeadBucketOutput { bucket_region: Some(region.to_owned()), ..Default::default() })
}

pub(in crate::api::s3) async fn location(
    call: &Call,
    _: GetBucketLocationInput,
) -> Result<GetBucketLocationOutput> {
    let location = String::from(call.open(Access::Read).await?.config.location);
    let location_constraint = (!location.is_empty()).then(|| location.into());
    Ok(GetBucketLocationOutput { location_constraint })
}

pub(in crate::api::s3) async fn versioning(
    call: &Call,
    _: GetBucketVersioningInput,
) -> Result<GetBucketVersioningOutput> {
    let status = match call.open(Access::Read).await?.config.versioning {
        Versioning::Native | Versioning::Unversioned => None,
        Versioning::Enabled => Some(BucketVersioningStatus::ENABLED),
        Versioning::Suspended => Some(BucketVersioningStatus::SUSPENDED),
    };
    let status = status.map(BucketVersioningStatus::from_static);
    Ok(GetBucketVersioningOutput { status, mfa_delete: None })
}

pub(in crate::api::s3) async fn set_versioning(
    call: &Call,
    input: PutBucketVersioningInput,
) -> Result<PutBucketVersioningOutput> {
    let VersioningConfiguration { status, mfa_delete } = input.versioning_configuration;
    if mfa_delete.is_some_and(|mfa| mfa.as_str() != MFADelete::DISABLED) {
        return Err(error!(NotImplemented, "MFA delete is not supported"));
    }
    let enabled = match status.as_ref().map(BucketVersioningStatus::as_str) {
        Some(BucketVersioningStatus::ENABLED) => true,
        Some(BucketVersioningStatus::SUSPENDED) => false,
        _ => return Err(error!(MalformedXML, "Status must be Enabled or Suspended")),
    };
    call.configure(BucketChange::Versioning { enabled }).await?;
    Ok(PutBucketVersioningOutput::default())
}

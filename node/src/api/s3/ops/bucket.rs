//! Buckets and their versioning state.

use protocol::api::S3_REGION;
use protocol::metadata::s3::{BucketChange, S3Op, Versioning, query};
use protocol::metadata::{Access, BucketName, Label, Op, Refusal, Source};
use s3s::S3Request;
use s3s::dto::*;
use s3s::region::Region;

use crate::api::s3::auth::Caller;
use crate::api::s3::call::{Call, Opened, unsigned};
use crate::api::s3::error::{Result, error};
use crate::api::s3::{describe, fields};
use crate::env::real::RealEnv;
use crate::meta::Freshness;
use crate::node::Node;

/// The highest `max-buckets`, as in S3.
const BUCKETS_PER_PAGE_MAX: usize = 10_000;

/// Returns a bucket's location, or an empty string if it is not a valid region name. Earlier
/// releases stored arbitrary text, but clients use the location as the region when they sign
/// requests.
fn reported_location(location: &Label) -> &str {
    let text = location.as_str();
    if text == "EU" || text.parse::<Region>().is_ok() { text } else { "" }
}

fn region(location: &Label) -> &str {
    match reported_location(location) {
        "" => S3_REGION,
        "EU" => "eu-west-1",
        region => region,
    }
}

pub(in crate::api::s3) async fn list(
    node: &Node<RealEnv>,
    request: S3Request<ListBucketsInput>,
) -> Result<ListBucketsOutput> {
    let S3Request { input, mut extensions, .. } = request;
    let principal = extensions.remove::<Caller>().ok_or_else(unsigned)?.principal;
    let owner = fields::owner(&principal.user().name);
    let limit = fields::unsigned(input.max_buckets, "max-buckets")?;
    if limit.is_some_and(|limit| !(1..=BUCKETS_PER_PAGE_MAX).contains(&limit)) {
        return Err(error!(
            InvalidArgument,
            "max-buckets must be from 1 to {BUCKETS_PER_PAGE_MAX}"
        ));
    }
    let limit = limit.unwrap_or(usize::MAX);
    let after = input.continuation_token.as_deref().filter(|token| !token.is_empty());
    let after = after.map(BucketName::new).transpose();
    let after = after.map_err(|_| error!(InvalidArgument, "the continuation token is invalid"))?;
    let wanted = input.clone();
    let read = move |state: &dyn Source| {
        let mut found = Vec::new();
        for (bucket, _) in principal.buckets(state, after.as_ref(), usize::MAX)? {
            if bucket.name.as_str().starts_with(wanted.prefix.as_deref().unwrap_or_default()) {
                let region = region(&query::config(state, &bucket.name)?.location).to_owned();
                if wanted.bucket_region.as_ref().is_none_or(|wanted| *wanted == region) {
                    found.push((bucket, region));
                }
            }
        }
        Ok(found)
    };
    let mut found = node.meta().read(Freshness::Local, read).await?;
    let is_truncated = found.len() > limit;
    found.truncate(limit);
    let next = found.last().filter(|_| is_truncated).map(|(bucket, _)| bucket.name.to_string());
    // S3 reports regions only in response to a request with parameters.
    let has_parameters = input != ListBucketsInput::default();
    let buckets = found.into_iter().map(|(bucket, region)| Bucket {
        name: Some(bucket.name.into()),
        creation_date: Some(fields::timestamp(bucket.created)),
        bucket_region: has_parameters.then_some(region),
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
    let constraint = input.create_bucket_configuration.unwrap_or_default().location_constraint;
    let constraint = constraint.as_ref().map_or("", |constraint| constraint.as_str());
    let location = Label::new(if constraint == S3_REGION { "" } else { constraint }).ok();
    let location =
        location.filter(|label| reported_location(label) == label.as_str()).ok_or_else(|| {
            error!(
                InvalidLocationConstraint,
                "a region has only lower-case letters, digits and dashes"
            )
        })?;
    let wanted_region = (!constraint.is_empty()).then(|| region(&location).to_owned());
    let object_lock = fields::flag(&call.headers, "x-amz-bucket-object-lock-enabled")?;
    let public_read = describe::canned_acl(&call.headers)?.unwrap_or(false);
    let op = S3Op::CreateBucket { name: call.bucket.clone(), object_lock, public_read, location };
    match call.propose(Op::S3(op), None).await? {
        Ok(_) => {}
        Err(refusal @ Refusal::BucketExists { .. }) => {
            // Many clients create their bucket before every upload. As in S3's default region, the
            // request succeeds unless the existing bucket has different settings.
            let Ok(Opened { config, .. }) = call.open(Access::Write).await else {
                return Err(refusal.into());
            };
            if (object_lock && !config.object_lock)
                || public_read != config.public_read
                || wanted_region.is_some_and(|wanted| wanted != region(&config.location))
            {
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
    Ok(HeadBucketOutput { bucket_region: Some(region(&location).to_owned()), ..Default::default() })
}

pub(in crate::api::s3) async fn location(
    call: &Call,
    _: GetBucketLocationInput,
) -> Result<GetBucketLocationOutput> {
    let location = reported_location(&call.open(Access::Read).await?.config.location).to_owned();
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

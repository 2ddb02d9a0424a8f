//! A bucket's policy, public access block and ownership controls.

use axum::http::StatusCode;
use protocol_metadata::metadata::policy::{self, Acl, Ownership, PublicAccessBlock};
use protocol_metadata::metadata::{BucketSetting, Source};
use s3s::dto::*;

use crate::s3::call::{Call, Opened};
use crate::s3::error::{Error, Result, error};

pub(in crate::s3) async fn get(
    call: &mut Call,
    _: GetBucketPolicyInput,
) -> Result<GetBucketPolicyOutput> {
    let read =
        |state: &dyn Source, opened: Opened| Ok(policy::document(state, &opened.bucket.name)?);
    let document = call
        .read(read)
        .await?
        .ok_or_else(|| error!(NoSuchBucketPolicy, "the bucket has no policy"))?;
    call.set_header("content-type", "application/json")?;
    Ok(GetBucketPolicyOutput { policy: Some(document) })
}

pub(in crate::s3) async fn set(
    call: &Call,
    input: PutBucketPolicyInput,
) -> Result<PutBucketPolicyOutput> {
    let parsed = policy::parse(&input.policy, &call.bucket)
        .map_err(|reason| error!(MalformedPolicy, "{reason}"))?;
    call.set(BucketSetting::Policy(Some((parsed, input.policy)))).await?;
    Ok(PutBucketPolicyOutput::default())
}

pub(in crate::s3) async fn clear(
    call: &Call,
    _: DeleteBucketPolicyInput,
) -> Result<DeleteBucketPolicyOutput> {
    call.set(BucketSetting::Policy(None)).await?;
    Ok(DeleteBucketPolicyOutput::default())
}

pub(in crate::s3) async fn status(
    call: &Call,
    _: GetBucketPolicyStatusInput,
) -> Result<GetBucketPolicyStatusOutput> {
    let Opened { config, rights, .. } = call.open().await?;
    let settings = rights.settings();
    let is_public = settings.has_public_policy()
        || (settings.honours_acls() && settings.acl(config.public_read) != Acl::Private);
    Ok(GetBucketPolicyStatusOutput {
        policy_status: Some(PolicyStatus { is_public: Some(is_public) }),
    })
}

pub(in crate::s3) async fn block(
    call: &Call,
    _: GetPublicAccessBlockInput,
) -> Result<GetPublicAccessBlockOutput> {
    let block = call.open().await?.rights.settings().block.ok_or_else(|| {
        let message = "the bucket has no public access block".to_owned();
        Error::custom("NoSuchPublicAccessBlockConfiguration", StatusCode::NOT_FOUND, message)
    })?;
    let configuration = PublicAccessBlockConfiguration {
        block_public_acls: Some(block.block_public_acls),
        block_public_policy: Some(block.block_public_policy),
        ignore_public_acls: Some(block.ignore_public_acls),
        restrict_public_buckets: Some(block.restrict_public_buckets),
    };
    Ok(GetPublicAccessBlockOutput { public_access_block_configuration: Some(configuration) })
}

pub(in crate::s3) async fn set_block(
    call: &Call,
    input: PutPublicAccessBlockInput,
) -> Result<PutPublicAccessBlockOutput> {
    let configuration = input.public_access_block_configuration;
    let block = PublicAccessBlock {
        block_public_acls: configuration.block_public_acls.unwrap_or(false),
        ignore_public_acls: configuration.ignore_public_acls.unwrap_or(false),
        block_public_policy: configuration.block_public_policy.unwrap_or(false),
        restrict_public_buckets: configuration.restrict_public_buckets.unwrap_or(false),
    };
    call.set(BucketSetting::PublicAccessBlock(Some(block))).await?;
    Ok(PutPublicAccessBlockOutput::default())
}

pub(in crate::s3) async fn clear_block(
    call: &Call,
    _: DeletePublicAccessBlockInput,
) -> Result<DeletePublicAccessBlockOutput> {
    call.set(BucketSetting::PublicAccessBlock(None)).await?;
    Ok(DeletePublicAccessBlockOutput::default())
}

pub(super) fn parse_ownership(name: &str) -> Result<Ownership> {
    let found = Ownership::ALL.into_iter().find(|each| each.name() == name);
    found.ok_or_else(|| {
        error!(InvalidArgument, "the object ownership must be one of {:?}", Ownership::ALL)
    })
}

pub(in crate::s3) async fn ownership(
    call: &Call,
    _: GetBucketOwnershipControlsInput,
) -> Result<GetBucketOwnershipControlsOutput> {
    let ownership = call.open().await?.rights.settings().ownership;
    let ownership = ownership.ok_or_else(|| {
        error!(OwnershipControlsNotFoundError, "the bucket has no ownership controls")
    })?;
    let rules = vec![OwnershipControlsRule {
        object_ownership: ObjectOwnership::from_static(ownership.name()),
    }];
    Ok(GetBucketOwnershipControlsOutput { ownership_controls: Some(OwnershipControls { rules }) })
}

pub(in crate::s3) async fn set_ownership(
    call: &Call,
    input: PutBucketOwnershipControlsInput,
) -> Result<PutBucketOwnershipControlsOutput> {
    let name =
        input.ownership_controls.rules.first().map_or("", |rule| rule.object_ownership.as_str());
    call.set(BucketSetting::Ownership(Some(parse_ownership(name)?))).await?;
    Ok(PutBucketOwnershipControlsOutput::default())
}

pub(in crate::s3) async fn clear_ownership(
    call: &Call,
    _: DeleteBucketOwnershipControlsInput,
) -> Result<DeleteBucketOwnershipControlsOutput> {
    call.set(BucketSetting::Ownership(None)).await?;
    Ok(DeleteBucketOwnershipControlsOutput::default())
}

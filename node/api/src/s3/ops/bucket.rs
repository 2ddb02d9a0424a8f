//! Buckets and their versioning state.

use node_drivers::env::real::RealEnv;
use node_peer::node::Node;
use node_services::meta::Freshness;
use protocol_api::S3_REGION;
use protocol_api::documents::VersioningDocument;
use protocol_base::limits::TAGS_MAX;
use protocol_metadata::metadata::policy::{Acl, Action, Operation, Ownership, Rights};
use protocol_metadata::metadata::s3::{BucketChange, S3Op, Versioning, query};
use protocol_metadata::metadata::{
    Access, BucketName, BucketSetting, Label, Op, Refusal, SettingRefusal, Source, Tags,
};
use s3s::S3Request;
use s3s::dto::*;
use s3s::region::Region;
use s3s::xml::Deserializer;

use super::{policy, tagging};
use crate::common::bucket_defaults::set_bucket_defaults;
use crate::s3::auth::Caller;
use crate::s3::call::{Call, Opened, unsigned};
use crate::s3::error::{Result, error};
use crate::s3::{describe, fields};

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

pub(in crate::s3) async fn list(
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
        for rights in principal.listed_buckets(state, after.as_ref(), usize::MAX)? {
            let bucket = rights.bucket().clone();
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

pub(in crate::s3) async fn create(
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
    let acl = describe::canned_acl(&call.headers)?.unwrap_or_default();
    let ownership = fields::header(&call.headers, "x-amz-object-ownership")?
        .map(policy::parse_ownership)
        .transpose()?;
    if ownership == Some(Ownership::BucketOwnerEnforced) && acl != Acl::Private {
        return Err(Refusal::from(SettingRefusal::AclInUse).into());
    }
    let tags = creation_tags(&call.document)?;
    let mut settings = Vec::from_iter(ownership.map(|it| BucketSetting::Ownership(Some(it))));
    settings.extend(
        (![Acl::Private, Acl::PublicRead].contains(&acl)).then_some(BucketSetting::Acl(acl)),
    );
    let is_plain =
        !object_lock && acl == Acl::Private && ownership.is_none() && tags.as_map().is_empty();
    let created = CreateBucketOutput { location: Some(format!("/{}", call.bucket)) };
    let public_read = acl == Acl::PublicRead;
    let op = S3Op::CreateBucket { name: call.bucket.clone(), object_lock, public_read, location };
    match call.propose(Op::S3(op), None).await? {
        // The bucket is private until these changes apply.
        Ok(_) => {
            let meta = call.node.meta().for_client(&call.context);
            set_bucket_defaults(&meta, call.actor(), &call.bucket).await?;
            for setting in settings {
                call.set(setting).await?;
            }
            if !tags.as_map().is_empty() {
                call.configure(BucketChange::Tags(tags)).await?;
            }
        }
        Err(refusal @ (Refusal::BucketExists { .. } | Refusal::BucketNameTaken { .. })) => {
            // Many clients create their bucket before every upload. As in S3's default region, the
            // request succeeds unless the existing bucket has different settings.
            let read = |state: &dyn Source, opened: Opened| {
                Ok((query::bucket_tags(state, &opened.bucket.name)?, opened))
            };
            let existing = call.inspect(read).await.ok();
            // The recipient of a share must not learn the settings by comparison.
            if is_plain && existing.as_ref().is_some_and(|(_, it)| has_writable_share(&it.rights)) {
                return Ok(created);
            }
            let is_writable =
                |rights: &Rights| rights.is_listed() && rights.highest_access() >= Access::Write;
            let Some((stored_tags, Opened { config, rights, .. })) =
                existing.filter(|(_, it)| is_writable(&it.rights))
            else {
                return Err(refusal.into());
            };
            if (object_lock && !config.object_lock)
                || acl != rights.settings().acl(config.public_read)
                || (ownership.is_some() && ownership != rights.settings().ownership)
                || (!tags.as_map().is_empty() && tags != stored_tags)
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
    Ok(created)
}

fn has_writable_share(rights: &Rights) -> bool {
    rights.shared_paths().into_iter().any(|key| rights.shared_access(key) >= Some(Access::Write))
}

/// Reads the tags of a `CreateBucketConfiguration` whose schema was checked. `s3s` skips them.
fn creation_tags(document: &[u8]) -> Result<Tags> {
    let mut tag_set = Vec::new();
    if !document.trim_ascii().is_empty() {
        let parsed =
            Deserializer::new(document).named_element("CreateBucketConfiguration", |xml| {
                xml.for_each_element(|xml, name| match name {
                    b"Tags" => xml.list_content("Tag").map(|tags| tag_set = tags),
                    _ => xml.content::<String>().map(drop),
                })
            });
        parsed.map_err(|reason| error!(MalformedXML, "Tags: {reason}"))?;
    }
    tagging::parse(Tagging { tag_set }, TAGS_MAX)
}

pub(in crate::s3) async fn delete(call: &Call, _: DeleteBucketInput) -> Result<DeleteBucketOutput> {
    call.propose(Op::RemoveBucket { name: call.bucket.clone() }, None).await??;
    Ok(DeleteBucketOutput::default())
}

pub(in crate::s3) async fn head(call: &Call, _: HeadBucketInput) -> Result<HeadBucketOutput> {
    let read = |_: &dyn Source, opened: Opened| {
        // Clients check their bucket with this, so a share or a policy that allows one prefix is enough.
        let listing = Operation::listing(Action::ListBucket, "", None);
        if !opened.rights.is_searchable() || opened.rights.denies(&listing) {
            opened.require(&listing)?;
        }
        Ok(opened.config.location)
    };
    let location = call.inspect(read).await?;
    Ok(HeadBucketOutput { bucket_region: Some(region(&location).to_owned()), ..Default::default() })
}

pub(in crate::s3) async fn location(
    call: &Call,
    _: GetBucketLocationInput,
) -> Result<GetBucketLocationOutput> {
    let location = reported_location(&call.open().await?.config.location).to_owned();
    let location_constraint = (!location.is_empty()).then(|| location.into());
    Ok(GetBucketLocationOutput { location_constraint })
}

pub(in crate::s3) async fn versioning(
    call: &Call,
    _: GetBucketVersioningInput,
) -> Result<GetBucketVersioningOutput> {
    let status = match call.open().await?.config.versioning {
        Versioning::Native | Versioning::Unversioned => None,
        Versioning::Enabled => Some(BucketVersioningStatus::ENABLED),
        Versioning::Suspended => Some(BucketVersioningStatus::SUSPENDED),
    };
    let status = status.map(BucketVersioningStatus::from_static);
    Ok(GetBucketVersioningOutput { status, mfa_delete: None })
}

pub(in crate::s3) async fn set_versioning(
    call: &Call,
    input: PutBucketVersioningInput,
) -> Result<PutBucketVersioningOutput> {
    let VersioningConfiguration { status, mfa_delete } = input.versioning_configuration;
    let document = VersioningDocument {
        status: status.map(|status| status.as_str().to_owned()).unwrap_or_default(),
        mfa_delete: mfa_delete.map(|mfa| mfa.as_str().to_owned()),
    };
    let enabled = document.is_enabled()?;
    call.configure(BucketChange::Versioning { enabled }).await?;
    Ok(PutBucketVersioningOutput::default())
}

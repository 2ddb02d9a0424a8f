//! Removes S3 `public-read` ACLs, so that unpublishing ends every kind of anonymous access.

use axum::http::HeaderMap;
use node_services::meta::Freshness;
use protocol_api as api;
use protocol_base::{Fault, Kind};
use protocol_metadata::metadata::path_grant::history::SharedHistory;
use protocol_metadata::metadata::policy::{Acl, access_settings};
use protocol_metadata::metadata::s3::{self, BucketChange, S3Op, VersionChange};
use protocol_metadata::metadata::{
    BucketName, ObjectName, ObjectVersion, Op, Source, check, query,
};

use super::{PAGE_MAX, info, proposed};
use crate::common::auth::Caller;
use crate::common::problem::Failure;
use crate::common::{Api, params};

/// Stops anonymous listing of a bucket.
pub(super) async fn revoke_bucket(
    api: &Api,
    caller: &Caller,
    name: &BucketName,
) -> Result<(), Failure> {
    let bucket = name.clone();
    let read = move |state: &dyn Source| {
        Ok(access_settings(state, &bucket)?.acl(s3::query::config(state, &bucket)?.public_read))
    };
    if api.node.meta().read(Freshness::Latest, read).await? != Acl::Private {
        let change = BucketChange::PublicRead(false);
        let op = Op::S3(S3Op::ConfigureBucket { name: name.clone(), change });
        proposed(api, caller, &HeaderMap::new(), op).await?;
    }
    Ok(())
}

/// Stops anonymous downloads of every version of an object. When this returns, the local metadata
/// includes the changes.
pub(super) async fn revoke_versions(
    api: &Api,
    caller: &Caller,
    name: &ObjectName,
) -> Result<(), Failure> {
    let mut after = None;
    // Ends with an empty page, whose read also waits for the last change.
    loop {
        let ObjectName { bucket, key } = name.clone();
        let read = move |state: &dyn Source| {
            let page = query::versions(state, &bucket, &key, after, PAGE_MAX)?.into_iter();
            page.map(|version| s3::query::with_attributes(state, &bucket, &key, version)).collect()
        };
        let page: Vec<s3::Version> = api.node.meta().read(Freshness::Latest, read).await?;
        for version in page.iter().filter(|version| version.attributes.public_read) {
            let version = Some(version.id());
            let change = VersionChange::PublicRead(false);
            let op = Op::S3(S3Op::SetVersion { name: name.clone(), version, change });
            match proposed(api, caller, &HeaderMap::new(), op).await {
                // A version that was removed meanwhile is no longer readable.
                Err(Failure(fault)) if fault.kind == Kind::NotFound => {}
                outcome => _ = outcome?,
            }
        }
        let Some(last) = page.last() else { return Ok(()) };
        after = Some(last.object.version);
    }
}

/// Unpublishes the versions behind a delete marker in a bucket with S3 versioning, and returns the
/// marker. Returns `None` for any other object.
pub(super) async fn revoke_deleted(
    api: &Api,
    caller: &Caller,
    name: &ObjectName,
    headers: &HeaderMap,
) -> Result<Option<api::Object>, Failure> {
    let wanted = name.clone();
    let principal = caller.principal.clone();
    let read = move |state: &dyn Source| {
        let Some(rights) = principal.visible(state, &wanted.bucket)? else { return Ok(None) };
        if !s3::query::config(state, &wanted.bucket)?.versioning.is_configured() {
            return Ok(None);
        }
        let newest = s3::query::find(state, &wanted.bucket, &wanted.key, None)?;
        let newest = SharedHistory::new(state, &rights).filter(&wanted.key, newest)?;
        let marker = newest.map(|it| it.object).filter(ObjectVersion::is_delete_marker);
        marker.map(|marker| info::object(state, &rights, &wanted, &marker, false)).transpose()
    };
    let marker = api.node.meta().read(Freshness::Latest, read).await?;
    if marker.is_some() {
        check(&params::precondition(headers)?, None).map_err(Fault::from)?;
        revoke_versions(api, caller, name).await?;
    }
    Ok(marker)
}

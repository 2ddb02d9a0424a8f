//! Not-found errors that say which part of a name is missing: the bucket, the key or the version.
//!
//! A bucket that is hidden from the caller is reported as missing.

use node_services::meta::Freshness;
use protocol_base::{Fault, Kind};
use protocol_metadata::metadata::path_grant::history::SharedHistory;
use protocol_metadata::metadata::policy::{Action, Operation, Rights};
use protocol_metadata::metadata::{
    BucketName, ListQuery, ObjectName, Principal, Source, SourceError, query, s3,
};

use crate::common::Api;
use crate::common::auth::{Caller, GUARDED};
use crate::common::problem::Failure;

pub(super) fn bucket(name: &BucketName) -> Failure {
    not_found(format!("bucket {name} does not exist"))
}

/// Explains why a read found no object, or not the requested version.
pub(super) async fn object(
    api: &Api,
    caller: &Caller,
    name: &ObjectName,
    version: Option<u64>,
) -> Failure {
    let name = name.clone();
    let principal = caller.principal.clone();
    let explain = move |state: &dyn Source| {
        let Some(rights) = principal.visible(state, &name.bucket)? else {
            return Ok(bucket(&name.bucket));
        };
        let newest = s3::query::find(state, &name.bucket, &name.key, None)?;
        let newest = SharedHistory::new(state, &rights).filter(&name.key, newest)?;
        let key = name.key.as_str();
        // The right to list current objects does not cover their history.
        let may_see_history = version.is_some()
            || rights.allows(&Operation::on_object(Action::GetObject, key))
            || rights.allows(&Operation::listing(Action::ListBucketVersions, key, None));
        let newest = newest.filter(|_| may_see_history && !rights.hides_deletion(key));
        let reason = match (newest, version) {
            (Some(_), Some(version)) => format!("has no version {version}"),
            (Some(newest), None) if newest.object.is_delete_marker() => "was deleted".to_owned(),
            (None, None) if is_folder(state, &rights, &name)? => {
                "does not exist; it is a folder".to_owned()
            }
            (Some(_), None) | (None, _) => "does not exist".to_owned(),
        };
        Ok(not_found(format!("object {}/{} {reason}", name.bucket, name.key)))
    };
    api.node.meta().read(GUARDED, explain).await.unwrap_or_else(Failure)
}

fn is_folder(state: &dyn Source, rights: &Rights, name: &ObjectName) -> Result<bool, SourceError> {
    let prefix = format!("{}/", name.key.as_str().trim_end_matches('/'));
    if !rights.allows(&Operation::listing(Action::ListBucket, &prefix, None)) {
        return Ok(false);
    }
    let first = ListQuery { prefix, limit: 1, ..ListQuery::default() };
    Ok(!query::list(state, &name.bucket, &first)?.objects.is_empty())
}

/// Replaces the not-found error of a write if the whole bucket is missing.
pub(super) async fn check_bucket<T>(
    api: &Api,
    caller: &Caller,
    name: &BucketName,
    result: Result<T, Failure>,
) -> Result<T, Failure> {
    if matches!(&result, Err(Failure(fault)) if fault.kind == Kind::NotFound) {
        let wanted = name.clone();
        let actor = caller.actor();
        // The caller of a write may have been loaded from stale state.
        let read = move |state: &dyn Source| {
            Principal::of_actor(state, &actor)?.map_or(Ok(None), |it| it.visible(state, &wanted))
        };
        if let Ok(None) = api.node.meta().read(Freshness::Latest, read).await {
            return Err(bucket(name));
        }
    }
    result
}

fn not_found(detail: String) -> Failure {
    Failure(Fault::new(Kind::NotFound, detail))
}

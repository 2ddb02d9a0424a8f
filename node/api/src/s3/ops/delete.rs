//! Deletes keys and versions.

use futures::{StreamExt as _, stream};
use protocol_base::limits::LIST_ROWS_MAX;
use protocol_metadata::metadata::Source;
use protocol_metadata::metadata::policy::{Action, Operation};
use protocol_metadata::metadata::s3::{Condition, EtagMatch, S3Op, VersionInfo};
use s3s::dto::*;

use crate::s3::call::{Call, Opened};
use crate::s3::error::{Result, error};
use crate::s3::fields;

/// The most concurrent Raft proposals for one `DeleteObjects` request. Raft commits them in
/// batches.
const PROPOSALS_MAX: usize = 64;

pub(in crate::s3) async fn one(
    call: &Call,
    input: DeleteObjectInput,
) -> Result<DeleteObjectOutput> {
    let condition = Condition {
        size: fields::size(&call.headers, "x-amz-if-match-size")?,
        modified_s: fields::date_s(&call.headers, "x-amz-if-match-last-modified-time")?,
        ..fields::condition(&call.headers)?
    };
    let info = delete(call, &input.key, input.version_id.as_deref(), condition).await?;
    Ok(DeleteObjectOutput {
        delete_marker: info.is_some_and(|info| info.is_marker).then_some(true),
        version_id: input.version_id.or(fields::reported_id(info)),
        ..Default::default()
    })
}

pub(in crate::s3) async fn many(
    call: &Call,
    input: DeleteObjectsInput,
) -> Result<DeleteObjectsOutput> {
    let Delete { objects, quiet } = input.delete;
    if objects.len() > LIST_ROWS_MAX {
        return Err(error!(MalformedXML, "one request can delete at most {LIST_ROWS_MAX} objects"));
    }
    // A policy or a share decides about each key, so only other requests can be refused here.
    let check = |_: &dyn Source, opened: Opened| match opened.rights.settings().policy() {
        Some(_) if opened.rights.is_visible() => Ok(()),
        None if opened.rights.has_shares() => Ok(()),
        Some(_) | None => opened.require(&Operation::on_object(Action::DeleteObject, "")),
    };
    call.precheck_only(check).await?;
    let deletions: Vec<_> = objects.into_iter().map(|object| listed(call, object)).collect();
    let mut results = stream::iter(deletions).buffered(PROPOSALS_MAX);
    let mut deleted = Vec::new();
    let mut errors = Vec::new();
    while let Some(result) = results.next().await {
        match result {
            Ok(_) if quiet == Some(true) => {}
            Ok(object) => deleted.push(object),
            Err(error) => errors.push(error),
        }
    }
    Ok(DeleteObjectsOutput { deleted: Some(deleted), errors: Some(errors), ..Default::default() })
}

async fn listed(
    call: &Call,
    object: ObjectIdentifier,
) -> std::result::Result<DeletedObject, Error> {
    let ObjectIdentifier { key, version_id, e_tag, last_modified_time, size } = object;
    let result = async {
        let condition = Condition {
            if_match: e_tag
                .map(|etag| EtagMatch::parse(etag.as_strong().unwrap_or_default(), false)),
            if_none_match: None,
            size: fields::unsigned(size, "Size")?,
            modified_s: last_modified_time.map(fields::seconds),
        };
        delete(call, &key, version_id.as_deref(), condition).await
    };
    match result.await {
        Ok(info) => {
            let marker = info.filter(|info| info.is_marker);
            Ok(DeletedObject {
                delete_marker: marker.map(|_| true),
                delete_marker_version_id: marker.map(|marker| marker.id.to_string()),
                key: Some(key),
                version_id,
            })
        }
        Err(error) => Err(Error {
            code: Some(error.0.code().as_str().to_owned()),
            message: error.0.message().map(str::to_owned),
            key: Some(key),
            version_id,
        }),
    }
}

async fn delete(
    call: &Call,
    key: &str,
    id: Option<&str>,
    condition: Condition,
) -> Result<Option<VersionInfo>> {
    let bypass = fields::flag(&call.headers, "x-amz-bypass-governance-retention")?;
    let name = call.name(key)?;
    let version = fields::version_id(id)?;
    if condition != Condition::default() {
        let key = name.key.clone();
        let condition = condition.clone();
        call.precheck_only(move |state: &dyn Source, opened: Opened| {
            opened.allow_condition(state, &key, &condition)
        })
        .await?;
    }
    let op = S3Op::Delete { name, version, condition, bypass };
    if !call.is_anonymous() {
        return call.commit(op, None).await;
    }
    // An anonymous request is checked before it is proposed, which takes each key of a batch.
    let mut call = call.clone();
    (call.wanted.action, call.wanted.subject) =
        (Action::DeleteObject.versioned(id.is_some()), key.to_owned());
    call.commit(op, None).await
}

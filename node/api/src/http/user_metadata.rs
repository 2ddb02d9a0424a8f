//! User metadata in the requests of the object routes.

use std::collections::BTreeMap;

use axum::http::HeaderMap;
use protocol_metadata::metadata::s3::{S3Op, UserMetadata};
use protocol_metadata::metadata::{ObjectName, Op};

use crate::common::file_details;
use crate::common::params::{self, Params};
use crate::common::problem::Failure;

/// Adds the file's date to the entries of an upload, unless they have one.
pub(super) fn with_date(
    headers: &HeaderMap,
    stated: BTreeMap<String, String>,
) -> Result<BTreeMap<String, String>, Failure> {
    let mut entries = file_details::date_entry(headers)?;
    entries.extend(stated);
    Ok(entries)
}

/// Takes the `metadata=NAME=VALUE` parameters of an upload, and its file's date.
pub(super) fn of_upload(headers: &HeaderMap, params: &mut Params) -> Result<UserMetadata, Failure> {
    let stated = params::pairs("metadata", params.take_all("metadata"))?;
    Ok(UserMetadata::new(with_date(headers, stated)?)?)
}

/// Takes the `metadata=NAME=VALUE` parameters of an edit.
pub(super) fn of_edit(params: &mut Params) -> Result<UserMetadata, Failure> {
    Ok(UserMetadata::new(params::pairs("metadata", params.take_all("metadata"))?)?)
}

/// Returns the command that also stores `metadata`, if there is any.
pub(super) fn attach(op: Op, metadata: Option<BTreeMap<String, String>>) -> Result<Op, Failure> {
    let Some(metadata) = metadata.map(UserMetadata::new).transpose()? else { return Ok(op) };
    if matches!(op, Op::Put { .. }) {
        return Ok(op.with_metadata(metadata));
    }
    let Op::SetObject { bucket, key, tags: None, content_type: None, public: None, precondition } =
        op
    else {
        return Err(Failure::invalid(
            "metadata applies only to `name`, and to a `set` that changes nothing else",
        ));
    };
    Ok(Op::S3(S3Op::SetMetadata { name: ObjectName { bucket, key }, metadata, precondition }))
}

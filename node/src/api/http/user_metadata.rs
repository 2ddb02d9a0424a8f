//! User metadata in the requests and responses of the object routes.

use std::collections::BTreeMap;

use protocol::api;
use protocol::metadata::s3::{S3Op, UserMetadata, query};
use protocol::metadata::{NamedObject, ObjectName, ObjectVersion, Op, Source, SourceError};

use super::documents;
use super::params::{self, Params};
use super::problem::Failure;

/// Takes the `metadata=NAME=VALUE` parameters of a write.
pub(super) fn from_params(params: &mut Params) -> Result<UserMetadata, Failure> {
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

/// Returns the user metadata of a version.
pub(super) fn read(
    state: &dyn Source,
    name: &ObjectName,
    version: &ObjectVersion,
) -> Result<BTreeMap<String, String>, SourceError> {
    Ok(query::attributes(state, &name.bucket, &name.key, version.version)?.metadata.into())
}

/// Returns the entry of a listing, with its user metadata if that was requested.
pub(super) fn listed(
    state: &dyn Source,
    found: &NamedObject,
    with_metadata: bool,
) -> Result<api::ObjectDetails, SourceError> {
    let metadata =
        if with_metadata { read(state, &found.name, &found.object)? } else { BTreeMap::new() };
    Ok(api::ObjectDetails { object: documents::named_object(found), metadata })
}

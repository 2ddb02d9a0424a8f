//! User metadata in the requests of the object routes.

use std::collections::BTreeMap;

use protocol::metadata::s3::{S3Op, UserMetadata};
use protocol::metadata::{ObjectName, Op};

use crate::common::params::{self, Params};
use crate::common::problem::Failure;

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

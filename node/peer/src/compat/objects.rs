//! Released functions of [`crate::objects`] that have a more general successor.

use bytes::Bytes;
use futures::Stream;
use node_runtime::env::Env;
use protocol_base::Fault;
use protocol_metadata::metadata::Written;
use protocol_metadata::metadata::s3::UserMetadata;

use crate::objects::{Body, Change, Description, ObjectContext, UploadOptions, put_body};

/// Stores content and commits it as an object with user metadata, which needs feature level 2.
pub async fn put_object_with_metadata<E: Env>(
    context: &ObjectContext<E>,
    change: Change,
    description: Description,
    metadata: UserMetadata,
    source: impl Stream<Item = Result<Bytes, Fault>> + Send + Unpin + 'static,
    options: UploadOptions,
) -> Result<Written, Fault> {
    put_body(context, change, description, metadata, Body::new(source, options)).await
}

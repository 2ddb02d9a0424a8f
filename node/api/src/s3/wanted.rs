//! What an S3 request asks to do, in the terms of the permission check.

use std::sync::Arc;

use axum::http::{Extensions, HeaderMap};
use protocol_api::s3::{Head, Signature};
use protocol_base::WallTime;
use protocol_metadata::metadata::ObjectName;
use protocol_metadata::metadata::policy::{Action, Header, Operation, RequestContext};

use super::error::Result;
use super::fields::{Params, header};
use crate::common::client::context_of;

/// The operations that continue a multipart upload.
const CONTINUATIONS: [&str; 3] = ["UploadPart", "UploadPartCopy", "CompleteMultipartUpload"];

const LISTINGS: [Action; 3] =
    [Action::ListBucket, Action::ListBucketVersions, Action::ListBucketMultipartUploads];

#[derive(Clone, Debug)]
pub(super) struct Wanted {
    pub(super) action: Action,
    /// The object's key, or the prefix of a listing.
    pub(super) subject: String,
    /// The source object of a copy.
    pub(super) source: Option<ObjectName>,
    delimiter: Option<String>,
    is_continuation: bool,
}

impl Wanted {
    pub(super) fn new(operation: &str, action: Action, key: String, params: &Params) -> Self {
        let is_listing = LISTINGS.contains(&action) && operation != "HeadBucket";
        let parameter = |name| params.get(name).filter(|_| is_listing).map(str::to_owned);
        Self {
            action: action.versioned(action.is_on_object() && params.get("versionId").is_some()),
            subject: parameter("prefix").unwrap_or(key),
            source: None,
            delimiter: parameter("delimiter"),
            is_continuation: CONTINUATIONS.contains(&operation),
        }
    }

    /// Returns the operation without the tags of its object. A read adds those, and the commit of a
    /// write checks them.
    pub(super) fn operation(&self) -> Operation<'_> {
        if LISTINGS.contains(&self.action) {
            return Operation::listing(self.action, &self.subject, self.delimiter.as_deref());
        }
        if !self.action.is_on_object() {
            return Operation::on_bucket(self.action);
        }
        let operation =
            Operation::on_object(self.action, &self.subject).with_copy_source(self.source.as_ref());
        if self.is_continuation { operation.continuing() } else { operation.preliminary() }
    }
}

/// Adds the S3 headers that conditions can test to a request's context.
pub(super) fn with_headers(
    context: &RequestContext,
    headers: &HeaderMap,
) -> Result<RequestContext> {
    let mut context = context.clone();
    for name in Header::S3 {
        context.set_header(name, header(headers, name.name())?);
    }
    Ok(context)
}

/// Adds a verified signature to the context in a request's extensions.
pub(super) fn add_signature(
    extensions: &mut Extensions,
    signature: &Signature,
    head: &Head,
    now: WallTime,
) {
    let mut context = context_of(extensions);
    signature.describe(head, now, Arc::make_mut(&mut context));
    extensions.insert(context);
}

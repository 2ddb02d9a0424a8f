//! Names the object that a block request is for. A restricted user cannot read by CID alone.

use cli_base::target::{Name, segment, split_cluster};
use protocol_api::{OBJECT_HEADER, VERSION_HEADER};

use crate::request::ApiRequest;

/// The source of a root CID.
#[derive(Clone, Copy, Debug)]
pub enum Origin<'a> {
    /// The user gave the CID.
    Cid,
    /// It is the content of this object, at this version.
    Object(&'a Name, Option<&'a str>),
}

impl Origin<'_> {
    pub fn apply(self, request: ApiRequest) -> ApiRequest {
        let Self::Object(name, version) = self else { return request };
        // Every user can read another cluster's content by its CID.
        if split_cluster(&name.bucket).is_some() {
            return request;
        }
        let object = format!("{}/{}", segment(&name.bucket), segment(&name.key));
        let request = request.header(OBJECT_HEADER, object);
        match version {
            Some(version) => request.header(VERSION_HEADER, version),
            None => request,
        }
    }
}

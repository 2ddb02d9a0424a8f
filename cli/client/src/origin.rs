//! Names the object that a block request is for. A restricted user cannot read by CID alone.

use bytes::Bytes;
use cli_base::target::{Name, segment, split_cluster};
use protocol_api::{OBJECT_HEADER, VERSION_HEADER};
use protocol_base::Cid;

use crate::request::ApiRequest;

/// The source of a root CID.
#[derive(Clone, Copy, Debug)]
pub enum Origin<'a> {
    /// The user gave the CID.
    Cid,
    /// It is the content of this object, at this version.
    Object(&'a Name, Option<&'a str>),
    Inside(&'a Inside),
}

/// The way to an entry of a tree.
#[derive(Clone, Debug, Default)]
pub struct Inside {
    /// The object whose content the tree is, and its version. `None` if the user gave the tree's CID.
    pub object: Option<(Name, Option<String>)>,
    /// The blocks from the tree's root to the one that links to the entry.
    pub ancestors: Vec<Cid>,
    /// What an object would contain in the entry's place, if no block does: a symlink's target, or a
    /// folder's empty marker.
    pub content: Option<Bytes>,
}

impl Inside {
    /// Returns the origin of the whole tree.
    pub fn root(&self) -> Origin<'_> {
        self.object
            .as_ref()
            .map_or(Origin::Cid, |(name, version)| Origin::Object(name, version.as_deref()))
    }
}

impl Origin<'_> {
    pub fn apply(self, request: ApiRequest) -> ApiRequest {
        if let Self::Inside(inside) = self {
            return inside.root().apply(request);
        }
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

//! A gateway request: its path through directories, and its preconditions.

use axum::http::request::Parts;
use axum::http::{HeaderName, Method, StatusCode};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use protocol_api::gateway::Format;
use protocol_base::cid::VersionedCid;
use protocol_base::dag::DagError;
use protocol_base::dag::directory::{Lookup, LookupStep};
use protocol_base::{Cid, Fault, Kind};
use protocol_metadata::metadata::s3::ReadVerdict;

use super::access::BlockReader;
use crate::common::conditions;
use crate::common::headers::{insert, list};

pub(super) struct GatewayRequest {
    /// The percent-decoded path below the CID.
    pub(super) path: String,
    pub(super) query: Vec<(String, String)>,
    pub(super) parts: Parts,
    pub(super) format: Format,
}

/// The end of a path.
pub(super) struct PathTarget {
    pub(super) cid: VersionedCid,
    pub(super) block: Bytes,
    /// The directory blocks and shards that lead to the target, from the requested CID down.
    pub(super) proof: Vec<VersionedCid>,
    /// The requested CID, and the CID of each path segment.
    pub(super) segment_roots: Vec<VersionedCid>,
}

impl PathTarget {
    /// Returns the entry `name` of this directory, or `None` if there is none or this is a file.
    pub(super) async fn child(
        &self,
        reader: &BlockReader,
        name: &str,
    ) -> Result<Option<Self>, Fault> {
        let mut cid = self.cid;
        let mut block = self.block.clone();
        let mut proof = self.proof.clone();
        let mut lookup = Lookup::new(name);
        loop {
            proof.push(cid);
            let step = match lookup.step(cid.cid(), &block) {
                Err(DagError::NotADirectory) => return Ok(None),
                step => step.map_err(|error| dag_fault(cid.cid(), &error))?,
            };
            let (LookupStep::Found(next) | LookupStep::Shard(next)) = step else { return Ok(None) };
            (cid, block) = (next, reader.block(next.cid()).await?);
            if matches!(step, LookupStep::Found(_)) {
                let segment_roots = [&self.segment_roots[..], &[cid]].concat();
                return Ok(Some(Self { cid, block, proof, segment_roots }));
            }
        }
    }
}

impl GatewayRequest {
    pub(super) fn segments(&self) -> impl Iterator<Item = &str> {
        self.path.split('/').filter(|segment| !segment.is_empty())
    }

    pub(super) fn parameter(&self, name: &str) -> Option<&str> {
        self.query.iter().find(|(key, _)| key == name).map(|(_, value)| value.as_str())
    }

    pub(super) fn is_head(&self) -> bool {
        self.parts.method == Method::HEAD
    }

    pub(super) fn is_only_if_cached(&self) -> bool {
        list(&self.parts.headers, "cache-control").any(|directive| directive == "only-if-cached")
    }

    /// Follows the path from the requested block.
    pub(super) async fn resolve(
        &self,
        reader: &BlockReader,
        cid: VersionedCid,
        block: Bytes,
    ) -> Result<PathTarget, Fault> {
        let mut target = PathTarget { cid, block, proof: Vec::new(), segment_roots: vec![cid] };
        let segments: Vec<&str> = self.segments().collect();
        for name in segments {
            let child = target.child(reader, name).await?;
            let missing = || format!("{} has no entry named {name:?}", target.cid);
            target = child.ok_or_else(|| Fault::new(Kind::NotFound, missing()))?;
        }
        Ok(target)
    }

    /// Evaluates the preconditions for a response that is not a file. Returns 304 if it applies.
    pub(super) fn not_modified(&self, etag: &str) -> Result<Option<Response>, Fault> {
        let verdict = conditions::evaluate_etag(&self.parts.headers, etag);
        if verdict == ReadVerdict::Failed {
            let detail = format!("the entity tag is {etag}, which If-Match does not list");
            return Err(Fault::new(Kind::Precondition, detail));
        }
        let is_current = verdict == ReadVerdict::NotModified;
        Ok(is_current.then(|| (StatusCode::NOT_MODIFIED, [("etag", etag)]).into_response()))
    }
}

/// `name` must be in lower case.
pub(super) fn set_header(response: &mut Response, name: &'static str, value: &str) {
    insert(response, HeaderName::from_static(name), value);
}

pub(super) fn dag_fault(cid: Cid, error: &DagError) -> Fault {
    Fault::new(error.kind(), format!("cannot read {cid}: {error}"))
}

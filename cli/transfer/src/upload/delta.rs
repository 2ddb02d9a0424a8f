//! Uploads only the blocks of a file that an existing object lacks.

use cli_base::target::Name;
use cli_client::origin::Origin;
use cli_client::request::Preconditions;
use protocol_api::Object;
use protocol_base::dag::Root;
use protocol_base::limits::CHUNK_BYTES;
use protocol_base::{Cid, Fault, Kind};

use super::lease::Lease;
use super::resumable;
use super::source::Source;
use super::store::Uploader;
use crate::upload::options::Labels;
use crate::walk::Dag;

/// A readable object version whose blocks an upload can reuse.
#[derive(Clone, Copy, Debug)]
pub struct Basis<'a> {
    pub name: &'a Name,
    pub version: &'a str,
    pub cid: Cid,
}

impl Uploader<'_> {
    /// Like [`Self::put`], but skips the blocks of `basis` if the cluster can reuse them.
    pub async fn put_changed(
        self,
        source: &Source,
        name: &Name,
        labels: &Labels,
        conditions: &Preconditions,
        basis: Option<Basis<'_>>,
    ) -> Result<(Root, Object), Fault> {
        if let Some(basis) = basis
            && source.bytes() > Some(u64::from(CHUNK_BYTES))
            && self.storage.replicas.is_none()
            && let Some(stored) =
                Box::pin(self.put_delta(source, name, labels, conditions, basis)).await?
        {
            return Ok(stored);
        }
        Box::pin(self.put(source, name, labels, conditions)).await
    }

    /// Returns `None` if the file has to be sent without the basis.
    async fn put_delta(
        self,
        source: &Source,
        name: &Name,
        labels: &Labels,
        conditions: &Preconditions,
        basis: Basis<'_>,
    ) -> Result<Option<(Root, Object)>, Fault> {
        let operation = &format!("upload {} to {name}", source.name());
        let origin = Origin::Object(basis.name, Some(basis.version));
        let dag = Dag { endpoints: self.endpoints, origin, root: basis.cid };
        // A basis whose replicas are offline must not hold up a new version.
        let Ok(reused) = dag.cids().await else { return Ok(None) };
        if resumable::applies(self, source) {
            self.preflight(name, conditions, operation).await?;
        }
        let staged = resumable::stage_except(self, source, Some(name), &reused, operation).await;
        let staged = match staged {
            // The lease can expire meanwhile, as when the computer sleeps.
            Err(fault) if fault.kind == Kind::Conflict && !source.has_changed() => return Ok(None),
            staged => staged?,
        };
        let root = staged.root;
        let request = |lease: &Lease, root: Root| {
            Ok(origin.apply(lease.name(root, source, name, labels)).conditions(conditions))
        };
        let committed = staged.commit::<Object>(self.endpoints, operation, request).await;
        // A restricted user's quota is charged for the whole basis until the commit.
        let is_unusable = committed.as_ref().is_err_and(|fault| {
            resumable::is_missing_block(fault) || matches!(fault.kind, Kind::Full | Kind::NotFound)
        });
        // The interrupted run may have given up on the basis already, so its blocks are kept.
        if !(is_unusable && staged.is_resumed) {
            staged.finish(self, committed.as_ref().err()).await;
        }
        if is_unusable {
            self.progress.subtract(root.size);
            return Ok(None);
        }
        committed.map(|object| Some((root, object)))
    }
}

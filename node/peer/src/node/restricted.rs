//! Reads for users who may not see everything that the cluster stores.

use bytes::Bytes;
use node_runtime::env::Env;
use node_services::index::{Document, Page, Visible};
use protocol_base::dag::ByteRange;
use protocol_base::{Cid, Fault, Kind, OwnerId};
use protocol_federation::search::Query;
use protocol_metadata::metadata::Actor;

use super::Node;
use crate::federation;
use crate::objects::{Download, UploadOptions};
use crate::search::{ContentScope, ContentSearch, Scope, Searched};

impl<E: Env> Node<E> {
    /// Like [`Self::search`]. With `visible`, other local objects affect neither hits nor scores.
    ///
    /// # Errors
    /// As for [`Self::search`].
    pub async fn search_within(
        &self,
        visible: Option<Visible>,
        query: Query,
        scope: Scope,
        page: Page,
    ) -> Result<Searched, Fault> {
        let search = ContentSearch { query, scope, contents: ContentScope::Off, page, fold: false };
        Ok(self.search_contents(visible, search).await?.searched)
    }

    /// Downloads what another cluster published, without looking at this cluster's blocks.
    ///
    /// # Errors
    /// No other cluster supplies the content.
    pub async fn download_remote(&self, root: Cid, range: ByteRange) -> Result<Download, Fault> {
        if !self.catalogs.is_on() {
            return Err(not_readable(root));
        }
        let fetched = federation::fetch(&self.subsystems.federation, &self.catalogs, root, range);
        fetched.await.map_err(|fault| explained(root, fault))
    }

    /// Like [`Self::import`], but reuses the blocks of `basis`, which `actor` must be allowed to read.
    pub async fn import_over(
        &self,
        basis: Option<Cid>,
        actor: Actor,
        root: Cid,
        upload: OwnerId,
        options: UploadOptions,
    ) -> Result<(u64, Option<Document>), Fault> {
        let target = federation::ImportTarget { actor, upload, options };
        let options = federation::ImportOptions { basis, ..Default::default() };
        federation::import(&self.subsystems.federation, &self.catalogs, root, target, options).await
    }

    /// Like [`Self::download_remote`], for the last block of a path.
    ///
    /// # Errors
    /// No other cluster supplies the block.
    pub async fn remote_block(&self, root: Cid, path: &[Cid]) -> Result<Bytes, Fault> {
        if !self.catalogs.is_on() {
            return Err(not_readable(root));
        }
        let chain = [&[root], path].concat();
        let fetched = federation::fetch_block(&self.subsystems.federation, &self.catalogs, &chain);
        fetched.await.map_err(|fault| explained(root, fault))
    }
}

fn explained(root: Cid, fault: Fault) -> Fault {
    if fault.kind == Kind::NotFound { not_readable(root) } else { fault }
}

fn not_readable(root: Cid) -> Fault {
    let detail = format!(
        "content {root} was not found among your pins or published content; a user who is \
         restricted, or whom a bucket policy denies any read, reads other content as BUCKET/KEY"
    );
    Fault::new(Kind::NotFound, detail)
}

//! Copies the blocks of a DAG that the destination lacks. The DAG keeps its shape, and so its CID.

use std::cell::Cell;
use std::collections::BTreeSet;

use cli_base::output::Progress;
use cli_base::target::Name;
use cli_client::endpoint::{BLOCK_REQUESTS_MAX, Endpoints};
use cli_client::request::{ApiRequest, Preconditions};
use cli_transfer::upload::lease::{Lease, commit_timeout};
use cli_transfer::upload::store::Uploader;
use cli_transfer::walk::{Dag, Link, Walk};
use futures::stream::{self, StreamExt, TryStreamExt};
use protocol_api::{BlockLookup, HeldBlocks, Object, ObjectOp, ObjectRequest};
use protocol_base::dag::Block;
use protocol_base::{Cid, Codec, Fault, Kind};
use reqwest::Method;
use tokio::sync::Semaphore;

/// Copies blocks into one upload.
#[derive(Debug)]
pub(crate) struct BlockCopy<'a> {
    pub(crate) source: Dag<'a>,
    pub(crate) uploader: Uploader<'a>,
    pub(crate) lease: &'a Lease,
    /// Bounds the blocks in memory across all objects.
    pub(crate) slots: &'a Semaphore,
    /// The bytes that were added to the progress bar.
    pub(crate) counted: &'a Cell<u64>,
    pub(crate) operation: &'a str,
}

/// The result of a [`BlockCopy`].
#[derive(Clone, Copy, Debug)]
pub(crate) struct CopiedBlocks {
    /// An estimate of the blocks in the DAG.
    pub(crate) count: u64,
    /// Whether any block may have been left out because the destination had it.
    pub(crate) has_skipped: bool,
}

impl BlockCopy<'_> {
    /// Copies the DAG, except the subtrees whose roots are `already_stored`. With `looks_up`, it also leaves
    /// out the blocks that the destination reports.
    pub(crate) async fn run(
        &self,
        already_stored: BTreeSet<Cid>,
        looks_up: bool,
    ) -> Result<CopiedBlocks, Fault> {
        let mut has_skipped = !already_stored.is_empty();
        let mut walk = Walk::new(self.source.root, already_stored)?;
        while let Some(batch) = walk.next_batch() {
            let cids: Vec<Cid> = batch.iter().map(|link| link.cid).collect();
            let held = match looks_up {
                true => held(self.uploader.endpoints, &cids).await?,
                false => BTreeSet::new(),
            };
            has_skipped |= !held.is_empty();
            let copies = stream::iter(batch).map(|link| {
                let is_held = held.contains(&link.cid);
                self.copy(link, is_held)
            });
            let children: Vec<Link> =
                copies.buffer_unordered(BLOCK_REQUESTS_MAX).try_concat().await?;
            walk.add(children)?;
        }
        Ok(CopiedBlocks { count: walk.seen.len() as u64, has_skipped })
    }

    /// Copies one block and returns its links. A held node is still read, because its children may be
    /// missing.
    async fn copy(&self, link: Link, is_held: bool) -> Result<Vec<Link>, Fault> {
        let is_leaf = link.cid.codec() == Codec::Raw;
        if is_held && is_leaf {
            return Ok(Vec::new());
        }
        let _slot = self.slots.acquire().await.expect("the semaphore is never closed");
        let block = Block { cid: link.cid, bytes: self.source.read(&link).await? };
        if !is_held {
            Box::pin(self.lease.put(self.uploader, &block, self.operation)).await?;
        }
        if is_leaf {
            let bytes = block.bytes.len() as u64;
            self.counted.update(|counted| counted + bytes);
            self.uploader.progress.add(bytes);
        }
        link.children(&block.bytes)
    }
}

/// Stores content that has no object in this cluster under a name, with the size and labels of `described`.
pub async fn copy_content(
    source: Dag<'_>,
    described: &Object,
    name: &Name,
    conditions: &Preconditions,
) -> Result<Object, Fault> {
    let (endpoints, operation) = (source.endpoints, &format!("copy {} to {name}", source.root));
    let lease = &Lease::begin(endpoints, operation, None).await?.for_object(Some(name));
    let uploader =
        Uploader { endpoints, storage: Default::default(), progress: &Progress::hidden() };
    let (slots, counted) = (&Semaphore::new(BLOCK_REQUESTS_MAX), &Cell::new(0));
    let commit = async |looks_up| {
        let copied = BlockCopy { source, uploader, lease, slots, counted, operation }
            .run(BTreeSet::new(), looks_up)
            .await?;
        let op = ObjectOp::Name {
            cid: source.root.to_string(),
            upload: lease.id.clone(),
            size: described.size,
            tags: described.tags.clone(),
            content_type: Some(described.content_type.clone()).filter(|it| !it.is_empty()),
            public: false,
        };
        let metadata = Some(described.metadata.clone()).filter(|it| !it.is_empty());
        let request = ApiRequest::write(Method::POST, name.path("objects"), operation)
            .json(&ObjectRequest { op, metadata });
        request.conditions(conditions).timeout(commit_timeout(copied.count)).send(endpoints).await
    };
    let committed = match Box::pin(commit(true)).await {
        // A block that was left out may have belonged to another upload, which has ended since.
        Err(fault) if fault.kind == Kind::Conflict => Box::pin(commit(false)).await,
        committed => committed,
    };
    lease.end(endpoints).await;
    committed
}

/// Returns those of up to `HAS_CIDS_MAX` blocks that the user need not send.
pub(crate) async fn held(endpoints: &Endpoints, cids: &[Cid]) -> Result<BTreeSet<Cid>, Fault> {
    let lookup = BlockLookup { cids: cids.iter().map(Cid::to_string).collect() };
    let request = ApiRequest::write(Method::POST, "block-lookup", "look up blocks").json(&lookup);
    let found: HeldBlocks = request.send(endpoints).await?;
    Ok(found.held.iter().filter_map(|cid| cid.parse().ok()).collect())
}

//! Copies a remote cluster's public file or directory tree into a local upload.
//!
//! Each block is verified and stored as it arrives. Nothing is committed here: the caller names or
//! pins the upload, or its blocks are freed when it ends.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use futures::stream::{FuturesUnordered, StreamExt as _};
use node_runtime::env::Env;
use node_services::index::Document;
use node_services::meta::Freshness;
use protocol_base::dag::{Audit, AuditError, AuditStep, Content};
use protocol_base::{Cid, ClusterId, Fault, Kind, OwnerId};
use protocol_metadata::metadata::friends::{Audience, query};
use protocol_metadata::metadata::{Actor, ContentType, DIRECTORY_TYPE};
use tokio::sync::{OnceCell, Semaphore};

use super::block_client::RemoteDag;
use super::fetch::IN_FLIGHT_MAX;
use super::sources::{entries_of, sources};
use super::swarm::{SwarmFile, WantedBlock};
use super::{Catalogs, FederationContext};
use crate::objects::{Root, UploadOptions, block, blocks_of, put_block, while_renewed};

/// Blocks that one import reads from or writes to this cluster at once. Each takes a transfer slot.
const LOCAL_TRANSFERS_MAX: usize = 4;

/// Blocks among which a swarm chooses the next ones. Only a few of them are in flight.
const SWARM_WINDOW: usize = 128;

/// The interior nodes of a file with a size limit may add an eighth of that limit, and this much.
const NODE_BYTES_FREE: u64 = 4 << 10;

/// How long an import that has begun from an origin retries one block. A large file takes hours on a
/// home line, and would otherwise start again after every outage.
const OUTAGE_MAX: Duration = Duration::from_secs(3600);
const OUTAGE_PAUSE: Duration = Duration::from_secs(2);

/// The upload that stores fetched blocks.
#[derive(Clone, Debug)]
pub(crate) struct ImportTarget {
    pub(crate) actor: Actor,
    pub(crate) upload: OwnerId,
    pub(crate) options: UploadOptions,
}

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ImportOptions<'a> {
    /// Local content that the importer may read, whose blocks need not be fetched. No other local
    /// block is used, because a publisher could name a private one.
    pub(crate) basis: Option<Cid>,
    pub(crate) size_max: Option<u64>,
    /// The cluster whose listing is being copied. It is always a source, and other listings do not
    /// describe the content.
    pub(crate) origin: Option<ClusterId>,
    pub(crate) swarm: Option<&'a SwarmFile>,
}

/// Imports `root`, and returns its size and its catalog metadata, if any. A directory always has
/// metadata, with the content type [`DIRECTORY_TYPE`]. Its size is that of all its blocks.
///
/// # Errors
/// [`Kind::Invalid`] if the DAG is malformed, too deep, too large, or not of the size that a
/// catalog lists. See also [`super::fetch()`] and [`put_block`].
pub(crate) async fn import<E: Env>(
    context: &FederationContext<E>,
    catalogs: &Catalogs,
    root: Cid,
    target: ImportTarget,
    options: ImportOptions<'_>,
) -> Result<(u64, Option<Document>), Fault> {
    let _permit = context.objects.admit()?;
    let listed = entries_of(context, catalogs, root).await?;
    let basis = match options.basis {
        Some(basis) => Box::pin(blocks_of(&context.objects, basis)).await,
        None => BTreeSet::new(),
    };
    let remote = OnceCell::new();
    let slots = Semaphore::new(LOCAL_TRANSFERS_MAX);
    let import = Import { context, catalogs, root, target, options, listed, basis, remote, slots };
    context.metrics.fetches.inc();
    let ImportTarget { actor, upload, .. } = &import.target;
    let copy = while_renewed(&context.objects, actor, *upload, Box::pin(import.copy()));
    Box::pin(copy).await.inspect_err(|_| {
        context.metrics.fetches_failed.inc();
    })
}

struct Import<'a, E: Env> {
    context: &'a FederationContext<E>,
    catalogs: &'a Catalogs,
    root: Cid,
    target: ImportTarget,
    options: ImportOptions<'a>,
    /// The catalog entries for the root.
    listed: Vec<Document>,
    basis: BTreeSet<Cid>,
    /// Set when the first block is needed that the basis lacks.
    remote: OnceCell<RemoteDag<E>>,
    slots: Semaphore,
}

impl<E: Env> Import<'_, E> {
    /// Walks the DAG with [`Audit`], which bounds memory, checks each node and visits a repeated
    /// subtree once.
    async fn copy(&self) -> Result<(u64, Option<Document>), Fault> {
        let root_block = match self.read_basis(self.root).await {
            Some(bytes) => bytes,
            None => self.fetch(Vec::new()).await?.0,
        };
        let content = Content::of_root(self.root, &root_block);
        let content = content.map_err(|error| self.invalid(&error.to_string()))?;
        if let Content::File { size } = content {
            self.check_size(size, |listed| listed == size)?;
        }
        let malformed = |error: AuditError| self.invalid(&error.to_string());
        let mut audit = Audit::new(self.root);
        let mut in_flight = FuturesUnordered::new();
        let mut copied_bytes = 0;
        let window = if self.options.swarm.is_some() { SWARM_WINDOW } else { IN_FLIGHT_MAX };
        loop {
            while in_flight.len() < window
                && let Some(step) = audit.next_step().map_err(malformed)?
            {
                in_flight.push(self.copy_block(step, audit.path_to(step), &root_block));
            }
            let Some(copied) = in_flight.next().await else { break };
            let (step, bytes) = copied?;
            copied_bytes += bytes.len() as u64;
            if content == Content::Directory {
                // A directory's own sizes are unverified, so stop once it outgrows its entries.
                self.check_size(copied_bytes, |listed| listed >= copied_bytes)?;
            } else {
                self.check_size(copied_bytes.saturating_sub(NODE_BYTES_FREE) / 9 * 8, |_| true)?;
            }
            let result = match step {
                AuditStep::Read(cid) => audit.node(cid, &bytes),
                AuditStep::Measure(cid) => audit.leaf(cid, bytes.len() as u64),
            };
            result.map_err(malformed)?;
        }
        let audited = audit.found().ok_or_else(|| self.invalid("its DAG is incomplete"))?;
        let metadata = common_metadata(self.entries().cloned());
        if let Content::File { size } = content {
            return Ok((size, metadata));
        }
        self.check_size(audited.dag_bytes, |listed| listed == audited.dag_bytes)?;
        let content_type = DIRECTORY_TYPE.to_owned();
        Ok((audited.dag_bytes, Some(Document { content_type, ..metadata.unwrap_or_default() })))
    }

    async fn copy_block(
        &self,
        step: AuditStep,
        path: Vec<Cid>,
        root_block: &Bytes,
    ) -> Result<(AuditStep, Bytes), Fault> {
        let (AuditStep::Read(cid) | AuditStep::Measure(cid)) = step;
        let env = &self.context.env;
        let mut first_failure = None;
        loop {
            let fault = match self.try_copy(cid, path.clone(), root_block).await {
                Err(fault) if matches!(fault.kind, Kind::Unavailable | Kind::Busy) => fault,
                result => return result.map(|bytes| (step, bytes)),
            };
            let outage = env.now().since(*first_failure.get_or_insert(env.now()));
            let Some(origin) = self.options.origin.filter(|_| outage < OUTAGE_MAX) else {
                return Err(fault);
            };
            env.sleep_until(env.now().after(OUTAGE_PAUSE)).await;
            if let Some(RemoteDag { sources, .. }) = self.remote.get() {
                let known = self.catalogs.known();
                let origin = known.iter().filter(|known| known.cluster == origin);
                sources.interleave(origin.map(|known| &known.contacts));
                // No source remains if all have sent corrupt blocks.
                if sources.addresses(true).is_empty() {
                    return Err(fault);
                }
            }
        }
    }

    async fn try_copy(&self, cid: Cid, path: Vec<Cid>, root_block: &Bytes) -> Result<Bytes, Fault> {
        if cid == self.root || self.basis.contains(&cid) {
            let _slot = self.slots.acquire().await;
            let local = if cid == self.root {
                Some(root_block.clone())
            } else {
                self.read_basis(cid).await
            };
            if let Some(bytes) = local {
                return self.store(cid, bytes).await;
            }
        }
        let (bytes, _wanted) = self.fetch(path).await?;
        let _slot = self.slots.acquire().await;
        self.store(cid, bytes).await
    }

    async fn store(&self, cid: Cid, bytes: Bytes) -> Result<Bytes, Fault> {
        let ImportTarget { actor, upload, options } = &self.target;
        Box::pin(put_block(&self.context.objects, actor, *upload, (cid, bytes.clone()), *options))
            .await?;
        // An origin can name a block without having it, so only fetched ones are passed on.
        if let Some(swarm) = self.options.swarm.filter(|_| !self.basis.contains(&cid)) {
            swarm.offer(cid);
        }
        Ok(bytes)
    }

    /// The basis may be damaged or have been collected.
    async fn read_basis(&self, cid: Cid) -> Option<Bytes> {
        let cid = self.basis.get(&cid)?;
        Box::pin(block(&self.context.objects, Root::Bare(*cid))).await.ok()
    }

    async fn fetch(&self, path: Vec<Cid>) -> Result<(Bytes, Option<WantedBlock<'_>>), Fault> {
        let from_origin = || {
            Box::pin(async {
                let remote = self.remote.get_or_try_init(|| Box::pin(self.find_sources())).await?;
                remote.get(path.clone()).await
            })
        };
        let (bytes, wanted) = match self.options.swarm {
            Some(swarm) => {
                let fetch = swarm.fetch(self.context, self.catalogs, path.clone(), from_origin);
                let (bytes, wanted) = Box::pin(fetch).await?;
                (bytes, Some(wanted))
            }
            None => (from_origin().await?, None),
        };
        self.context.metrics.fetched_bytes.inc_by(bytes.len() as u64);
        Ok((bytes, wanted))
    }

    async fn find_sources(&self) -> Result<RemoteDag<E>, Fault> {
        let Self { context, catalogs, root, options, .. } = *self;
        let mut sources = sources(context, catalogs, root, &self.listed, options.origin).await?;
        if let Some(origin) = options.origin {
            // The origin could list what a friend shows only to friends, and have it republished.
            let mut friends = context.meta.read(Freshness::Local, query::friends).await?;
            friends.retain(|it| it.cluster != origin && it.roster.audience == Audience::Friends);
            sources.excluded = friends.into_iter().flat_map(|it| it.roster.peers).collect();
        }
        Ok(RemoteDag { context: context.clone(), catalogs: catalogs.clone(), sources, root })
    }

    /// Returns the catalog entries that describe the content.
    fn entries(&self) -> impl Iterator<Item = &Document> {
        let origin = self.options.origin;
        self.listed.iter().filter(move |it| origin.is_none() || it.listed.map(|id| id.0) == origin)
    }

    /// Fails if `size` exceeds the limit, or if catalogs list the content but none with a size that
    /// `fits`.
    fn check_size(&self, size: u64, fits: impl Fn(u64) -> bool) -> Result<(), Fault> {
        if let Some(max) = self.options.size_max.filter(|max| size > *max) {
            return Err(self.invalid(&format!("it is larger than the expected {max} bytes")));
        }
        if self.entries().next().is_none() || self.entries().any(|entry| fits(entry.size)) {
            return Ok(());
        }
        Err(self.invalid(
            "its size matches no catalog entry; to keep it anyway, download it and upload it to \
             this cluster",
        ))
    }

    fn invalid(&self, why: &str) -> Fault {
        Fault::new(Kind::Invalid, format!("cannot import {}: {why}", self.root))
    }
}

/// Returns the metadata common to all listings. Any cluster can list any CID with arbitrary
/// metadata, so no single listing is trusted.
fn common_metadata(listed: impl Iterator<Item = Document>) -> Option<Document> {
    listed.reduce(|mut all, other| {
        if all.content_type != other.content_type {
            all.content_type = ContentType::default().into();
        }
        all.tags.retain(|name, value| other.tags.get(name) == Some(value));
        all
    })
}

//! Copies a remote cluster's public file or directory tree into a local upload.
//!
//! Each block is verified and stored as it arrives. Nothing is committed here: the caller names or
//! pins the upload, or its blocks are freed when it ends.

use bytes::Bytes;
use futures::stream::{FuturesUnordered, StreamExt as _};
use node_runtime::env::Env;
use node_services::index::Document;
use protocol_base::dag::{Audit, AuditError, AuditStep, ByteRange, Content};
use protocol_base::limits::BLOCK_PATH_LENGTH_MAX;
use protocol_base::{Cid, Codec, Fault, Kind, OwnerId};
use protocol_metadata::metadata::{Actor, ContentType, DIRECTORY_TYPE};

use super::fetch::{IN_FLIGHT_MAX, get, open};
use super::sources::{SharedSources, entries_of, sources};
use super::{Catalogs, FederationContext};
use crate::objects::{UploadOptions, put_block};

/// The upload that stores fetched blocks.
#[derive(Clone, Debug)]
pub(crate) struct ImportTarget {
    pub(crate) actor: Actor,
    pub(crate) upload: OwnerId,
    pub(crate) options: UploadOptions,
}

impl ImportTarget {
    pub(super) async fn store<E: Env>(
        &self,
        context: &FederationContext<E>,
        cid: Cid,
        bytes: Bytes,
    ) -> Result<(), Fault> {
        put_block(&context.objects, &self.actor, self.upload, (cid, bytes), self.options).await
    }
}

/// Imports `root`, and returns its size and its catalog metadata, if any. A directory always has
/// metadata, with the content type [`DIRECTORY_TYPE`]. Its size is that of all its blocks.
///
/// # Errors
/// [`Kind::Invalid`] if the DAG is malformed, too deep, or not of the size that a catalog lists. See
/// also [`super::fetch()`] and [`put_block`].
pub(crate) async fn import<E: Env>(
    context: &FederationContext<E>,
    catalogs: &Catalogs,
    root: Cid,
    target: ImportTarget,
) -> Result<(u64, Option<Document>), Fault> {
    let listed = entries_of(context, catalogs, root).await?;
    let sources = sources(context, catalogs, root, &listed).await?;
    let import = Import { context, catalogs, sources, root, target, listed };
    if !import.is_directory().await? {
        let size = Box::pin(import.file()).await?;
        return Ok((size, common_metadata(import.listed)));
    }
    context.metrics.fetches.inc();
    let size = Box::pin(import.directory()).await.inspect_err(|_| {
        context.metrics.fetches_failed.inc();
    })?;
    let metadata = common_metadata(import.listed).unwrap_or_default();
    Ok((size, Some(Document { content_type: DIRECTORY_TYPE.to_owned(), ..metadata })))
}

struct Import<'a, E: Env> {
    context: &'a FederationContext<E>,
    catalogs: &'a Catalogs,
    sources: SharedSources,
    root: Cid,
    target: ImportTarget,
    /// The catalog entries for the root.
    listed: Vec<Document>,
}

impl<E: Env> Import<'_, E> {
    async fn fetch(&self, path: Vec<Cid>) -> Result<Bytes, Fault> {
        let handles = (self.context.clone(), self.catalogs.clone());
        get(handles, self.sources.clone(), self.root, path).await
    }

    async fn is_directory(&self) -> Result<bool, Fault> {
        if self.root.codec() == Codec::Raw {
            return Ok(false);
        }
        let _permit = self.context.objects.admit()?;
        let content = Content::of_root(self.root, &self.fetch(Vec::new()).await?);
        Ok(content.map_err(|error| self.invalid(&error.to_string()))? == Content::Directory)
    }

    async fn file(&self) -> Result<u64, Fault> {
        let handles = (self.context, self.catalogs);
        let target = Some(self.target.clone());
        let all = ByteRange { start: 0, end: None };
        let mut pieces = open(handles, self.root, all, self.sources.clone(), target).await?;
        self.check_size(|listed| listed == pieces.size())?;
        while let Some(piece) = pieces.next().await {
            piece?;
        }
        Ok(pieces.size())
    }

    /// Walks the tree with [`Audit`], which bounds memory, checks each node and visits a repeated
    /// subtree once.
    async fn directory(&self) -> Result<u64, Fault> {
        let _permit = self.context.objects.admit()?;
        let malformed = |error: AuditError| self.invalid(&error.to_string());
        let mut audit = Audit::new(self.root);
        let mut in_flight = FuturesUnordered::new();
        let mut fetched_bytes = 0;
        loop {
            while in_flight.len() < IN_FLIGHT_MAX
                && let Some(step) = audit.next_step().map_err(malformed)?
            {
                in_flight.push(self.copy_block(step, audit.path_to(step)));
            }
            let Some(copied) = in_flight.next().await else { break };
            let (step, bytes) = copied?;
            // A directory's own sizes are unverified, so stop once it outgrows its catalog entries.
            fetched_bytes += bytes.len() as u64;
            self.check_size(|listed| listed >= fetched_bytes)?;
            let result = match step {
                AuditStep::Read(cid) => audit.node(cid, &bytes),
                AuditStep::Measure(cid) => audit.leaf(cid, bytes.len() as u64),
            };
            result.map_err(malformed)?;
        }
        let audited = audit.found().ok_or_else(|| self.invalid("its DAG is incomplete"))?;
        self.check_size(|listed| listed == audited.dag_bytes)?;
        Ok(audited.dag_bytes)
    }

    async fn copy_block(
        &self,
        step: AuditStep,
        path: Vec<Cid>,
    ) -> Result<(AuditStep, Bytes), Fault> {
        if path.len() > BLOCK_PATH_LENGTH_MAX {
            return Err(
                self.invalid(&format!("it is more than {BLOCK_PATH_LENGTH_MAX} blocks deep"))
            );
        }
        let (AuditStep::Read(cid) | AuditStep::Measure(cid)) = step;
        let bytes = self.fetch(path).await?;
        self.context.metrics.fetched_bytes.inc_by(bytes.len() as u64);
        self.target.store(self.context, cid, bytes.clone()).await?;
        Ok((step, bytes))
    }

    /// Fails if catalogs list the content, but none with a size that `fits`.
    fn check_size(&self, fits: impl Fn(u64) -> bool) -> Result<(), Fault> {
        if self.listed.is_empty() || self.listed.iter().any(|entry| fits(entry.size)) {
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
fn common_metadata(listed: Vec<Document>) -> Option<Document> {
    listed.into_iter().reduce(|mut all, other| {
        if all.content_type != other.content_type {
            all.content_type = ContentType::default().into();
        }
        all.tags.retain(|name, value| other.tags.get(name) == Some(value));
        all
    })
}

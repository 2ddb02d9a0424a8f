//! [`Node`], a complete peer as the API and the simulator use it.
//!
//! [`start()`] connects the services. It is generic over the `Env`, so the simulator runs the
//! same code as the daemon.

mod contents;
mod follows;
mod friends;
mod photos;
mod restricted;
mod safety;
mod settings;
mod start;
mod subsystems;

use std::time::Duration;

use bytes::Bytes;
use futures::Stream;
use node_runtime::env::{Env, Opaque};
use node_services::index::{Document, Page};
use node_services::meta::{Freshness, Meta};
use node_services::peers::Peers;
use node_services::store::Usage;
use node_services::work::FailedJobAction;
use prometheus_client::registry::Registry;
use protocol_api as api;
use protocol_base::dag::ByteRange;
use protocol_base::invite::Ticket;
use protocol_base::{Cid, ClusterId, Fault, Kind, OwnerId, PeerId, WallTime};
use protocol_blocks::repair::RepairStatus;
use protocol_blocks::work::Collect;
use protocol_federation::search::Query;
use protocol_metadata::metadata::{Actor, BucketName, Op, Outcome, RequestId, Written, query};

use crate::cluster::ClusterContext;
use crate::federation::{self, Catalogs};
use crate::follow::Follows;
use crate::objects::{
    self, Change, Description, Download, EditAt, ObjectContext, Root, UploadOptions, Uploaded, loss,
};
use crate::repair::{self, Heal, Scrub};
use crate::search::{Scope, Search, Searched};
use crate::texts::Texts;

pub use settings::{CatalogQuota, Federation, NodeSettings};
pub use start::start;
pub(crate) use subsystems::Subsystems;

/// A handle to a running peer. Clones share it.
#[derive(Clone, Debug)]
pub struct Node<E: Env> {
    cluster: ClusterId,
    pub(crate) subsystems: Opaque<Subsystems<E>>,
    heal: Opaque<Heal>,
    scrub: Opaque<Scrub>,
    search: Opaque<Search>,
    catalogs: Opaque<Catalogs>,
    follows: Opaque<Follows<E>>,
}

impl<E: Env> Node<E> {
    /// Returns the cluster id.
    #[must_use]
    pub fn cluster(&self) -> ClusterId {
        self.cluster
    }

    /// Returns the replicated metadata.
    #[must_use]
    pub fn meta(&self) -> &Meta<E> {
        &self.objects().meta
    }

    /// Returns the services of the object data path.
    #[must_use]
    pub fn objects(&self) -> &ObjectContext<E> {
        &self.subsystems.objects
    }

    /// Returns the services needed to change the cluster's membership.
    pub fn membership(&self) -> &ClusterContext<E> {
        &self.subsystems.cluster
    }

    /// Returns the cached texts of documents.
    pub fn texts(&self) -> &Texts<E> {
        &self.subsystems.search.texts
    }

    /// Returns the peer table.
    #[must_use]
    pub fn peers(&self) -> &Peers {
        &self.objects().peers
    }

    /// Returns how many distinct objects and pins this peer knows to have lost blocks.
    #[must_use]
    pub fn lost_objects(&self) -> u64 {
        self.objects().state.lost.count()
    }

    /// Returns this peer's storage usage.
    #[must_use]
    pub fn usage(&self) -> Usage {
        self.objects().store.usage()
    }

    /// Returns how much of the index anti-entropy and garbage collection have read.
    #[must_use]
    pub fn scan_metrics(&self) -> &repair::ScanMetrics {
        &self.subsystems.repair.scan_metrics
    }

    /// Adds the metrics of every service to a registry.
    pub fn register_metrics(&self, registry: &mut Registry) {
        self.objects().store.metrics().register(registry);
        self.objects().rpc.metrics().register(registry);
        self.objects().cache.metrics().register(registry);
        self.objects().meta.metrics().register(registry);
        self.objects().metrics.register(registry);
        self.objects().state.coding.register(registry);
        self.subsystems.repair.gc_metrics.register(registry);
        self.scan_metrics().register(registry);
        self.subsystems.search.metrics.register(registry);
        self.subsystems.search.indexer_metrics.register(registry);
        self.subsystems.search.content_metrics.register(registry);
        self.subsystems.federation.metrics.register(registry);
        self.texts().metrics().register(registry);
        self.heal.metrics().register(registry);
        self.scrub.register_metrics(registry);
        self.objects().work.metrics().register(registry);
    }

    /// Returns a summary of this peer's job queue, including work stealing and failed jobs.
    ///
    /// # Errors
    /// [`Kind::Unavailable`] during shutdown.
    pub async fn queue(&self) -> Result<api::Queue, Fault> {
        let (mut summary, failed_jobs) = self.objects().work.inspect().await?;
        let mut other_kinds = Vec::new();
        for (kind, work) in [("extract", self.texts().work()), ("import", self.follows.queue())] {
            // These queues stop when they are no longer needed.
            if let Some(work) = work
                && let Ok((jobs, _)) = work.inspect().await
            {
                summary.add_queue(&jobs);
                other_kinds
                    .push((kind.to_owned(), (jobs.ready + jobs.running + jobs.granted) as u64));
            }
        }
        let own = self.objects().peers.view().own();
        let now = self.objects().env.wall();
        let mut queue = api::Queue::of(own, now, &summary, &failed_jobs);
        queue.by_kind.extend(other_kinds.into_iter().filter(|(_, jobs)| *jobs > 0));
        Ok(queue)
    }

    /// Retries or discards a job in this peer's queue that failed permanently.
    ///
    /// # Errors
    /// [`Kind::NotFound`] if there is no such job, or [`Kind::Unavailable`] during shutdown.
    pub async fn resolve_failed_job(
        &self,
        number: u64,
        action: FailedJobAction,
    ) -> Result<(), Fault> {
        self.objects().work.resolve_failed_job(number, action).await
    }

    /// Searches this cluster's objects and other clusters' public ones, as this peer has indexed
    /// them.
    ///
    /// # Errors
    /// If the page offset is too large, a named cluster is unknown or there is no index; see
    /// [`Search`].
    pub async fn search(&self, query: Query, scope: Scope, page: Page) -> Result<Searched, Fault> {
        self.search_within(None, query, scope, page).await
    }

    /// Returns the registry of other clusters' catalogs.
    #[must_use]
    pub fn catalogs(&self) -> &Catalogs {
        &self.catalogs
    }

    /// Returns the repair status of the partitions that this peer coordinates, and its scrub
    /// status.
    ///
    /// # Errors
    /// [`Kind::Unavailable`] during shutdown.
    pub async fn repair_status(&self) -> Result<RepairStatus, Fault> {
        repair::repair_status(&self.heal, &self.scrub, &self.objects().work).await
    }

    /// Returns the combined repair and scrub status of all peers that respond.
    pub async fn repair_status_of_all(&self) -> Result<RepairStatus, Fault> {
        let own = self.repair_status().await?;
        Ok(repair::cluster_repair_status(&self.subsystems.repair, own).await)
    }

    /// Starts a full scrub now, at the maximum scrub rate.
    ///
    /// # Errors
    /// [`Kind::Unavailable`] during shutdown.
    pub async fn begin_scrub(&self) -> Result<(), Fault> {
        self.scrub.begin_pass().await
    }

    /// Returns a count that grows whenever a scrub pass ends.
    pub fn scrub_passes(&self) -> u64 {
        self.scrub.metrics().passes.get()
    }

    /// Checks up to `limit` versions and pins after the cursor for missing blocks and fragments.
    ///
    /// # Errors
    /// [`Kind::NotFound`] if the bucket does not exist, or [`Kind::Unavailable`] without a quorum.
    pub async fn fsck(
        &self,
        bucket: Option<BucketName>,
        after: Option<query::ContentCursor>,
        limit: usize,
    ) -> Result<api::FsckPage, Fault> {
        repair::fsck(self.objects(), bucket, after, limit).await
    }

    /// Returns those of `roots` that have a lost or unavailable block, each with the reason.
    pub async fn unreadable_roots(
        &self,
        roots: &[protocol_blocks::repair::ContentRoots],
    ) -> Result<std::collections::BTreeMap<Cid, Fault>, Fault> {
        repair::unreadable_roots(self.objects(), roots).await
    }

    /// Returns the space that a conversion lacks, in words that complete "waiting for".
    pub async fn conversion_shortage(&self) -> Option<String> {
        repair::conversion_shortage(&self.subsystems.repair).await
    }

    /// Queues a garbage collection job for every online peer.
    ///
    /// # Errors
    /// [`Kind::Conflict`] if collection is paused, [`Kind::Busy`] if the queue is full, or
    /// [`Kind::Unavailable`] during shutdown.
    pub async fn collect(&self) -> Result<(), Fault> {
        if self.meta().read(Freshness::Local, query::gc_paused).await? {
            let detail = "garbage collection is paused; resume it with `shoal gc --resume`";
            return Err(Fault::new(Kind::Conflict, detail));
        }
        let online: Vec<PeerId> = {
            let view = self.objects().peers.view();
            view.peers().keys().copied().filter(|peer| view.is_online(*peer)).collect()
        };
        for peer in online {
            self.objects().work.submit(Collect(peer).job()).await?;
        }
        Ok(())
    }

    /// Creates a secret and a join ticket that contains it. The ticket is valid only once the
    /// secret's hash is committed.
    ///
    /// # Errors
    /// [`Kind::Unavailable`] if no member's address is known yet.
    pub fn new_ticket(&self, expires: WallTime) -> Result<([u8; 32], Ticket), Fault> {
        let view = self.objects().peers.view();
        let own = view.own();
        let mut infos: Vec<_> = view.peers().values().collect();
        infos.sort_by_key(|info| (info.id != own, !view.is_online(info.id)));
        let peers: Vec<_> = infos.iter().map(|info| (info.id, info.addresses.as_slice())).collect();
        let addresses = protocol_base::address::for_ticket(&peers);
        if addresses.is_empty() {
            let detail = "cannot create a ticket: no peer address is known yet; try again shortly";
            return Err(Fault::new(Kind::Unavailable, detail));
        }
        let mut secret = [0; 32];
        self.objects().env.fill_secret(&mut secret);
        Ok((secret, Ticket { cluster: self.cluster, addresses, secret, expires }))
    }

    /// See [`objects::put_object`].
    pub async fn put_object(
        &self,
        change: Change,
        description: Description,
        source: impl Stream<Item = Result<Bytes, Fault>> + Send + Unpin + 'static,
        options: UploadOptions,
    ) -> Result<Written, Fault> {
        objects::put_object(self.objects(), change, description, source, options).await
    }

    /// See [`objects::edit_object`].
    pub async fn edit_object(
        &self,
        change: Change,
        at: EditAt,
        source: impl Stream<Item = Result<Bytes, Fault>> + Send + Unpin + 'static,
        options: UploadOptions,
    ) -> Result<Written, Fault> {
        objects::edit_object(self.objects(), change, at, source, options).await
    }

    /// See [`objects::pin_content`].
    pub async fn pin_content(
        &self,
        actor: Actor,
        request: RequestId,
        source: impl Stream<Item = Result<Bytes, Fault>> + Send + Unpin + 'static,
        options: UploadOptions,
    ) -> Result<Uploaded, Fault> {
        objects::pin_content(self.objects(), actor, request, source, options).await
    }

    /// See [`objects::begin_upload`].
    pub async fn begin_upload(&self, actor: Actor) -> Result<(OwnerId, Duration), Fault> {
        objects::begin_upload(self.objects(), actor).await
    }

    /// Opens an upload with a lease of `ttl`.
    ///
    /// # Errors
    /// The cluster refuses the upload or has no quorum.
    pub async fn begin_upload_with_ttl(
        &self,
        actor: Actor,
        ttl: Duration,
    ) -> Result<(OwnerId, Duration), Fault> {
        objects::begin_upload_with_ttl(self.objects(), actor, ttl).await
    }

    /// See [`objects::end_upload`].
    pub async fn end_upload(&self, actor: Actor, upload: OwnerId) -> Result<(), Fault> {
        objects::end_upload(self.objects(), actor, upload).await
    }

    /// See [`objects::upload_part`].
    pub async fn upload_part(
        &self,
        actor: &Actor,
        upload: OwnerId,
        source: impl Stream<Item = Result<Bytes, Fault>> + Send + Unpin + 'static,
        options: UploadOptions,
    ) -> Result<Uploaded, Fault> {
        objects::upload_part(self.objects(), actor, upload, source, options).await
    }

    /// See [`objects::put_block`].
    pub async fn put_block(
        &self,
        actor: &Actor,
        upload: OwnerId,
        block: (Cid, Bytes),
        options: UploadOptions,
    ) -> Result<(), Fault> {
        objects::put_block(self.objects(), actor, upload, block, options).await
    }

    /// See [`objects::refer`].
    pub async fn refer(&self, actor: Actor, request: RequestId, op: Op) -> Result<Outcome, Fault> {
        objects::refer(self.objects(), actor, request, op, None).await
    }

    /// See [`objects::download()`].
    pub async fn download(&self, root: Root, range: ByteRange) -> Result<Download, Fault> {
        let opened = match objects::download(self.objects(), root, range).await {
            // A root that is not stored locally may be another cluster's public content.
            Err(fault)
                if fault.kind == Kind::NotFound
                    && matches!(root, Root::Bare(_))
                    && self.catalogs.is_on() =>
            {
                federation::fetch(&self.subsystems.federation, &self.catalogs, root.cid(), range)
                    .await
            }
            opened => opened,
        };
        match (opened, root) {
            (Err(fault), Root::Bare(cid)) => {
                Err(Box::pin(loss::explain(self.objects(), root, cid, fault)).await)
            }
            (opened, _) => opened,
        }
    }

    /// Copies another cluster's public content into a local upload. Returns its size, and its
    /// catalog entry if known.
    ///
    /// # Errors
    /// [`Kind::NotFound`] if no known cluster has published it. Otherwise as
    /// [`objects::put_block`].
    pub async fn import(
        &self,
        actor: Actor,
        root: Cid,
        upload: OwnerId,
        options: UploadOptions,
    ) -> Result<(u64, Option<Document>), Fault> {
        let keep = federation::ImportTarget { actor, upload, options };
        let plain = federation::ImportOptions::default();
        federation::import(&self.subsystems.federation, &self.catalogs, root, keep, plain).await
    }

    /// See [`objects::block`].
    pub async fn block(&self, block: Root) -> Result<Bytes, Fault> {
        objects::block(self.objects(), block).await
    }

    /// Returns one block of local content or of another cluster's public content. `above` is the
    /// path of blocks from the root to its parent, and is empty for a root.
    pub async fn block_below(&self, above: Vec<Cid>, cid: Cid) -> Result<Bytes, Fault> {
        if let Some(bytes) = above.first().and_then(|root| self.catalogs.cached_block(*root, cid)) {
            return Ok(bytes);
        }
        let found = match objects::block(self.objects(), Root::Bare(cid)).await {
            Err(fault) if fault.kind == Kind::NotFound && self.catalogs.is_on() => {
                let path: Vec<Cid> = above.iter().copied().chain([cid]).collect();
                federation::fetch_block(&self.subsystems.federation, &self.catalogs, &path).await
            }
            found => found,
        };
        match found {
            Err(fault) => {
                Err(Box::pin(loss::explain_below(self.objects(), &above, cid, fault)).await)
            }
            found => found,
        }
    }

    /// Returns the environment.
    #[must_use]
    pub fn env(&self) -> &E {
        &self.objects().env
    }

    /// Waits for a fatal disk or Raft error, after which the peer must stop. It is a
    /// [`Kind::Conflict`] if the data directory is an older copy. Cancel-safe.
    pub async fn failed(&self) -> Fault {
        tokio::select! {
            biased; // either failure stops the peer
            reason = self.objects().store.failed() => Fault::new(Kind::Internal, reason),
            reason = self.objects().meta.failed() => reason,
        }
    }

    /// Transfers leadership if this peer has it, finishes queued writes and stops. The peer remains
    /// a member and may restart.
    pub async fn stop(&self) {
        self.objects().meta.stop().await;
        self.objects().store.stop().await;
        self.search.stop(self.env()).await;
    }
}

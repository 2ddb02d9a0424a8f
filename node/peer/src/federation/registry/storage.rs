//! Loads the registry's records from the disk, saves their changes, and publishes the snapshot that
//! readers use.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use node_runtime::env::{Batch, Disk, Durability, Env, Map};
use protocol_base::limits::{HEADS_PER_RESPONSE_MAX, LIST_ROWS_MAX};
use protocol_base::{ClusterId, Fault, Kind};
use protocol_federation::catalog::{CatalogRegistry, ClusterRecord};
use tracing::{info, warn};

use super::RegistryTask;
use crate::federation::RegistrySnapshot;
use crate::federation::copies::failed;
use crate::federation::pull::clusters_of;

/// Follows the cluster id in the key of a former friend's last head.
const FORMER_SUFFIX: &[u8] = b"former";

impl<E: Env> RegistryTask<E> {
    /// Loads the persisted registry and schedules the removal of entries from unknown clusters.
    pub(super) async fn open(&mut self) -> Result<(), Fault> {
        let (now, wall) = (self.context.env.now(), self.context.env.wall());
        self.catalogs.links.load(&self.context).await?;
        self.catalog_registry.prefer(now, self.catalogs.links.preferred());
        let found = clusters_of(&self.context, &self.index).await?;
        let mut unwanted = Batch::default();
        let mut known = BTreeSet::new();
        let mut from = Bytes::new();
        loop {
            let disk = self.context.env.disk();
            let page = disk.scan(Map::Catalogs, from, None, LIST_ROWS_MAX).await.map_err(failed)?;
            let Some((last, _)) = page.last() else { break };
            from = [&last[..], &[0]].concat().into();
            for (key, row) in page {
                let cluster = key[..].try_into().ok().map(ClusterId::from_bytes);
                let is_former = cluster.is_none() && key.ends_with(FORMER_SUFFIX);
                if is_former && self.catalog_registry.restore_former_head(wall, row.clone()) {
                    continue;
                }
                let record = ClusterRecord::decode(&row).ok();
                // The catalog was evicted, but the peer stopped before removing its entries.
                let was_evicted = record.as_ref().is_some_and(|record| record.held == 0);
                let is_indexed = cluster.is_some_and(|cluster| found.contains(&cluster));
                if let Some((cluster, record)) = cluster.zip(record)
                    && self.catalog_registry.restore(now, record, is_indexed)
                {
                    known.extend(Some(cluster).filter(|_| !was_evicted));
                } else {
                    unwanted.delete(Map::Catalogs, key);
                }
            }
        }
        self.context.env.disk().write(unwanted, Durability::Buffered).await.map_err(failed)?;
        self.to_evict = found.difference(&known).copied().collect();
        // An empty catalog has no entries, but its digest still tells others that it is empty.
        known.extend(self.catalog_registry.stored_versions().into_keys());
        let copies = &self.catalogs.copies;
        copies.load(&self.context.env, &known).await?;
        let stored = self.catalog_registry.stored_versions();
        self.catalog_registry.want_copies(now, |cluster| {
            let copy = copies.digests(cluster).complete.map(|digest| digest.version());
            copy == stored.get(&cluster).map(|stored| stored.version)
        });
        // Sync first. After a power cut, a partial new pull must not pass for the complete old
        // catalog.
        let changed = self.catalog_registry.take_changed();
        self.persist(changed, Durability::Synced).await?;
        self.publish();
        Ok(())
    }

    /// Rebuilds a corrupt index, then reloads the registry so that lost catalogs are pulled again.
    pub(super) async fn repair_index(&mut self) {
        self.catalogs.snapshot().stored.clear();
        self.index.repair(&self.context.env).await;
        self.index_states.clear();
        self.catalog_registry = CatalogRegistry::new(self.limits.clone());
        if let Err(err) = self.open().await {
            warn!(%err, "cannot reload the catalog registry; clusters will be rediscovered");
        }
    }

    /// Persists pending changes and publishes them to readers.
    pub(super) async fn flush(&mut self) -> Result<(), Fault> {
        let waiting = std::mem::take(&mut self.flush_waiters);
        let changed = self.catalog_registry.take_changed();
        // A waiting pull is about to change the index, which readers must learn first.
        if !changed.is_empty() || !waiting.is_empty() {
            self.publish();
        }
        // Heads lost in a power cut arrive again, so sync only when a pull is waiting. A sync also
        // covers earlier buffered writes.
        let durability = if waiting.is_empty() { Durability::Buffered } else { Durability::Synced };
        if !changed.is_empty() || durability == Durability::Synced {
            self.persist(changed, durability).await?;
        }
        // The pull may have timed out.
        for synced in waiting {
            let _closed = synced.send(()).is_err();
        }
        Ok(())
    }

    /// Writes changed clusters and deletes evicted ones.
    async fn persist(
        &mut self,
        changed: Vec<(ClusterId, Option<ClusterRecord>)>,
        durability: Durability,
    ) -> Result<(), Fault> {
        let mut batch = Batch::default();
        for (cluster, record) in changed {
            let key = Bytes::copy_from_slice(cluster.as_bytes());
            match record {
                Some(record) => {
                    let row = record
                        .encode()
                        .map_err(|err| Fault::new(Kind::Internal, err.to_string()))?;
                    batch.put(Map::Catalogs, key, row);
                }
                None => {
                    if let Some(head) = self.catalog_registry.former_head(cluster) {
                        let key = Bytes::from([&key, FORMER_SUFFIX].concat());
                        batch.put(Map::Catalogs, key, head.clone());
                    }
                    batch.delete(Map::Catalogs, key);
                    info!(%cluster, "cluster evicted from the catalog registry");
                    self.to_evict.push(cluster);
                }
            }
        }
        self.context.env.disk().write(batch, durability).await.map_err(failed)
    }

    pub(super) fn publish(&mut self) {
        let mut summaries = self.catalogs.summaries();
        summaries.retain(|cluster| self.catalog_registry.is_too_large(cluster));
        self.catalog_registry
            .summaries_kept(self.context.env.now(), |cluster| summaries.has(cluster));
        drop(summaries);
        let known = self.catalog_registry.known(self.context.env.now());
        let latest = self.catalog_registry.heads(HEADS_PER_RESPONSE_MAX - 1);
        let snapshot = RegistrySnapshot {
            known: Arc::new(known),
            clusters: self.catalog_registry.clusters(),
            heads: Arc::new(latest),
            all: Some(Arc::new(self.catalog_registry.all_heads())),
            stored: self.catalog_registry.stored_versions(),
            holdings: self.catalog_registry.holdings(),
        };
        *self.catalogs.snapshot() = snapshot;
    }
}

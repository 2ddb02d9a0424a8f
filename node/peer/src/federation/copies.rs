//! The signed form of remote catalogs, which this peer needs to pass them on.
//!
//! The search index stores entries in a reduced form that no signature covers. A *copy* is a digest
//! and the entries as their origin encoded them. Writes are not synced, because every use of a range
//! checks it against the digest.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use node_runtime::env::{Batch, Disk, DiskError, Durability, Env, SideTable};
use parking_lot::{Mutex, MutexGuard};
use protocol_base::limits::LIST_ROWS_MAX;
use protocol_base::{ClusterId, Fault, Kind};
use protocol_federation::catalog::{Digest, EntryStub, Range, VerifiedRange};

const TABLE: SideTable = SideTable::CatalogCopies;

/// The digests of one catalog.
#[derive(Clone, Debug, Default)]
pub(super) struct Digests {
    /// The last version of which all ranges matched, unless a pull has since begun to replace it.
    pub(super) complete: Option<Arc<Digest>>,
    /// The version that a running pull is fetching.
    pub(super) partial: Option<Arc<Digest>>,
}

/// A shared handle to the digests. Only the pull of a catalog, or its eviction, changes its copy.
#[derive(Clone, Debug, Default)]
pub(super) struct Copies(Arc<Mutex<BTreeMap<ClusterId, Digests>>>);

impl Copies {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<ClusterId, Digests>> {
        self.0.lock()
    }

    pub(super) fn digests(&self, cluster: ClusterId) -> Digests {
        self.lock().get(&cluster).cloned().unwrap_or_default()
    }

    pub(super) fn clusters(&self) -> Vec<ClusterId> {
        self.lock().keys().copied().collect()
    }

    /// Loads the digests of the `wanted` clusters, and deletes the copies of all others.
    pub(super) async fn load(
        &self,
        env: &impl Env,
        wanted: &BTreeSet<ClusterId>,
    ) -> Result<(), Fault> {
        let mut from = TABLE.key(&[]);
        while let Some((key, row)) =
            env.disk().scan(SideTable::MAP, from, Some(TABLE.end()), 1).await.map_err(failed)?.pop()
            && let Some(id) = key.get(1..).and_then(<[u8]>::first_chunk)
        {
            let cluster = ClusterId::from_bytes(*id);
            from = end_of(cluster);
            if !wanted.contains(&cluster) {
                self.remove(env, cluster).await?;
            } else if let Ok(digest) = Digest::checked(row) {
                self.set(cluster, Some(Arc::new(digest)), None);
            }
        }
        Ok(())
    }

    fn set(&self, cluster: ClusterId, complete: Option<Arc<Digest>>, partial: Option<Arc<Digest>>) {
        self.lock().insert(cluster, Digests { complete, partial });
    }

    /// Records that a pull is about to change the entries to those of `digest`.
    pub(super) fn begin(&self, digest: &Arc<Digest>) {
        self.set(digest.head.cluster(), None, Some(Arc::clone(digest)));
    }

    /// Records that all ranges of `digest` match.
    pub(super) async fn complete(&self, env: &impl Env, digest: &Arc<Digest>) -> Result<(), Fault> {
        let cluster = digest.head.cluster();
        let mut batch = Batch::default();
        batch.put(SideTable::MAP, TABLE.key(cluster.as_bytes()), digest.signed.clone());
        write(env, batch).await?;
        self.set(cluster, Some(Arc::clone(digest)), None);
        Ok(())
    }

    /// Forgets the digest of a pull that has stopped. Its entries stay for the next pull.
    pub(super) fn abandon(&self, cluster: ClusterId) {
        self.lock().retain(|other, digests| *other != cluster || digests.partial.is_none());
    }

    pub(super) async fn remove(&self, env: &impl Env, cluster: ClusterId) -> Result<(), Fault> {
        self.lock().remove(&cluster);
        let (first, end) = (TABLE.key(cluster.as_bytes()), end_of(cluster));
        // Every pull of a catalog without a digest comes here, and range deletions slow the database down.
        let any = env.disk().scan(SideTable::MAP, first.clone(), Some(end.clone()), 1).await;
        if any.is_ok_and(|rows| rows.is_empty()) {
            return Ok(());
        }
        let mut batch = Batch::default();
        batch.delete_range(SideTable::MAP, first, end);
        write(env, batch).await
    }
}

/// Maps the stored entries within the bounds of `range`, in order. They may not match it.
pub(super) async fn read_range<T: Send + 'static>(
    env: &impl Env,
    cluster: ClusterId,
    range: &Range,
    map: fn(EntryStub, Bytes) -> T,
) -> Result<Vec<T>, Fault> {
    let after = |key: &Bytes| Bytes::from([key, &[0][..]].concat());
    let (mut from, until) = (key_of(cluster, range.first), after(&key_of(cluster, range.last)));
    let mut all = Vec::new();
    loop {
        let page = env.disk().scan(SideTable::MAP, from, Some(until.clone()), LIST_ROWS_MAX);
        let page = page.await.map_err(failed)?;
        let next = page.get(LIST_ROWS_MAX - 1).map(|(key, _)| after(key));
        let entry = move |(key, row): (Bytes, Bytes)| {
            Some(map(EntryStub::of(u64::from_be_bytes(*key.last_chunk()?), &row), row))
        };
        all.extend(env.compute(move || Vec::from_iter(page.into_iter().filter_map(entry))).await);
        let Some(next) = next else { return Ok(all) };
        from = next;
    }
}

/// Replaces the `held` entries of a range with the verified ones.
pub(super) async fn write_range(
    env: &impl Env,
    cluster: ClusterId,
    held: &[EntryStub],
    verified: &VerifiedRange,
) -> Result<(), Fault> {
    let mut batch = Batch::default();
    for gone in held.iter().filter(|stub| verified.stubs.binary_search(stub).is_err()) {
        batch.delete(SideTable::MAP, key_of(cluster, gone.sequence));
    }
    for (sequence, encoded) in &verified.added {
        batch.put(SideTable::MAP, key_of(cluster, *sequence), encoded.clone());
    }
    write(env, batch).await
}

fn key_of(cluster: ClusterId, sequence: u64) -> Bytes {
    TABLE.key(&[&cluster.as_bytes()[..], &sequence.to_be_bytes()].concat())
}

/// Returns a key that follows all rows of a cluster, and precedes those of the next.
fn end_of(cluster: ClusterId) -> Bytes {
    TABLE.key(&[&cluster.as_bytes()[..], &[u8::MAX; 9]].concat())
}

async fn write(env: &impl Env, batch: Batch) -> Result<(), Fault> {
    env.disk().write(batch, Durability::Buffered).await.map_err(failed)
}

pub(super) fn failed(error: DiskError) -> Fault {
    Fault::new(Kind::Internal, error.to_string())
}

//! The local catalog: its entries, its signed head and its digest.
//!
//! Every member derives the same catalog from the public objects in the replicated metadata. The entry
//! list is cached, and follows the rows that change.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use node_runtime::env::Env;
use node_services::meta::{ChangedRows, Freshness};
use parking_lot::Mutex;
use protocol_base::format::Blob;
use protocol_base::limits::{
    CLUSTER_PEERS_MAX, LIST_ROWS_MAX, OVERLAY_ENTRIES_BYTES_MAX, OVERLAY_IDS_MAX,
};
use protocol_base::{Fault, Instant, Kind, WallTime};
use protocol_federation::catalog::{
    CatalogVersion, ClusterKey, Digest, Entry, EntryId, EntryStub, Head, Items, Range,
    RangeChanges, RemainingEntries, SIGNATURE_BYTES, SignedEntry, Tally, WantedRange, next_issued,
};
use protocol_metadata::metadata::friends::{self, Audience};
use protocol_metadata::metadata::{Catalog, ObjectVersion, Source, SourceError, query};
use tokio::sync::{Mutex as AsyncMutex, OnceCell};
use tracing::debug;

use super::FederationContext;
use super::local_summary::LocalSummary;

/// How long a signed head is reused in responses.
const HEAD_TTL: Duration = Duration::from_secs(5);

/// How long a request waits for another's update. During a long walk, it must not keep its slot.
const UPDATE_WAIT_MAX: Duration = Duration::from_secs(1);

/// The memory for changed rows between two requests. After more changes, all entries are read again.
const CHANGED_BYTES_MAX: usize = 4 << 20;

/// The entries of the local catalog, at 136 bytes of memory each.
#[derive(Debug, Default)]
pub(super) struct EntryList {
    catalog: Catalog,
    /// The audience in the same state of the metadata as `catalog`.
    audience: Audience,
    pub(super) items: Items,
    /// Sorted by sequence number.
    rows: Vec<EntryRow>,
    /// Entry IDs and object versions, sorted by ID.
    by_id: Vec<(EntryId, u64)>,
    /// Signed on first use. `None` if the catalog cannot have a digest.
    digest: OnceCell<Option<Digest>>,
}

/// An entry and the version of its object.
#[derive(Clone, Copy, Debug)]
struct EntryRow {
    version: u64,
    stub: EntryStub,
}

impl EntryRow {
    fn read(state: &dyn Source, epoch: u64, version: u64) -> Result<Option<Self>, SourceError> {
        let stub = entry(state, epoch, version)?.map(|it| EntryStub::of(it.sequence, &it.bytes()));
        Ok(stub.map(|stub| Self { version, stub }))
    }

    const fn pair(&self) -> (u64, EntryId) {
        (self.stub.sequence, self.stub.id)
    }
}

impl EntryList {
    /// Returns this list with `rows` in place of the entries of the `changed` versions.
    fn updated(
        &self,
        (catalog, audience): (Catalog, Audience),
        changed: &BTreeMap<u64, bool>,
        mut rows: Vec<EntryRow>,
    ) -> Result<Self, Fault> {
        let stays = |version: u64| !changed.contains_key(&version);
        let mut by_id: Vec<_> = rows.iter().map(|row| (row.stub.id, row.version)).collect();
        by_id.extend(self.by_id.iter().copied().filter(|(_, version)| stays(*version)));
        rows.extend(self.rows.iter().filter(|row| stays(row.version)));
        // A stable sort merges the old entries, which are in order, in linear time.
        by_id.sort_by_key(|(id, _)| *id);
        rows.sort_by_key(|row| row.stub.sequence);
        let items = Items::of(rows.iter().map(EntryRow::pair));
        let items = items.map_err(|error| Fault::new(Kind::Internal, error.to_string()))?;
        Ok(Self { catalog, audience, items, rows, by_id, digest: OnceCell::new() })
    }

    /// Returns the catalog version. The entries are at least this recent.
    pub(super) const fn version(&self) -> CatalogVersion {
        version(&self.catalog)
    }

    /// Returns whether these are the entries of exactly that version. A later change would have added
    /// a higher sequence number, or left fewer entries.
    fn is_exact(&self) -> bool {
        self.rows.len() as u64 == self.catalog.entries
            && self.count_through(self.catalog.sequence) == self.rows.len()
    }

    fn known(&self, version: u64, sequence: u64) -> Option<EntryRow> {
        let at = self.rows.binary_search_by_key(&sequence, |row| row.stub.sequence).ok()?;
        self.rows.get(at).copied().filter(|row| row.version == version)
    }

    /// Returns which of the requester's entries, up to sequence number `after`, still exist.
    pub(super) fn left(&self, after: u64, has: Tally) -> RemainingEntries {
        let rows = self.rows.iter().take(self.count_through(after));
        RemainingEntries::of(has, &Vec::from_iter(rows.map(EntryRow::pair)))
    }

    /// Counts the entries up to and including `sequence`.
    fn count_through(&self, sequence: u64) -> usize {
        self.rows.partition_point(|row| row.stub.sequence <= sequence)
    }

    /// Returns what a reader lacks of a range of this list's digest, or `None` if one of those entries
    /// has since been withdrawn.
    pub(super) async fn changes<E: Env>(
        &self,
        context: &FederationContext<E>,
        wanted: &WantedRange,
        range: &Range,
    ) -> Result<Option<RangeChanges>, Fault> {
        let end = self.count_through(range.last);
        let rows = &self.rows[end - range.entries..end];
        let (kept, from) = wanted.compare(&Vec::from_iter(rows.iter().map(|row| row.stub)));
        let (rows, epoch) = (rows[from..].to_vec(), self.catalog.epoch);
        let read = move |state: &dyn Source| {
            let encode = |row: &EntryRow| {
                let entry = entry(state, epoch, row.version)?;
                Ok(entry.filter(|it| it.sequence == row.stub.sequence).map(|it| Blob(it.bytes())))
            };
            rows.iter().map(encode).collect::<Result<Option<Vec<Blob>>, SourceError>>()
        };
        let added = context.meta.read(Freshness::Local, read).await?;
        Ok(added.map(|added| RangeChanges { kept, added }))
    }

    fn version_of(&self, id: &EntryId) -> Option<u64> {
        let at = self.by_id.binary_search_by_key(id, |(id, _)| *id).ok()?;
        self.by_id.get(at).map(|(_, version)| *version)
    }
}

pub(super) const fn version(catalog: &Catalog) -> CatalogVersion {
    CatalogVersion { epoch: catalog.epoch, sequence: catalog.sequence }
}

pub(super) fn catalog_and_audience(state: &dyn Source) -> Result<(Catalog, Audience), SourceError> {
    Ok((query::catalog(state)?, friends::query::audience(state)?))
}

/// Signing time, catalog version and the signed head.
type CachedHead = (Instant, CatalogVersion, Bytes);

/// A shared handle to the local catalog.
#[derive(Clone, Debug, Default)]
pub(super) struct LocalCatalog {
    listed: Arc<Mutex<Option<Arc<EntryList>>>>,
    head: Arc<Mutex<Option<CachedHead>>>,
    /// Timestamp of the newest known head, by its signer's clock.
    issued: Arc<Mutex<WallTime>>,
    /// The rows that `listed` may lack. The lock serialises its updates.
    changed_rows: Arc<AsyncMutex<Option<ChangedRows>>>,
    pub(super) summary: LocalSummary,
}

impl LocalCatalog {
    /// Returns the current entry list.
    pub(super) async fn listed<E: Env>(
        &self,
        context: &FederationContext<E>,
    ) -> Result<Arc<EntryList>, Fault> {
        let lock = context.env.within(UPDATE_WAIT_MAX, self.changed_rows.lock()).await;
        let mut changed_rows =
            lock.ok_or_else(|| Fault::new(Kind::Busy, "the catalog is being read"))?;
        let current = context.meta.read(Freshness::Local, catalog_and_audience).await?;
        let known = self.listed.lock().clone();
        if let Some(known) = known.as_ref().filter(|it| (it.catalog, it.audience) == current) {
            return Ok(Arc::clone(known));
        }
        // An error drops the collection, because the changes that were taken from it are lost.
        let mut rows = changed_rows.take();
        let mut listed = None;
        if let Some((known, rows)) = known.clone().zip(rows.as_ref()) {
            listed = read_changes(context, known, rows).await?;
        }
        let listed = if let Some(listed) = listed {
            listed
        } else {
            let new_rows = context.meta.collect_some_rows(CHANGED_BYTES_MAX, query::is_catalog_row);
            let walked = read_all(context, known).await?;
            // Add what changed during the walk. If that fails, the next update walks again.
            let updated = read_changes(context, Arc::clone(&walked), &new_rows).await?;
            rows = updated.is_some().then_some(new_rows);
            updated.unwrap_or(walked)
        };
        *changed_rows = rows;
        *self.listed.lock() = Some(Arc::clone(&listed));
        Ok(listed)
    }

    /// Returns a recently signed head, or `None` if the cluster has no key or has never published.
    pub(super) async fn head<E: Env>(
        &self,
        context: &FederationContext<E>,
    ) -> Result<Option<Bytes>, Fault> {
        let catalog = context.meta.read(Freshness::Local, query::catalog).await?;
        let version = version(&catalog);
        let now = context.env.now();
        let is_fresh = |(at, of, _): &CachedHead| *of == version && now.since(*at) < HEAD_TTL;
        let cached = self.head.lock().clone();
        if let Some((.., head)) = cached.filter(is_fresh) {
            return Ok(Some(head));
        }
        let signed = sign(context, catalog, self.issue(context).await, contacts(context)).await?;
        if let Some(head) = &signed {
            let mut cached = self.head.lock();
            *cached = Some((now, version, head.clone()));
        }
        Ok(signed)
    }

    /// Signs the head that tells other clusters that the audience is no longer everyone.
    pub(super) async fn closing_head<E: Env>(
        &self,
        context: &FederationContext<E>,
        catalog: Catalog,
    ) -> Result<Option<Bytes>, Fault> {
        // A cached head is older, so it could not open the catalog again.
        *self.head.lock() = None;
        sign(context, catalog, self.issue(context).await, (0, Vec::new())).await
    }

    /// Signs a closing head again with the current time, because gossip drops bytes that it has seen.
    pub(super) async fn reissue<E: Env>(
        &self,
        context: &FederationContext<E>,
        closing: Head,
    ) -> Option<Bytes> {
        *self.head.lock() = None;
        let head = Head { issued: self.issue(context).await, ..closing };
        let key = key_of(context).await.ok()??;
        context.env.compute(move || head.sign(&key)).await.ok()
    }

    /// Returns the digest of `listed`, or `None` if the catalog cannot have one.
    ///
    /// # Errors
    /// [`Kind::Busy`] if the catalog changed while the list was read.
    pub(super) async fn digest<'a, E: Env>(
        &self,
        context: &FederationContext<E>,
        listed: &'a Arc<EntryList>,
    ) -> Result<Option<&'a Digest>, Fault> {
        if !listed.is_exact() {
            // The next list is read only after a change, so without one a reader would wait for ever.
            let current = context.meta.read(Freshness::Local, query::catalog).await?;
            let busy = Fault::new(Kind::Busy, "the catalog is changing");
            return if current == listed.catalog { Ok(None) } else { Err(busy) };
        }
        let sign_list = async || {
            let issued = self.issue(context).await;
            let head = sign(context, listed.catalog, issued, contacts(context)).await?;
            let Some((head, key)) = head.zip(key_of(context).await?) else { return Ok(None) };
            let listed = Arc::clone(listed);
            let digest = context.env.compute(move || {
                let stubs: Vec<EntryStub> = listed.rows.iter().map(|row| row.stub).collect();
                Digest::sign(&key, head, listed.audience, &stubs)
            });
            let digest = digest.await.inspect_err(|err| debug!(%err, "the catalog has no digest"));
            Ok::<_, Fault>(digest.ok())
        };
        Ok(listed.digest.get_or_try_init(sign_list).await?.as_ref())
    }

    /// Records the timestamp of a head signed by another member.
    pub(super) fn note_issued(&self, at: WallTime) {
        let mut issued = self.issued.lock();
        *issued = at.max(*issued);
    }

    /// Returns the timestamp for a new head.
    async fn issue<E: Env>(&self, context: &FederationContext<E>) -> WallTime {
        // Without gossip, the other members cannot follow the coordinator's clock.
        let uses_own_clock = context.is_coordinator() || !context.is_open().await;
        let mut issued = self.issued.lock();
        *issued = next_issued(*issued, context.env.wall(), uses_own_clock);
        *issued
    }

    /// Signs the requested entries that still exist: as many as fit in a response, and at least
    /// one.
    pub(super) async fn entries<E: Env>(
        &self,
        context: &FederationContext<E>,
        ids: Vec<EntryId>,
    ) -> Result<Vec<SignedEntry>, Fault> {
        let listed = self.listed(context).await?;
        let versions = ids.iter().filter_map(|id| listed.version_of(id)).collect();
        Ok(signed(context, listed.catalog.epoch, versions).await?.0)
    }

    /// Returns one page of signed entries following sequence number `after`, in order, and the
    /// cursor for the next page, if any.
    pub(super) async fn entries_after<E: Env>(
        context: &FederationContext<E>,
        listed: &EntryList,
        after: u64,
    ) -> Result<(Vec<SignedEntry>, Option<u64>), Fault> {
        let from = listed.count_through(after);
        let versions: Vec<u64> =
            listed.rows.iter().skip(from).take(OVERLAY_IDS_MAX).map(|row| row.version).collect();
        let (entries, consumed) = signed(context, listed.catalog.epoch, versions).await?;
        let end = from + consumed;
        let last = listed.rows.get(..end).and_then(<[_]>::last).map(|row| row.stub.sequence);
        Ok((entries, last.filter(|_| end < listed.rows.len())))
    }
}

/// Signs the entries of those `versions` that are still public: as many as fit in a response, and
/// at least one. Also returns how many versions were consumed.
pub(super) async fn signed<E: Env>(
    context: &FederationContext<E>,
    epoch: u64,
    versions: Vec<u64>,
) -> Result<(Vec<SignedEntry>, usize), Fault> {
    let Some(key) = key_of(context).await? else { return Ok((Vec::new(), versions.len())) };
    let read = context.meta.read(Freshness::Local, move |state| {
        let mut found = Vec::new();
        let mut bytes = 0;
        for (at, version) in versions.iter().enumerate() {
            let Some(entry) = entry(state, epoch, *version)? else { continue };
            bytes += entry.bytes().len() + SIGNATURE_BYTES;
            if bytes > OVERLAY_ENTRIES_BYTES_MAX && !found.is_empty() {
                return Ok((found, at));
            }
            found.push(entry);
        }
        Ok((found, versions.len()))
    });
    let (entries, consumed): (Vec<Entry>, usize) = read.await?;
    let sign = move || entries.into_iter().map(|entry| entry.signed(&key)).collect();
    Ok((context.env.compute(sign).await, consumed))
}

/// Returns the entry for an object version, or `None` if it is no longer public.
pub(super) fn entry(
    state: &dyn Source,
    epoch: u64,
    version: u64,
) -> Result<Option<Entry>, SourceError> {
    let found = query::published(state, version.checked_sub(1), 1)?.pop();
    let Some((_, published)) = found.filter(|(found, _)| *found == version) else {
        return Ok(None);
    };
    if !query::is_listed(state, &published)? {
        return Ok(None);
    }
    let object = query::object(state, &published.name.bucket, &published.name.key)?;
    let object = object.filter(|object| object.version == version);
    // An object that is listed through its bucket does not have the flag itself.
    let object = object.map(|object| ObjectVersion { public: true, ..object });
    Ok(object.and_then(|object| Entry::of(epoch, &published, &object)))
}

/// Applies the collected changes to `known`. Returns `None` if they do not tell all that has changed.
async fn read_changes<E: Env>(
    context: &FederationContext<E>,
    known: Arc<EntryList>,
    rows: &ChangedRows,
) -> Result<Option<Arc<EntryList>>, Fault> {
    let rows = rows.take().filter(|(_, rows)| !query::changes_audience(rows));
    let Some(Ok((catalog, changed))) = rows.map(|(_, rows)| query::catalog_changes(&rows)) else {
        return Ok(None);
    };
    // This is the catalog of exactly these changes. A read could already see a later one.
    let catalog = catalog.unwrap_or(known.catalog);
    if catalog == known.catalog && changed.is_empty() {
        return Ok(Some(known));
    }
    if catalog.epoch != known.catalog.epoch {
        return Ok(None);
    }
    let added: Vec<u64> =
        changed.iter().filter(|(_, is)| **is).map(|(version, _)| *version).collect();
    let mut rows = Vec::new();
    for page in added.chunks(LIST_ROWS_MAX) {
        let page = page.to_vec();
        let read = context.meta.read(Freshness::Local, move |state| {
            let mut rows = Vec::new();
            for &version in &page {
                rows.extend(EntryRow::read(state, catalog.epoch, version)?);
            }
            Ok(rows)
        });
        rows.extend(read.await?);
    }
    let update = move || {
        // Withdrawing a folder or bucket lowers the count at once, but removes its rows only later.
        let kept = known.rows.iter().filter(|row| !changed.contains_key(&row.version)).count();
        let is_complete = (kept + added.len()) as u64 == catalog.entries;
        let state = (catalog, known.audience);
        is_complete.then(|| known.updated(state, &changed, rows).map(Arc::new)).transpose()
    };
    context.env.compute(update).await
}

/// Reads all entries in a paced walk. IDs in `known` are reused, because a version and a sequence
/// number identify an entry.
async fn read_all<E: Env>(
    context: &FederationContext<E>,
    known: Option<Arc<EntryList>>,
) -> Result<Arc<EntryList>, Fault> {
    let start = context.meta.read(Freshness::Local, catalog_and_audience).await?;
    let epoch = start.0.epoch;
    let known = known.filter(|known| known.catalog.epoch == epoch);
    let mut pacer = context.meta.walk_pacer().urgent();
    let mut after = None;
    let mut all = Vec::new();
    loop {
        let known = known.clone();
        let page = context.meta.read(Freshness::Local, move |state| {
            let page = query::published(state, after, LIST_ROWS_MAX)?;
            let last = page.last().map(|(version, _)| *version);
            let mut entries = Vec::with_capacity(page.len());
            for (version, published) in &page {
                let row = known.as_ref().and_then(|it| it.known(*version, published.sequence));
                entries.extend(match row {
                    Some(row) => query::is_listed(state, published)?.then_some(row),
                    None => EntryRow::read(state, epoch, *version)?,
                });
            }
            Ok((entries, last, page.len() == LIST_ROWS_MAX))
        });
        let (page, last, is_more) = page.await?;
        all.extend(page);
        if !is_more {
            let build = move || EntryList::default().updated(start, &BTreeMap::new(), all);
            return context.env.compute(build).await.map(Arc::new);
        }
        after = last;
        pacer.rest().await;
    }
}

pub(super) async fn key_of<E: Env>(
    context: &FederationContext<E>,
) -> Result<Option<ClusterKey>, Fault> {
    let seed = context.meta.read(Freshness::Local, query::catalog_key).await?;
    let settings = context.meta.read(Freshness::Local, query::settings).await?;
    // A recovery from an unencrypted blocks disk issues a key that does not match the cluster's id.
    let is_own = |key: &ClusterKey| settings.is_some_and(|it| it.cluster == key.public().cluster());
    Ok(seed.map(ClusterKey::from_seed).filter(is_own))
}

/// Returns the number of peers and the contacts for a head.
fn contacts<E: Env>(context: &FederationContext<E>) -> (u32, Vec<String>) {
    let view = context.peers.view();
    let mut infos: Vec<_> = view.peers().values().collect();
    // List this peer first, then the other online peers in random order to spread the load.
    context.env.prng().shuffle(&mut infos);
    infos.sort_by_key(|info| (info.id != view.own(), !view.is_online(info.id)));
    let peers = u32::try_from(infos.len().clamp(1, CLUSTER_PEERS_MAX)).unwrap_or(u32::MAX);
    let infos: Vec<_> = infos.iter().map(|info| (info.id, info.addresses.as_slice())).collect();
    (peers, Head::contacts_of(&infos))
}

async fn sign<E: Env>(
    context: &FederationContext<E>,
    catalog: Catalog,
    issued: WallTime,
    (peers, contacts): (u32, Vec<String>),
) -> Result<Option<Bytes>, Fault> {
    let Some(key) = key_of(context).await?.filter(|_| catalog.sequence > 0) else {
        return Ok(None);
    };
    let settings = context.meta.read(Freshness::Local, query::settings).await?;
    let Some(settings) = settings else { return Ok(None) };
    let head = Head {
        key: key.public(),
        name: settings.name,
        version: version(&catalog),
        entries: catalog.entries,
        peers,
        contacts,
        issued,
    };
    let signed = context.env.compute(move || head.sign(&key)).await;
    signed.map(Some).map_err(|error| Fault::new(Kind::Internal, error.to_string()))
}

//! The local catalog: its entries, its signed head, and announcing the head by gossip.
//!
//! Every member derives the same catalog from the public objects in the replicated metadata, but
//! only the coordinator gossips it, and only if the audience is everyone.
//! A cluster that has never published stays silent. The entry list is cached, and follows the rows that
//! change.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use node_runtime::env::{Env, Net};
use node_services::meta::{ChangedRows, EffectEvent, Freshness};
use protocol_base::limits::{
    CLUSTER_PEERS_MAX, LIST_ROWS_MAX, OVERLAY_ENTRIES_BYTES_MAX, OVERLAY_IDS_MAX,
};
use protocol_base::{Fault, Instant, Kind, WallTime};
use protocol_federation::catalog::{
    CatalogVersion, ClusterKey, Entry, EntryId, Head, Items, RemainingEntries, SIGNATURE_BYTES,
    SignedEntry, Tally, next_issued, refresh_period,
};
use protocol_metadata::metadata::{Catalog, Effect, ObjectVersion, Source, SourceError, query};
use tokio::sync::Mutex as AsyncMutex;
use tracing::debug;

use super::local_summary::LocalSummary;
use super::{Catalogs, FederationContext};

/// How long changes are batched into one announcement.
const BATCH_DELAY: Duration = Duration::from_secs(1);

/// How often a peer checks whether it has become the coordinator.
const COORDINATOR_POLL_INTERVAL: Duration = Duration::from_secs(1);

/// How long a signed head is reused in responses.
const HEAD_TTL: Duration = Duration::from_secs(5);

/// How long a request waits for another's update. During a long walk, it must not keep its slot.
const UPDATE_WAIT_MAX: Duration = Duration::from_secs(1);

/// The memory for changed rows between two requests. After more changes, all entries are read again.
const CHANGED_BYTES_MAX: usize = 4 << 20;

/// The entries of the local catalog, at 120 bytes of memory each.
#[derive(Debug, Default)]
pub(super) struct EntryList {
    catalog: Catalog,
    pub(super) items: Items,
    /// Sorted by sequence number.
    entries: Vec<(u64, EntryId)>,
    /// The object version of each entry, in the same order.
    versions: Vec<u64>,
    /// Entry IDs and object versions, sorted by ID.
    by_id: Vec<(EntryId, u64)>,
}

/// An entry and the version of its object.
#[derive(Clone, Copy, Debug)]
struct EntryRow {
    version: u64,
    sequence: u64,
    id: EntryId,
}

impl EntryList {
    /// Returns this list with `rows` in place of the entries of the `changed` versions.
    fn updated(
        &self,
        catalog: Catalog,
        changed: &BTreeMap<u64, bool>,
        mut rows: Vec<EntryRow>,
    ) -> Result<Self, Fault> {
        let stays = |version: u64| !changed.contains_key(&version);
        let mut by_id: Vec<_> = rows.iter().map(|row| (row.id, row.version)).collect();
        by_id.extend(self.by_id.iter().copied().filter(|(_, version)| stays(*version)));
        let old = self.entries.iter().zip(&self.versions).filter(|(_, version)| stays(**version));
        rows.extend(old.map(|(&(sequence, id), &version)| EntryRow { version, sequence, id }));
        // A stable sort merges the old entries, which are in order, in linear time.
        by_id.sort_by_key(|(id, _)| *id);
        rows.sort_by_key(|row| row.sequence);
        let entries: Vec<_> = rows.iter().map(|row| (row.sequence, row.id)).collect();
        let items = Items::of(entries.iter().copied());
        let items = items.map_err(|error| Fault::new(Kind::Internal, error.to_string()))?;
        let versions = rows.iter().map(|row| row.version).collect();
        Ok(Self { catalog, items, entries, versions, by_id })
    }

    /// Returns the catalog version. The entries are at least this recent.
    pub(super) const fn standing(&self) -> CatalogVersion {
        standing(&self.catalog)
    }

    fn known(&self, version: u64, sequence: u64) -> Option<EntryId> {
        let at = self.entries.binary_search_by_key(&sequence, |(sequence, _)| *sequence).ok()?;
        let (_, id) = self.entries.get(at)?;
        (self.versions.get(at) == Some(&version)).then_some(*id)
    }

    /// Returns which of the requester's entries, up to sequence number `after`, still exist.
    pub(super) fn left(&self, after: u64, has: Tally) -> RemainingEntries {
        RemainingEntries::of(has, self.entries.get(..self.count_through(after)).unwrap_or_default())
    }

    /// Counts the entries up to and including `sequence`.
    fn count_through(&self, sequence: u64) -> usize {
        self.entries.partition_point(|(other, _)| *other <= sequence)
    }

    fn version_of(&self, id: &EntryId) -> Option<u64> {
        let at = self.by_id.binary_search_by_key(id, |(id, _)| *id).ok()?;
        self.by_id.get(at).map(|(_, version)| *version)
    }
}

pub(super) const fn standing(catalog: &Catalog) -> CatalogVersion {
    CatalogVersion { epoch: catalog.epoch, sequence: catalog.sequence }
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
        let catalog = context.meta.read(Freshness::Local, query::catalog).await?;
        let known = self.listed.lock().unwrap_or_else(PoisonError::into_inner).clone();
        if let Some(known) = known.as_ref().filter(|known| known.catalog == catalog) {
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
        *self.listed.lock().unwrap_or_else(PoisonError::into_inner) = Some(Arc::clone(&listed));
        Ok(listed)
    }

    /// Returns a recently signed head, or `None` if the cluster has no key or has never published.
    pub(super) async fn head<E: Env>(
        &self,
        context: &FederationContext<E>,
    ) -> Result<Option<Bytes>, Fault> {
        let catalog = context.meta.read(Freshness::Local, query::catalog).await?;
        let standing = standing(&catalog);
        let now = context.env.now();
        let is_fresh = |(at, of, _): &CachedHead| *of == standing && now.since(*at) < HEAD_TTL;
        let cached = self.head.lock().unwrap_or_else(PoisonError::into_inner).clone();
        if let Some((.., head)) = cached.filter(is_fresh) {
            return Ok(Some(head));
        }
        // Without gossip, the other members cannot follow the coordinator's clock.
        let uses_own_clock = context.is_coordinator() || !context.is_open().await;
        let issued = self.issue(context.env.wall(), uses_own_clock);
        let signed = sign(context, catalog, standing, issued).await?;
        if let Some(head) = &signed {
            let mut cached = self.head.lock().unwrap_or_else(PoisonError::into_inner);
            *cached = Some((now, standing, head.clone()));
        }
        Ok(signed)
    }

    /// Records the timestamp of a head signed by another member.
    pub(super) fn note_issued(&self, at: WallTime) {
        let mut issued = self.issued.lock().unwrap_or_else(PoisonError::into_inner);
        *issued = at.max(*issued);
    }

    /// Returns the timestamp for a new head.
    fn issue(&self, wall: WallTime, uses_own_clock: bool) -> WallTime {
        let mut issued = self.issued.lock().unwrap_or_else(PoisonError::into_inner);
        *issued = next_issued(*issued, wall, uses_own_clock);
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
            listed.versions.iter().skip(from).take(OVERLAY_IDS_MAX).copied().collect();
        let (entries, consumed) = signed(context, listed.catalog.epoch, versions).await?;
        let end = from + consumed;
        let last = listed.entries.get(..end).and_then(<[_]>::last).map(|(sequence, _)| *sequence);
        Ok((entries, last.filter(|_| end < listed.entries.len())))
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
    let Some(Ok((catalog, changed))) = rows.take().map(|(_, rows)| query::catalog_changes(&rows))
    else {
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
                let entry = entry(state, catalog.epoch, version)?;
                rows.extend(entry.map(|it| EntryRow {
                    version,
                    sequence: it.sequence,
                    id: it.id(),
                }));
            }
            Ok(rows)
        });
        rows.extend(read.await?);
    }
    let update = move || {
        // Withdrawing a folder or bucket lowers the count at once, but removes its rows only later.
        let kept = known.versions.iter().filter(|version| !changed.contains_key(version)).count();
        let is_complete = (kept + added.len()) as u64 == catalog.entries;
        is_complete.then(|| known.updated(catalog, &changed, rows).map(Arc::new)).transpose()
    };
    context.env.compute(update).await
}

/// Reads all entries in a paced walk. IDs in `known` are reused, because a version and a sequence
/// number identify an entry.
async fn read_all<E: Env>(
    context: &FederationContext<E>,
    known: Option<Arc<EntryList>>,
) -> Result<Arc<EntryList>, Fault> {
    let catalog = context.meta.read(Freshness::Local, query::catalog).await?;
    let epoch = catalog.epoch;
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
                let version = *version;
                let sequence = published.sequence;
                let id = match known.as_ref().and_then(|known| known.known(version, sequence)) {
                    Some(id) => query::is_listed(state, published)?.then_some(id),
                    None => entry(state, epoch, version)?.map(|entry| entry.id()),
                };
                entries.extend(id.map(|id| EntryRow { version, sequence, id }));
            }
            Ok((entries, last, page.len() == LIST_ROWS_MAX))
        });
        let (page, last, is_more) = page.await?;
        all.extend(page);
        if !is_more {
            let build = move || EntryList::default().updated(catalog, &BTreeMap::new(), all);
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

async fn sign<E: Env>(
    context: &FederationContext<E>,
    catalog: Catalog,
    standing: CatalogVersion,
    issued: WallTime,
) -> Result<Option<Bytes>, Fault> {
    let Some(key) = key_of(context).await?.filter(|_| catalog.sequence > 0) else {
        return Ok(None);
    };
    let settings = context.meta.read(Freshness::Local, query::settings).await?;
    let Some(settings) = settings else { return Ok(None) };
    let own = context.peers.view().own();
    let view = context.peers.view();
    let mut infos: Vec<_> = view.peers().values().collect();
    // List this peer first, then the other online peers in random order to spread the load.
    let mut prng = context.env.prng();
    prng.shuffle(&mut infos);
    infos.sort_by_key(|info| (info.id != own, !view.is_online(info.id)));
    let peers = u32::try_from(infos.len().min(CLUSTER_PEERS_MAX)).unwrap_or(u32::MAX);
    let infos: Vec<_> = infos.iter().map(|info| (info.id, info.addresses.as_slice())).collect();
    let head = Head {
        key: key.public(),
        name: settings.name,
        standing,
        entries: catalog.entries,
        peers,
        contacts: Head::contacts_of(&infos),
        issued,
    };
    let signed = context.env.compute(move || head.sign(&key)).await;
    signed.map(Some).map_err(|error| Fault::new(Kind::Internal, error.to_string()))
}

/// Returns whether every peer that this one has met belongs to a friend. Greetings keep friends
/// informed, so they need no repeated heads. Any other reader has connected to pull the catalog.
fn has_only_friends<E: Env>(context: &FederationContext<E>, catalogs: &Catalogs) -> bool {
    let links = &catalogs.links;
    let contacts = context.env.net().strangers();
    let is_friend =
        |at: &String| super::friends::peer_of(at).is_some_and(|it| links.is_friend_peer(it));
    !contacts.is_empty()
        && contacts.iter().all(is_friend)
        && catalogs.known().iter().all(|known| links.is_friend(known.cluster))
}

/// Gossips the catalog head shortly after each change and periodically, until the peer stops.
pub(crate) async fn announce_catalog<E: Env>(context: FederationContext<E>, catalogs: Catalogs) {
    let own = catalogs.own();
    let is_relevant = |effect: &Effect| matches!(effect, Effect::ObjectChanged { .. });
    let mut effects = context.meta.effects(is_relevant);
    let mut gossiped = None;
    loop {
        // Read before announcing, so that any later change triggers another announcement.
        let standing = context.meta.read(Freshness::Local, query::catalog).await.ok();
        let is_coordinator = context.is_coordinator();
        if is_coordinator {
            match own.head(&context).await {
                Ok(Some(head)) => {
                    let is_needed = gossiped != standing || !has_only_friends(&context, &catalogs);
                    if is_needed && context.is_open().await {
                        context.env.net().gossip(head);
                        gossiped = standing;
                    }
                }
                Ok(None) => {}
                Err(err) => debug!(%err, "cannot announce the catalog"),
            }
        }
        let refresh = context.env.now().after(refresh_period(catalogs.clusters()));
        // Changes to private objects must not cause an announcement.
        loop {
            tokio::select! {
                biased; // prefer events to the timer
                change = effects.next() => match change {
                    Some(EffectEvent::Effect(_) | EffectEvent::Missed) => {
                        debounce(&context, &mut effects).await;
                        let now = context.meta.read(Freshness::Local, query::catalog).await.ok();
                        if now != standing || context.env.now() >= refresh {
                            break;
                        }
                    }
                    None => return,
                },
                () = context.env.sleep_until(refresh.min(context.env.now().after(COORDINATOR_POLL_INTERVAL))) => {
                    // The previous coordinator may have stopped before announcing a change.
                    let has_changed = context.is_coordinator() != is_coordinator;
                    if has_changed || context.env.now() >= refresh {
                        break;
                    }
                }
            }
        }
    }
}

/// Sleeps for the batching delay and discards the events that arrived meanwhile. Receiving them one
/// by one would wake this task on every write.
async fn debounce<E: Env>(
    context: &FederationContext<E>,
    effects: &mut node_services::meta::Effects,
) {
    context.env.sleep_until(context.env.now().after(BATCH_DELAY)).await;
    while effects.try_next().is_some() {}
}

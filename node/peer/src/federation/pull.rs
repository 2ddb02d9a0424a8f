//! Pulls a remote catalog into the index.
//!
//! A catalog with a digest is copied by `ranges`, from any of its `sources`. A catalog with large
//! entries has none, so its origin must be asked itself: for the changes (`incremental`) if possible, and
//! otherwise by set reconciliation (`reconcile`).
//!
//! Every entry is verified before it is indexed. Progress survives a failure, so the next pull has less
//! to do. A pull stays within its quota and holds one batch of entries in memory.

mod incremental;
mod ranges;
mod reconcile;
mod sources;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use node_runtime::env::Env;
use node_services::index::{Document, Id, Index, IndexChange, guarded};
use protocol_base::fault_injection::Bug;
use protocol_base::format::FormatError;
use protocol_base::limits::LIST_ROWS_MAX;
use protocol_base::{ClusterId, Fault, PeerId, WallTime};
use protocol_federation::catalog::{
    CatalogError, CatalogVersion, Entry, EntryId, Head, Holding, OverlayRequest, OverlayResponse,
    Pull, PullOutcome, Tally,
};
use tokio::sync::Mutex;
use tracing::{debug, warn};

use self::ranges::Progress;
use super::client::{PullMeter, RequestError, send_pull_request};
use super::registry::record_head;
use super::{Catalogs, FederationContext};

/// Attempts per request, rotating through the contacts.
const ATTEMPTS_MAX: u32 = 4;
/// The delay between attempts of one request in a pull.
const RETRY_DELAY: Duration = Duration::from_millis(400);

/// What an index commit costs, in the bytes of entries that take as long to store.
const COMMIT_COST_BYTES: u64 = 16 << 10;
/// What reading the id of a stored entry costs, in the same unit.
const SCAN_COST_BYTES: u64 = 4;

/// Entries per index commit. A commit takes about 15 ms, and an entry up to 16 KiB of memory.
const BATCH_MAX: usize = 512;

/// The end of a catalog's indexed entries, and their tally.
#[derive(Clone, Copy, Debug)]
pub(super) struct PullCursor {
    /// Sequence number of the last entry, or 0 if there is none.
    last: u64,
    tally: Tally,
}

/// What a complete pull left in the index. It makes the next one's cost proportional to the changes.
#[derive(Clone, Copy, Debug)]
pub(super) enum IndexState {
    /// The entries of the complete signed copy.
    Copy,
    Entries(PullCursor),
}

/// What a pull needs from the registry.
pub(super) struct PullPlan {
    pub(super) pull: Pull,
    pub(super) holding: Holding,
    /// The peers that passed on the catalog's head.
    pub(super) neighbours: Vec<PeerId>,
    /// `None` if the index must be read.
    pub(super) state: Option<IndexState>,
}

/// The result of a pull and the last head that it saw.
pub(super) struct PullResult {
    pub(super) cluster: ClusterId,
    /// `None` if another member is still fetching the catalog.
    pub(super) pulled: Option<PullOutcome>,
    /// The time of the version's head, if the pull completed without a response from the origin.
    pub(super) relayed: Option<WallTime>,
    /// The new index state, if known.
    pub(super) state: Option<IndexState>,
    /// Entries now stored, if known.
    pub(super) held: Option<u64>,
    /// Entries received.
    pub(super) taken: u64,
    /// Bytes received, plus the equivalent of other work.
    pub(super) bytes: u64,
    pub(super) head: Option<Bytes>,
}

impl PullResult {
    /// Returns the result of a pull that stored no entries.
    pub(super) const fn new(cluster: ClusterId, pulled: PullOutcome, bytes: u64) -> Self {
        let pulled = Some(pulled);
        Self {
            cluster,
            pulled,
            relayed: None,
            state: None,
            held: None,
            taken: 0,
            bytes,
            head: None,
        }
    }
}

/// Why a pull stopped.
enum PullError {
    Unreached,
    /// Another member is still fetching the catalog.
    Deferred,
    /// The catalog exceeds its reserved quota. The next pull reserves the size in the new head.
    OverQuota,
    Invalid(String),
    Failed(Fault),
}

impl From<CatalogError> for PullError {
    fn from(error: CatalogError) -> Self {
        Self::Invalid(error.to_string())
    }
}

impl From<Fault> for PullError {
    fn from(fault: Fault) -> Self {
        Self::Failed(fault)
    }
}

/// Pulls a catalog into the index. `write_lock` serialises index writes across pulls.
pub(super) async fn pull<E: Env>(
    context: FederationContext<E>,
    catalogs: Catalogs,
    index: Index,
    write_lock: Arc<Mutex<()>>,
    PullPlan { pull, holding, neighbours, state }: PullPlan,
) -> PullResult {
    let cluster = pull.cluster;
    let held = state.and_then(|state| match state {
        IndexState::Copy => Some(catalogs.copies.digests(cluster).complete?.head.entries),
        IndexState::Entries(cursor) => Some(cursor.tally.count),
    });
    let mut puller = CatalogPull {
        meter: PullMeter::new(context.env.now()),
        context,
        catalogs,
        index,
        write_lock,
        pull,
        holding,
        neighbours,
        state,
        held,
        taken: 0,
        pending: Vec::new(),
        progress: Progress::default(),
        has_reached_origin: false,
        last_head: None,
    };
    let ended = Box::pin(puller.run()).await;
    let pulled = match ended {
        Ok(version) => Some(PullOutcome::Complete { version, entries: puller.held.unwrap_or(0) }),
        Err(PullError::Deferred) => None,
        Err(PullError::Unreached) => Some(PullOutcome::Unreached),
        Err(PullError::OverQuota) => {
            debug!(%cluster, "remote catalog is larger than announced");
            Some(PullOutcome::Unreached)
        }
        Err(PullError::Invalid(why)) => {
            warn!(%cluster, why, "remote cluster sent an invalid catalog");
            Some(PullOutcome::Invalid)
        }
        Err(PullError::Failed(err)) => {
            warn!(%cluster, %err, "cannot store remote catalog");
            Some(PullOutcome::Unreached)
        }
    };
    let is_relayed =
        !puller.has_reached_origin && matches!(pulled, Some(PullOutcome::Complete { .. }));
    PullResult {
        cluster,
        pulled,
        relayed: puller.progress.digest.filter(|_| is_relayed).map(|digest| digest.head.issued),
        state: puller.state,
        held: puller.held,
        taken: puller.taken,
        bytes: puller.meter.bytes,
        head: puller.last_head,
    }
}

struct CatalogPull<E: Env> {
    context: FederationContext<E>,
    catalogs: Catalogs,
    index: Index,
    write_lock: Arc<Mutex<()>>,
    pull: Pull,
    holding: Holding,
    neighbours: Vec<PeerId>,
    /// `None` from before the first change of the index until the pull completes.
    state: Option<IndexState>,
    /// Entries in the index, once counted.
    held: Option<u64>,
    /// Entries received.
    taken: u64,
    /// Changes for the next index commit.
    pending: Vec<IndexChange>,
    progress: Progress,
    meter: PullMeter,
    has_reached_origin: bool,
    /// The last head seen.
    last_head: Option<Bytes>,
}

impl<E: Env> CatalogPull<E> {
    async fn run(&mut self) -> Result<CatalogVersion, PullError> {
        let copied = self.pull_ranges().await;
        // The ranges that were verified stay, even if the pull failed.
        let flushed = self.flush().await;
        self.catalogs.copies.abandon(self.pull.cluster);
        if let Some(version) = copied? {
            return Ok(version);
        }
        flushed?;
        self.progress = Progress::default();
        // A copy that no pull updates would keep withdrawn names.
        self.catalogs.copies.remove(&self.context.env, self.pull.cluster).await?;
        if let Some(version) = self.pull_changes().await? {
            return Ok(version);
        }
        for _ in 0..ATTEMPTS_MAX {
            if let Some(version) = self.reconcile().await? {
                return Ok(version);
            }
        }
        Err(PullError::Unreached)
    }

    /// Makes the catalog version durable in the registry. Otherwise, after a power cut, a lagging
    /// contact could resurrect the entries that this pull removes.
    async fn persist_head(&self) -> Result<(), PullError> {
        let Some(head) = self.last_head.clone() else { return Ok(()) };
        if record_head(&self.catalogs, head).await { Ok(()) } else { Err(PullError::Unreached) }
    }

    /// Returns the cluster's indexed entries in sequence order.
    async fn held(&mut self) -> Result<Vec<(u64, EntryId)>, PullError> {
        let (after, last) = Id::range_of(self.pull.cluster);
        let all = self.indexed(after, last).await?;
        self.held = Some(all.len() as u64);
        Ok(all)
    }

    /// Returns the indexed entries with `after < id <= last`, in sequence order.
    async fn indexed(&mut self, mut after: Id, last: Id) -> Result<Vec<(u64, EntryId)>, PullError> {
        let mut all = Vec::new();
        let mut pacer = self.context.meta.walk_pacer().urgent();
        loop {
            let index = self.index.clone();
            let from = after.clone();
            let until = last.clone();
            let page = move || guarded(|| index.ids(Some(&from), Some(&until), LIST_ROWS_MAX));
            let page = self.context.env.compute(page).await?;
            let is_last = page.len() < LIST_ROWS_MAX;
            all.extend(page.iter().filter_map(|(id, _)| id.entry()));
            match page.into_iter().next_back() {
                Some((id, _)) if !is_last => after = id,
                Some(_) | None => break,
            }
            pacer.rest().await;
        }
        self.meter.bytes += all.len() as u64 * SCAN_COST_BYTES;
        Ok(all)
    }

    /// Returns a response and its catalog version from a contact that is not behind the known head.
    async fn request_current(
        &mut self,
        request: &OverlayRequest,
    ) -> Result<(CatalogVersion, OverlayResponse), PullError> {
        for _ in 0..=self.pull.contacts.len() {
            let response = self.request(request).await?;
            let (OverlayResponse::Reconcile { head, .. } | OverlayResponse::Changes { head, .. }) =
                &response
            else {
                return Err(PullError::Unreached);
            };
            let received = Head::checked(head)?;
            if received.cluster() != self.pull.cluster {
                return Err(PullError::Invalid(
                    "response contains another cluster's head".to_owned(),
                ));
            }
            if received.version >= self.pull.version || self.context.bugs.has(Bug::BelieveLagging) {
                // Later responses must be at least this recent.
                self.pull.version = self.pull.version.max(received.version);
                self.last_head = Some(head.clone());
                if received.entries > self.pull.entries_max {
                    return Err(PullError::OverQuota);
                }
                return Ok((received.version, response));
            }
            // This contact is lagging and could resurrect withdrawn entries.
            self.pull.contacts.rotate_left(1);
            self.context.env.sleep_until(self.context.env.now().after(RETRY_DELAY)).await;
        }
        Err(PullError::Unreached)
    }

    /// Tries the contacts until one responds.
    async fn request(&mut self, request: &OverlayRequest) -> Result<OverlayResponse, PullError> {
        for attempt in 0..ATTEMPTS_MAX {
            if !self.meter.may_continue(self.context.env.now()) {
                break;
            }
            if attempt > 0 {
                self.context.env.sleep_until(self.context.env.now().after(RETRY_DELAY)).await;
            }
            let Some(contact) = self.pull.contacts.first().cloned() else { break };
            let was_last = attempt as usize + 1 >= self.pull.contacts.len();
            match send_pull_request(&self.context, &mut self.meter, contact, request).await {
                Ok(OverlayResponse::Busy { retry_after_ms }) => {
                    let pause = Duration::from_millis(u64::from(retry_after_ms.min(5_000)));
                    self.context.env.sleep_until(self.context.env.now().after(pause)).await;
                    self.pull.contacts.rotate_left(1);
                }
                Ok(response) => return Ok(response),
                // Undecodable data is misbehaviour, unless it uses a newer format version.
                Err(RequestError::Malformed(err))
                    if !matches!(err, CatalogError::Format(FormatError::Version { .. })) =>
                {
                    return Err(err.into());
                }
                // Cluster identities are free to create, so give up early on one that passes the
                // probe and then stalls.
                Err(_) if self.pull.is_unproven && self.last_head.is_none() && was_last => break,
                Err(RequestError::NoResponse | RequestError::Malformed(_)) => {
                    self.pull.contacts.rotate_left(1);
                }
            }
        }
        Err(PullError::Unreached)
    }

    /// Queues removals in the same commit as the next additions, so that an updated entry never
    /// disappears in between.
    fn queue_removals<'a>(&mut self, gone: impl Iterator<Item = &'a (u64, EntryId)>) {
        let cluster = self.pull.cluster;
        let id = |(sequence, id): &(u64, EntryId)| Id::listed(cluster, *sequence, id);
        self.pending.extend(gone.map(|entry| IndexChange::Remove(id(entry))));
    }

    async fn flush_if_full(&mut self) -> Result<(), PullError> {
        if self.pending.len() >= BATCH_MAX { self.flush().await } else { Ok(()) }
    }

    /// Commits the pending changes.
    async fn flush(&mut self) -> Result<(), PullError> {
        if self.pending.is_empty() {
            return Ok(());
        }
        let pending = std::mem::take(&mut self.pending);
        let less = pending.iter().filter(|change| matches!(change, IndexChange::Remove(_)));
        let less = less.count() as u64;
        let more = pending.len() as u64 - less;
        self.taken += more;
        self.meter.bytes += COMMIT_COST_BYTES;
        self.write(pending).await?;
        self.held = self.held.map(|held| (held + more).saturating_sub(less));
        self.enforce_quota().await
    }

    /// Durably commits a batch of changes.
    async fn write(&self, changes: Vec<IndexChange>) -> Result<(), PullError> {
        self.context.metrics.indexed_entries.inc_by(changes.len() as u64);
        write(&self.context, &self.index, &self.write_lock, changes)
            .await
            .map_err(PullError::Failed)
    }
}

/// Durably commits changes to the catalog index under the write lock. No added entry may be in it.
pub(super) async fn write<E: Env>(
    context: &FederationContext<E>,
    index: &Index,
    write_lock: &Mutex<()>,
    changes: Vec<IndexChange>,
) -> Result<(), Fault> {
    let _permit = write_lock.lock().await;
    let index = index.clone();
    let commit =
        move || guarded(|| index.change_without_replacing(changes).and_then(|()| index.commit(0)));
    context.env.compute(commit).await
}

fn put(cluster: ClusterId, id: EntryId, entry: Entry, wall: WallTime) -> IndexChange {
    IndexChange::Put(Box::new(Document::listed(cluster, id, entry.clipped(wall))))
}

/// Returns the clusters that have indexed entries, so that orphaned entries can be removed.
pub(super) async fn clusters_of<E: Env>(
    context: &FederationContext<E>,
    index: &Index,
) -> Result<BTreeSet<ClusterId>, Fault> {
    let mut found = BTreeSet::new();
    let mut after = None;
    loop {
        let index = index.clone();
        let from = after.clone();
        let page = move || guarded(|| index.ids(from.as_ref(), None, 1));
        let Some((id, _)) = context.env.compute(page).await?.pop() else { return Ok(found) };
        let Ok(cluster) = id.parts().0.parse::<ClusterId>() else { return Ok(found) };
        found.insert(cluster);
        after = Some(Id::range_of(cluster).1);
    }
}

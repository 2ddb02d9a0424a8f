//! Pulls a remote catalog into the index, incrementally if possible and otherwise by set
//! reconciliation.
//!
//! Every entry is verified against its cluster's key before it is indexed. Progress survives a
//! failure, so the next pull has less to do. A pull stays within its quota and holds one page of
//! entries in memory.

mod incremental;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use protocol::catalog::{
    Answer, CatalogError, Differs, Entry, EntryId, Head, Items, Pull, Pulled, Pulling, Question,
    SignedEntry, Standing, Tally,
};
use protocol::fault_injection::Bug;
use protocol::format::FormatError;
use protocol::limits::{LIST_ROWS_MAX, OVERLAY_IDS_MAX};
use protocol::{ClusterId, Fault, Instant, WallTime};
use tokio::sync::{Mutex, mpsc, oneshot};
use tracing::{debug, warn};

use super::FederationContext;
use super::client::{Unanswered, ask_to_pull};
use super::registry::Brought;
use crate::env::Env;
use crate::index::{Document, Id, Index, IndexChange, guarded};

/// Attempts per request, rotating through the contacts.
const TRIES: u32 = 4;
/// Delay between attempts.
const PAUSE: Duration = Duration::from_millis(400);

/// Base timeout of a pull, and the extension per received entry in microseconds. A slow cluster
/// would otherwise hold a pull slot indefinitely.
const TIME_MIN: Duration = Duration::from_secs(60);
/// See [`TIME_MIN`].
const TIME_OF_ENTRY: u32 = 2_000;

/// Entries per index commit. A commit takes about 15 ms, and an entry up to 16 KiB of memory.
const GATHERED_MAX: usize = 512;

/// A digest of a catalog's indexed entries. It makes a pull's cost proportional to the changes.
#[derive(Clone, Copy, Debug)]
pub(super) struct Followed {
    /// Sequence number of the last entry, or 0 if there is none.
    last: u64,
    tally: Tally,
}

/// The result of a pull and the last head that it saw.
pub(super) struct End {
    pub(super) cluster: ClusterId,
    pub(super) pulled: Pulled,
    /// The new index state, if known.
    pub(super) followed: Option<Followed>,
    /// Entries now stored, if known.
    pub(super) held: Option<u64>,
    /// Entries received.
    pub(super) taken: u64,
    pub(super) head: Option<Bytes>,
}

impl End {
    /// Returns the result for a cluster that did not respond.
    pub(super) const fn silent(cluster: ClusterId) -> Self {
        let pulled = Pulled::Unreached;
        Self { cluster, pulled, followed: None, held: None, taken: 0, head: None }
    }
}

/// Why a pull stopped.
enum Stop {
    Unreached,
    /// The catalog exceeds its reserved quota. The next pull reserves the size in the new head.
    Outgrown,
    Lied(String),
    Failed(Fault),
}

impl From<CatalogError> for Stop {
    fn from(error: CatalogError) -> Self {
        Self::Lied(error.to_string())
    }
}

impl From<Fault> for Stop {
    fn from(fault: Fault) -> Self {
        Self::Failed(fault)
    }
}

/// Pulls a catalog into the index. `writing` serialises index writes across pulls. `followed` is
/// the state left by the previous pull, and is read from the index if absent.
pub(super) async fn pull<E: Env>(
    context: FederationContext<E>,
    index: Index,
    writing: Arc<Mutex<()>>,
    keeper: mpsc::Sender<Brought>,
    (pull, followed): (Pull, Option<Followed>),
) -> End {
    let cluster = pull.cluster;
    let end_at = context.env.now().after(TIME_MIN);
    let (held, gathered) = (followed.map(|followed| followed.tally.count), Vec::new());
    let mut puller = Puller {
        context,
        index,
        writing,
        keeper,
        pull,
        followed,
        held,
        taken: 0,
        gathered,
        end_at,
        met: None,
    };
    let ended = puller.run().await;
    let held = puller.held;
    let pulled = match ended {
        Ok(standing) => Pulled::Whole { standing, entries: held.unwrap_or(0) },
        Err(Stop::Unreached) => Pulled::Unreached,
        Err(Stop::Outgrown) => {
            debug!(%cluster, "a catalog has more than it said");
            Pulled::Unreached
        }
        Err(Stop::Lied(why)) => {
            warn!(%cluster, why, "a cluster's catalog is not as it says");
            Pulled::Lied
        }
        Err(Stop::Failed(err)) => {
            warn!(%cluster, %err, "a cluster's catalog was not taken in");
            Pulled::Unreached
        }
    };
    let followed = puller.followed.filter(|_| matches!(pulled, Pulled::Whole { .. }));
    End { cluster, pulled, followed, held, taken: puller.taken, head: puller.met }
}

struct Puller<E: Env> {
    context: FederationContext<E>,
    index: Index,
    writing: Arc<Mutex<()>>,
    keeper: mpsc::Sender<Brought>,
    pull: Pull,
    /// The index state before the pull, replaced when the pull completes.
    followed: Option<Followed>,
    /// Entries in the index, once counted.
    held: Option<u64>,
    /// Entries received.
    taken: u64,
    /// Changes for the next index commit.
    gathered: Vec<IndexChange>,
    /// No request starts after this time.
    end_at: Instant,
    /// The last head seen.
    met: Option<Bytes>,
}

impl<E: Env> Puller<E> {
    async fn run(&mut self) -> Result<Standing, Stop> {
        if let Some(standing) = self.follow().await? {
            return Ok(standing);
        }
        for _ in 0..TRIES {
            if let Some(standing) = self.level().await? {
                return Ok(standing);
            }
        }
        Err(Stop::Unreached)
    }

    /// Reconciles and applies the differences. Returns `None` if an advertised entry was not
    /// delivered. Either it was just withdrawn or the contact is lagging, and another pass will
    /// tell.
    async fn level(&mut self) -> Result<Option<Standing>, Stop> {
        let held = self.held().await?;
        let (standing, differs) = self.compare(&held).await?;
        let stays = held.len().saturating_sub(differs.surplus.len()) as u64;
        if stays + differs.missing.len() as u64 > self.pull.entries_max {
            return Err(Stop::Outgrown);
        }
        self.remember().await?;
        let cluster = self.pull.cluster;
        debug!(%cluster, missing = differs.missing.len(), gone = differs.surplus.len(), "catalogs were compared");
        self.let_go(held.iter().filter(|(_, id)| differs.surplus.contains(id)));
        let missing: Vec<EntryId> = differs.missing.into_iter().collect();
        let (mut rest, mut given) = (&missing[..], 0);
        while !rest.is_empty() {
            let page = rest.get(..OVERLAY_IDS_MAX).unwrap_or(rest);
            let found = self.fetch(page).await?;
            let done = found.last().map_or(page.len(), |(id, _)| {
                page.iter().position(|asked| asked == id).map_or(page.len(), |at| at + 1)
            });
            given += found.len();
            let wall = self.context.env.wall();
            let found = found.into_iter().map(|(id, entry)| put(cluster, id, entry, wall));
            self.gathered.extend(found);
            self.flush_if_many().await?;
            rest = rest.get(done..).unwrap_or_default();
        }
        self.flush().await?;
        Ok((given == missing.len()).then_some(standing))
    }

    /// Makes the catalog version durable in the registry. Otherwise, after a power cut, a lagging
    /// contact could resurrect the entries that this pull removes.
    async fn remember(&self) -> Result<(), Stop> {
        let Some(head) = self.met.clone() else { return Ok(()) };
        let (kept, is_kept) = oneshot::channel();
        let told = self.keeper.send(Brought::Met { head, kept }).await;
        if told.is_err() || is_kept.await.is_err() {
            return Err(Stop::Unreached);
        }
        Ok(())
    }

    /// Returns the cluster's indexed entries in sequence order.
    async fn held(&mut self) -> Result<Vec<(u64, EntryId)>, Stop> {
        let (mut all, (mut after, last)) = (Vec::new(), Id::range_of(self.pull.cluster));
        loop {
            let (index, from, until) = (self.index.clone(), after.clone(), last.clone());
            let page = move || guarded(|| index.ids(Some(&from), Some(&until), LIST_ROWS_MAX));
            let page = self.context.env.compute(page).await?;
            let is_last = page.len() < LIST_ROWS_MAX;
            all.extend(page.iter().filter_map(|(id, _)| id.entry()));
            match page.into_iter().next_back() {
                Some((id, _)) if !is_last => after = id,
                Some(_) | None => break,
            }
        }
        self.held = Some(all.len() as u64);
        Ok(all)
    }

    /// Returns the differences and the catalog version that they apply to.
    async fn compare(&mut self, held: &[(u64, EntryId)]) -> Result<(Standing, Differs), Stop> {
        let items = Items::of(held.iter().copied())?;
        let (mut pulling, mut message) = Pulling::begin(items)?;
        let mut first: Option<Standing> = None;
        loop {
            let cluster = self.pull.cluster;
            let question = Question::Reconcile { cluster, message };
            let (now, answer) = self.current(&question).await?;
            let Answer::Reconcile { message: answer, .. } = answer else {
                return Err(Stop::Unreached);
            };
            // Contacts may be at different versions. The result is at least as recent as the oldest
            // of them, which is never older than the announced head.
            let standing = first.map_or(now, |first| first.min(now));
            first = Some(standing);
            // Allow for entries that have since been withdrawn.
            let missing_max = self.pull.entries_max.saturating_mul(2);
            let missing_max = usize::try_from(missing_max).unwrap_or(usize::MAX);
            let step = move || pulling.step(&answer, missing_max).map(|next| (pulling, next));
            let (stepped, next) = self.context.env.compute(step).await?;
            pulling = stepped;
            match next {
                Some(next) => message = next,
                None => return Ok((standing, pulling.differs())),
            }
        }
    }

    /// Returns a response and its catalog version from a contact that is not behind the known head.
    async fn current(&mut self, question: &Question) -> Result<(Standing, Answer), Stop> {
        for _ in 0..=self.pull.contacts.len() {
            let answer = self.asked(question).await?;
            let (Answer::Reconcile { head, .. } | Answer::Changes { head, .. }) = &answer else {
                return Err(Stop::Unreached);
            };
            let told = Head::checked(head)?;
            if told.cluster() != self.pull.cluster {
                return Err(Stop::Lied("it answers with another cluster's head".to_owned()));
            }
            if told.standing >= self.pull.standing || self.context.bugs.has(Bug::BelieveLagging) {
                // Later responses must be at least this recent.
                self.pull.standing = self.pull.standing.max(told.standing);
                self.met = Some(head.clone());
                if told.entries > self.pull.entries_max {
                    return Err(Stop::Outgrown);
                }
                return Ok((told.standing, answer));
            }
            // This contact is lagging and could resurrect withdrawn entries.
            self.pull.contacts.rotate_left(1);
            self.context.env.sleep_until(self.context.env.now().after(PAUSE)).await;
        }
        Err(Stop::Unreached)
    }

    /// Fetches and verifies those entries that still exist, in request order.
    async fn fetch(&mut self, ids: &[EntryId]) -> Result<Vec<(EntryId, Entry)>, Stop> {
        let question = Question::Entries { cluster: self.pull.cluster, ids: ids.to_vec() };
        let Answer::Entries(told) = self.asked(&question).await? else {
            return Err(Stop::Unreached);
        };
        let key = self.pull.key;
        let asked: BTreeMap<EntryId, usize> = ids.iter().copied().zip(0..).collect();
        let check = move || {
            let mut last = None;
            let mut found = Vec::with_capacity(told.len());
            for entry in told {
                let (id, entry) = SignedEntry::checked(entry, &key)?;
                // Require requested entries in request order, so that a gap means a withdrawal.
                let at = asked.get(&id).copied();
                if at.is_none() || at <= last {
                    return Err(Stop::Lied("it tells of entries that nobody asked for".to_owned()));
                }
                last = at;
                found.push((id, entry));
            }
            Ok(found)
        };
        self.context.env.compute(check).await
    }

    /// Tries the contacts until one responds.
    async fn asked(&mut self, question: &Question) -> Result<Answer, Stop> {
        for attempt in 0..TRIES {
            if self.context.env.now() > self.end_at {
                break;
            }
            if attempt > 0 {
                self.context.env.sleep_until(self.context.env.now().after(PAUSE)).await;
            }
            let Some(contact) = self.pull.contacts.first().cloned() else { break };
            let was_last = attempt as usize + 1 >= self.pull.contacts.len();
            match ask_to_pull(&self.context, contact, question).await {
                Ok(Answer::Busy { retry_after_ms }) => {
                    let pause = Duration::from_millis(u64::from(retry_after_ms.min(5_000)));
                    self.context.env.sleep_until(self.context.env.now().after(pause)).await;
                    self.pull.contacts.rotate_left(1);
                }
                Ok(answer) => return Ok(answer),
                // Undecodable data is misbehaviour, unless it uses a newer format version.
                Err(Unanswered::Unreadable(err))
                    if !matches!(err, CatalogError::Format(FormatError::Version { .. })) =>
                {
                    return Err(err.into());
                }
                // Cluster identities are free to create, so give up early on one that passes the
                // probe and then stalls.
                Err(_) if self.pull.is_unproven && self.met.is_none() && was_last => break,
                Err(Unanswered::Silent | Unanswered::Unreadable(_)) => {
                    self.pull.contacts.rotate_left(1);
                }
            }
        }
        Err(Stop::Unreached)
    }

    /// Queues removals in the same commit as the next additions, so that an updated entry never
    /// disappears in between.
    fn let_go<'a>(&mut self, gone: impl Iterator<Item = &'a (u64, EntryId)>) {
        let cluster = self.pull.cluster;
        let id = |(sequence, id): &(u64, EntryId)| Id::listed(cluster, *sequence, id);
        self.gathered.extend(gone.map(|entry| IndexChange::Remove(id(entry))));
    }

    async fn flush_if_many(&mut self) -> Result<(), Stop> {
        if self.gathered.len() >= GATHERED_MAX { self.flush().await } else { Ok(()) }
    }

    /// Commits the pending changes.
    async fn flush(&mut self) -> Result<(), Stop> {
        let gathered = std::mem::take(&mut self.gathered);
        let less = gathered.iter().filter(|change| matches!(change, IndexChange::Remove(_)));
        let less = less.count() as u64;
        let more = gathered.len() as u64 - less;
        self.taken += more;
        self.end_at = self.end_at.after(Duration::from_micros(more) * TIME_OF_ENTRY);
        self.write(gathered).await?;
        self.held = self.held.map(|held| (held + more).saturating_sub(less));
        Ok(())
    }

    /// Durably commits a batch of changes.
    async fn write(&self, changes: Vec<IndexChange>) -> Result<(), Stop> {
        if changes.is_empty() {
            return Ok(());
        }
        self.context.metrics.indexed_entries.inc_by(changes.len() as u64);
        write(&self.context, &self.index, &self.writing, changes).await.map_err(Stop::Failed)
    }
}

/// Durably commits changes to the catalog index under the write lock.
pub(super) async fn write<E: Env>(
    context: &FederationContext<E>,
    index: &Index,
    writing: &Mutex<()>,
    changes: Vec<IndexChange>,
) -> Result<(), Fault> {
    let _turn = writing.lock().await;
    let index = index.clone();
    let commit = move || guarded(|| index.change(changes).and_then(|()| index.commit(0)));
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
    let (mut found, mut after) = (BTreeSet::new(), None);
    loop {
        let (index, from) = (index.clone(), after.clone());
        let page = move || guarded(|| index.ids(from.as_ref(), None, 1));
        let Some((id, _)) = context.env.compute(page).await?.pop() else { return Ok(found) };
        let Ok(cluster) = id.parts().0.parse::<ClusterId>() else { return Ok(found) };
        found.insert(cluster);
        after = Some(Id::range_of(cluster).1);
    }
}

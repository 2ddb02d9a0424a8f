//! Pulling another cluster's catalog: what changed since the last time, or where that does not come out, what differs, and then
//! those entries.
//!
//! Every entry is checked against its cluster's key before the index has it. What was pulled before a failure stays: the next pull
//! finds less that differs. Never: more than there is room for; more than one page in memory.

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

/// How often a question is asked again that was not answered, of another contact or of the same.
const TRIES: u32 = 4;
/// How long between two of them.
const PAUSE: Duration = Duration::from_millis(400);

/// How long a pull may take: with no entry, and for each that came, in microseconds. Who tells slowly takes the place of others.
const TIME_MIN: Duration = Duration::from_secs(60);
/// See [`TIME_MIN`].
const TIME_OF_ENTRY: u32 = 2_000;

/// Entries that gather before the index takes them: a commit costs some 15 ms, and an entry 16 KiB of memory at most.
const GATHERED_MAX: usize = 512;

/// What the index has of a catalog, in short, so that a pull costs what is new and not what there is.
#[derive(Clone, Copy, Debug)]
pub(super) struct Followed {
    /// The sequence of its last entry; 0: it has none.
    last: u64,
    tally: Tally,
}

/// How a pull ended, with the head that it met.
pub(super) struct End {
    pub(super) cluster: ClusterId,
    pub(super) pulled: Pulled,
    /// What the index has now, where that came out.
    pub(super) followed: Option<Followed>,
    /// Entries that are kept now, if that is known.
    pub(super) held: Option<u64>,
    /// Entries that came.
    pub(super) taken: u64,
    pub(super) head: Option<Bytes>,
}

impl End {
    /// Returns the end of a pull from a cluster that does not answer.
    pub(super) const fn silent(cluster: ClusterId) -> Self {
        let pulled = Pulled::Unreached;
        Self { cluster, pulled, followed: None, held: None, taken: 0, head: None }
    }
}

/// Why a pull goes no further.
enum Stop {
    Unreached,
    /// It has more than room was set aside for: its head says now how much, and the next pull has that.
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

/// Pulls a catalog into the index. `writing`: one page is written at a time, whoever pulls. `keeper`: has the book.
/// `followed`: what the last pull left there; `None`: that is to be looked up.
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
    /// What the index had before, and has once all was taken.
    followed: Option<Followed>,
    /// Entries in the index, once that was counted.
    held: Option<u64>,
    /// Entries that came.
    taken: u64,
    /// Changes that the index is to take next.
    gathered: Vec<IndexChange>,
    /// After this nothing more is asked.
    end_at: Instant,
    /// The last head that it met.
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

    /// Compares, and takes what differs. `None`: something was not given that was promised. It was withdrawn meanwhile, or whoever
    /// was asked is behind the one that promised it; another comparison tells.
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

    /// Has the book know for good at which standing the catalog is: after a power cut, a contact that is behind would bring back
    /// what is removed here.
    async fn remember(&self) -> Result<(), Stop> {
        let Some(head) = self.met.clone() else { return Ok(()) };
        let (kept, is_kept) = oneshot::channel();
        let told = self.keeper.send(Brought::Met { head, kept }).await;
        if told.is_err() || is_kept.await.is_err() {
            return Err(Stop::Unreached);
        }
        Ok(())
    }

    /// Returns the entries of this cluster that the index has, by sequence.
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

    /// Finds what differs. Returns at which standing of the catalog that is so.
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
            // Contacts may be at different ones: what was told is of the earliest at least, and of none before the one that was
            // heard of.
            let standing = first.map_or(now, |first| first.min(now));
            first = Some(standing);
            // Some may have been withdrawn since.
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

    /// Returns the answer of a contact that is not behind what was heard of, with the standing that it is said of.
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
                // Whoever is asked next must not be behind this one either.
                self.pull.standing = self.pull.standing.max(told.standing);
                self.met = Some(head.clone());
                if told.entries > self.pull.entries_max {
                    return Err(Stop::Outgrown);
                }
                return Ok((told.standing, answer));
            }
            // It has not applied yet what others have: it would bring back what was withdrawn.
            self.pull.contacts.rotate_left(1);
            self.context.env.sleep_until(self.context.env.now().after(PAUSE)).await;
        }
        Err(Stop::Unreached)
    }

    /// Returns those of the entries that there are still, in the order in which they were asked for, checked.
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
                // Only what was asked for, and in its order: whatever is left out in between is gone.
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

    /// Asks the contacts until one of them answers.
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
                // Only a later build is not to blame for what cannot be read.
                Err(Unanswered::Unreadable(err))
                    if !matches!(err, CatalogError::Format(FormatError::Version { .. })) =>
                {
                    return Err(err.into());
                }
                // Names cost nothing: whoever says that he is there, and then nothing, has others wait for as short as may be.
                Err(_) if self.pull.is_unproven && self.met.is_none() && was_last => break,
                Err(Unanswered::Silent | Unanswered::Unreadable(_)) => {
                    self.pull.contacts.rotate_left(1);
                }
            }
        }
        Err(Stop::Unreached)
    }

    /// Has the index forget entries, together with what is taken next: what was changed is never missing in between.
    fn let_go<'a>(&mut self, gone: impl Iterator<Item = &'a (u64, EntryId)>) {
        let cluster = self.pull.cluster;
        let id = |(sequence, id): &(u64, EntryId)| Id::listed(cluster, *sequence, id);
        self.gathered.extend(gone.map(|entry| IndexChange::Remove(id(entry))));
    }

    async fn flush_if_many(&mut self) -> Result<(), Stop> {
        if self.gathered.len() >= GATHERED_MAX { self.flush().await } else { Ok(()) }
    }

    /// Has the index take what was gathered.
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

    /// Has the index take a page of changes, durably.
    async fn write(&self, changes: Vec<IndexChange>) -> Result<(), Stop> {
        if changes.is_empty() {
            return Ok(());
        }
        self.context.metrics.indexed_entries.inc_by(changes.len() as u64);
        write(&self.context, &self.index, &self.writing, changes).await.map_err(Stop::Failed)
    }
}

/// Has the index of catalogs take changes, durably, when it is its turn.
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

/// Returns the clusters of which the index has entries, so that those of clusters that are forgotten can be removed.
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

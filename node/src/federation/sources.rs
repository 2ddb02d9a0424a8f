//! Who may give content of other clusters.
//!
//! Those who list it: what is looked for here is not everybody's business. Only where nobody does, or nobody of them gives all of it, is
//! the overlay asked who does, under a name that tells nothing to those who only remember it; whoever says then that he gives it is asked
//! by its CID. Never: fetches a block.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures::stream::StreamExt as _;
use protocol::catalog::{Answered, Known, ProviderKey, Reach, Sources};
use protocol::limits::{CATALOG_CONTACTS_MAX, CONTENT_SOURCES_MAX, PROVIDER_PATIENCE};
use protocol::{Cid, ClusterId, Fault, Kind};
use tokio::sync::{OnceCell, oneshot};

use super::client::who_answers;
use super::{Catalogs, FederationContext};
use crate::env::{Env, Net};
use crate::index::{Document, guarded};

/// When to ask again while too many are looked for, and how often it is looked whether somebody waits for a search.
const SEEK_PAUSE: Duration = Duration::from_secs(1);

/// Entries of a root that are looked at for who lists it.
const LISTED_MAX: usize = 64;

/// Peers that are asked at the same time whether they are there.
const MEET_MAX: usize = 16;

/// How long the first of them may take, for whom somebody waits.
const MEET_PATIENCE: Duration = Duration::from_secs(3);

/// How much longer the others may take.
const MEET_LATER: Duration = Duration::from_millis(300);

/// For how many downloads that is asked at a time: those that run need places for their own questions.
pub(super) const MEETINGS_MAX: usize = 3;

/// Peers that may have the content, for all that fetch some of it.
#[derive(Clone, Debug, Default)]
pub(super) struct Shared {
    sources: Arc<Mutex<Sources>>,
    /// Set once others were found than those who list it.
    others: Arc<OnceCell<()>>,
}

impl Shared {
    pub(super) fn lock(&self) -> MutexGuard<'_, Sources> {
        lock(&self.sources)
    }

    /// Looks for others than those who list the content, unless there are some: anybody may list it and give a part, or nothing.
    /// Returns once there is one.
    ///
    /// # Errors
    /// [`Kind::NotFound`] when there is none; [`Kind::Busy`] when too many are looked for.
    pub(super) async fn seek_others<E: Env>(
        &self,
        context: &FederationContext<E>,
        catalogs: &Catalogs,
        root: Cid,
    ) -> Result<(), Fault> {
        let seeking = || seek(context, catalogs, root, self, true);
        self.others.get_or_try_init(seeking).await.copied()
    }
}

fn lock(sources: &Mutex<Sources>) -> MutexGuard<'_, Sources> {
    // A panic elsewhere leaves it whole.
    sources.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Returns what clusters say of content.
pub(super) async fn entries_of<E: Env>(
    context: &FederationContext<E>,
    catalogs: &Catalogs,
    root: Cid,
) -> Result<Vec<Document>, Fault> {
    let Some(index) = catalogs.index().cloned() else { return Ok(Vec::new()) };
    let found = context.env.compute(move || guarded(|| index.listed(&root, LISTED_MAX))).await;
    Ok(found?.into_iter().chain(catalogs.told(&root)).collect())
}

/// Returns the peers that may have content: those of clusters that list it, and where there are none that answer, whoever told the
/// overlay that he gives it. `listed`: what clusters say of it, see [`entries_of`].
pub(super) async fn sources<E: Env>(
    context: &FederationContext<E>,
    catalogs: &Catalogs,
    root: Cid,
    listed: &[Document],
) -> Result<Shared, Fault> {
    let sources = Shared::default();
    let listed: Vec<ClusterId> = listed.iter().filter_map(|entry| Some(entry.listed?.0)).collect();
    let known = catalogs.known();
    let may_ask = |known: &&Known| known.reach != Reach::CutOff;
    let lists = known.iter().filter(may_ask).filter(|known| listed.contains(&known.cluster));
    let mut lists: Vec<&Known> = lists.collect();
    // Whoever founds clusters with low ids would be asked before all others.
    context.env.prng().shuffle(&mut lists);
    lists.sort_by_key(|known| known.reach == Reach::Unreached);
    catalogs.note_used(lists.iter().map(|known| known.cluster));
    // One of each cluster, then another one of each: none of them takes all places.
    for at in 0..CATALOG_CONTACTS_MAX {
        let contacts = lists.iter().filter_map(|known| known.contacts.get(at).cloned());
        contacts.for_each(|contact| sources.lock().add(contact));
    }
    if lists.iter().all(|known| known.reach == Reach::Unreached) {
        let nobody_lists = sources.lock().is_empty();
        if nobody_lists {
            sources.seek_others(context, catalogs, root).await?;
        } else {
            seek(context, catalogs, root, &sources, false).await?;
        }
    }
    meet(&context.env, catalogs, &sources).await;
    Ok(sources)
}

/// Finds out who of several is there, so that nobody waits for the silent, block after block. Returns once one has answered, or after
/// [`MEET_PATIENCE`]; who answers soon after the first is noted as well.
async fn meet<E: Env>(env: &E, catalogs: &Catalogs, sources: &Shared) {
    let mut contacts = sources.lock().contacts(CONTENT_SOURCES_MAX);
    if contacts.len() < 2 {
        return;
    }
    let turn = Arc::clone(&catalogs.meeting).acquire_owned();
    let Some(place) = env.within(MEET_PATIENCE, turn).await else { return };
    // First who is there, then who was not asked, then who has not answered.
    for contact in contacts.iter().chain(contacts.iter().take(MEET_MAX)) {
        sources.lock().note(contact, Answered::Not, 1);
    }
    contacts.truncate(MEET_MAX);
    let (found, first) = oneshot::channel();
    let (own, sources) = (env.clone(), sources.clone());
    let mut end = env.now().after(MEET_PATIENCE);
    env.spawn("catalog.meet", async move {
        let mut found = Some(found);
        let mut there = who_answers(&own, contacts);
        loop {
            tokio::select! {
                biased; // who answers at the last moment
                contact = there.next() => {
                    let Some(contact) = contact else { break };
                    sources.lock().note(&contact, Answered::Right(Duration::ZERO), 1);
                    if let Some(found) = found.take() {
                        end = end.min(own.now().after(MEET_LATER));
                        // Whoever waited may have gone on.
                        found.send(()).ok();
                    }
                }
                // The questions end with it, and others have their places.
                () = own.sleep_until(end) => break,
            }
        }
        drop(place);
    });
    // Nobody was there, if it ends without a word.
    let _is_there = first.await.is_ok();
}

/// Looks for peers that told the overlay that they give a root; they are asked before those that are there. `is_needed`: returns only
/// once there is one. Others are added as they are found.
async fn seek<E: Env>(
    context: &FederationContext<E>,
    catalogs: &Catalogs,
    root: Cid,
    sources: &Shared,
    is_needed: bool,
) -> Result<(), Fault> {
    let now = context.env.now();
    let not_found = || {
        let detail =
            format!("nobody here holds {root}, and nobody who can be found has made it public");
        Fault::new(Kind::NotFound, detail)
    };
    // Where nobody else was ever met, there is nobody to look for.
    let is_alone = context.env.net().strangers().is_empty();
    if is_needed && (is_alone || catalogs.was_missed(&root, now)) {
        return Err(not_found());
    }
    let Ok(place) = Arc::clone(&catalogs.seeking).try_acquire_owned() else {
        let busy = || Fault::busy("too many contents are looked for at this peer", SEEK_PAUSE);
        return if is_needed { Err(busy()) } else { Ok(()) };
    };
    let mut found = context.env.net().providers(ProviderKey::of(&root));
    if is_needed {
        let first = context.env.within(PROVIDER_PATIENCE, found.recv()).await.flatten();
        let Some(first) = first else {
            catalogs.note_missed(root, context.env.now());
            return Err(not_found());
        };
        sources.lock().prefer(first);
    }
    // Nobody looks on for those who have gone, nor longer than for the first one: others wait for their turn.
    let sources = Arc::downgrade(&sources.sources);
    let env = context.env.clone();
    let end = env.now().after(PROVIDER_PATIENCE);
    context.env.spawn("catalog.seek", async move {
        while sources.strong_count() > 0 && env.now() < end {
            tokio::select! {
                biased; // who is found, before looking whether anybody cares
                contact = found.recv() => {
                    let Some((contact, sources)) = contact.zip(sources.upgrade()) else { break };
                    lock(&sources).prefer(contact);
                }
                () = env.sleep_until(env.now().after(SEEK_PAUSE)) => {}
            }
        }
        drop(place);
    });
    Ok(())
}

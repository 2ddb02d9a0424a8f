//! Finds the peers that can serve remote content.
//!
//! To limit who learns what is being read, clusters that list the content come first. Providers are
//! looked up only if none lists it or none delivers it in full. The lookup key hides the CID from
//! the peers that store provider records, but the providers themselves see it.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use node_runtime::env::{Env, Net};
use node_services::index::{Document, guarded};
use parking_lot::{Mutex, MutexGuard};
use protocol_base::limits::{CATALOG_CONTACTS_MAX, PROVIDER_LOOKUP_TIMEOUT};
use protocol_base::{Cid, ClusterId, Fault, Kind, PeerId};
use protocol_federation::catalog::parts::Addresses;
use protocol_federation::catalog::{
    ClusterStatus, ProviderKey, Reachability, SourceOutcome, Sources,
};
use protocol_metadata::metadata::friends::Audience;
use tokio::sync::OnceCell;

use super::{Catalogs, FederationContext};

/// Retry delay when too many lookups are running, and the interval for noticing an abandoned
/// lookup.
const LOOKUP_INTERVAL: Duration = Duration::from_secs(1);

/// Catalog entries examined per root.
const LISTED_MAX: usize = 64;

/// Candidate sources, shared by all requests for one root.
#[derive(Clone, Debug, Default)]
pub(super) struct SharedSources {
    sources: Arc<Mutex<Sources>>,
    /// Set once a lookup has found additional providers.
    others: Arc<OnceCell<()>>,
    /// Whether a client waits for the content. A follow keeps trying, because it would only go on to
    /// look up its next file.
    pub(super) is_awaited: bool,
    /// Set once any source has responded.
    has_responded: Arc<AtomicBool>,
    /// Peers that are never asked.
    pub(super) excluded: Arc<[PeerId]>,
}

impl SharedSources {
    fn lock(&self) -> MutexGuard<'_, Sources> {
        lock(&self.sources)
    }

    /// Adds the contacts of several clusters in turn, so that no single one fills the list.
    pub(super) fn interleave<'a>(&self, clusters: impl Iterator<Item = &'a Vec<String>> + Clone) {
        for at in 0..CATALOG_CONTACTS_MAX {
            let contacts = clusters.clone().filter_map(|contacts| contacts.get(at).cloned());
            contacts.for_each(|contact| self.lock().add(contact));
        }
    }

    /// Returns [`Sources::usable`] by peer.
    pub(super) fn addresses(&self, is_retry: bool) -> Addresses {
        let mut addresses = Addresses::new();
        for contact in self.lock().usable(is_retry) {
            if let Some((_, peer)) = contact.rsplit_once("/p2p/")
                && let Ok(peer) = peer.parse::<PeerId>()
                && !self.excluded.contains(&peer)
            {
                addresses.entry(peer).or_default().push(contact.clone());
            }
        }
        addresses
    }

    /// Like [`Sources::note`], for all addresses of some peers.
    pub(super) fn note<'a>(
        &self,
        peers: impl IntoIterator<Item = &'a Vec<String>>,
        outcome: SourceOutcome,
        attempt: u32,
    ) -> Duration {
        self.has_responded.fetch_or(outcome != SourceOutcome::Not, Ordering::Relaxed);
        let mut sources = self.lock();
        let contacts = peers.into_iter().flatten();
        contacts.map(|contact| sources.note(contact, outcome, attempt)).max().unwrap_or_default()
    }

    /// Returns whether a source has responded, and one is still connected. A failure is then probably brief.
    pub(super) fn is_alive(&self, net: &impl Net) -> bool {
        self.has_responded.load(Ordering::Relaxed)
            && self.addresses(true).into_keys().any(|peer| net.route_to(peer).is_some())
    }

    /// Looks up additional providers, unless already done, and returns when one is found. A cluster
    /// can list content and then serve only part of it, or nothing.
    ///
    /// # Errors
    /// [`Kind::NotFound`] if there is no provider, and [`Kind::Busy`] if too many lookups are
    /// running.
    pub(super) async fn find_more_providers<E: Env>(
        &self,
        context: &FederationContext<E>,
        catalogs: &Catalogs,
        root: Cid,
    ) -> Result<(), Fault> {
        let lookups = || find_providers(context, catalogs, root, self, true);
        self.others.get_or_try_init(lookups).await.copied()
    }
}

fn lock(sources: &Mutex<Sources>) -> MutexGuard<'_, Sources> {
    sources.lock()
}

/// Returns the entries for `root` in the stored catalogs.
pub(super) async fn indexed_entries<E: Env>(
    context: &FederationContext<E>,
    catalogs: &Catalogs,
    root: Cid,
) -> Result<Vec<Document>, Fault> {
    let Some(index) = catalogs.index().cloned() else { return Ok(Vec::new()) };
    context.env.compute(move || guarded(|| index.listed(&root, LISTED_MAX))).await
}

/// Like [`indexed_entries`], with a hit of a recent remote search.
pub(super) async fn entries_of<E: Env>(
    context: &FederationContext<E>,
    catalogs: &Catalogs,
    root: Cid,
) -> Result<Vec<Document>, Fault> {
    let indexed = indexed_entries(context, catalogs, root).await?;
    Ok(indexed.into_iter().chain(catalogs.caches.remote_hit(&root)).collect())
}

/// Returns candidate sources: peers of `origin` and of the clusters in `listed` (from
/// [`entries_of`]), and announced providers if none of those is reachable.
pub(super) async fn sources<E: Env>(
    context: &FederationContext<E>,
    catalogs: &Catalogs,
    root: Cid,
    listed: &[Document],
    origin: Option<ClusterId>,
) -> Result<SharedSources, Fault> {
    let sources = SharedSources { is_awaited: origin.is_none(), ..SharedSources::default() };
    let listed: Vec<ClusterId> =
        listed.iter().filter_map(|entry| Some(entry.listed?.0)).chain(origin).collect();
    let known = catalogs.known();
    let is_allowed = |known: &&ClusterStatus| known.reach != Reachability::Banned;
    let lists = known.iter().filter(is_allowed).filter(|known| listed.contains(&known.cluster));
    let mut lists: Vec<&ClusterStatus> = lists.collect();
    // Shuffle, or an attacker could rank first by creating clusters with low IDs.
    context.env.prng().shuffle(&mut lists);
    lists.sort_by_key(|known| {
        (Some(known.cluster) != origin, known.reach == Reachability::Unreached)
    });
    catalogs.note_used(lists.iter().map(|known| known.cluster));
    sources.interleave(lists.iter().map(|known| &known.contacts));
    if lists.is_empty() {
        // A cluster that publishes only to friends announces no provider records.
        let mut friends = catalogs.links.responsive_friends();
        friends.retain(|friend| friend.roster.audience == Audience::Friends);
        sources.interleave(friends.iter().map(|friend| &friend.roster.contacts));
        if !sources.lock().is_empty() {
            return Ok(sources);
        }
    }
    if lists.iter().all(|known| known.reach == Reachability::Unreached) {
        let is_unlisted = sources.lock().is_empty();
        if is_unlisted {
            sources.find_more_providers(context, catalogs, root).await?;
        } else {
            find_providers(context, catalogs, root, &sources, false).await?;
        }
    }
    Ok(sources)
}

/// Looks up providers of `root` and ranks them above the existing sources. If `is_needed`, waits
/// for the first. The rest are added in the background.
async fn find_providers<E: Env>(
    context: &FederationContext<E>,
    catalogs: &Catalogs,
    root: Cid,
    sources: &SharedSources,
    is_needed: bool,
) -> Result<(), Fault> {
    let now = context.env.now();
    let not_found = || {
        let detail = format!(
            "content {root} was not found in this cluster, and no reachable cluster publishes it"
        );
        Fault::new(Kind::NotFound, detail)
    };
    // A lookup needs at least one known remote peer.
    let is_alone = context.env.net().strangers().is_empty();
    if is_needed && (is_alone || catalogs.caches.was_missed(&root, now)) {
        return Err(not_found());
    }
    let Ok(permit) = Arc::clone(&catalogs.lookups).try_acquire_owned() else {
        let busy = || {
            Fault::busy(
                "too many provider lookups are running on this peer; retry later",
                LOOKUP_INTERVAL,
            )
        };
        return if is_needed { Err(busy()) } else { Ok(()) };
    };
    let mut found = context.env.net().providers(ProviderKey::of(&root));
    if is_needed {
        let first = context.env.within(PROVIDER_LOOKUP_TIMEOUT, found.recv()).await.flatten();
        let Some(first) = first else {
            catalogs.caches.note_missed(root, context.env.now());
            return Err(not_found());
        };
        sources.lock().prefer(first);
    }
    // Free the lookup slot when the fetch is dropped or the timeout passes again.
    let sources = Arc::downgrade(&sources.sources);
    let env = context.env.clone();
    let end = env.now().after(PROVIDER_LOOKUP_TIMEOUT);
    context.env.spawn("catalog.seek", async move {
        while sources.strong_count() > 0 && env.now() < end {
            tokio::select! {
                biased; // record providers before checking for abandonment
                contact = found.recv() => {
                    let Some((contact, sources)) = contact.zip(sources.upgrade()) else { break };
                    lock(&sources).prefer(contact);
                }
                () = env.sleep_until(env.now().after(LOOKUP_INTERVAL)) => {}
            }
        }
        drop(permit);
    });
    Ok(())
}

//! Answers the requests of mirrors: as their origin, and as another mirror.

use std::num::NonZeroUsize;
use std::sync::Arc;
use std::time::Duration;

use lru::LruCache;
use node_runtime::env::Env;
use node_services::meta::Freshness;
use parking_lot::Mutex;
use protocol_base::{Cid, Fault, Instant, PeerId};
use protocol_federation::catalog::ProviderKey;
use protocol_federation::follow::{FileState, MIRRORS_MAX, WantedFile};
use protocol_metadata::metadata::{Source, follows, query};

use crate::federation::friends::peer_of;
use crate::federation::sources::indexed_entries;
use crate::federation::{Catalogs, FederationContext};

/// How long an origin names a mirror to the others after its last request.
pub(super) const INTRODUCTION_TTL: Duration = Duration::from_mins(30);

/// The mirrors of all folders that an origin remembers, at up to 1 KiB each.
const INTRODUCTIONS_MAX: NonZeroUsize = NonZeroUsize::new(1_024).expect("1,024 is not zero");

/// A swarm's key, and a mirror in it.
type Member = ([u8; 32], PeerId);
type Introduction = (Instant, Vec<String>);

/// The mirrors that have asked this peer to name them. Other readers are never named.
#[derive(Clone, Debug)]
pub(super) struct Introductions(Arc<Mutex<LruCache<Member, Introduction>>>);

impl Default for Introductions {
    fn default() -> Self {
        Self(Arc::new(Mutex::new(LruCache::sparse(INTRODUCTIONS_MAX))))
    }
}

/// A sender can name only itself.
fn addresses_of(sender: PeerId, mut addresses: Vec<String>) -> Vec<String> {
    addresses.retain(|it| peer_of(it) == Some(sender));
    addresses
}

/// Lists a mirror, and returns the addresses of a random sample of the swarm's others.
pub(in crate::federation) fn introduce(
    env: &impl Env,
    catalogs: &Catalogs,
    (key, sender): (ProviderKey, PeerId),
    addresses: Vec<String>,
) -> Vec<String> {
    let mut all = catalogs.swarms.introductions.0.lock();
    let others = all.iter().filter(|((swarm, peer), (at, _))| {
        *swarm == key.0 && *peer != sender && env.now().since(*at) < INTRODUCTION_TTL
    });
    let mut others = Vec::from_iter(others.map(|(_, (_, addresses))| addresses));
    env.prng().shuffle(&mut others);
    let sample = others.into_iter().take(MIRRORS_MAX).flatten().cloned().collect();
    all.put((key.0, sender), (env.now(), addresses_of(sender, addresses)));
    sample
}

/// Tells another mirror what this cluster has of some files, and adds it to the swarm.
pub(in crate::federation) async fn describe_blocks<E: Env>(
    context: &FederationContext<E>,
    catalogs: &Catalogs,
    (key, sender): (ProviderKey, PeerId),
    addresses: Vec<String>,
    files: Vec<WantedFile>,
) -> Result<Vec<FileState>, Fault> {
    let joined = catalogs.swarms.joined.lock().get(&key).cloned();
    // This comes first, because a file is closed only after it has become public.
    let state_of =
        |file| joined.as_ref().map_or(FileState::Missing, |it| it.swarm.lock().state_of(file));
    let partial = Vec::from_iter(files.iter().map(state_of));
    if let Some(joined) = joined {
        joined.meet(context, addresses_of(sender, addresses));
    }
    let read = move |state: &dyn Source| {
        let complete = |((root, _), partial): (&WantedFile, &FileState)| {
            Ok(if query::is_public(state, root)? { FileState::Complete } else { partial.clone() })
        };
        files.iter().zip(&partial).map(complete).collect()
    };
    context.meta.read(Freshness::Local, read).await
}

/// Returns whether a block of an incomplete file may be served, or `None` if the file may not be.
pub(in crate::federation) async fn is_offered<E: Env>(
    context: &FederationContext<E>,
    catalogs: &Catalogs,
    root: Cid,
    cid: Cid,
) -> Result<Option<bool>, Fault> {
    let found = catalogs.swarms.joined.lock().values().find_map(|joined| {
        Some((joined.key, joined.origin, joined.swarm.lock().offers(root, cid)?))
    });
    let Some((key, origin, is_stored)) = found else { return Ok(None) };
    let is_mirror = move |state: &dyn Source| {
        for follow in follows::query::follows(state)? {
            if ProviderKey::of_folder(follow.origin, &follow.from) == key
                && follows::query::is_mirror(state, &follow)?
            {
                return Ok(true);
            }
        }
        Ok(false)
    };
    let (now, wall) = (context.env.now(), context.env.wall());
    let is_current = catalogs
        .holding(origin)
        .is_some_and(|it| it.stored.is_some_and(|stored| it.may_serve(stored, now, wall)));
    let is_published = is_current
        && context.meta.read(Freshness::Local, is_mirror).await?
        && indexed_entries(context, catalogs, root)
            .await?
            .iter()
            .any(|it| it.listed.map(|id| id.0) == Some(origin));
    Ok(is_published.then_some(is_stored))
}

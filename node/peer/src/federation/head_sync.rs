//! Requests the catalog heads that gossip did not deliver from one remote peer.
//!
//! A peer with no heads takes a full list, and later only differences. There are no retries,
//! because the next sync picks another peer.

use std::num::NonZeroUsize;
use std::time::Duration;

use lru::LruCache;
use node_runtime::env::Env;
use protocol_base::format::Blob;
use protocol_base::limits::HEADS_PER_RESPONSE_MAX;
use protocol_base::{Instant, PeerId};
use protocol_federation::catalog::{Heads, OverlayRequest, OverlayResponse};

use super::client::send_request;

/// Timeout for a whole sync, so that one peer cannot hold a slot.
const SYNC_TIMEOUT: Duration = Duration::from_secs(30);

/// The longest pause between syncs with one peer of a friend.
const FRIEND_PAUSE_MAX: Duration = Duration::from_secs(600);

const FRIEND_PEERS_MAX: NonZeroUsize = NonZeroUsize::new(1_024).expect("1,024 is not zero");

/// Spaces out the syncs with each peer of a friend. Greetings bring the friend's own head, and gossip
/// loses few of the others over a connection that stays open.
pub(super) struct FriendSyncs(LruCache<PeerId, Instant>);

impl FriendSyncs {
    pub(super) fn new() -> Self {
        Self(LruCache::new(FRIEND_PEERS_MAX))
    }

    /// Returns whether a sync is due, and if so records it. The pause grows with the connection's age.
    pub(super) fn take_turn(&mut self, peer: PeerId, age: Duration, now: Instant) -> bool {
        let pause = (age / 2).min(FRIEND_PAUSE_MAX);
        let is_due = self.0.get(&peer).is_none_or(|last| now.since(*last) >= pause);
        if is_due {
            self.0.put(peer, now);
        }
        is_due
    }
}

/// Returns heads from the peer at `contact`. `known` holds the local heads, if there are any.
pub(super) async fn sync_heads<E: Env>(
    env: &E,
    contact: String,
    known: Option<Heads>,
) -> Vec<Blob> {
    env.within(SYNC_TIMEOUT, request_heads(env, contact, known)).await.unwrap_or_default()
}

async fn request_heads<E: Env>(env: &E, contact: String, known: Option<Heads>) -> Vec<Blob> {
    let request = match known {
        None => OverlayRequest::Heads,
        Some(known) => {
            let clusters = match known.only() {
                Some(clusters) => clusters,
                None => newer_clusters(env, &contact, known).await,
            };
            // Every response also includes the head of the responder's cluster.
            OverlayRequest::HeadsOf { clusters }
        }
    };
    match send_request(env, vec![contact], &request).await {
        Some((_, OverlayResponse::Heads(heads))) => heads,
        Some(_) | None => Vec::new(),
    }
}

/// Reconciles heads with the peer and returns the clusters for which it has newer ones.
async fn newer_clusters<E: Env>(
    env: &E,
    contact: &str,
    known: Heads,
) -> Vec<protocol_base::ClusterId> {
    let Ok((mut comparison, mut message)) = known.compare() else { return Vec::new() };
    loop {
        let request = OverlayRequest::CompareHeads { message };
        let Some((_, OverlayResponse::Compared(response))) =
            send_request(env, vec![contact.to_owned()], &request).await
        else {
            return Vec::new();
        };
        let step = move || {
            let next = comparison.step(&response, HEADS_PER_RESPONSE_MAX);
            (comparison, next)
        };
        let next;
        (comparison, next) = env.compute(step).await;
        match next {
            Ok(Some(next)) => message = next,
            // A later sync picks up any excess.
            Ok(None) | Err(_) => return known.missed(&comparison.differs(), &mut env.prng()),
        }
    }
}

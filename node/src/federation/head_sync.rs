//! Requests the catalog heads that gossip did not deliver from one remote peer.
//!
//! A peer with no heads takes a full list, and later only differences. There are no retries,
//! because the next sync picks another peer.

use std::time::Duration;

use protocol::catalog::{Answer, Heads, Question};
use protocol::format::Blob;
use protocol::limits::CATALOG_CLUSTERS_TOLD_MAX;

use super::client::ask;
use crate::env::Env;

/// Timeout for a whole sync, so that one peer cannot hold a slot.
const TIME_MAX: Duration = Duration::from_secs(30);

/// Returns heads from the peer at `contact`. `known` holds the local heads, if there are any.
pub(super) async fn greet<E: Env>(env: &E, contact: String, known: Option<Heads>) -> Vec<Blob> {
    env.within(TIME_MAX, told(env, contact, known)).await.unwrap_or_default()
}

async fn told<E: Env>(env: &E, contact: String, known: Option<Heads>) -> Vec<Blob> {
    let question = match known {
        None => Question::Heads,
        Some(known) => {
            let clusters = match known.only() {
                Some(clusters) => clusters,
                None => missed(env, &contact, known).await,
            };
            // Every response also includes the head of the responder's cluster.
            Question::HeadsOf { clusters }
        }
    };
    match ask(env, vec![contact], &question).await {
        Some((_, Answer::Heads(heads))) => heads,
        Some(_) | None => Vec::new(),
    }
}

/// Reconciles heads with the peer and returns the clusters for which it has newer ones.
async fn missed<E: Env>(env: &E, contact: &str, known: Heads) -> Vec<protocol::ClusterId> {
    let Ok((mut comparison, mut message)) = known.compare() else { return Vec::new() };
    loop {
        let question = Question::CompareHeads { message };
        let Some((_, Answer::Compared(told))) = ask(env, vec![contact.to_owned()], &question).await
        else {
            return Vec::new();
        };
        let step = move || {
            let next = comparison.step(&told, CATALOG_CLUSTERS_TOLD_MAX);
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

//! Asking one peer of another cluster for the heads that gossip did not bring.
//!
//! Whoever knows nobody takes what is told; later only what differs is. Never: asks twice; somebody else is asked next time.

use std::time::Duration;

use protocol::catalog::{Answer, Heads, Question};
use protocol::format::Blob;
use protocol::limits::CATALOG_CLUSTERS_TOLD_MAX;

use super::client::ask;
use crate::env::Env;

/// How long that may take altogether: others want to be asked as well.
const TIME_MAX: Duration = Duration::from_secs(30);

/// Returns heads that the peer at this address knows. `known`: what this one does; `None`: nothing.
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
            // The head of its own cluster comes with any.
            Question::HeadsOf { clusters }
        }
    };
    match ask(env, vec![contact], &question).await {
        Some((_, Answer::Heads(heads))) => heads,
        Some(_) | None => Vec::new(),
    }
}

/// Compares with what the peer knows. Returns of which clusters it has later heads.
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
            // What is too much is asked for another time.
            Ok(None) | Err(_) => return known.missed(&comparison.differs(), &mut env.prng()),
        }
    }
}

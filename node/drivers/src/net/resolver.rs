//! Looks up host names with the system's resolver, for dials, meetings and diagnoses alike.
//!
//! The system reads its configuration for every lookup, so a name server that appears after the
//! daemon has started is used at once. If its first name server is dead, every lookup takes seconds.
//! A dial then uses the last answer, which the slow lookup replaces when it ends.

#![expect(clippy::disallowed_methods, reason = "drivers use the real clock")]

use std::net::IpAddr;
use std::num::NonZeroUsize;
use std::sync::LazyLock;
use std::time::Duration;

use dns_lookup::LookupErrorKind;
use futures::future::select_ok;
use lru::LruCache;
use node_runtime::env::Lookup;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::Semaphore;

/// The resolver repeats a lost query after 5 s.
const TIMEOUT: Duration = Duration::from_secs(7);

/// When a second lookup starts. A meeting must open the router within 3 s, so it cannot wait for the
/// resolver to repeat a lost query.
const SECOND_LOOKUP_DELAY: Duration = Duration::from_secs(1);

/// A lookup blocks a thread and cannot be cancelled. Strangers choose names too.
static THREADS: Semaphore = Semaphore::const_new(32);

/// How long a dial waits for a new answer if it has an earlier one.
const PROMPT_TIMEOUT: Duration = Duration::from_millis(1500);

const ANSWERS_MAX: NonZeroUsize = NonZeroUsize::new(256).expect("256 is not zero");

fn last_answers() -> MutexGuard<'static, LruCache<String, Lookup>> {
    static ANSWERS: LazyLock<Mutex<LruCache<String, Lookup>>> =
        LazyLock::new(|| Mutex::new(LruCache::new(ANSWERS_MAX)));
    ANSWERS.lock()
}

pub(super) async fn look_up(name: &str) -> Lookup {
    first_answer([ask_system(name), ask_system(name)]).await
}

async fn ask_system(name: &str) -> Lookup {
    let (name, permit) = (name.to_owned(), THREADS.acquire().await);
    let ask = move || {
        let _permit = permit;
        let answer =
            match dns_lookup::lookup_host(&name).map(Vec::from_iter).map_err(|it| it.kind()) {
                Ok(addresses) if !addresses.is_empty() => Lookup::Found(addresses),
                Ok(_) | Err(LookupErrorKind::NoName | LookupErrorKind::NoData) => Lookup::Missing,
                Err(_) => return Lookup::Failed,
            };
        last_answers().put(name, answer.clone());
        answer
    };
    tokio::task::spawn_blocking(ask).await.unwrap_or(Lookup::Failed)
}

/// Runs the first lookup, and the second too if that one is slow or fails.
async fn first_answer(lookups: [impl Future<Output = Lookup>; 2]) -> Lookup {
    let delayed = lookups.into_iter().zip([Duration::ZERO, SECOND_LOOKUP_DELAY]);
    let either = select_ok(delayed.map(|(lookup, delay)| {
        Box::pin(async move {
            tokio::time::sleep(delay).await;
            Some(lookup.await).filter(|answer| *answer != Lookup::Failed).ok_or(())
        })
    }));
    match tokio::time::timeout(TIMEOUT, either).await {
        Ok(Ok((answer, _))) => answer,
        Ok(Err(())) | Err(_) => Lookup::Failed,
    }
}

/// Returns the addresses of a host name or an IP address, or none if the lookup fails.
pub(super) async fn addresses_of(host: &str) -> Vec<IpAddr> {
    if let Ok(ip) = host.parse() {
        return vec![ip];
    }
    let last = last_answers().get(host).cloned().filter(|it| matches!(it, Lookup::Found(_)));
    match answer_or(last, look_up(host)).await {
        Lookup::Found(addresses) => addresses,
        Lookup::Missing | Lookup::Failed => Vec::new(),
    }
}

/// Prefers a prompt answer to the `last` one.
async fn answer_or(last: Option<Lookup>, lookup: impl Future<Output = Lookup>) -> Lookup {
    let Some(last) = last else { return lookup.await };
    let prompt = tokio::time::timeout(PROMPT_TIMEOUT, lookup).await;
    prompt.ok().filter(|answer| *answer != Lookup::Failed).unwrap_or(last)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::{Lookup, answer_or, first_answer};

    #[tokio::test(start_paused = true)]
    async fn a_lost_query_does_not_hold_up_a_lookup() {
        let found = |seconds: u8| Lookup::Found(vec![[203, 0, 113, seconds].into()]);
        let lookup = async |seconds: u8| {
            tokio::time::sleep(Duration::from_secs(seconds.into())).await;
            found(seconds)
        };
        assert_eq!(first_answer([lookup(5), lookup(0)]).await, found(0));
        assert_eq!(first_answer([lookup(5), lookup(60)]).await, found(5));
        assert_eq!(first_answer([lookup(60), lookup(60)]).await, Lookup::Failed);
        assert_eq!(answer_or(None, lookup(5)).await, found(5));
        assert_eq!(answer_or(Some(found(9)), lookup(5)).await, found(9));
        assert_eq!(answer_or(Some(found(9)), lookup(1)).await, found(1));
    }
}

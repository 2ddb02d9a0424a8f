//! Looks up host names with the system's resolver, for dials, meetings and diagnoses alike.
//!
//! The system reads its configuration for every lookup, so a name server that appears after the
//! daemon has started is used at once.

#![expect(clippy::disallowed_methods, reason = "drivers use the real clock")]

use std::net::IpAddr;
use std::time::Duration;

use dns_lookup::LookupErrorKind;
use futures::future::select_ok;
use node_runtime::env::Lookup;
use tokio::sync::Semaphore;

/// The resolver repeats a lost query after 5 s.
const TIMEOUT: Duration = Duration::from_secs(7);

/// When a second lookup starts. A meeting must open the router within 3 s, so it cannot wait for the
/// resolver to repeat a lost query.
const SECOND_LOOKUP_DELAY: Duration = Duration::from_secs(1);

/// A lookup blocks a thread and cannot be cancelled. Strangers choose names too.
static THREADS: Semaphore = Semaphore::const_new(32);

pub(super) async fn look_up(name: &str) -> Lookup {
    first_answer([ask_system(name), ask_system(name)]).await
}

async fn ask_system(name: &str) -> Lookup {
    let (name, permit) = (name.to_owned(), THREADS.acquire().await);
    let ask = move || {
        let _permit = permit;
        match dns_lookup::lookup_host(&name).map(Vec::from_iter).map_err(|error| error.kind()) {
            Ok(addresses) if !addresses.is_empty() => Lookup::Found(addresses),
            Ok(_) | Err(LookupErrorKind::NoName | LookupErrorKind::NoData) => Lookup::Missing,
            Err(_) => Lookup::Failed,
        }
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
    match look_up(host).await {
        Lookup::Found(addresses) => addresses,
        Lookup::Missing | Lookup::Failed => Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::{Lookup, first_answer};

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
    }
}

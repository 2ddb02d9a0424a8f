//! Looks up the host names of endpoints outside the deadline of any request.
//!
//! If the first name server is dead, a lookup takes longer than a connection may. So the client looks
//! a name up before its first request. A later connection waits briefly for a new answer, and otherwise
//! uses the last one.
#![expect(clippy::disallowed_methods, reason = "the client is not simulated")]

use std::collections::BTreeMap;
use std::io;
use std::net::{SocketAddr, ToSocketAddrs as _};
use std::time::{Duration, Instant};

use parking_lot::{Mutex, MutexGuard};
use reqwest::dns::{Addrs, Name, Resolve, Resolving};
use tokio::sync::oneshot;
use tokio::time::timeout;

/// The system's resolver gives each of up to three name servers 5 s, twice.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a connection waits for a new answer. One that is younger than this counts as new.
const PROMPT_TIMEOUT: Duration = Duration::from_millis(500);

type Answers = BTreeMap<String, (Instant, Vec<SocketAddr>)>;

/// Returns the last answer for each name. The number of endpoints bounds them.
fn answers() -> MutexGuard<'static, Answers> {
    static ANSWERS: Mutex<Answers> = Mutex::new(BTreeMap::new());
    ANSWERS.lock()
}

/// Makes sure that a name has an answer.
pub(super) async fn prepare(name: &str) -> io::Result<()> {
    if answers().contains_key(name) { Ok(()) } else { look_up(name, LOOKUP_TIMEOUT).await }
}

/// Stores the answer, even if that arrives after the time limit.
async fn look_up(name: &str, time_limit: Duration) -> io::Result<()> {
    let (name, (done, outcome)) = (name.to_owned(), oneshot::channel());
    // The runtime would wait for a blocking task of its own before the process exits.
    std::thread::Builder::new().spawn(move || {
        let found = (name.as_str(), 0).to_socket_addrs();
        done.send(found.map(|all| drop(answers().insert(name, (Instant::now(), all.collect())))))
    })?;
    let silence = || io::Error::other("no name server responded");
    timeout(time_limit, outcome).await.map_err(|_| silence())?.map_err(|_| silence())?
}

#[derive(Debug)]
pub(super) struct Resolver;

impl Resolve for Resolver {
    fn resolve(&self, name: Name) -> Resolving {
        Box::pin(async move {
            let name = name.as_str();
            let is_new = answers().get(name).is_some_and(|(at, _)| at.elapsed() < PROMPT_TIMEOUT);
            let outcome = if is_new { Ok(()) } else { look_up(name, PROMPT_TIMEOUT).await };
            let last = answers().get(name).map(|(_, addresses)| addresses.clone());
            let addresses = last.map_or_else(|| outcome.map(|()| Vec::new()), Ok)?;
            Ok(Box::new(addresses.into_iter()) as Addrs)
        })
    }
}

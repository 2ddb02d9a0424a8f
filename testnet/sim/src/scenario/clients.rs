//! The client workload of the `faults` scenario: random requests, sent one at a time to random
//! peers.
//!
//! Clients report each result to the oracle and never retry.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use protocol_base::Prng;

use super::cluster::{Cluster, Host};
use super::requests::{self, Client};
use crate::history::Condition;

/// Number of contents that are uploaded repeatedly, so that uploads share blocks.
const SHARED_CONTENTS: u64 = 4;
/// Number of keys. It is small, so that clients conflict. The first `UNDELETED_KEYS` are never
/// deleted.
const KEYS: u64 = 6;
const UNDELETED_KEYS: u64 = 3;
/// Interval at which clients start racing to create a new key.
const RACE_INTERVAL: Duration = Duration::from_secs(3);

/// Runs one client until `until`, in virtual nanoseconds.
pub(super) async fn run_client(cluster: Arc<Cluster>, mut prng: Prng, until: u64) {
    let clock = cluster.world.clock();
    while clock.nanos() < until {
        let hosts = cluster.hosts();
        let host = prng.index(hosts.len()).and_then(|index| hosts.get(index)).cloned();
        if let Some(host) = host
            && host.node().is_some()
        {
            send_request(&cluster, host, prng.fork()).await;
        }
        clock.sleep(Duration::from_millis(prng.below(400))).await;
    }
}

async fn send_request(cluster: &Arc<Cluster>, host: Arc<Host>, mut prng: Prng) {
    let objects = cluster.oracle.objects();
    let object = prng.index(objects.len()).and_then(|index| objects.get(index)).cloned();
    let client = Client { cluster: Arc::clone(cluster), host };
    let choice = prng.below(24);
    match (choice, object) {
        (0..=5, _) => client.read(any_key(&mut prng), prng).await,
        (6..=11, _) => write(client, prng).await,
        (12 | 13, _) => client.append(any_key(&mut prng), small_content(&mut prng), prng).await,
        (14, _) => client.delete(deletable_key(&mut prng)).await,
        (15, _) => client.copy(any_key(&mut prng), deletable_key(&mut prng)).await,
        (16, _) => client.rename(deletable_key(&mut prng), any_key(&mut prng)).await,
        (17 | 18, Some(object)) => client.download(object, prng).await,
        (19, Some(object)) => client.unpin(object.cid).await,
        _ => client.pin(content(&mut prng.fork()), prng).await,
    }
}

/// Writes a key, with or without a precondition.
async fn write(client: Client, mut prng: Prng) {
    let bytes = content(&mut prng.fork());
    let (key, condition) = match prng.below(10) {
        0..=3 => (any_key(&mut prng), Condition::Anyhow),
        4 | 5 => {
            let seconds = client.cluster.world.clock().nanos() / 1_000_000_000;
            (format!("race-{}", seconds / RACE_INTERVAL.as_secs()), Condition::Absent)
        }
        6 => (any_key(&mut prng), Condition::Absent),
        _ => {
            let key = any_key(&mut prng);
            let newest = client.cluster.oracle.newest(&key);
            (key, newest.map_or(Condition::Absent, |observed| Condition::Version(observed.version)))
        }
    };
    client.put(key, condition, bytes, prng).await;
}

fn any_key(prng: &mut Prng) -> String {
    requests::key(prng.below(KEYS))
}

/// Returns a key that may be deleted.
fn deletable_key(prng: &mut Prng) -> String {
    requests::key(UNDELETED_KEYS + prng.below(KEYS - UNDELETED_KEYS))
}

/// Draws the bytes of an object: mostly small, some of several chunks, some that were uploaded before.
pub(super) fn content(prng: &mut Prng) -> Bytes {
    let shared = prng.chance(1, 4).then(|| prng.below(SHARED_CONTENTS));
    let mut drawn = shared.map_or_else(|| prng.fork(), Prng::new);
    let size = match drawn.below(20) {
        0 => 0,
        1..=9 => 1 + drawn.below(4 << 10),
        10..=14 => drawn.below(64 << 10),
        15..=17 => drawn.below(300 << 10),
        _ => drawn.below(5 << 19),
    };
    random_bytes(&mut drawn, size)
}

fn small_content(prng: &mut Prng) -> Bytes {
    let size = 1 + prng.below(4 << 10);
    random_bytes(&mut prng.fork(), size)
}

/// Draws `size` bytes. A third of the results are compressible.
pub(super) fn random_bytes(prng: &mut Prng, size: u64) -> Bytes {
    let size = usize::try_from(size).unwrap_or(0);
    let mut bytes = Vec::with_capacity(size + 8);
    while bytes.len() < size {
        bytes.extend_from_slice(&prng.next_u64().to_le_bytes());
    }
    bytes.truncate(size);
    if bytes.first().is_some_and(|first| first.is_multiple_of(3)) {
        bytes[1..].iter_mut().for_each(|byte| *byte &= 0x0F);
    }
    bytes.into()
}

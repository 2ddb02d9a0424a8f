//! Checks that no unreferenced block remains once the faults have stopped and the grace period has
//! passed. It inspects the stores and relies only on the listings of the metadata.

use std::collections::BTreeSet;
use std::time::Duration;

use node_peer::Node;
use node_services::meta::Freshness;
use protocol_base::limits::LIST_ROWS_MAX;
use protocol_base::{Fault, Kind, OwnerId};
use protocol_metadata::metadata::s3::{self, PageQuery};
use protocol_metadata::metadata::{Source, SourceError, query, session_of};

use super::cluster::{Cluster, Host};
use crate::SimEnv;

const TIMEOUT: Duration = Duration::from_secs(10);

/// Outlasts the upload session of a crashed peer, and the longest pause of reference restoration.
const SESSION_EXPIRY: Duration = Duration::from_secs(660);

/// How often time is skipped. In total it is less than the interval between sweeps, which would
/// hide a missed event.
const SKIPS: usize = 12;

/// After each skip, the peers get this many seconds to purge and collect.
const SECONDS_PER_SKIP: usize = 5;

/// Describes the garbage that remains.
pub(super) async fn find(cluster: &Cluster) -> Option<String> {
    let mut found = None;
    for second in 0..=SKIPS * SECONDS_PER_SKIP {
        cluster.hosts().iter().for_each(Host::boot);
        found = Some(inspect_all(cluster).await?);
        if second % SECONDS_PER_SKIP == 1 {
            cluster.skip(Duration::from_millis(cluster.plan.grace_ms) + SESSION_EXPIRY).await;
        }
        cluster.world.clock().sleep(Duration::from_secs(1)).await;
    }
    found
}

/// Describes the garbage that exists now.
pub async fn inspect_all(cluster: &Cluster) -> Option<String> {
    for host in cluster.hosts().iter().filter(|host| !host.is_retired()) {
        match host.call(TIMEOUT, inspect).await {
            Some(Ok(())) => {}
            Some(Err(fault)) => return Some(format!("n{}: {fault}", host.number)),
            None => return Some(format!("n{} does not respond", host.number)),
        }
    }
    None
}

/// Fails if a peer stores garbage.
async fn inspect(node: Node<SimEnv>) -> Result<(), Fault> {
    let garbage = |detail: String| Err(Fault::new(Kind::Conflict, detail));
    let live = node.meta().read(Freshness::Latest, live_uploads).await?;
    let opened = node.meta().read(Freshness::Local, query::totals).await?.session_last;
    let (store, mut referenced) = (&node.objects().store, BTreeSet::new());
    for owner in store.owners_after(None, usize::from(u16::MAX)).await? {
        let blocks = store.owned_after(owner, None, LIST_ROWS_MAX).await?;
        if session_of(owner) > opened {
            // A flipped bit created this owner. No event reports it, so only a sweep frees it.
            node.collect().await?;
        }
        if !live.contains(&owner) {
            return garbage(format!("{} blocks of unused upload {owner} remain", blocks.len()));
        }
        referenced.extend(blocks);
    }
    match node.usage().blocks.saturating_sub(referenced.len() as u64) {
        0 => Ok(()),
        orphans => garbage(format!("{orphans} blocks have no owner")),
    }
}

/// Returns the uploads of all pins, parts and versions, except those of deleted objects.
fn live_uploads(state: &dyn Source) -> Result<BTreeSet<OwnerId>, SourceError> {
    let contents = query::contents(state, None, None, (LIST_ROWS_MAX, u64::MAX))?.entries;
    let mut live: BTreeSet<OwnerId> =
        contents.iter().filter(|entry| !entry.is_deleted).map(|entry| entry.upload).collect();
    let all = PageQuery { limit: LIST_ROWS_MAX, ..PageQuery::default() };
    for bucket in query::buckets(state, None, LIST_ROWS_MAX)? {
        for (_, upload) in s3::query::uploads(state, &bucket.name, &all, None)?.rows {
            let parts = s3::query::parts(state, upload.id, 0, LIST_ROWS_MAX)?;
            live.extend(parts.iter().map(|part| part.upload));
        }
    }
    Ok(live)
}

//! Refills the blocks of a failed or missing disk from other replicas.
//!
//! Anti-entropy would find them too, but the other peers have no reason to start a round. This task
//! hands them to the scrub's rewrite jobs instead, one page at a time. What it cannot restore is
//! left to anti-entropy and scrub.

use std::collections::BTreeSet;
use std::time::Duration;

use node_runtime::env::Env;
use node_services::store::StoreError;
use protocol_base::limits::BLOCK_BYTES_MAX;
use tracing::debug;

use super::RepairContext;

/// How often to look for absent segments, and for room to refill them.
const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// How often the progress of a page is checked.
const PAGE_POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Time without progress after which the rest of a page is skipped.
const PAGE_TIMEOUT: Duration = Duration::from_secs(10);

/// Runs until the peer stops. Returns at once if the peer has one disk.
pub(crate) async fn refill<E: Env>(context: RepairContext<E>) {
    let RepairContext { env, store, meta, peers, .. } = &context;
    let mut done = BTreeSet::new();
    while store.has_several_disks() {
        env.sleep_until(env.now().after(POLL_INTERVAL)).await;
        let absent = store.absent_segments();
        done.retain(|number| absent.contains(number));
        for number in absent.iter() {
            let is_replicated = peers.view().placement().topology().copies().get() > 1;
            if done.contains(number) || !is_replicated || !meta.has_leader_contact() {
                continue;
            }
            match refill_segment(&context, *number).await {
                Ok(()) => _ = done.insert(*number),
                Err(err) => debug!(number, %err, "cannot refill a segment; will retry"),
            }
        }
    }
}

async fn refill_segment<E: Env>(context: &RepairContext<E>, number: u32) -> Result<(), StoreError> {
    let env = &context.env;
    let store = &context.store;
    let mut from = 0;
    while store.absent_segments().contains(&number) {
        let page = store.records_in(number, from).await?;
        let Some(&(last, _)) = page.last() else { return Ok(()) };
        while store.disk_report().await.free_bytes < Some(BLOCK_BYTES_MAX.into()) {
            env.sleep_until(env.now().after(POLL_INTERVAL)).await;
        }
        for (_, cid) in &page {
            store.report_corrupt(*cid).await?;
        }
        let mut left = page.len();
        let mut advanced_at = env.now();
        while left > 0 && env.now().since(advanced_at) < PAGE_TIMEOUT {
            env.sleep_until(env.now().after(PAGE_POLL_INTERVAL)).await;
            let remaining = store.records_in(number, from).await?;
            let remaining = remaining.partition_point(|(offset, _)| *offset <= last);
            if remaining < left {
                (left, advanced_at) = (remaining, env.now());
            }
        }
        from = last + 1;
    }
    Ok(())
}

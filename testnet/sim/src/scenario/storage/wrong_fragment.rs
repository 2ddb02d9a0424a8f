//! Gives a holder a wrong fragment with a valid checksum, and checks that its scrub replaces it.
//!
//! The fault uses up a block's redundancy, so it is injected only once the cluster has settled.

use std::sync::Arc;
use std::time::Duration;

use node_peer::Node;
use node_runtime::env::Env as _;
use protocol_base::erasure::{Fragment, Point};
use protocol_base::wire::BlockOutcome;
use protocol_base::{Cid, Fault, Kind, OwnerId};

use super::incidents::Site;
use crate::SimEnv;
use crate::properties::Property;

pub(super) const REPLACED: &str = "wrong fragment replaced";

/// The time for one scrub pass, and how many passes may miss a holder that is still reconnecting.
const PASS_TIME: Duration = Duration::from_secs(5);
const PASSES_MAX: u32 = 12;

pub(super) async fn inject(site: &mut Site) {
    // Releasing an upload drops all its blocks, so it must have only one on the holder.
    let mut choices = Vec::new();
    for host in site.machines() {
        for upload in site.ledger.view().uploads.keys() {
            if let [key] = host.machine.device().keys_of(*upload)[..]
                && key.is_fragment()
            {
                choices.push((Arc::clone(&host), *upload, key));
            }
        }
    }
    let Some(chosen) = site.prng.index(choices.len()) else { return };
    let (host, upload, key) = choices.swap_remove(chosen);
    let point = Point::of(host.machine.peer());
    let run = move |node| falsify_and_scrub(node, upload, key, point);
    match host.call(PASS_TIME * (PASSES_MAX + 1), run).await {
        Some(Ok(true)) => site.ledger.count(REPLACED),
        Some(Ok(false)) => {}
        failed => {
            let detail = format!("n{} did not replace fragment {key}: {failed:?}", host.number);
            site.ledger.record_violation(Property::Heals, detail);
        }
    }
}

/// Returns false if the fragment was collected, or another upload kept the correct one.
async fn falsify_and_scrub(
    node: Node<SimEnv>,
    upload: OwnerId,
    key: Cid,
    point: Point,
) -> Result<bool, Fault> {
    let store = &node.objects().store;
    let Ok(Some(correct)) = store.get(key).await else { return Ok(false) };
    let block_bytes = u32::from_be_bytes([correct[4], correct[5], correct[6], correct[7]]);
    let other_block = vec![0xA5; block_bytes as usize];
    let coding = key.class().coding().expect("the key names a fragment");
    let wrong = Fragment::derive(&key, &other_block, coding, point).expect("the length is valid");
    store.release(upload).await?;
    if store.put_fragment(key, wrong.into_bytes(), upload).await? == BlockOutcome::AlreadyHeld {
        return Ok(false);
    }
    for _ in 0..PASSES_MAX {
        node.begin_scrub().await?;
        node.env().sleep_until(node.env().now().after(PASS_TIME)).await;
        match store.get(key).await {
            Ok(Some(held)) if held == correct => return Ok(true),
            Ok(None) => return Ok(false),
            Ok(Some(_)) | Err(_) => {}
        }
    }
    Err(Fault::new(Kind::Corrupt, "it is still wrong after every scrub pass"))
}

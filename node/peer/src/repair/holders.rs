//! Finds out which members hold the blocks of one file, and how many of them it can lose.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future::join_all;
use node_runtime::env::Env;
use node_services::calls::GetStats;
use protocol_api::{FileHolder, FileHolders};
use protocol_base::wire::Class;
use protocol_base::{Cid, Fault, PeerId};
use protocol_blocks::repair::ContentRoots;
use protocol_blocks::transfer::Margin;

use super::survey::{LocatedBlock, Survey};
use crate::objects::ObjectContext;

/// The survey stops after about this many blocks, which are 16 GiB of fixed chunks.
const BLOCKS_MAX: u64 = 1 << 14;

const DETAILS_TIMEOUT: Duration = Duration::from_secs(2);

/// Asks every online member for the blocks of the file `root`.
pub(crate) async fn holders_of<E: Env>(
    context: &ObjectContext<E>,
    root: Cid,
) -> Result<FileHolders, Fault> {
    let _permit = context.admit()?;
    let view = context.peers.view();
    let roots = [ContentRoots::of_dag(root)];
    let mut survey = Survey::new(context, &roots, 1);
    let mut found = FileHolders::default();
    let mut margin = Margin::UNLIMITED;
    let mut counts: BTreeMap<(PeerId, bool), u64> = BTreeMap::new();
    loop {
        let batch = survey.step().await?.len() as u64;
        found.blocks += batch;
        let readable = survey.readable.iter().filter_map(|it| it.best_form(&view));
        // These show which machines to turn on.
        let unreadable = survey.unreadable.iter().map(|LocatedBlock { block, holders }| {
            let (key, holders) = holders.forms(block.cid).next().unwrap_or((block.cid, &[]));
            (Margin::default(), key, holders)
        });
        for (of_block, key, holders) in readable.chain(unreadable) {
            margin = margin.and(of_block);
            let offline = view.assigned(&key).into_iter().filter(|peer| !view.is_online(*peer));
            let confirmed = holders.iter().map(|peer| (*peer, true));
            for holder in confirmed.chain(offline.map(|peer| (peer, false))) {
                *counts.entry(holder).or_default() += 1;
            }
        }
        found.partial = batch > 0 && found.blocks > BLOCKS_MAX;
        if batch == 0 || found.partial {
            break;
        }
    }
    found.unreadable_blocks = survey.findings.iter().map(|it| it.lost + it.unavailable).sum();
    if found.unreadable_blocks == 0 && !counts.is_empty() {
        let confirmed = counts.keys().filter(|(_, confirmed)| *confirmed);
        let machines = join_all(confirmed.map(|(peer, _)| machine_of(context, *peer))).await;
        found.peers_tolerated = margin.peers;
        found.failures_tolerated = Margin::groups_tolerated(machines, margin.peers);
        found.zones_tolerated = margin.zones.min(found.failures_tolerated);
    }
    let holder = |((peer, confirmed), blocks): ((PeerId, bool), u64)| {
        let info = view.peers().get(&peer)?;
        let (peer_id, zone) = (peer.to_string(), info.zone.name().to_owned());
        Some(FileHolder { peer_id, name: info.name.clone(), zone, blocks, confirmed })
    };
    found.holders = counts.into_iter().filter_map(holder).collect();
    found.holders.sort_by(|one, other| one.name.cmp(&other.name));
    Ok(found)
}

/// Returns the machine of a member. One that reports none counts as a machine of its own, as in the status.
async fn machine_of<E: Env>(context: &ObjectContext<E>, peer: PeerId) -> String {
    let details = if peer == context.peers.view().own() {
        Some(context.peers.stats().details())
    } else {
        context
            .rpc
            .call(peer, Class::Control, GetStats, DETAILS_TIMEOUT)
            .await
            .ok()
            .map(|it| it.details)
    };
    details.and_then(|details| details.machine).unwrap_or_else(|| peer.to_string())
}

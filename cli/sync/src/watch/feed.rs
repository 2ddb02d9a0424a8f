//! Observes a remote folder through its bucket's change feed.

use cli_base::output;
use cli_client::changes::{Feed, FeedEvent};
use cli_client::endpoint::Endpoints;
use cli_transfer::filter::Filter;
use cli_transfer::remote::Folder;
use protocol_base::Fault;

use super::queue::Queue;
use super::schedule::outage_delay;

/// Queues every change. It also requests the first full pass, which must list after the feed has a
/// cursor.
pub(super) async fn follow(endpoints: &Endpoints, folder: &Folder, filter: &Filter, queue: &Queue) {
    let mut failures = 0;
    let mut feed = loop {
        match Feed::start(endpoints, folder.location()).await {
            Ok(feed) => break feed,
            Err(fault) => {
                // The pass finds out whether the folder can be synced without the feed.
                if failures == 0 {
                    queue.rescan();
                }
                back_off(queue, &fault, &mut failures).await;
            }
        }
    };
    queue.stop_polling();
    queue.rescan();
    loop {
        match feed.next().await {
            Ok(FeedEvent::Changes(changes)) => {
                let prefix = folder.location().prefix.as_str();
                let [gone, present] = [false, true].map(|exists| {
                    let changes = changes.iter().filter(|change| change.object.is_some() == exists);
                    let keys = changes.filter_map(|change| change.key.strip_prefix(prefix));
                    keys.filter(|key| !filter.excludes_key(key)).collect::<Vec<_>>()
                });
                // The feed does not say which keys belong to one rename.
                queue.backlog().moves(&gone, &present);
                gone.iter().chain(&present).for_each(|key| queue.change(key));
            }
            Ok(FeedEvent::ListAgain(reset)) => {
                output::warning(&format!("rescanning {folder}: {}", reset.detail));
                queue.rescan();
            }
            Err(fault) => {
                back_off(queue, &fault, &mut failures).await;
                continue;
            }
        }
        failures = 0;
        // During the outage, a peer without a quorum may have served a pass a stale listing.
        if queue.stop_polling() {
            queue.rescan();
        }
    }
}

async fn back_off(queue: &Queue, fault: &Fault, failures: &mut u32) {
    queue.start_polling(&fault.detail);
    *failures = failures.saturating_add(1);
    tokio::time::sleep(outage_delay(*failures)).await;
}

//! Observes a remote folder through its bucket's change feed.

use std::time::Duration;

use cli_base::output;
use cli_client::changes::{Feed, FeedEvent};
use cli_transfer::filter::Filter;
use protocol_base::Fault;

use super::queue::Queue;
use super::schedule::outage_delay;
use crate::remote::{Follower, Side};

/// How long a peer may hold a request. It adds to the time in which a hung peer is noticed.
const WAIT: Duration = Duration::from_secs(10);

/// Queues every change. It also requests the first full pass, which must list after the feed has a
/// cursor.
pub(crate) async fn follow(side: Side<'_>, filter: &Filter, queue: &Queue) {
    let mut failures = 0;
    let follower = Follower::new(side);
    while follower.cursor().is_none() {
        match Feed::start(side.endpoints, side.folder.location()).await {
            Ok(feed) => follower.set_cursor(Some(feed.cursor().to_owned())),
            Err(fault) => {
                // The pass finds out whether the folder can be synced without the feed.
                if failures == 0 {
                    queue.rescan();
                }
                back_off(queue, &fault, &mut failures).await;
            }
        }
    }
    queue.stop_polling();
    queue.rescan();
    loop {
        match follower.next(WAIT).await.map(|(event, _)| event) {
            Ok(FeedEvent::Changes(changes)) => {
                let [gone, present] = [false, true].map(|exists| {
                    let changes = changes.iter().filter(|change| change.object.is_some() == exists);
                    let keys = changes.map(|change| change.key.as_str());
                    keys.filter(|key| !filter.excludes_key(key)).collect::<Vec<_>>()
                });
                // The feed does not say which keys belong to one rename.
                queue.backlog().moves(&gone, &present);
                gone.iter().chain(&present).for_each(|key| queue.change(key));
            }
            Ok(FeedEvent::ListAgain(reset)) => {
                output::warning(&format!("rescanning {}: {}", side.folder, reset.detail));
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

//! The scrub task: answers requests and samples client load, while [`Scrubber`] reads. A request therefore never waits
//! for a disk that is spinning up, or for the holders of a fragment.

use node_runtime::env::Env;
use protocol_blocks::repair::{ScrubProgress, ScrubSettings};
use tracing::info;

use super::burst::{POLL_INTERVAL, Scrubber};
use super::handle::{ScrubInbox, ScrubRequest};
use crate::repair::RepairContext;

/// Scrubs until the peer stops.
pub(crate) async fn scrub<E: Env>(
    context: RepairContext<E>,
    settings: ScrubSettings,
    inbox: ScrubInbox,
) {
    let ScrubInbox { mut incoming, metrics, fragment_metrics } = inbox;
    let env = context.env.clone();
    let scrubber = Scrubber::resume(context, settings, metrics, fragment_metrics).await;
    let mut reading = Box::pin(scrubber.run());
    let mut next_poll = env.now();
    loop {
        tokio::select! {
            biased; // client requests are rare and cannot starve the timer
            Some(request) = incoming.recv() => match request {
                // The client may have disconnected.
                ScrubRequest::Progress(reply) => drop(reply.send(progress(&scrubber))),
                ScrubRequest::Pass(reply) => {
                    scrubber.schedule().hurry(env.now());
                    reading = Box::pin(scrubber.run());
                    info!("scrub started on request");
                    reply.send(()).ok();
                }
            },
            () = env.sleep_until(next_poll) => {
                let now = env.now();
                scrubber.budget().foreground(now, &scrubber.context.foreground());
                next_poll = now.after(POLL_INTERVAL);
            }
            never = &mut reading => match never {},
        }
    }
}

fn progress<E: Env>(scrubber: &Scrubber<E>) -> ScrubProgress {
    let metrics = &scrubber.metrics;
    let held_bytes = scrubber.context.store.usage().used_bytes;
    let rate = scrubber.budget().bytes_per_second();
    let pass = scrubber.schedule().progress(held_bytes, rate);
    ScrubProgress {
        passes: metrics.passes.get(),
        blocks: metrics.blocks.get(),
        bytes: metrics.bytes.get(),
        blocks_corrupt: metrics.corrupt_blocks.get(),
        blocks_repaired: metrics.repaired_blocks.get(),
        ..pass
    }
}

//! Obtains the texts that this peer coordinates: from another peer if one has them, and otherwise
//! through a job.

use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use node_runtime::env::Env;
use protocol_base::{Fault, PeerId};
use protocol_blocks::work::{ExtractJob, Priority};
use protocol_federation::text::{TextCall, TextLane, TextRequest, Tools};
use tracing::debug;

use super::Texts;
use super::queue::TextQueue;

/// How long a request waits for its jobs. A small file thus needs only one request.
const JOB_WAIT: Duration = Duration::from_millis(250);

/// Peers that are asked for a text before it is extracted. Every peer collects every text, so a few
/// are enough.
const SOURCES_MAX: usize = 8;

impl<E: Env> Texts<E> {
    /// Starts to obtain the wanted texts that are not cached, and waits briefly for them. Returns
    /// whether any is on its way. An error sends the requester to the next coordinator.
    pub(super) async fn obtain(
        &self,
        wanted: &[TextRequest],
        is_recent: bool,
    ) -> Result<bool, Fault> {
        let missing = self.shared.cache.missing(wanted).await?;
        // This peer may learn that a bucket is indexed a little later than the requester.
        let Some(queue) = self.queue().filter(|_| self.is_ready() && !missing.is_empty()) else {
            return Ok(false);
        };
        self.shared.cache.require_room().await?;
        let now = self.env().now();
        queue.require_parser(now)?;
        let admitted = queue.admit(now, &missing, is_recent);
        if !admitted.is_empty() {
            self.env().spawn("texts.obtain", self.clone().complete(Arc::clone(&queue), admitted));
        }
        self.env().within(JOB_WAIT, queue.wait_for(&missing)).await;
        let now = self.env().now();
        queue.require_parser(now)?;
        Ok(queue.expects_any(now, &missing))
    }

    /// Obtains admitted files, and removes each from the window when it is done or has failed.
    async fn complete(self, queue: Arc<TextQueue>, admitted: Vec<(TextRequest, TextLane)>) {
        let wanted: Vec<TextRequest> = admitted.iter().map(|(request, _)| *request).collect();
        let missing = match self.fetch_existing(&wanted).await {
            Ok(missing) => missing,
            Err(fault) => {
                debug!(err = %fault, "cannot look for texts on other peers");
                return wanted.iter().for_each(|request| queue.fail(self.env().now(), request));
            }
        };
        let mut jobs = FuturesUnordered::new();
        for (request, lane) in admitted {
            if missing.contains(&request) {
                jobs.push(self.submit(&queue, request, lane));
            } else {
                queue.finish(&request);
            }
        }
        while jobs.next().await.is_some() {}
    }

    async fn submit(&self, queue: &TextQueue, request: TextRequest, lane: TextLane) {
        let priority = if lane == TextLane::Recent { Priority::Normal } else { Priority::Idle };
        let job =
            ExtractJob { root: request.root, size: request.size, tools: request.needs.bits() };
        match queue.work.attempt(job.job(priority)).await {
            Ok(()) => queue.finish(&request),
            Err(fault) => {
                debug!(root = %request.root, err = %fault, "cannot extract a text; will retry");
                queue.fail(self.env().now(), &request);
            }
        }
    }

    /// Copies the wanted texts that other peers have, and returns the rest. Fails if every peer that
    /// it asks fails.
    async fn fetch_existing(&self, wanted: &[TextRequest]) -> Result<Vec<TextRequest>, Fault> {
        // An earlier job may have ended between the first lookup and the admission.
        let mut missing = self.shared.cache.missing(wanted).await?;
        let mut outcomes = Vec::new();
        for peer in self.sources() {
            outcomes.push(self.fetch_from(peer, &mut missing).await);
        }
        outcomes.into_iter().reduce(Result::or).unwrap_or(Ok(())).map(|()| missing)
    }

    /// Returns the peers to ask for texts. The fullest come first, because they are not new.
    pub(super) fn sources(&self) -> Vec<PeerId> {
        let view = self.context().peers.view();
        let members = self.shared.members.lock();
        let online = view.remaining_peers(&[view.own()]).into_iter().map(|online| online.peer);
        online.filter(|peer| members.can_run(*peer, Tools::NONE)).take(SOURCES_MAX).collect()
    }

    /// Copies texts from one peer, and removes them from `missing`.
    async fn fetch_from(&self, peer: PeerId, missing: &mut Vec<TextRequest>) -> Result<(), Fault> {
        // Each response holds at least one text, or drops a corrupt one.
        for _ in 0..missing.len() {
            let reply = self.call(peer, TextCall::Fetch { wanted: missing.clone() }).await?;
            if !reply.texts.is_empty() {
                self.receive(missing, reply.texts).await?;
                let rest = self.shared.cache.missing(missing).await?;
                *missing = rest;
            }
            if !reply.has_more {
                break;
            }
        }
        Ok(())
    }
}

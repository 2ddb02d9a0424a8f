//! Requests texts from their coordinators, and stores those that arrive.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use node_runtime::env::Env;
use node_services::calls::ExchangeTexts;
use protocol_base::format::Blob;
use protocol_base::wire::Class;
use protocol_base::{Cid, Fault, Kind, PeerId};
use protocol_federation::text::{REQUEST_ROOTS_MAX, StoredText, TextCall, TextReply, TextRequest};
use tracing::debug;

use super::{Texts, format_fault, roots_of};

/// Timeout of a request, which moves about as much as a block.
const TIMEOUT: Duration = Duration::from_secs(10);

/// Coordinators that one round asks at once. Each response may hold a megabyte.
const CALLS_MAX: usize = 8;

/// The outcome of asking each coordinator once.
pub(crate) struct TextRound {
    cached: Vec<Cid>,
    /// Whether a coordinator is working towards a missing text, so that it is worth waiting.
    pub(crate) is_in_progress: bool,
}

impl<E: Env> Texts<E> {
    /// Fetches the wanted texts that exist, and has the others extracted. Returns the roots whose
    /// text is now cached and cannot improve. The caller repeats the request for the rest.
    ///
    /// # Errors
    /// There are more than [`REQUEST_ROOTS_MAX`] files, or the disk cannot be read.
    pub async fn request(&self, wanted: &[TextRequest]) -> Result<Vec<Cid>, Fault> {
        Ok(Box::pin(self.request_round(wanted, false)).await?.cached)
    }

    /// Like [`Self::request`], for files that were just written. They go ahead of a backlog.
    pub async fn request_recent(&self, wanted: &[TextRequest]) -> Result<Vec<Cid>, Fault> {
        Ok(Box::pin(self.request_round(wanted, true)).await?.cached)
    }

    pub(crate) async fn request_round(
        &self,
        wanted: &[TextRequest],
        is_recent: bool,
    ) -> Result<TextRound, Fault> {
        if wanted.len() > REQUEST_ROOTS_MAX {
            let detail = format!("cannot request more than {REQUEST_ROOTS_MAX} texts at once");
            return Err(Fault::new(Kind::Invalid, detail));
        }
        let is_ready = self.is_ready();
        let tools = self.cluster_tools();
        let roots = roots_of(wanted);
        let mut states = self.states(&roots).await?;
        let mut missing = BTreeMap::new();
        for (request, state) in wanted.iter().zip(&states) {
            let needs = match state {
                None => request.needs.intersection(tools),
                Some(state) if state.can_improve(tools) => tools,
                Some(_) => continue,
            };
            missing.insert(request.root, TextRequest { needs, ..*request });
        }
        let mut is_in_progress = false;
        if is_ready && !missing.is_empty() && self.has_room().await {
            is_in_progress =
                self.ask_coordinators(missing.into_values().collect(), is_recent).await;
            states = self.states(&roots).await?;
        }
        let pairs = roots.into_iter().zip(states);
        let done = pairs.filter(|(_, state)| state.is_some_and(|state| !state.can_improve(tools)));
        Ok(TextRound { cached: done.map(|(root, _)| root).collect(), is_in_progress })
    }

    /// Returns whether any of the texts is on its way.
    async fn ask_coordinators(&self, missing: Vec<TextRequest>, is_recent: bool) -> bool {
        let mut by_coordinator: BTreeMap<PeerId, Vec<TextRequest>> = BTreeMap::new();
        for request in missing {
            if let Some(peer) = self.coordinator_of(&request) {
                by_coordinator.entry(peer).or_default().push(request);
            }
        }
        let mut is_in_progress = false;
        let mut calls = FuturesUnordered::new();
        for (peer, wanted) in by_coordinator {
            if calls.len() >= CALLS_MAX {
                is_in_progress |= calls.next().await == Some(true);
            }
            calls.push(self.ask_coordinator(peer, wanted, is_recent));
        }
        calls.collect::<Vec<bool>>().await.contains(&true) || is_in_progress
    }

    async fn ask_coordinator(
        &self,
        peer: PeerId,
        wanted: Vec<TextRequest>,
        is_recent: bool,
    ) -> bool {
        let asked = async {
            if peer == self.context().peers.view().own() {
                return self.obtain(&wanted, is_recent).await;
            }
            let reply =
                self.call(peer, TextCall::Obtain { wanted: wanted.clone(), is_recent }).await?;
            self.receive(&wanted, reply.texts).await.map(|()| reply.has_more)
        };
        asked.await.unwrap_or_else(|fault| {
            debug!(%peer, err = %fault, "cannot get texts from their coordinator");
            self.shared.members.lock().avoid(self.env().now(), peer);
            false
        })
    }

    /// Verifies and stores texts from another peer.
    pub(super) async fn receive(
        &self,
        wanted: &[TextRequest],
        texts: Vec<Blob>,
    ) -> Result<(), Fault> {
        let mut verified = Vec::new();
        for Blob(bytes) in texts {
            verified.push(StoredText::decode(bytes).map_err(format_fault)?);
        }
        let written = self.shared.cache.write(wanted, &verified).await?;
        self.shared.metrics.fetched.inc_by(written);
        Ok(())
    }

    pub(super) async fn call(&self, peer: PeerId, call: TextCall) -> Result<TextReply, Fault> {
        let class = if call == TextCall::Tools { Class::Control } else { Class::Background };
        self.context().rpc.call(peer, class, ExchangeTexts(call), TIMEOUT).await
    }
}

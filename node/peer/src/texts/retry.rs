//! Extracts files again whose last attempt failed.
//!
//! Every peer caches a failure, and would pass it back to one that merely forgot it. So a retry marks
//! the failure as outdated on all online members. The others copy the new text at their next sweep.

use std::sync::atomic::Ordering;

use futures::future::join_all;
use node_runtime::env::Env;
use node_services::meta::Sweep;
use protocol_base::{Cid, Fault, Kind, PeerId};
use protocol_federation::text::{REQUEST_ROOTS_MAX, TextCall, TextRequest, TextState, Tools};
use tracing::debug;

use super::Texts;
use super::cache::TextCache;

impl<E: Env> Texts<E> {
    /// Has the cluster extract those of the files again whose failure can be retried.
    pub async fn retry(&self, roots: &[Cid]) -> Result<(), Fault> {
        for roots in roots.chunks(REQUEST_ROOTS_MAX) {
            if !self.is_ready() {
                let detail = "this peer has not heard from the other members yet; try again";
                return Err(Fault::new(Kind::Unavailable, detail));
            }
            let call = TextCall::Retry { wanted: requests_for(roots) };
            let peers = self.online_extractors().into_keys();
            let replies = join_all(peers.map(|peer| self.call(peer, call.clone()))).await;
            if let Some(fault) = replies.into_iter().find_map(Result::err) {
                let detail = format!("cannot ask every peer to read the files again: {fault}");
                return Err(Fault::new(Kind::Unavailable, detail));
            }
            // This peer comes last, so that it still lists the files after an error.
            self.shared.cache.expire_failures(roots).await?;
        }
        Ok(())
    }

    /// Returns whether a retry has changed any cached result since the last call.
    pub(crate) fn take_revised(&self) -> bool {
        self.shared.cache.is_revised.swap(false, Ordering::Relaxed)
    }

    /// Replaces cached failures with other peers' texts, in case this peer has missed a retry.
    pub(super) async fn adopt_retried(&self, sweep: &mut Sweep<E>) -> Result<(), Fault> {
        let mut sources = self.sources();
        let mut cursor = Some(TextCache::<E>::first_key());
        while cursor.is_some() && !sources.is_empty() {
            let roots = self.shared.cache.next_roots(&mut cursor).await?;
            sweep.end_page(roots.len()).await;
            for roots in roots.chunks(REQUEST_ROOTS_MAX) {
                let mut failed = self.failures_among(roots).await?;
                for peer in sources.clone() {
                    if let Err(fault) = self.adopt_from(peer, &mut failed).await {
                        debug!(%peer, err = %fault, "cannot compare failed extractions");
                        sources.retain(|source| *source != peer);
                    }
                }
            }
        }
        Ok(())
    }

    /// Copies one peer's texts of the `failed` files, and removes those files from the list.
    async fn adopt_from(&self, peer: PeerId, failed: &mut Vec<Cid>) -> Result<(), Fault> {
        while !failed.is_empty() {
            let wanted = requests_for(failed);
            let reply = self.call(peer, TextCall::Fetch { wanted: wanted.clone() }).await?;
            self.receive(&wanted, reply.texts).await?;
            *failed = self.failures_among(failed).await?;
            if !reply.has_more || failed.len() == wanted.len() {
                break;
            }
        }
        Ok(())
    }

    async fn failures_among(&self, roots: &[Cid]) -> Result<Vec<Cid>, Fault> {
        let states = self.states(roots).await?;
        let failed =
            roots.iter().zip(states).filter(|(_, it)| it.is_some_and(TextState::can_retry));
        Ok(failed.map(|(root, _)| *root).collect())
    }
}

/// Returns requests that start no job, and therefore need no size.
fn requests_for(roots: &[Cid]) -> Vec<TextRequest> {
    roots.iter().map(|&root| TextRequest { root, size: 0, needs: Tools::NONE }).collect()
}

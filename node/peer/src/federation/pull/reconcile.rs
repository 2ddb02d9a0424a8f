//! Pull by set reconciliation: finds the entries in which the index and the origin differ, and
//! fetches the missing ones. It is the fallback for an origin that has no digest and cannot list its
//! changes.

use std::collections::BTreeMap;

use node_runtime::env::Env;
use protocol_base::limits::OVERLAY_IDS_MAX;
use protocol_federation::catalog::{
    CatalogVersion, Entry, EntryId, Items, OverlayRequest, OverlayResponse, Reconciler,
    SetDifference, SignedEntry,
};
use tracing::debug;

use super::{CatalogPull, PullError, put};

impl<E: Env> CatalogPull<E> {
    /// Reconciles and applies the differences. Returns `None` if an advertised entry was not
    /// delivered. Either it was just withdrawn or the contact is lagging, and another pass will
    /// tell.
    pub(super) async fn reconcile(&mut self) -> Result<Option<CatalogVersion>, PullError> {
        let held = self.held().await?;
        let (version, differs) = self.compare(&held).await?;
        let stays = held.len().saturating_sub(differs.surplus.len()) as u64;
        if stays + differs.missing.len() as u64 > self.pull.entries_max {
            return Err(PullError::OverQuota);
        }
        self.persist_head().await?;
        let cluster = self.pull.cluster;
        debug!(%cluster, missing = differs.missing.len(), gone = differs.surplus.len(), "catalog reconciled");
        self.queue_removals(held.iter().filter(|(_, id)| differs.surplus.contains(id)));
        let missing: Vec<EntryId> = differs.missing.into_iter().collect();
        let mut rest = &missing[..];
        let mut delivered = 0;
        while !rest.is_empty() {
            let page = rest.get(..OVERLAY_IDS_MAX).unwrap_or(rest);
            let found = self.fetch(page).await?;
            let done = found.last().map_or(page.len(), |(id, _)| {
                page.iter().position(|requested| requested == id).map_or(page.len(), |at| at + 1)
            });
            delivered += found.len();
            let wall = self.context.env.wall();
            let found = found.into_iter().map(|(id, entry)| put(cluster, id, entry, wall));
            self.pending.extend(found);
            self.flush_if_full().await?;
            rest = rest.get(done..).unwrap_or_default();
        }
        self.flush().await?;
        Ok((delivered == missing.len()).then_some(version))
    }

    /// Returns the differences and the catalog version that they apply to.
    async fn compare(
        &mut self,
        held: &[(u64, EntryId)],
    ) -> Result<(CatalogVersion, SetDifference), PullError> {
        let items = Items::of(held.iter().copied())?;
        let (mut pulling, mut message) = Reconciler::begin(items)?;
        let mut first: Option<CatalogVersion> = None;
        loop {
            let cluster = self.pull.cluster;
            let request = OverlayRequest::Reconcile { cluster, message };
            let (now, response) = self.request_current(&request).await?;
            let OverlayResponse::Reconcile { message: response, .. } = response else {
                return Err(PullError::Unreached);
            };
            // Contacts may be at different versions. The result is at least as recent as the oldest
            // of them, which is never older than the announced head.
            let version = first.map_or(now, |first| first.min(now));
            first = Some(version);
            // Allow for entries that have since been withdrawn.
            let missing_max = self.pull.entries_max.saturating_mul(2);
            let missing_max = usize::try_from(missing_max).unwrap_or(usize::MAX);
            let step = move || pulling.step(&response, missing_max).map(|next| (pulling, next));
            let (stepped, next) = self.context.env.compute(step).await?;
            pulling = stepped;
            match next {
                Some(next) => message = next,
                None => return Ok((version, pulling.differs())),
            }
        }
    }

    /// Fetches and verifies those entries that still exist, in request order.
    async fn fetch(&mut self, ids: &[EntryId]) -> Result<Vec<(EntryId, Entry)>, PullError> {
        let request = OverlayRequest::Entries { cluster: self.pull.cluster, ids: ids.to_vec() };
        let OverlayResponse::Entries(received) = self.request(&request).await? else {
            return Err(PullError::Unreached);
        };
        let key = self.pull.key;
        let requested: BTreeMap<EntryId, usize> = ids.iter().copied().zip(0..).collect();
        let check = move || {
            let mut last = None;
            let mut found = Vec::with_capacity(received.len());
            for entry in received {
                let (id, entry) = SignedEntry::checked(entry, &key)?;
                // Require requested entries in request order, so that a gap means a withdrawal.
                let at = requested.get(&id).copied();
                if at.is_none() || at <= last {
                    return Err(PullError::Invalid(
                        "response contains entries that were not requested".to_owned(),
                    ));
                }
                last = at;
                found.push((id, entry));
            }
            Ok(found)
        };
        self.context.env.compute(check).await
    }
}

//! Incremental pull: requests the changes since the last complete pull, one page at a time.
//!
//! Entries are applied in sequence order, so an interrupted pull resumes where it stopped. If the
//! remote peer cannot list the removals or the tallies disagree, the pull falls back to
//! reconciliation.

use node_runtime::env::Env;
use protocol_federation::catalog::{
    CatalogVersion, Entry, EntryId, OverlayRequest, OverlayResponse, RemainingEntries, SignedEntry,
    Tally,
};
use tracing::debug;

use super::{CatalogPull, IndexState, PullCursor, PullError, put};

impl PullCursor {
    fn of(held: &[(u64, EntryId)]) -> Self {
        Self { last: held.last().map_or(0, |(sequence, _)| *sequence), tally: Tally::of(held) }
    }
}

impl<E: Env> CatalogPull<E> {
    /// Applies the changes and returns the catalog version reached, or `None` if reconciliation is
    /// needed.
    pub(super) async fn pull_changes(&mut self) -> Result<Option<CatalogVersion>, PullError> {
        let cluster = self.pull.cluster;
        // The cursor is invalid until the pull completes.
        let PullCursor { last: mut after, mut tally } = match self.state.take() {
            Some(IndexState::Entries(cursor)) => cursor,
            Some(IndexState::Copy) | None => PullCursor::of(&self.held().await?),
        };
        let mut has = Some(tally);
        let mut first: Option<CatalogVersion> = None;
        loop {
            let request = OverlayRequest::Changes { cluster, after, has };
            let (received, response) = self.request_current(&request).await?;
            let OverlayResponse::Changes { left, entries, next, .. } = response else {
                return Err(PullError::Unreached);
            };
            if has.take().is_some() {
                self.persist_head().await?;
                let Some(stays) = self.apply_removals(&left, tally).await? else { return Ok(None) };
                tally = stays;
            }
            // Contacts may be at different versions. The result is at least as recent as the
            // oldest.
            let version = first.map_or(received, |first| first.min(received));
            first = Some(version);
            let entries = self.check(entries, after).await?;
            debug!(%cluster, new = entries.len(), "catalog changes received");
            let before = after;
            after = entries.last().map_or(after, |(_, entry)| entry.sequence);
            let new: Vec<_> = entries.iter().map(|(id, entry)| (entry.sequence, *id)).collect();
            tally = tally.and(Tally::of(&new));
            if tally.count > self.pull.entries_max {
                return Err(PullError::OverQuota);
            }
            let wall = self.context.env.wall();
            let entries = entries.into_iter().map(|(id, entry)| put(cluster, id, entry, wall));
            self.pending.extend(entries);
            match next {
                Some(next) if next > before && next >= after => after = next,
                Some(_) => {
                    return Err(PullError::Invalid(
                        "pagination cursor does not advance".to_owned(),
                    ));
                }
                None => break,
            }
            self.flush_if_full().await?;
        }
        self.flush().await?;
        self.state = Some(IndexState::Entries(PullCursor { last: after, tally }));
        Ok(first)
    }

    /// Removes withdrawn entries and returns the tally of the rest, or `None` if reconciliation is
    /// needed.
    async fn apply_removals(
        &mut self,
        left: &RemainingEntries,
        had: Tally,
    ) -> Result<Option<Tally>, PullError> {
        match left {
            RemainingEntries::All => Ok(Some(had)),
            RemainingEntries::Runs { tally, .. } => {
                let held = self.held().await?;
                let Some(gone) = left.gone(&held) else { return Ok(None) };
                debug!(cluster = %self.pull.cluster, gone = gone.len(), "catalog entries withdrawn");
                self.queue_removals(gone.iter());
                Ok(Some(*tally))
            }
            RemainingEntries::Unsaid => Ok(None),
        }
    }

    /// Verifies that the entries are signed by the cluster and follow `after` in order.
    async fn check(
        &self,
        received: Vec<SignedEntry>,
        after: u64,
    ) -> Result<Vec<(EntryId, Entry)>, PullError> {
        let key = self.pull.key;
        let check = move || {
            let mut last = after;
            let mut found = Vec::with_capacity(received.len());
            for entry in received {
                let (id, entry) = SignedEntry::checked(entry, &key)?;
                if entry.sequence <= last {
                    return Err(PullError::Invalid("entries are out of order".to_owned()));
                }
                last = entry.sequence;
                found.push((id, entry));
            }
            Ok(found)
        };
        self.context.env.compute(check).await
    }
}

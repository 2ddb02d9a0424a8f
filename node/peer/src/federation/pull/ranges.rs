//! Copies a catalog by its digest, one range at a time, from any peer that has it.
//!
//! A range is first made to match in the [signed copy](crate::federation::copies), and the index then
//! follows the copy. No source is trusted: one that fails or sends other entries is replaced by the
//! next, and only the origin's own peers can count against the origin.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use node_runtime::env::Env;
use node_services::index::{Id, IndexChange};
use protocol_base::fault_injection::Bug;
use protocol_base::format::Blob;
use protocol_federation::catalog::{
    CatalogVersion, CopyRequest, CopyResponse, Digest, Entry, EntryId, EntryStub, KnownHead,
    OverlayResponse, Range, WantedRange,
};
use protocol_metadata::metadata::friends::Audience;
use tracing::debug;

use super::sources::{Candidates, Source, fetcher, offers, send};
use super::{CatalogPull, IndexState, PullError, put};
use crate::federation::copies::{read_range, write_range};

/// From this many missing entries, a holder is preferred to the origin, whose uplink may be slow.
const LARGE_ENTRIES_MIN: u64 = 128;
/// How long such a pull waits for a holder once the origin has responded.
const HOLDER_PATIENCE: Duration = Duration::from_secs(2);
/// How long the origin has to respond before a smaller pull asks holders too.
const ORIGIN_HEAD_START: Duration = Duration::from_secs(1);

/// How often a pull asks the fetching member again, and for how long before it gives up its slot.
const FETCHER_POLL_INTERVAL: Duration = Duration::from_millis(100);
const FETCHER_DIGEST_WAIT: Duration = Duration::from_secs(3);
const FETCHER_RANGE_WAIT: Duration = Duration::from_secs(30);

/// Entries per index commit. A digest limits their average size.
const BATCH_MAX: usize = 4_096;

/// The progress of a pull towards a digest.
#[derive(Default)]
pub(super) struct Progress {
    pub(super) digest: Option<Arc<Digest>>,
    /// The ranges that the copy matches, and the index too once its pending changes are committed.
    done: BTreeSet<Range>,
    /// Where the search for the next range starts. Ranges take turns, so one that keeps changing
    /// cannot hold up the others.
    next: u64,
    /// The most entries that may be stored while ranges of several versions are mixed.
    entries_max: u64,
}

impl<E: Env> CatalogPull<E> {
    /// Returns the version reached, or `None` if the origin has no digest and must be pulled entry by
    /// entry.
    pub(super) async fn pull_ranges(&mut self) -> Result<Option<CatalogVersion>, PullError> {
        let cluster = self.pull.cluster;
        // After the loss of the index, the copy may be enough.
        let own = self.catalogs.copies.digests(cluster).complete;
        if let Some(own) = own.filter(|digest| digest.version() >= self.pull.version) {
            self.adopt(own).await?;
        }
        if let Some(version) = self.copy_from(None).await? {
            return Ok(Some(version));
        }
        let is_preferred = self.catalogs.links.is_linked(cluster);
        if let Some(source) = fetcher(&self.context, cluster, is_preferred).map(Source::Fetcher)
            && let Some(response) = self.ask(&source, None).await?
            && self.consider(&source, response.digest).await?.is_some()
            && let Some(version) = self.copy_from(Some(&source)).await?
        {
            return Ok(Some(version));
        }
        let missing = self.pull.entries.saturating_sub(self.held.unwrap_or(0));
        self.copy_from_others(!is_preferred && missing >= LARGE_ENTRIES_MIN).await
    }

    /// Copies from the origin and the holders, in the order in which they respond.
    async fn copy_from_others(
        &mut self,
        prefers_holders: bool,
    ) -> Result<Option<CatalogVersion>, PullError> {
        let env = self.context.env.clone();
        let candidates = Candidates {
            neighbours: Some(self.neighbours.clone()).filter(|_| self.holding.is_public),
            delay: if prefers_holders { Duration::ZERO } else { ORIGIN_HEAD_START },
        };
        let request = self.copy_request(None);
        let mut offers =
            offers(&self.context, &self.catalogs, &self.pull, &request, candidates).fuse();
        // The origin, while it waits for a holder to take its place.
        let mut waiting = None;
        let mut patience_ends = env.now();
        loop {
            let offer = match waiting.is_none() {
                true => offers.next().await,
                false => env.within(patience_ends.since(env.now()), offers.next()).await.flatten(),
            };
            let source = match offer {
                Some((source, response)) => {
                    if let Source::Origin(contact) = &source {
                        self.pull.contacts.sort_by_key(|other| other != contact);
                        self.has_reached_origin = true;
                    }
                    let Some(response) = response else { return Ok(None) };
                    if self.consider(&source, response.digest).await?.is_none() {
                        continue;
                    }
                    if prefers_holders && matches!(source, Source::Origin(_)) {
                        patience_ends = env.now().after(HOLDER_PATIENCE);
                        waiting = Some(source);
                        continue;
                    }
                    source
                }
                None => waiting.take().ok_or(PullError::Unreached)?,
            };
            if let Some(version) = self.copy_from(Some(&source)).await? {
                return Ok(Some(version));
            }
        }
    }

    /// Makes the ranges match, and returns the version once all do. Returns `None` as soon as one is
    /// needed that `source` does not deliver.
    async fn copy_from(
        &mut self,
        source: Option<&Source>,
    ) -> Result<Option<CatalogVersion>, PullError> {
        let (env, cluster) = (self.context.env.clone(), self.pull.cluster);
        while let Some(digest) = self.progress.digest.clone() {
            let start = digest.ranges.partition_point(|range| range.last < self.progress.next);
            let (earlier, later) = digest.ranges.split_at(start);
            let is_due = |range: &&Range| !self.progress.done.contains(range);
            let Some(range) = later.iter().chain(earlier).find(is_due) else {
                self.flush().await?;
                self.catalogs.copies.complete(&env, &digest).await?;
                self.state = Some(IndexState::Copy);
                return Ok(Some(digest.version()));
            };
            let held = read_range(&env, cluster, range, |stub, _| stub).await?;
            if range.is_matched_by(&held) {
                self.index_range(range, &held).await?;
            } else if !self.fetch_range(source, range, held).await? {
                break;
            }
        }
        Ok(None)
    }

    /// Fetches and installs a range. Returns whether the source brought the pull any further.
    async fn fetch_range(
        &mut self,
        source: Option<&Source>,
        range: &Range,
        mut held: Vec<EntryStub>,
    ) -> Result<bool, PullError> {
        let (env, cluster) = (self.context.env.clone(), self.pull.cluster);
        let Some(source) = source else { return Ok(false) };
        // The changes do not fit if this copy has a gap. The second request is for the whole range.
        let mut requests = vec![WantedRange::new(*range, &held), WantedRange::new(*range, &[])];
        requests.dedup();
        for wanted in requests {
            let Some(response) = self.ask(source, Some(wanted)).await? else { return Ok(false) };
            let mut range = *range;
            let mut is_newer = false;
            if response.digest.is_some() {
                let before = self.progress.digest.as_ref().map(|digest| digest.version());
                let Some(digest) = self.consider(source, response.digest).await? else {
                    return Ok(false);
                };
                is_newer = Some(digest.version()) > before;
                range = digest.range_at(range.first);
                held = read_range(&env, cluster, &range, |stub, _| stub).await?;
            }
            let verify = move || {
                let verified = response.changes.and_then(|it| wanted.verify(&range, &held, it));
                (held, verified)
            };
            let verified;
            (held, verified) = env.compute(verify).await;
            if let Some(verified) = verified {
                write_range(&env, cluster, &held, &verified).await?;
                self.index_range(&range, &verified.stubs).await?;
                return Ok(true);
            }
            if is_newer {
                return Ok(true);
            }
        }
        self.blame(source, "the entries do not match the digest").map(|()| false)
    }

    /// Reports invalid data. Only the origin is accountable for it.
    fn blame(&self, source: &Source, why: &str) -> Result<(), PullError> {
        debug!(cluster = %self.pull.cluster, ?source, why, "a source sent an invalid catalog");
        if matches!(source, Source::Origin(_)) {
            Err(PullError::Invalid(why.into()))
        } else {
            Ok(())
        }
    }

    /// Checks a digest that `source` sent, and adopts it if it is newer. Returns the digest that the
    /// pull now follows, or `None` if the source's cannot be used.
    async fn consider(
        &mut self,
        source: &Source,
        signed: Option<Blob>,
    ) -> Result<Option<Arc<Digest>>, PullError> {
        let signed = signed.map(|blob| blob.0).unwrap_or_default();
        self.meter.bytes += signed.len() as u64;
        let digest = match self.context.env.compute(move || Digest::checked(signed)).await {
            Ok(digest) if digest.head.cluster() == self.pull.cluster => digest,
            Ok(_) | Err(_) => return self.blame(source, "the digest is invalid").map(|()| None),
        };
        if matches!(source, Source::Holder(_)) && digest.audience != Audience::Everyone {
            return Ok(None);
        }
        let current = self.progress.digest.as_ref();
        // An older version could bring back withdrawn entries.
        let is_recent =
            digest.version() >= self.pull.version || self.context.bugs.has(Bug::BelieveLagging);
        // An origin that was restored from an image can sign other entries for the same version.
        let is_known = current.is_some_and(|current| {
            current.version() == digest.version()
                && (current.ranges == digest.ranges || !matches!(source, Source::Origin(_)))
        });
        if is_recent && !is_known {
            self.adopt(Arc::new(digest)).await?;
        }
        Ok(self.progress.digest.clone())
    }

    /// Makes `digest` the goal of this pull.
    async fn adopt(&mut self, digest: Arc<Digest>) -> Result<(), PullError> {
        self.pull.version = self.pull.version.max(digest.version());
        self.last_head = Some(digest.signed_head.clone());
        if digest.head.entries > self.pull.entries_max {
            return Err(PullError::OverQuota);
        }
        self.persist_head().await?;
        if self.progress.digest.is_some() {
            // A range may be compared with the index again.
            self.flush().await?;
        } else {
            let earlier = self.catalogs.copies.digests(self.pull.cluster).complete;
            match earlier.filter(|_| matches!(self.state, Some(IndexState::Copy))) {
                Some(earlier) => self.progress.done.extend(&earlier.ranges),
                None => drop(self.held().await?),
            }
            self.state = None;
            self.progress.entries_max = self.pull.entries_max.max(self.held.unwrap_or(0));
        }
        self.progress.done.retain(|range| digest.range_at(range.first) == *range);
        self.catalogs.copies.begin(&digest);
        self.progress.digest = Some(digest);
        Ok(())
    }

    /// Makes the index follow a range of the copy, whose verified entries are `stubs`.
    async fn index_range(&mut self, range: &Range, stubs: &[EntryStub]) -> Result<(), PullError> {
        let (env, cluster) = (self.context.env.clone(), self.pull.cluster);
        let after = Id::listed(cluster, range.first, &EntryId([0; 32]));
        let last = Id::listed(cluster, range.last, &EntryId([u8::MAX; 32]));
        let mut gone: BTreeSet<_> = self.indexed(after, last).await?.into_iter().collect();
        let pairs = stubs.iter().map(|stub| (stub.sequence, stub.id));
        let missing: BTreeSet<_> = pairs.filter(|pair| !gone.remove(pair)).collect();
        self.queue_removals(gone.iter());
        if !missing.is_empty() {
            let rows = read_range(&env, cluster, range, |stub, row| (stub, row)).await?;
            let wall = env.wall();
            let changes = env.compute(move || {
                let rows = rows.iter().filter(|(it, _)| missing.contains(&(it.sequence, it.id)));
                let changes: Vec<IndexChange> = rows
                    .filter_map(|(it, row)| {
                        Some(put(cluster, it.id, Entry::decode(row).ok()?, wall))
                    })
                    .collect();
                (changes.len() == missing.len()).then_some(changes)
            });
            self.pending.extend(changes.await.ok_or(PullError::Unreached)?);
        }
        self.progress.done.insert(*range);
        self.progress.next = range.last.wrapping_add(1);
        if self.pending.len() >= BATCH_MAX {
            self.flush().await?;
        }
        Ok(())
    }

    /// Deletes the catalog if its mixed ranges exceed the quota. An origin could otherwise fill the
    /// disk with versions that it never completes.
    pub(super) async fn enforce_quota(&mut self) -> Result<(), PullError> {
        if self.progress.digest.is_none() || self.held <= Some(self.progress.entries_max) {
            return Ok(());
        }
        self.catalogs.copies.remove(&self.context.env, self.pull.cluster).await?;
        self.write(vec![IndexChange::RemoveCluster(self.pull.cluster)]).await?;
        self.held = Some(0);
        Err(PullError::OverQuota)
    }

    fn copy_request(&self, range: Option<WantedRange>) -> CopyRequest {
        CopyRequest { cluster: self.pull.cluster, since: self.pull.version, range, head: None }
    }

    /// Requests a range, or else the digest. Returns `None` if the source does not have it.
    async fn ask(
        &mut self,
        source: &Source,
        range: Option<WantedRange>,
    ) -> Result<Option<CopyResponse>, PullError> {
        let env = self.context.env.clone();
        let mut request = self.copy_request(range);
        if let Source::Origin(_) = source {
            // Any contact will do, and a busy one is asked again.
            let request = request.to_overlay().map_err(|_| PullError::Unreached)?;
            return match self.request(&request).await {
                Err(PullError::Unreached) => Ok(None),
                response => Ok(CopyResponse::from_overlay(&response?)),
            };
        }
        let is_fetcher = matches!(source, Source::Fetcher(_));
        if is_fetcher && range.is_none() {
            let signed = Blob(self.holding.signed_head.clone());
            request.head = Some(KnownHead { signed, is_public: self.holding.is_public });
        }
        let wait = if range.is_some() { FETCHER_RANGE_WAIT } else { FETCHER_DIGEST_WAIT };
        let started = env.now();
        while is_fetcher || self.meter.may_continue(env.now()) {
            match send(&self.context, &mut self.meter, source, &request).await {
                Some(OverlayResponse::Busy { .. }) if is_fetcher => {}
                response => return Ok(response.as_ref().and_then(CopyResponse::from_overlay)),
            }
            if env.now().since(started) >= wait {
                return Err(PullError::Deferred);
            }
            env.sleep_until(env.now().after(FETCHER_POLL_INTERVAL)).await;
        }
        Err(PullError::Unreached)
    }
}

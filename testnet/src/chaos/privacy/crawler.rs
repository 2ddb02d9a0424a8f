//! A non-member peer that keeps crawling the public catalog and records the counters that it sees.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::bail;
use bytes::Bytes;
use protocol_base::limits::OVERLAY_IDS_MAX;
use protocol_federation::catalog::{
    CatalogVersion, Head, Items, OverlayRequest, OverlayResponse, PublicKey, Reconciler,
};

use super::super::outsider::Outsider;
use super::super::wait::pause;
use super::operations::Work;

/// Delay between crawls. Peers answer about 50 requests per second from a non-member.
const PAUSE: Duration = Duration::from_millis(300);

/// Blocks requested per crawl, which uses the rest of that budget.
const BLOCKS_MAX: usize = 8;

/// The counters that the non-member has seen.
#[derive(Clone, Debug, Default)]
pub(super) struct Observed {
    /// Each catalog version, with its entry count.
    pub(super) standings: BTreeSet<(CatalogVersion, u64)>,
    /// The sequence numbers of all entries.
    pub(super) sequences: BTreeSet<u64>,
}

impl Observed {
    fn head(&mut self, bytes: &[u8]) -> anyhow::Result<PublicKey> {
        let head = Head::checked(bytes)?;
        self.standings.insert((head.version, head.entries));
        Ok(head.key)
    }

    /// Records gossiped heads.
    pub(super) fn hear(&mut self, gossip: &[Bytes]) -> anyhow::Result<()> {
        gossip.iter().try_for_each(|bytes| self.head(bytes).map(drop))
    }
}

/// Crawls each peer in turn until the workload ends.
pub(super) async fn run(
    outsider: &Outsider,
    addresses: &[String],
    work: &Work,
    observed: &mut Observed,
) -> anyhow::Result<()> {
    while !work.has_ended() {
        for address in addresses {
            crawl(outsider, address, observed).await?;
        }
        pause(PAUSE).await;
    }
    Ok(())
}

/// Sends a request. Returns `None` if it fails, the peer is busy or the item no longer exists.
async fn call(
    outsider: &Outsider,
    address: &str,
    request: &OverlayRequest,
) -> anyhow::Result<Option<OverlayResponse>> {
    let (response, _) = outsider.call(address, request.encode()?).await?;
    let response = response.map(|response| OverlayResponse::decode(&response)).transpose()?;
    Ok(response.filter(|response| {
        !matches!(response, OverlayResponse::Busy { .. } | OverlayResponse::NotFound)
    }))
}

/// Fetches a peer's catalog head, its entries and some of the listed root blocks.
pub(super) async fn crawl(
    outsider: &Outsider,
    address: &str,
    observed: &mut Observed,
) -> anyhow::Result<()> {
    let Some(OverlayResponse::Heads(heads)) =
        call(outsider, address, &OverlayRequest::Heads).await?
    else {
        return Ok(());
    };
    // There is no head until something has been published.
    let Some(head) = heads.into_iter().next() else { return Ok(()) };
    let key = observed.head(&head.0)?;
    let cluster = key.cluster();
    let request = OverlayRequest::Changes { cluster, after: 0, has: None };
    if let Some(OverlayResponse::Changes { head, entries, .. }) =
        call(outsider, address, &request).await?
    {
        observed.head(&head)?;
        for entry in entries {
            observed.sequences.insert(entry.checked(&key)?.1.sequence);
        }
    }
    let (mut pulling, mut message) = Reconciler::begin(Items::of([])?)?;
    loop {
        let request = OverlayRequest::Reconcile { cluster, message };
        let answered = call(outsider, address, &request).await?;
        let Some(OverlayResponse::Reconcile { head, message: response }) = answered else {
            return Ok(());
        };
        observed.head(&head)?;
        match pulling.step(&response, usize::MAX)? {
            Some(next) => message = next,
            None => break,
        }
    }
    let ids: Vec<_> = pulling.differs().missing.into_iter().take(OVERLAY_IDS_MAX).collect();
    if ids.is_empty() {
        return Ok(());
    }
    let request = OverlayRequest::Entries { cluster, ids };
    let Some(OverlayResponse::Entries(entries)) = call(outsider, address, &request).await? else {
        return Ok(());
    };
    let mut roots = BTreeMap::new();
    for entry in entries {
        let (_, entry) = entry.checked(&key)?;
        observed.sequences.insert(entry.sequence);
        roots.insert(entry.sequence, entry.root);
    }
    for root in roots.into_values().rev().take(BLOCKS_MAX) {
        let request = OverlayRequest::Block { root, path: Vec::new() };
        match call(outsider, address, &request).await? {
            Some(OverlayResponse::Block(bytes)) if root.matches(&bytes) => {}
            // The object was unpublished in the meantime.
            None => {}
            Some(response) => bail!("unexpected response for {root}: {response:?}"),
        }
    }
    Ok(())
}

//! Serves digests and their ranges: this cluster's own, and its copies of other clusters'.
//!
//! A member may have any copy, even one that is still arriving, so that a catalog crosses the
//! internet once per cluster. Another cluster gets only a complete copy that is for everyone, within a
//! daily budget. `Busy` means that this peer expects to have the data soon.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use node_runtime::env::{Env, Net};
use parking_lot::Mutex;
use protocol_base::format::Blob;
use protocol_base::limits::PROVIDE_EVERY;
use protocol_base::{ClusterId, Fault, Instant, Kind};
use protocol_federation::catalog::{
    CopyRequest, Digest, EntryStub, KnownHead, OverlayResponse, ProviderKey, RangeChanges,
};
use protocol_metadata::metadata::friends::Audience;

use super::copies::read_range;
use super::provide::online;
use super::registry::record_head;
use super::server::BUSY_MS;
use super::{Catalogs, FederationContext};

const BUSY: OverlayResponse = OverlayResponse::Busy { retry_after_ms: BUSY_MS };
const DAY: Duration = Duration::from_hours(24);

/// Copies for which one peer keeps a provider record. Each announcement contacts dozens of peers.
const PROVIDED_MAX: usize = 32;
/// The pause between two announcements, and between checks for a new copy.
const PROVIDE_INTERVAL: Duration = Duration::from_secs(2);
/// The delay before an announcement that reached no peer is repeated.
const PROVIDE_RETRY: Duration = Duration::from_mins(10);

/// The bytes that this peer sends per day for other clusters' catalogs. Clones share it.
#[derive(Clone, Debug)]
pub(super) struct Budget {
    daily: u64,
    /// When the current day ends, and what is left of its bytes.
    left: Arc<Mutex<(Instant, u64)>>,
}

impl Budget {
    pub(super) fn new(daily: u64) -> Self {
        Self { daily, left: Arc::default() }
    }

    /// Takes `bytes` from the budget, and returns whether they fit.
    fn spend(&self, now: Instant, bytes: u64) -> bool {
        let mut left = self.left.lock();
        if now >= left.0 {
            *left = (now.after(DAY), self.daily);
        }
        let fits = bytes.max(1) <= left.1;
        left.1 = left.1.saturating_sub(bytes);
        fits
    }
}

/// Responds to a request for this cluster's catalog, from a peer that its audience admits.
pub(super) async fn serve_own<E: Env>(
    context: &FederationContext<E>,
    catalogs: &Catalogs,
    request: &CopyRequest,
    is_friend: bool,
) -> Result<OverlayResponse, Fault> {
    let listed = catalogs.own().listed(context).await?;
    let digest = catalogs.own().digest(context, &listed).await?;
    let Some(digest) = digest.filter(|it| is_friend || it.audience == Audience::Everyone) else {
        return Ok(OverlayResponse::NotFound);
    };
    let Some((mut response, range)) = request.select(digest) else { return Ok(BUSY) };
    if let Some((wanted, range)) = request.range.zip(range) {
        let Some(changes) = listed.changes(context, &wanted, &range).await? else {
            return Ok(BUSY);
        };
        response.changes = Some(changes);
    }
    response.to_overlay().map_err(internal)
}

/// Responds to another cluster's request for a third cluster's catalog.
pub(super) async fn serve_copy<E: Env>(
    context: &FederationContext<E>,
    catalogs: &Catalogs,
    request: &CopyRequest,
) -> Result<OverlayResponse, Fault> {
    let (env, cluster) = (&context.env, request.cluster);
    // Whatever is not passed on gets the same response, which does not reveal a friend.
    let holding = catalogs.holding(cluster).filter(|holding| holding.is_public);
    let Some(holding) = holding else { return Ok(OverlayResponse::NotFound) };
    if !catalogs.budget.spend(env.now(), 0) || !context.is_open().await {
        return Ok(OverlayResponse::NotFound);
    }
    let digest = servable(env, catalogs, cluster);
    let Some(response) = respond_from(env, digest.as_deref(), request).await? else {
        let is_coming = holding.is_fetching || holding.latest < request.since;
        return Ok(if is_coming { BUSY } else { OverlayResponse::NotFound });
    };
    let bytes = if let OverlayResponse::Block(body) = &response { body.len() as u64 } else { 0 };
    if !catalogs.budget.spend(env.now(), bytes) {
        return Ok(OverlayResponse::NotFound);
    }
    context.metrics.passed_on_bytes.inc_by(bytes);
    Ok(response)
}

/// Returns the digest of a copy that other clusters may have.
fn servable(env: &impl Env, catalogs: &Catalogs, cluster: ClusterId) -> Option<Arc<Digest>> {
    let digest = catalogs.copies.digests(cluster).complete?;
    let is_allowed = catalogs.holding(cluster)?.may_serve(digest.version(), env.now(), env.wall());
    (is_allowed && digest.audience == Audience::Everyone).then_some(digest)
}

/// Responds to a member's request for another cluster's catalog.
pub(crate) async fn serve_member<E: Env>(
    context: &FederationContext<E>,
    catalogs: &Catalogs,
    request: CopyRequest,
) -> Result<OverlayResponse, Fault> {
    let holding = catalogs.holding(request.cluster);
    // A peer that does not know yet that a head is only for friends would pass it on.
    if let Some(KnownHead { signed, is_public }) = &request.head
        && holding.as_ref().is_none_or(|it| it.latest < request.since)
        && (*is_public || holding.is_some_and(|it| !it.is_public))
    {
        record_head(catalogs, signed.0.clone()).await;
    }
    let is_fetching = catalogs.holding(request.cluster).is_some_and(|it| it.is_fetching);
    let digests = catalogs.copies.digests(request.cluster);
    let is_coming = is_fetching || digests.partial.is_some();
    let digest = digests.partial.or(digests.complete);
    let response = respond_from(&context.env, digest.as_deref(), &request).await?;
    let missing = if is_coming { BUSY } else { OverlayResponse::NotFound };
    Ok(response.unwrap_or(missing))
}

/// Returns `None` if the copy with this digest lacks what is wanted.
async fn respond_from(
    env: &impl Env,
    digest: Option<&Digest>,
    request: &CopyRequest,
) -> Result<Option<OverlayResponse>, Fault> {
    let Some((mut response, range)) = digest.and_then(|digest| request.select(digest)) else {
        return Ok(None);
    };
    if let Some((wanted, range)) = request.range.zip(range) {
        let rows = read_range(env, request.cluster, &range, |stub, row| (stub, Blob(row))).await?;
        let (stubs, mut rows): (Vec<EntryStub>, Vec<Blob>) = rows.into_iter().unzip();
        if !range.is_matched_by(&stubs) {
            return Ok(None);
        }
        let (kept, from) = wanted.compare(&stubs);
        response.changes = Some(RangeChanges { kept, added: rows.split_off(from) });
    }
    response.to_overlay().map(Some).map_err(internal)
}

fn internal(error: impl std::error::Error) -> Fault {
    Fault::new(Kind::Internal, error.to_string())
}

/// Announces in Kademlia which catalogs this peer passes on, until the peer stops.
pub(crate) async fn provide_copies<E: Env>(context: FederationContext<E>, catalogs: Catalogs) {
    let env = &context.env;
    if catalogs.budget.daily == 0 {
        return;
    }
    let mut renewals: BTreeMap<ClusterId, Instant> = BTreeMap::new();
    loop {
        env.sleep_until(env.now().after(PROVIDE_INTERVAL)).await;
        let is_servable = |cluster: ClusterId| servable(env, &catalogs, cluster).is_some();
        renewals.retain(|cluster, at| env.now() < *at && catalogs.holding(*cluster).is_some());
        if renewals.len() >= PROVIDED_MAX {
            continue;
        }
        let mut clusters = catalogs.copies.clusters();
        clusters.retain(|cluster| !renewals.contains_key(cluster) && is_servable(*cluster));
        if clusters.is_empty() || !context.is_open().await {
            continue;
        }
        // A random order makes different holders announce different catalogs.
        env.prng().shuffle(&mut clusters);
        let (own, online) = online(&context);
        let is_own = |it: &ClusterId| ProviderKey::of_catalog(*it).is_announced_by(own, &online);
        if let Some(cluster) = clusters.into_iter().find(is_own) {
            let is_stored = env.net().provide(ProviderKey::of_catalog(cluster)).await;
            let pause = if is_stored { PROVIDE_EVERY } else { PROVIDE_RETRY };
            renewals.insert(cluster, env.now().after(pause));
        }
    }
}

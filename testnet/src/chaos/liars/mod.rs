//! Misbehaving test peers send forged gossip, catalogs and blocks to two clusters of real daemons.
//!
//! The daemons must reject or bound the input, disconnect the senders, and keep each other's
//! catalogs correct. Search latency is reported but not asserted.

mod catalog;
mod forge;
mod friends;
mod gossip;
mod terminal;

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, ensure};
use bytes::Bytes;
use parking_lot::Mutex;
use protocol_api::{Cluster, Clusters, KnownCluster, SearchState};
use protocol_base::limits::{OVERLAY_REQUEST_BYTES_MAX, SEARCH_CLAUSES_MAX};
use protocol_base::{Cid, ClusterId};
use protocol_federation::catalog::{OverlayRequest, OverlayResponse};
use reqwest::Method;

use self::catalog::{Catalog, Defect, Served};
use self::forge::Signer;
use self::terminal::SharedContent;
use super::catalogs::{self, counts, search};
use super::context::{Ctx, TestCluster};
use super::outcome::call;
use super::outsider::{Outsider, silent};
use super::scale::{is_full, scaled};
use super::wait::{Stopwatch, TIMEOUT, eventually, until};
use crate::content::Content;
use crate::harness::UpOptions;
use crate::process;

/// Allowed peak memory of a daemon, above its resident memory at the start.
const GROWTH_BYTES_MAX: u64 = 192 << 20;

/// Minimum number of timed searches.
const SEARCHES: usize = 200;

/// Target ratio of p99 search latency during the floods to that before them.
const SLOWDOWN_TARGET: f64 = 2.0;

/// Multi-block content that a real cluster lists in its catalog.
const PUBLIC: Content = Content { seed: 91, size: (3 << 20) + 11 };

/// Multi-block content that is public but in no catalog.
const UNLISTED: Content = Content { seed: 95, size: (3 << 20) + 11 };

pub(super) async fn run(ctx: &Ctx) -> anyhow::Result<()> {
    let options = UpOptions { clusters: 2, nodes: vec![2, 1], replicas: 2, ..UpOptions::default() };
    let cluster = ctx.start_cluster(&options).await?;
    let (a0, b0) = (cluster.url("a0")?, cluster.url("b0")?);
    let root = put(ctx, &a0, "harbour/lighthouse.bin", PUBLIC).await?;
    put(ctx, &b0, "harbour/buoy.bin", Content { seed: 92, size: 1_000 }).await?;
    let withdrawn = put(ctx, &a0, "harbour/wreck.bin", Content { seed: 93, size: 1_000 }).await?;
    for word in ["lighthouse", "buoy", "wreck"] {
        finds_one(ctx, &cluster, word).await?;
    }
    let before: Vec<u64> = resident(&cluster)?;

    let listener = Outsider::start(silent(), None).await?;
    for address in cluster.addresses()? {
        listener.connect(&address).await?;
    }
    let honest = follower_head(ctx, &cluster, &listener).await?;
    replays(ctx, &cluster, &listener, &honest, withdrawn)
        .await
        .context("a replayed catalog head")?;
    let returned = gossip::each(ctx, &cluster, &honest).await.context("forged gossip")?;
    let unlisted = unlisted(ctx, &cluster, &a0).await.context("content in no catalog")?;
    let shared = SharedContent { whole: root, first_block: unlisted.clone() };
    let liars = offer(&cluster, &honest, &shared).await.context("forged catalogs")?;
    wait_for_states(ctx, &cluster, &liars).await?;
    wrong_bytes(ctx, &cluster, &liars, root).await.context("a provider that gives wrong bytes")?;
    terminal::run(ctx, &cluster).await.context("terminal output")?;
    // Announce again, because a cluster that has been silent for long is no longer tried on its
    // own.
    announce_again(&cluster, &liars).await?;
    wait_for_states(ctx, &cluster, &liars).await?;
    eventually(async || Ok(ctx.http.check(&b0, &unlisted.0.to_string(), UNLISTED).await?))
        .await
        .context("a provider that serves only the first block")?;
    costly(ctx, &cluster).await.context("expensive queries")?;
    Box::pin(friends::run(&cluster)).await.context("forged friends")?;

    let quiet = search_times(ctx, &cluster, async { Ok(()) }).await?.0;
    let (busy, flooded) = search_times(ctx, &cluster, gossip::flood(&cluster)).await?;
    let slower = busy.as_secs_f64() / quiet.as_secs_f64().max(1e-6);

    // Publishing and searching still work.
    put(ctx, &a0, "harbour/pier.bin", Content { seed: 94, size: 1_000 }).await?;
    for word in ["lighthouse", "buoy", "pier"] {
        finds_one(ctx, &cluster, word).await?;
    }
    announce_again(&cluster, &liars).await?;
    wait_for_states(ctx, &cluster, &liars).await?;
    let mut grown = 0;
    for (name, before) in cluster.names().iter().zip(before) {
        cluster.ensure_running(name)?;
        let peak = process::peak_bytes(cluster.node(name)?.pid)
            .context("cannot read the daemon's memory use")?;
        let more = peak.saturating_sub(before);
        ensure!(more <= GROWTH_BYTES_MAX, "{name} took {more} bytes more than before");
        grown = grown.max(more);
    }
    ctx.note(format!(
        "{returned} forged gossip messages and {} forged catalogs were rejected; {} peers sent {} invalid messages, \
         each was disconnected, and no daemon processed more than {}",
        liars.len(),
        flooded.peers,
        flooded.sent,
        flooded.processed,
    ));
    ctx.note(format!(
        "a daemon's memory rose by {} MiB at most; p99 of searches {:.1} ms before the floods and {:.1} during them: {slower:.1} times (target: \
         {SLOWDOWN_TARGET:.0})",
        grown >> 20,
        quiet.as_secs_f64() * 1e3,
        busy.as_secs_f64() * 1e3,
    ));
    Ok(())
}

fn resident(cluster: &TestCluster) -> anyhow::Result<Vec<u64>> {
    let of = |name: &String| {
        process::resident_bytes(cluster.node(name)?.pid).context("the daemon is not running")
    };
    cluster.names().iter().map(of).collect()
}

async fn put(ctx: &Ctx, url: &str, name: &str, content: Content) -> anyhow::Result<Cid> {
    catalogs::put(ctx, url, name, content, "?public=true").await
}

/// Publishes content by CID only, and returns its root CID and root block.
async fn unlisted(ctx: &Ctx, cluster: &TestCluster, url: &str) -> anyhow::Result<(Cid, Bytes)> {
    let cid = ctx.http.upload(url, UNLISTED).await?.cid;
    cluster.shoal(url, &["publish", &cid]).await?;
    let block = ctx.http.request(Method::GET, &format!("{url}/api/v1/blocks/{cid}"));
    Ok((cid.parse()?, call(block).await.done()?.body))
}

/// Waits until `word` has exactly one hit through every peer.
async fn finds_one(ctx: &Ctx, cluster: &TestCluster, word: &str) -> anyhow::Result<()> {
    for url in cluster.urls() {
        counts(ctx, &url, word, 1).await?;
    }
    Ok(())
}

async fn clusters(ctx: &Ctx, url: &str) -> anyhow::Result<Vec<KnownCluster>> {
    let known: Clusters = ctx.http.resource(url, "catalog/clusters").await?;
    Ok(known.clusters)
}

async fn known(ctx: &Ctx, url: &str, id: ClusterId) -> anyhow::Result<KnownCluster> {
    let known = clusters(ctx, url).await?.into_iter().find(|known| known.id == id.to_string());
    known.with_context(|| format!("{url} has not heard of {id}"))
}

/// Fetches the first cluster's head from a follower. Followers do not gossip their heads, so no
/// peer will discard these bytes as a duplicate.
async fn follower_head(
    ctx: &Ctx,
    cluster: &TestCluster,
    outsider: &Outsider,
) -> anyhow::Result<Bytes> {
    let view: Cluster = ctx.http.resource(&cluster.url("a0")?, "cluster").await?;
    let leader = view.leader.context("there is no leader")?;
    let other = if cluster.node("a0")?.peer_id == leader { "a1" } else { "a0" };
    let (returned, _) =
        outsider.call(&cluster.address(other)?, OverlayRequest::Heads.encode()?).await?;
    let OverlayResponse::Heads(heads) = OverlayResponse::decode(&returned.context("no response")?)?
    else {
        anyhow::bail!("no catalog heads were returned");
    };
    Ok(heads.into_iter().next().context("there is no head")?.0)
}

/// Gossips `head` followed by a marker, and waits until every daemon has seen the marker.
async fn gossip_and_wait(
    ctx: &Ctx,
    cluster: &TestCluster,
    outsider: &Outsider,
    head: Bytes,
) -> anyhow::Result<()> {
    let marker = Signer::new();
    let last = marker.sign_head(&marker.head("marker", 0, &outsider.address))?;
    let sent = outsider.publish(vec![head, last]).await?;
    ensure!(sent == 2, "{sent} of 2 messages were sent");
    for url in cluster.urls() {
        let heard = async || known(ctx, &url, marker.cluster()).await.map(drop);
        eventually(heard).await?;
    }
    Ok(())
}

/// Deletes a public object and replays the earlier head, which must not bring it back.
async fn replays(
    ctx: &Ctx,
    cluster: &TestCluster,
    outsider: &Outsider,
    past: &Bytes,
    withdrawn: Cid,
) -> anyhow::Result<()> {
    let (a0, b0) = (cluster.url("a0")?, cluster.url("b0")?);
    let gone = format!("{a0}/api/v1/objects/harbour/wreck.bin");
    call(ctx.http.request(Method::DELETE, &gone)).await.done()?;
    let a = protocol_federation::catalog::Head::checked(past)?.cluster();
    eventually(async || {
        ensure!(search(ctx, &b0, "wreck").await?.total == 0, "the object is still searchable");
        let known = known(ctx, &b0, a).await?;
        ensure!(known.held == known.entries, "{known:?}");
        Ok(())
    })
    .await?;
    let before = known(ctx, &b0, a).await?;
    gossip_and_wait(ctx, cluster, outsider, past.clone()).await?;
    let after = known(ctx, &b0, a).await?;
    ensure!((after.entries, after.held) == (before.entries, before.held), "{before:?}, {after:?}");
    ensure!(search(ctx, &b0, "wreck").await?.total == 0, "an unpublished object reappeared");
    let read = ctx.http.request(Method::GET, &format!("{b0}/api/v1/content/{withdrawn}"));
    call(read).await.answered()?.expect_problem(404, "not_found")?;

    // A cluster announces a lower sequence number than it did before.
    let signer = Signer::new();
    let mut latest = signer.head("rolled forward", 0, &outsider.address);
    latest.version.sequence = 9;
    gossip_and_wait(ctx, cluster, outsider, signer.sign_head(&latest)?).await?;
    let mut former = signer.head("rolled back", 77, &outsider.address);
    former.version.sequence = 8;
    gossip_and_wait(ctx, cluster, outsider, signer.sign_head(&former)?).await?;
    for url in cluster.urls() {
        let known = known(ctx, &url, signer.cluster()).await?;
        ensure!(known.name == latest.name && known.entries == 0, "{known:?}");
    }
    Ok(())
}

/// A test peer that poses as a cluster.
struct ForgedCluster {
    defect: Defect,
    cluster: ClusterId,
    entries: u64,
    served: Arc<Mutex<Served>>,
    outsider: Outsider,
}

/// Starts one test peer per defect, and has each announce its catalog.
async fn offer(
    cluster: &TestCluster,
    honest: &Bytes,
    shared: &SharedContent,
) -> anyhow::Result<Vec<ForgedCluster>> {
    let mut liars = Vec::new();
    for defect in Defect::ALL {
        let served = Arc::<Mutex<Served>>::default();
        let answering = Arc::clone(&served);
        let handler = move |request: &[u8]| answering.lock().answer(request);
        let outsider = Outsider::start(Box::new(handler), None).await?;
        let catalog = if defect == Defect::Names {
            let mut served = served.lock();
            let entries = terminal::entries(&mut served, shared);
            Catalog::new(defect, entries, &outsider.address, honest)?
        } else {
            Catalog::lying(defect, &outsider.address, honest)?
        };
        let (id, entries, head) = (catalog.cluster(), catalog.len(), catalog.head.clone());
        served.lock().catalogs.insert(id, catalog);
        for address in cluster.addresses()? {
            outsider.connect(&address).await?;
        }
        ensure!(outsider.publish(vec![head]).await? == 1, "{defect:?}: the head was not announced");
        liars.push(ForgedCluster { defect, cluster: id, entries, served, outsider });
    }
    Ok(liars)
}

/// Announces the valid catalogs again, because a cluster that is silent for minutes counts as
/// offline.
async fn announce_again(cluster: &TestCluster, liars: &[ForgedCluster]) -> anyhow::Result<()> {
    for liar in liars.iter().filter(|liar| liar.defect.expected_state() == SearchState::Searched) {
        for address in cluster.addresses()? {
            liar.outsider.connect(&address).await?;
        }
        let head = {
            let served = liar.served.lock();
            let catalog = served.catalogs.get(&liar.cluster).context("the peer has no catalog")?;
            catalog.head_now(&liar.outsider.address)?
        };
        ensure!(
            liar.outsider.publish(vec![head]).await? == 1,
            "{:?}: the head was not announced",
            liar.defect
        );
    }
    Ok(())
}

/// Waits until every daemon reports the expected state for each catalog, and checks that no forged
/// entry is searchable.
async fn wait_for_states(
    ctx: &Ctx,
    cluster: &TestCluster,
    liars: &[ForgedCluster],
) -> anyhow::Result<()> {
    for liar in liars {
        let defect = liar.defect;
        for url in cluster.urls() {
            until(TIMEOUT * 2, async || {
                let known = known(ctx, &url, liar.cluster).await?;
                let is_honest = defect.expected_state() == SearchState::Searched;
                ensure!(
                    known.held == if is_honest { liar.entries } else { 0 },
                    "{defect:?}: {known:?} at {url}"
                );
                let may_wait =
                    defect.is_slow() && !is_full() && known.state == SearchState::Building;
                ensure!(
                    known.state == defect.expected_state() || may_wait,
                    "{defect:?}: {known:?} at {url}"
                );
                Ok(())
            })
            .await?;
        }
    }
    for url in cluster.urls() {
        let found = search(ctx, &url, "forgery").await?;
        ensure!(found.total == 0, "a forged entry is searchable: {found:?}");
    }
    Ok(())
}

/// Reads content that both a real cluster and a test peer list, then content that only the test
/// peer lists.
async fn wrong_bytes(
    ctx: &Ctx,
    cluster: &TestCluster,
    liars: &[ForgedCluster],
    root: Cid,
) -> anyhow::Result<()> {
    let b0 = cluster.url("b0")?;
    let liar = liars
        .iter()
        .find(|liar| liar.defect == Defect::Names)
        .context("no test peer has a valid catalog")?;
    ctx.http.check(&b0, &root.to_string(), PUBLIC).await?;
    let own = format!("{b0}/api/v1/content/{}", terminal::nowhere());
    let read = call(ctx.http.request(Method::GET, &own)).await;
    ensure!(read.done().is_err(), "wrong bytes were passed on");
    let wrong = liar.served.lock().wrong_blocks;
    ensure!(wrong > 0, "the malicious peer received no request");
    // The peer stays connected, because its catalog is valid.
    ensure!(liar.outsider.is_connected(&cluster.address("b0")?)?, "the peer was disconnected");
    Ok(())
}

/// Sends oversized and expensive queries, which must be rejected or answered.
async fn costly(ctx: &Ctx, cluster: &TestCluster) -> anyhow::Result<()> {
    let b0 = cluster.url("b0")?;
    let get = |query: String| {
        let request = ctx.http.request(Method::GET, &format!("{b0}/api/v1/search"));
        request.query(&[("q", query)])
    };
    for bytes in [1 << 20, 60_000, protocol_federation::search::BEST_QUERY_BYTES_MAX + 1] {
        // The daemon may reject the request before it has been sent completely.
        ensure!(call(get("a".repeat(bytes))).await.done().is_err(), "{bytes} bytes were searched");
    }
    let alike: Vec<String> =
        ('a'..='z').take(SEARCH_CLAUSES_MAX).map(|c| format!("{c}*")).collect();
    let watch = Stopwatch::start();
    call(get(alike.join(" "))).await.done()?;
    let long = "ab".repeat(500);
    call(get(long)).await.answered()?;
    let took = watch.elapsed();
    let asker = Outsider::start(silent(), None).await?;
    asker.connect(&cluster.address("b0")?).await?;
    for bytes in [OVERLAY_REQUEST_BYTES_MAX + 1, 1 << 20] {
        let (answer, _) = asker.call(&cluster.address("b0")?, vec![1; bytes].into()).await?;
        ensure!(answer.is_none(), "a request of {bytes} bytes was answered");
    }
    ctx.note(format!("two searches of the costliest kind took {:.1} ms", took.as_secs_f64() * 1e3));
    Ok(())
}

/// Searches through each peer in turn until `meanwhile` finishes, at least [`SEARCHES`] times.
/// Returns the p99 latency and the output of `meanwhile`.
async fn search_times<T>(
    ctx: &Ctx,
    cluster: &TestCluster,
    meanwhile: impl Future<Output = anyhow::Result<T>>,
) -> anyhow::Result<(Duration, T)> {
    let urls = cluster.urls();
    let mut meanwhile = std::pin::pin!(meanwhile);
    let (mut times, mut done) = (Vec::new(), None);
    while done.is_none() || times.len() < scaled(SEARCHES, 10 * SEARCHES) {
        let watch = Stopwatch::start();
        let url = urls.get(times.len() % urls.len()).context("no peers")?;
        let searching = search(ctx, url, "lighthuose");
        let mut searching = std::pin::pin!(searching);
        let found = loop {
            tokio::select! {
                biased; // time a finished search immediately
                found = &mut searching => break found?,
                outcome = &mut meanwhile, if done.is_none() => done = Some(outcome?),
            }
        };
        times.push(watch.elapsed());
        ensure!(found.total == 1, "a search during the flood finds {found:?}");
    }
    times.sort_unstable();
    let slow = times.get(times.len() * 99 / 100).copied().context("no searches ran")?;
    Ok((slow, done.context("the concurrent task did not finish")?))
}

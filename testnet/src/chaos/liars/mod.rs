//! Misbehaving test peers send forged gossip, catalogs and blocks to two clusters of real daemons.
//!
//! The daemons must reject or bound the input, disconnect the senders, and keep each other's
//! catalogs correct. Search latency is reported but not asserted.

mod catalog;
mod forge;
mod gossip;
mod shown;

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use anyhow::{Context, ensure};
use bytes::Bytes;
use protocol::api::{Cluster, Clusters, KnownCluster, SearchState};
use protocol::catalog::{Answer, Question};
use protocol::limits::{OVERLAY_QUESTION_BYTES_MAX, SEARCH_CLAUSES_MAX};
use protocol::{Cid, ClusterId};
use reqwest::Method;

use self::catalog::{Catalog, Lie, Shelf};
use self::forge::Signer;
use self::shown::Bait;
use super::ask::ask;
use super::catalogs::{self, search};
use super::client::shoal;
use super::outsider::{Outsider, silent};
use super::scale::{is_full, scaled};
use super::stage::{Ctx, Stage};
use super::wait::{PATIENCE, Watch, until};
use crate::content::Content;
use crate::harness::UpOptions;
use crate::process;

/// Allowed peak memory of a daemon, above its resident memory at the start.
const GROWTH_BYTES_MAX: u64 = 192 << 20;

/// Minimum number of timed searches.
const SEARCHES: usize = 200;

/// Target ratio of p99 search latency during the floods to that before them.
const SLOWER_WANTED: f64 = 2.0;

/// Multi-block content that a real cluster lists in its catalog.
const PUBLIC: Content = Content { seed: 91, size: (3 << 20) + 11 };

/// Multi-block content that is public but in no catalog.
const UNLISTED: Content = Content { seed: 95, size: (3 << 20) + 11 };

pub(super) async fn run(ctx: &Ctx) -> anyhow::Result<()> {
    let options = UpOptions { clusters: 2, nodes: vec![2, 1], replicas: 2, ..UpOptions::default() };
    let stage = ctx.stage(&options).await?;
    let (a0, b0) = (stage.url("a0")?, stage.url("b0")?);
    let root = put(ctx, &a0, "harbour/lighthouse.bin", PUBLIC).await?;
    put(ctx, &b0, "harbour/buoy.bin", Content { seed: 92, size: 1_000 }).await?;
    let withdrawn = put(ctx, &a0, "harbour/wreck.bin", Content { seed: 93, size: 1_000 }).await?;
    for word in ["lighthouse", "buoy", "wreck"] {
        finds_one(ctx, &stage, word).await?;
    }
    let before: Vec<u64> = resident(&stage)?;

    let listener = Outsider::start(silent(), None).await?;
    for address in stage.addresses()? {
        listener.meet(&address).await?;
    }
    let honest = untold_head(ctx, &stage, &listener).await?;
    replays(ctx, &stage, &listener, &honest, withdrawn).await.context("a replayed catalog head")?;
    let told = gossip::each(ctx, &stage, &honest).await.context("forged gossip")?;
    let unlisted = unlisted(ctx, &stage, &a0).await.context("content in no catalog")?;
    let bait = Bait { whole: root, first_block: unlisted.clone() };
    let liars = offer(&stage, &honest, &bait).await.context("forged catalogs")?;
    believed(ctx, &stage, &liars).await?;
    wrong_bytes(ctx, &stage, &liars, root).await.context("a provider that gives wrong bytes")?;
    shown::run(ctx, &stage).await.context("terminal output")?;
    // Announce again, because a cluster that has been silent for long is no longer tried on its
    // own.
    speak_again(&stage, &liars).await?;
    believed(ctx, &stage, &liars).await?;
    until(PATIENCE, async || Ok(ctx.http.check(&b0, &unlisted.0.to_string(), UNLISTED).await?))
        .await
        .context("a provider that serves only the first block")?;
    costly(ctx, &stage).await.context("expensive queries")?;

    let quiet = search_times(ctx, &stage, async { Ok(()) }).await?.0;
    let (busy, flooded) = search_times(ctx, &stage, gossip::flood(&stage)).await?;
    let slower = busy.as_secs_f64() / quiet.as_secs_f64().max(1e-6);

    // Publishing and searching still work.
    put(ctx, &a0, "harbour/pier.bin", Content { seed: 94, size: 1_000 }).await?;
    for word in ["lighthouse", "buoy", "pier"] {
        finds_one(ctx, &stage, word).await?;
    }
    speak_again(&stage, &liars).await?;
    believed(ctx, &stage, &liars).await?;
    let mut grown = 0;
    for (name, before) in stage.names().iter().zip(before) {
        stage.ensure_running(name)?;
        let peak = process::peak_bytes(stage.node(name)?.pid)
            .context("cannot read the daemon's memory use")?;
        let more = peak.saturating_sub(before);
        ensure!(more <= GROWTH_BYTES_MAX, "{name} took {more} bytes more than before");
        grown = grown.max(more);
    }
    ctx.note(format!(
        "{told} forged gossip messages and {} forged catalogs were rejected; {} peers sent {} invalid messages, \
         each was disconnected, and no daemon processed more than {}",
        liars.len(),
        flooded.peers,
        flooded.sent,
        flooded.looked_at,
    ));
    ctx.note(format!(
        "a daemon's memory rose by {} MiB at most; p99 of searches {:.1} ms before the floods and {:.1} during them: {slower:.1} times (target: \
         {SLOWER_WANTED:.0})",
        grown >> 20,
        quiet.as_secs_f64() * 1e3,
        busy.as_secs_f64() * 1e3,
    ));
    Ok(())
}

fn resident(stage: &Stage) -> anyhow::Result<Vec<u64>> {
    let of = |name: &String| process::resident_bytes(stage.node(name)?.pid).context("it has gone");
    stage.names().iter().map(of).collect()
}

async fn put(ctx: &Ctx, url: &str, name: &str, content: Content) -> anyhow::Result<Cid> {
    catalogs::put(ctx, url, name, content, "?public=true").await
}

/// Publishes content by CID only, and returns its root CID and root block.
async fn unlisted(ctx: &Ctx, stage: &Stage, url: &str) -> anyhow::Result<(Cid, Bytes)> {
    let cid = ctx.http.upload(url, UNLISTED).await?.cid;
    shoal(&stage.files()?, &[url], &["publish", &cid]).await?.expect(0)?;
    let block = ctx.http.request(Method::GET, &format!("{url}/api/v1/blocks/{cid}"));
    Ok((cid.parse()?, ask(block).await.done()?.body))
}

/// Waits until `word` has exactly one hit through every peer.
async fn finds_one(ctx: &Ctx, stage: &Stage, word: &str) -> anyhow::Result<()> {
    for url in stage.urls() {
        until(PATIENCE, async || {
            let found = search(ctx, &url, word).await?;
            ensure!(found.total == 1, "{word:?} finds {found:?} at {url}");
            Ok(())
        })
        .await?;
    }
    Ok(())
}

async fn clusters(ctx: &Ctx, url: &str) -> anyhow::Result<Vec<KnownCluster>> {
    let request = ctx.http.request(Method::GET, &format!("{url}/api/v1/catalog/clusters"));
    let known: Clusters = ask(request).await.done()?.document()?;
    Ok(known.clusters)
}

async fn known(ctx: &Ctx, url: &str, id: ClusterId) -> anyhow::Result<KnownCluster> {
    let known = clusters(ctx, url).await?.into_iter().find(|known| known.id == id.to_string());
    known.with_context(|| format!("{url} has not heard of {id}"))
}

/// Fetches the first cluster's head from a follower. Followers do not gossip their heads, so no
/// peer will discard these bytes as a duplicate.
async fn untold_head(ctx: &Ctx, stage: &Stage, outsider: &Outsider) -> anyhow::Result<Bytes> {
    let cluster = ctx.http.get(&format!("{}/api/v1/cluster", stage.url("a0")?)).await?;
    let cluster: Cluster = serde_json::from_str(&cluster)?;
    let leader = cluster.leader.context("there is no leader")?;
    let other = if stage.node("a0")?.peer_id == leader { "a1" } else { "a0" };
    let (told, _) = outsider.ask(&stage.address(other)?, Question::Heads.encode()?).await?;
    let Answer::Heads(heads) = Answer::decode(&told.context("no response")?)? else {
        anyhow::bail!("no catalog heads were returned");
    };
    Ok(heads.into_iter().next().context("there is no head")?.0)
}

/// Gossips `head` followed by a marker, and waits until every daemon has seen the marker.
async fn tell_and_wait(
    ctx: &Ctx,
    stage: &Stage,
    outsider: &Outsider,
    head: Bytes,
) -> anyhow::Result<()> {
    let marker = Signer::new();
    let last = marker.sign_head(&marker.head("marker", 0, &outsider.address))?;
    let sent = outsider.tell(vec![head, last]).await?;
    ensure!(sent == 2, "{sent} of 2 messages were sent");
    for url in stage.urls() {
        let heard = async || known(ctx, &url, marker.cluster()).await.map(drop);
        until(PATIENCE, heard).await?;
    }
    Ok(())
}

/// Deletes a public object and replays the earlier head, which must not bring it back.
async fn replays(
    ctx: &Ctx,
    stage: &Stage,
    outsider: &Outsider,
    past: &Bytes,
    withdrawn: Cid,
) -> anyhow::Result<()> {
    let (a0, b0) = (stage.url("a0")?, stage.url("b0")?);
    let gone = format!("{a0}/api/v1/objects/harbour/wreck.bin");
    ask(ctx.http.request(Method::DELETE, &gone)).await.done()?;
    let a = protocol::catalog::Head::checked(past)?.cluster();
    until(PATIENCE, async || {
        ensure!(search(ctx, &b0, "wreck").await?.total == 0, "the object is still searchable");
        let known = known(ctx, &b0, a).await?;
        ensure!(known.held == known.entries, "{known:?}");
        Ok(())
    })
    .await?;
    let before = known(ctx, &b0, a).await?;
    tell_and_wait(ctx, stage, outsider, past.clone()).await?;
    let after = known(ctx, &b0, a).await?;
    ensure!((after.entries, after.held) == (before.entries, before.held), "{before:?}, {after:?}");
    ensure!(search(ctx, &b0, "wreck").await?.total == 0, "an unpublished object reappeared");
    let read = ctx.http.request(Method::GET, &format!("{b0}/api/v1/content/{withdrawn}"));
    ask(read).await.answered()?.expect_problem(404, "not_found")?;

    // A cluster announces a lower sequence number than it did before.
    let signer = Signer::new();
    let mut latest = signer.head("rolled forward", 0, &outsider.address);
    latest.standing.sequence = 9;
    tell_and_wait(ctx, stage, outsider, signer.sign_head(&latest)?).await?;
    let mut former = signer.head("rolled back", 77, &outsider.address);
    former.standing.sequence = 8;
    tell_and_wait(ctx, stage, outsider, signer.sign_head(&former)?).await?;
    for url in stage.urls() {
        let known = known(ctx, &url, signer.cluster()).await?;
        ensure!(known.name == latest.name && known.entries == 0, "{known:?}");
    }
    Ok(())
}

/// A test peer that poses as a cluster.
struct Liar {
    lie: Lie,
    cluster: ClusterId,
    entries: u64,
    shelf: Arc<Mutex<Shelf>>,
    outsider: Outsider,
}

/// Starts one test peer per defect, and has each announce its catalog.
async fn offer(stage: &Stage, honest: &Bytes, bait: &Bait) -> anyhow::Result<Vec<Liar>> {
    let mut liars = Vec::new();
    for lie in Lie::ALL {
        let shelf = Arc::<Mutex<Shelf>>::default();
        let answering = Arc::clone(&shelf);
        let conduct = move |question: &[u8]| {
            // The data stays valid even if another thread panicked.
            answering.lock().unwrap_or_else(PoisonError::into_inner).answer(question)
        };
        let outsider = Outsider::start(Box::new(conduct), None).await?;
        let catalog = if lie == Lie::Names {
            let mut shelf = shelf.lock().unwrap_or_else(PoisonError::into_inner);
            let entries = shown::entries(&mut shelf, bait);
            Catalog::new(lie, entries, &outsider.address, honest)?
        } else {
            Catalog::lying(lie, &outsider.address, honest)?
        };
        let (cluster, entries, head) = (catalog.cluster(), catalog.len(), catalog.head.clone());
        shelf.lock().unwrap_or_else(PoisonError::into_inner).catalogs.insert(cluster, catalog);
        for address in stage.addresses()? {
            outsider.meet(&address).await?;
        }
        ensure!(outsider.tell(vec![head]).await? == 1, "{lie:?}: the head was not announced");
        liars.push(Liar { lie, cluster, entries, shelf, outsider });
    }
    Ok(liars)
}

/// Announces the valid catalogs again, because a cluster that is silent for minutes counts as
/// offline.
async fn speak_again(stage: &Stage, liars: &[Liar]) -> anyhow::Result<()> {
    for liar in liars.iter().filter(|liar| liar.lie.becomes() == SearchState::Searched) {
        for address in stage.addresses()? {
            liar.outsider.meet(&address).await?;
        }
        let head = {
            let shelf = liar.shelf.lock().unwrap_or_else(PoisonError::into_inner);
            let catalog = shelf.catalogs.get(&liar.cluster).context("the peer has no catalog")?;
            catalog.head_now(&liar.outsider.address)?
        };
        ensure!(
            liar.outsider.tell(vec![head]).await? == 1,
            "{:?}: the head was not announced",
            liar.lie
        );
    }
    Ok(())
}

/// Waits until every daemon reports the expected state for each catalog, and checks that no forged
/// entry is searchable.
async fn believed(ctx: &Ctx, stage: &Stage, liars: &[Liar]) -> anyhow::Result<()> {
    for liar in liars {
        let lie = liar.lie;
        for url in stage.urls() {
            until(PATIENCE * 2, async || {
                let known = known(ctx, &url, liar.cluster).await?;
                let is_honest = lie.becomes() == SearchState::Searched;
                ensure!(
                    known.held == if is_honest { liar.entries } else { 0 },
                    "{lie:?}: {known:?} at {url}"
                );
                let may_wait = lie.is_slow() && !is_full() && known.state == SearchState::Building;
                ensure!(known.state == lie.becomes() || may_wait, "{lie:?}: {known:?} at {url}");
                Ok(())
            })
            .await?;
        }
    }
    for url in stage.urls() {
        let found = search(ctx, &url, "forgery").await?;
        ensure!(found.total == 0, "a forged entry is searchable: {found:?}");
    }
    Ok(())
}

/// Reads content that both a real cluster and a test peer list, then content that only the test
/// peer lists.
async fn wrong_bytes(ctx: &Ctx, stage: &Stage, liars: &[Liar], root: Cid) -> anyhow::Result<()> {
    let b0 = stage.url("b0")?;
    let liar = liars.iter().find(|liar| liar.lie == Lie::Names).context("there is one")?;
    ctx.http.check(&b0, &root.to_string(), PUBLIC).await?;
    let own = format!("{b0}/api/v1/content/{}", shown::nowhere());
    let read = ask(ctx.http.request(Method::GET, &own)).await;
    ensure!(read.done().is_err(), "wrong bytes were passed on");
    let wrong = liar.shelf.lock().unwrap_or_else(PoisonError::into_inner).wrong_blocks;
    ensure!(wrong > 0, "the malicious peer received no request");
    // The peer stays connected, because its catalog is valid.
    ensure!(liar.outsider.is_connected(&stage.address("b0")?)?, "it was cut off");
    Ok(())
}

/// Sends oversized and expensive queries, which must be rejected or answered.
async fn costly(ctx: &Ctx, stage: &Stage) -> anyhow::Result<()> {
    let b0 = stage.url("b0")?;
    let get = |query: String| {
        let request = ctx.http.request(Method::GET, &format!("{b0}/api/v1/search"));
        request.query(&[("q", query)])
    };
    for bytes in [1 << 20, 60_000, 2_000] {
        // The daemon may reject the request before it has been sent completely.
        ensure!(ask(get("a".repeat(bytes))).await.done().is_err(), "{bytes} bytes were searched");
    }
    let alike: Vec<String> =
        ('a'..='z').take(SEARCH_CLAUSES_MAX).map(|c| format!("{c}*")).collect();
    let watch = Watch::start();
    ask(get(alike.join(" "))).await.done()?;
    let long = "ab".repeat(500);
    ask(get(long)).await.answered()?;
    let took = watch.elapsed();
    let asker = Outsider::start(silent(), None).await?;
    asker.meet(&stage.address("b0")?).await?;
    for bytes in [OVERLAY_QUESTION_BYTES_MAX + 1, 1 << 20] {
        let (answer, _) = asker.ask(&stage.address("b0")?, vec![1; bytes].into()).await?;
        ensure!(answer.is_none(), "a request of {bytes} bytes was answered");
    }
    ctx.note(format!("two searches of the costliest kind took {:.1} ms", took.as_secs_f64() * 1e3));
    Ok(())
}

/// Searches through each peer in turn until `meanwhile` finishes, at least [`SEARCHES`] times.
/// Returns the p99 latency and the output of `meanwhile`.
async fn search_times<T>(
    ctx: &Ctx,
    stage: &Stage,
    meanwhile: impl Future<Output = anyhow::Result<T>>,
) -> anyhow::Result<(Duration, T)> {
    let urls = stage.urls();
    let mut meanwhile = std::pin::pin!(meanwhile);
    let (mut times, mut done) = (Vec::new(), None);
    while done.is_none() || times.len() < scaled(SEARCHES, 10 * SEARCHES) {
        let watch = Watch::start();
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
    Ok((slow, done.context("it has ended")?))
}

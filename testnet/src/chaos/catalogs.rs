//! One cluster finds and downloads what another publishes, while peers are killed.
//!
//! Private objects are never visible to the other cluster, and unpublished objects disappear.

use anyhow::{Context, ensure};
use protocol_api::{Clusters, Hit, KnownCluster, Object, SearchPage, SearchState};
use protocol_base::Cid;
use reqwest::Method;

use super::client::shoal;
use super::context::{Ctx, TestCluster};
use super::outcome::call;
use super::wait::{Stopwatch, eventually};
use crate::content::Content;
use crate::harness::UpOptions;

/// Large enough that several peers serve leaves.
const SIZE: u64 = (24 << 20) + 7;

/// Objects published in bulk.
const BULK_OBJECTS: u32 = 200;

/// How many of those stay public.
const STILL_PUBLIC: u32 = 100;

/// Target, in seconds, for a published object to become searchable everywhere.
const TARGET_SECONDS: u32 = 10;

pub(super) async fn run(ctx: &Ctx) -> anyhow::Result<()> {
    let options = UpOptions { clusters: 2, nodes: vec![5, 3], ..UpOptions::default() };
    let mut cluster = ctx.start_cluster(&options).await?;
    let others = ["b0", "b1", "b2"]
        .map(|name| cluster.url(name))
        .into_iter()
        .collect::<Result<Vec<_>, _>>()?;
    let a0 = cluster.url("a0")?;
    let content = Content { seed: 81, size: SIZE };
    let secret = Content { seed: 82, size: SIZE };
    let public =
        put(ctx, &a0, "open/Lighthouse Kullen.tif", content, "?public=true&tag=sea=kattegat")
            .await?;
    let private = put(ctx, &a0, "closed/Lighthouse keys.txt", secret, "?tag=sea=secretsea").await?;
    let watch = Stopwatch::start();
    for url in &others {
        let hit = found_one(ctx, url, "lighthuose", "Lighthouse Kullen.tif").await?;
        ensure!(
            hit.cid == public.to_string() && hit.cluster == "a" && hit.owner.is_empty(),
            "{hit:?}"
        );
    }
    let took = watch.elapsed();
    ctx.note(format!(
        "found through every peer of the other cluster after {:.1} s (target: {TARGET_SECONDS})",
        took.as_secs_f64()
    ));
    ensure_private_hidden(ctx, &cluster, private).await.context("private content")?;

    // With the gateway killed, the other peers of its cluster serve the content.
    cluster.net().kill("a0")?;
    ctx.http.check(&others[1], &public.to_string(), content).await?;
    let range = ctx.http.request(Method::GET, &content_url(&others[2], public));
    let part =
        call(range.header("range", "bytes=1048570-1048590")).await.answered()?.expect(206)?;
    ensure!(part.body == content.slice(1_048_570, 1_048_591), "the range has wrong bytes");
    through_cli(ctx, &cluster, &others[0], public, content).await.context("the command line")?;

    // Publish and unpublish many objects while a peer of the other cluster is offline.
    let a1 = cluster.url("a1")?;
    cluster.net().kill("b2")?;
    for number in 0..BULK_OBJECTS {
        let small = Content { seed: 1_000 + number, size: 100 };
        // Unpublishing `west` must not affect `west coast`.
        let folder = if number < STILL_PUBLIC { "west coast" } else { "west" };
        put(ctx, &a1, &format!("many/{folder}/buoy {number:03}"), small, "?public=true").await?;
    }
    counts(ctx, &others[0], "buoy", u64::from(BULK_OBJECTS)).await?;
    let withdraw = ["unpublish", "--recursive", "many/west", "open"];
    cluster.shoal(&a1, &withdraw).await?;
    cluster.net().restart("b2").await?;
    for name in ["b0", "b1", "b2"] {
        let url = cluster.url(name)?;
        counts(ctx, &url, "buoy", STILL_PUBLIC.into()).await?;
        counts(ctx, &url, "lighthouse", 0).await?;
        let gone = ctx.http.request(Method::GET, &content_url(&url, public));
        call(gone).await.answered()?.expect_problem(404, "not_found")?;
    }

    // The catalog of a permanently lost cluster stays searchable, even after a restart.
    for name in ["a1", "a2", "a3", "a4"] {
        cluster.net().kill(name)?;
    }
    cluster.net().kill("b1")?;
    cluster.net().restart("b1").await?;
    let url = cluster.url("b1")?;
    counts(ctx, &url, "buoy", STILL_PUBLIC.into()).await?;
    let known = known_cluster(ctx, &url, "a").await?;
    ensure!(known.age_ms.is_some(), "{known:?}");
    Ok(())
}

pub(super) async fn put(
    ctx: &Ctx,
    url: &str,
    name: &str,
    content: Content,
    query: &str,
) -> anyhow::Result<Cid> {
    let url = format!("{url}/api/v1/objects/{name}{query}");
    let bytes = content.slice(0, content.size);
    let stored = call(ctx.http.request(Method::PUT, &url).body(bytes)).await.done()?;
    let stored: Object = stored.document()?;
    Ok(stored.cid.context("the object has no root CID")?.parse()?)
}

fn content_url(url: &str, cid: Cid) -> String {
    format!("{url}/api/v1/content/{cid}")
}

pub(super) async fn search(ctx: &Ctx, url: &str, query: &str) -> anyhow::Result<SearchPage> {
    let request = ctx.http.request(Method::GET, &format!("{url}/api/v1/search"));
    call(request.query(&[("q", query)])).await.done()?.document()
}

/// Waits until a query has exactly one hit, with this key.
pub(super) async fn found_one(ctx: &Ctx, url: &str, query: &str, key: &str) -> anyhow::Result<Hit> {
    eventually(async || {
        let mut found = search(ctx, url, query).await?;
        ensure!(found.total == 1, "{query:?} finds {found:?}");
        let hit = found.hits.pop().filter(|hit| hit.key == key);
        hit.with_context(|| format!("{query:?} finds something else"))
    })
    .await
}

/// Waits until a query has exactly `wanted` hits.
pub(super) async fn counts(ctx: &Ctx, url: &str, query: &str, wanted: u64) -> anyhow::Result<()> {
    eventually(async || {
        let found = search(ctx, url, query).await?;
        ensure!(found.total == wanted, "{query:?} finds {} at {url}, not {wanted}", found.total);
        Ok(())
    })
    .await
}

pub(super) async fn known_cluster(
    ctx: &Ctx,
    url: &str,
    name: &str,
) -> anyhow::Result<KnownCluster> {
    let known: Clusters = ctx.http.resource(url, "catalog/clusters").await?;
    known
        .clusters
        .into_iter()
        .find(|cluster| cluster.name == name)
        .context("the cluster is unknown")
}

/// Checks that no peer of the other cluster can find, count or read the private object.
async fn ensure_private_hidden(
    ctx: &Ctx,
    cluster: &TestCluster,
    private: Cid,
) -> anyhow::Result<()> {
    for name in ["b0", "b1", "b2"] {
        let url = cluster.url(name)?;
        for query in ["keys", "secretsea", "bucket:closed", "tag:sea=secretsea"] {
            let found = search(ctx, &url, query).await?;
            ensure!(found.total == 0, "{query:?} finds {found:?}");
        }
        let read = ctx.http.request(Method::GET, &content_url(&url, private));
        call(read).await.answered()?.expect_problem(404, "not_found")?;
        let known = known_cluster(ctx, &url, "a").await?;
        ensure!(
            known.entries == 1 && known.held == 1,
            "the count includes private objects: {known:?}"
        );
        ensure!(known.state == SearchState::Searched && known.reachable, "{known:?}");
    }
    Ok(())
}

/// Searches and downloads through the CLI.
async fn through_cli(
    ctx: &Ctx,
    cluster: &TestCluster,
    url: &str,
    public: Cid,
    content: Content,
) -> anyhow::Result<()> {
    let files = cluster.files()?;
    let found = shoal(&files, &[url], &["search", "kullen", "--cluster", "a"]).await?.expect(0)?;
    ensure!(
        found.out.contains("open/Lighthouse Kullen.tif") && found.out.contains("sea=kattegat"),
        "{}",
        found.out
    );
    let none = shoal(&files, &[url], &["search", "kullen", "--local"]).await?.expect(0)?;
    ensure!(none.out.is_empty(), "{}", none.out);
    let listed = shoal(&files, &[url], &["catalog", "clusters"]).await?.expect(0)?;
    ensure!(listed.out.contains("cached") && listed.out.lines().count() == 3, "{}", listed.out);
    let cid = public.to_string();
    shoal(&files, &[url], &["download", &cid, "-o", "copy"]).await?.expect(0)?;
    let copy = std::fs::read(files.join("copy"))?;
    ensure!(copy == content.slice(0, content.size), "the downloaded file differs");
    ctx.note("fetched identical content by CID after its gateway was killed");
    Ok(())
}

//! A cluster that replicates no remote catalog can still download and import public content by CID.
//!
//! Private and unpublished content is not found.

use anyhow::{Context, ensure};
use protocol_api::SearchState;
use reqwest::Method;

use super::catalogs::{put, search};
use super::client::shoal;
use super::context::{Ctx, TestCluster};
use super::outcome::call;
use super::wait::{Stopwatch, eventually};
use crate::content::Content;
use crate::harness::UpOptions;

/// Several leaves.
const SIZE: u64 = (5 << 20) + 3;

pub(super) async fn run(ctx: &Ctx) -> anyhow::Result<()> {
    let flags = ["--catalog-quota", "0"].map(ToOwned::to_owned).to_vec();
    let options = UpOptions { clusters: 2, nodes: vec![4, 2], flags, ..UpOptions::default() };
    let mut cluster = ctx.start_cluster(&options).await?;
    let (a0, b0, b1) = (cluster.url("a0")?, cluster.url("b0")?, cluster.url("b1")?);
    let content = Content { seed: 91, size: SIZE };
    let secret = Content { seed: 92, size: SIZE };
    let public = put(ctx, &a0, "open/film", content, "?public=true").await?;
    let private = put(ctx, &a0, "closed/film", secret, "").await?;
    let (folder, hidden) = directories(&cluster, &a0).await.context("directories")?;

    let watch = Stopwatch::start();
    eventually(async || Ok(ctx.http.check(&b0, &public.to_string(), content).await?)).await?;
    ctx.note(format!("read by its bare CID after {:.1} s", watch.elapsed().as_secs_f64()));
    let found = search(ctx, &b0, "film").await?;
    let states: Vec<_> = found.clusters.iter().map(|cluster| cluster.state).collect();
    // The remote cluster may have been queried directly.
    ensure!(!states[1..].contains(&SearchState::Searched), "a catalog is kept: {found:?}");

    // Download a directory tree through the CLI.
    let files = cluster.files()?;
    eventually(async || {
        shoal(&files, &[&b1], &["download", &folder, "-o", "copy"]).await?.expect(0)
    })
    .await?;
    for name in ["one.txt", "below/two", "below/deeper/three"] {
        let copy = std::fs::read(files.join("copy").join(name))?;
        ensure!(copy == std::fs::read(files.join("tree").join(name))?, "{name} has wrong content");
    }

    // Private content is unreadable, both directly and as a claimed child of a public root.
    for url in [&b0, &b1] {
        for cid in [&private.to_string(), &hidden] {
            for path in [format!("content/{cid}"), format!("blocks/{cid}?below={public}")] {
                let read = ctx.http.request(Method::GET, &format!("{url}/api/v1/{path}"));
                call(read).await.answered()?.expect_problem(404, "not_found")?;
            }
        }
    }

    // Imported content no longer depends on its source cluster.
    let cid = public.to_string();
    let import = ["download", &cid, "--import", "shoal://kept/film"];
    let imported = shoal(&files, &[&b0], &import).await?.expect(0)?;
    ensure!(imported.out.contains(&cid) && imported.out.contains("kept/film"), "{}", imported.out);
    let refused =
        ["download", &private.to_string(), "--import", "shoal://kept/none"].map(str::to_owned);
    let refused: Vec<&str> = refused.iter().map(String::as_str).collect();
    shoal(&files, &[&b0], &refused).await?.expect(3)?;

    shoal(&files, &[&a0], &["unpublish", &folder]).await?.expect(0)?;
    eventually(async || {
        let read = ctx.http.request(Method::GET, &format!("{b0}/api/v1/blocks/{folder}"));
        call(read).await.answered()?.expect_problem(404, "not_found")
    })
    .await
    .context("an unpublished directory")?;
    for name in ["a0", "a1", "a2", "a3"] {
        cluster.net().kill(name)?;
    }
    ctx.http
        .check(&b1, &cid, content)
        .await
        .context("imported content, with its source cluster offline")
}

/// Pins two directories, publishes the first, and returns both CIDs.
async fn directories(cluster: &TestCluster, url: &str) -> anyhow::Result<(String, String)> {
    let files = cluster.files()?;
    for (name, text) in [
        ("tree/one.txt", "one"),
        ("tree/below/two", "two"),
        ("tree/below/deeper/three", "three"),
        ("hidden/secret", "secret"),
    ] {
        let path = files.join(name);
        std::fs::create_dir_all(path.parent().context("the path has no parent directory")?)?;
        std::fs::write(path, text.repeat(1_000))?;
    }
    let folder =
        shoal(&files, &[url], &["upload", "--pin", "tree"]).await?.expect(0)?.cid()?.to_owned();
    let hidden =
        shoal(&files, &[url], &["upload", "--pin", "hidden"]).await?.expect(0)?.cid()?.to_owned();
    let published = shoal(&files, &[url], &["publish", &folder]).await?.expect(0)?;
    ensure!(published.out.contains(&folder), "{}", published.out);
    Ok((folder, hidden))
}

//! Search by key and tag works through every peer, including after crashes and index corruption.

use std::collections::BTreeSet;
use std::path::Path;

use anyhow::{Context, ensure};
use futures::stream::{self, TryStreamExt};
use protocol_api::{Object, SearchPage, SearchState};
use reqwest::Method;

use super::catalogs::search;
use super::client::shoal;
use super::context::{Ctx, TestCluster};
use super::outcome::call;
use super::wait::eventually;
use crate::harness::UpOptions;

/// Filler objects.
const OTHERS: u32 = 300;

const CONCURRENCY: usize = 8;

pub(super) async fn run(ctx: &Ctx) -> anyhow::Result<()> {
    let mut cluster = ctx.start_cluster(&UpOptions::peers(3)).await?;
    let urls = cluster.urls();
    put(ctx, &urls[0], "photos/2024/Holiday-Oslo.jpg", "?tag=place=%C3%85lesund").await?;
    put(ctx, &urls[0], "photos/2023/report.txt", "").await?;
    let others = stream::iter((0..OTHERS).zip(urls.iter().cycle()).map(anyhow::Ok));
    let store = async |(number, url): (u32, &String)| {
        put(ctx, url, &format!("others/{number:04}/noise.bin"), "").await.map(drop)
    };
    others.try_for_each_concurrent(CONCURRENCY, store).await?;
    for url in &urls {
        finds(ctx, url, "oslo", &["2024/Holiday-Oslo.jpg"]).await?;
        finds(ctx, url, "holyday alesund", &["2024/Holiday-Oslo.jpg"]).await?;
        finds(ctx, url, "bucket:photos -oslo", &["2023/report.txt"]).await?;
        // The newest objects may not be indexed yet.
        eventually(async || {
            let all = search(ctx, url, "noise").await?;
            ensure!(all.total == u64::from(OTHERS), "{} of {OTHERS} objects found", all.total);
            ensure!(
                all.next.is_some() && all.clusters[0].state == SearchState::Searched,
                "{all:?}"
            );
            Ok(())
        })
        .await?;
    }
    through_cli(&cluster.files()?, &urls[0]).await.context("the command line")?;

    // A killed peer misses one creation and one deletion.
    cluster.net().kill("a2")?;
    put(ctx, &urls[0], "photos/2025/winter.jpg", "").await?;
    let gone = format!("{}/api/v1/objects/photos/2023/report.txt", urls[0]);
    call(ctx.http.request(Method::DELETE, &gone)).await.done()?;
    cluster.net().restart("a2").await?;
    for url in cluster.urls() {
        finds(ctx, &url, "winter", &["2025/winter.jpg"]).await?;
        finds(ctx, &url, "report", &[]).await?;
        finds(ctx, &url, "oslo", &["2024/Holiday-Oslo.jpg"]).await?;
    }

    // A peer is killed after applying a deletion, a creation and a revert, but before indexing
    // them.
    let url = cluster.url("a2")?;
    put(ctx, &urls[0], "photos/changed.jpg", "?tag=state=former").await?;
    let latter = put(ctx, &urls[0], "photos/changed.jpg", "?tag=state=latter").await?;
    finds(ctx, &url, "tag:state=latter", &["changed.jpg"]).await?;
    put(ctx, &urls[0], "photos/late.jpg", "").await?;
    finds(ctx, &url, "late", &["late.jpg"]).await?;
    put(ctx, &urls[0], "photos/spring.jpg", "").await?;
    let changed = format!("{}/api/v1/objects/photos/changed.jpg?version={latter}", urls[0]);
    call(ctx.http.request(Method::DELETE, &changed)).await.done()?;
    let gone = format!("{}/api/v1/objects/photos/late.jpg", urls[0]);
    call(ctx.http.request(Method::DELETE, &gone)).await.done()?;
    eventually(async || {
        let read = ctx.http.request(Method::GET, &format!("{url}/api/v1/objects/photos/late.jpg"));
        call(read).await.answered()?.expect(404)
    })
    .await?;
    cluster.net().kill("a2")?;
    cluster.net().restart("a2").await?;
    let url = cluster.url("a2")?;
    finds(ctx, &url, "late", &[]).await?;
    finds(ctx, &url, "spring", &["spring.jpg"]).await?;
    finds(ctx, &url, "tag:state=former", &["changed.jpg"]).await?;
    finds(ctx, &url, "tag:state=latter", &[]).await?;

    // The index is derived data, so a corrupt one is rebuilt.
    damage_index(&mut cluster, "a1").await?;
    let url = cluster.url("a1")?;
    finds(ctx, &url, "winter", &["2025/winter.jpg"]).await?;
    finds(ctx, &url, "oslo", &["2024/Holiday-Oslo.jpg"]).await?;
    ctx.note(format!("found through every peer, among {} objects", OTHERS + 3));
    Ok(())
}

/// Stores an object, and returns its version.
async fn put(ctx: &Ctx, url: &str, name: &str, query: &str) -> anyhow::Result<String> {
    let url = format!("{url}/api/v1/objects/{name}{query}");
    let request = ctx.http.request(Method::PUT, &url).body(name.to_owned());
    let stored: Object = call(request).await.done().with_context(|| name.to_owned())?.document()?;
    stored.version.context("the stored object has no version")
}

/// Waits until a query finds exactly these keys.
async fn finds(ctx: &Ctx, url: &str, query: &str, keys: &[&str]) -> anyhow::Result<()> {
    let wanted: BTreeSet<&str> = keys.iter().copied().collect();
    eventually(async || {
        let found = search(ctx, url, query).await?;
        let found: BTreeSet<&str> = found.hits.iter().map(|hit| hit.key.as_str()).collect();
        ensure!(found == wanted, "{query:?} finds {found:?} instead of {wanted:?}");
        Ok(())
    })
    .await
}

/// Searches through the CLI.
async fn through_cli(folder: &Path, url: &str) -> anyhow::Result<()> {
    let found = shoal(folder, &[url], &["search", "osol", "type:image", "--local"]).await?;
    let found = found.expect(0)?.out;
    ensure!(found.contains("photos/2024/Holiday-Oslo.jpg"), "{found}");
    let found = shoal(folder, &[url], &["search", "--tag", "place=\u{c5}lesund", "--json"]).await?;
    let found: SearchPage = serde_json::from_str(&found.expect(0)?.out)?;
    ensure!(found.hits.len() == 1 && found.total == 1, "{found:?}");
    let more = shoal(folder, &[url], &["search", "noise", "--limit", "120"]).await?.expect(0)?;
    ensure!(more.out.lines().count() == 120 && more.err.contains("120 of 300"), "{}", more.err);
    let wrong = shoal(folder, &[url], &["search", "a size:b"]).await?;
    wrong.expect_one_line(&["at character 8", "expected a size"])?.expect(2)?;
    let unknown = shoal(folder, &[url], &["search", "a", "--cluster", "elsewhere"]).await?;
    unknown.expect_one_line(&["elsewhere"])?.expect(3)?;
    Ok(())
}

/// Stops a peer, corrupts the `meta.json` of its search index, and restarts it.
async fn damage_index(cluster: &mut TestCluster, name: &str) -> anyhow::Result<()> {
    let names = cluster.node(name)?.data_dir.join("names");
    cluster.net().stop(name)?;
    let layouts = std::fs::read_dir(&names).context("there is no index")?;
    for layout in layouts {
        let head = layout?.path().join("meta.json");
        std::fs::write(&head, b"{").with_context(|| head.display().to_string())?;
    }
    cluster.net().restart(name).await
}

//! A second cluster finds a published PDF by its text through the CLI, but only when asked to.
//!
//! It finds no word of a private or unpublished one.

use std::fs;
use std::path::PathBuf;

use anyhow::{Context, ensure};
use protocol_samples::documents::pdf;

use super::api::ContentHits;
use crate::chaos::client::shoal;
use crate::chaos::context::Ctx;
use crate::chaos::wait::eventually;
use crate::harness::UpOptions;

const PUBLIC_PAGES: [&str; 3] =
    ["Lighthouse maintenance", "Polish the lens weekly", "Wind the clockwork before dusk"];
const PHRASE: &str = "\"clockwork before dusk\"";

/// It shares its first word with the public PDF, so that a query can pass the word summary.
const PRIVATE_PAGE: &str = "Lighthouse keeper salary negotiations";

/// Runs the CLI against one peer.
struct User {
    dir: PathBuf,
    url: String,
}

impl User {
    async fn run(&self, arguments: &[&str]) -> anyhow::Result<String> {
        Ok(shoal(&self.dir, &[self.url.as_str()], arguments).await?.expect(0)?.out)
    }

    async fn search(&self, arguments: &[&str]) -> anyhow::Result<ContentHits> {
        Ok(serde_json::from_str(&self.run(&[&["search", "--json"], arguments].concat()).await?)?)
    }

    async fn ensure_hits(&self, arguments: &[&str], wanted: u32) -> anyhow::Result<()> {
        let found = self.search(arguments).await?;
        let is_exact = found.total == wanted && found.hits.len() == wanted as usize;
        ensure!(is_exact, "{arguments:?} should have {wanted} hits: {found:?}");
        Ok(())
    }

    async fn wait_for_hits(&self, arguments: &[&str], wanted: u32) -> anyhow::Result<()> {
        eventually(async || self.ensure_hits(arguments, wanted).await).await
    }
}

pub(in crate::chaos) async fn run(ctx: &Ctx) -> anyhow::Result<()> {
    let options = UpOptions { clusters: 2, ..UpOptions::peers(1).replicas(1) };
    let cluster = ctx.start_cluster(&options).await?;
    let dir = cluster.files()?;
    let owner = User { dir: dir.clone(), url: cluster.url("a0")? };
    let reader = User { dir: dir.clone(), url: cluster.url("b0")? };
    fs::write(dir.join("manual.pdf"), pdf(&PUBLIC_PAGES))?;
    fs::write(dir.join("letter.pdf"), pdf(&[PRIVATE_PAGE]))?;
    owner.run(&["upload", "manual.pdf", "--to", "shoal://papers/manual.pdf"]).await?;
    owner.run(&["upload", "letter.pdf", "--to", "shoal://papers/letter.pdf"]).await?;
    owner.run(&["bucket", "set", "papers", "--index-contents", "true"]).await?;
    owner.run(&["publish", "papers/manual.pdf"]).await?;
    owner.wait_for_hits(&["lighthouse"], 2).await.context("the owner's cluster")?;

    reader.wait_for_hits(&["manual"], 1).await?;
    reader.wait_for_hits(&[PHRASE, "--contents"], 1).await?;
    let found = reader.search(&[PHRASE, "--contents"]).await?;
    let hit = found.hits.first().context("the hit disappeared")?;
    let snippet = hit.snippet.as_ref().context("the hit has no snippet")?;
    ensure!(snippet.text.contains(PHRASE.trim_matches('"')) && snippet.page == Some(3), "{hit:?}");
    reader.run(&["download", &hit.cid, "-o", "copy.pdf"]).await?;
    ensure!(fs::read(dir.join("copy.pdf"))? == pdf(&PUBLIC_PAGES), "the downloaded file differs");

    reader.ensure_hits(&["lighthouse", "--contents"], 1).await?;
    for query in PRIVATE_PAGE.split(' ').skip(1).chain(["lighthouse salary", "negot*"]) {
        reader.ensure_hits(&[query, "--contents"], 0).await.context("the private PDF")?;
    }
    ensure_sent_only_when_asked(ctx, &reader, &owner.url).await?;

    // The reader's cluster publishes no text, so it cannot answer a content query. The second round
    // shows that such a query does not end the exchange of catalogs.
    fs::write(dir.join("note.txt"), "Fog is expected")?;
    for round in 1..=2 {
        let name = format!("notes/bulletin-{round}.txt");
        reader.run(&["upload", "note.txt", "--to", &format!("shoal://{name}")]).await?;
        reader.run(&["publish", &name]).await?;
        owner.wait_for_hits(&["bulletin", "--contents"], round).await?;
    }

    owner.run(&["unpublish", "papers/manual.pdf"]).await?;
    reader.wait_for_hits(&[PHRASE, "--contents"], 0).await.context("the unpublished PDF")?;
    owner.wait_for_hits(&[PHRASE], 1).await
}

async fn ensure_sent_only_when_asked(
    ctx: &Ctx,
    reader: &User,
    owner_url: &str,
) -> anyhow::Result<()> {
    let requests = async || ctx.http.metric(owner_url, "shoal_catalog_questions_total").await;
    let mut attempt = 0_u32;
    // Catalog pulls are counted too, so the check is repeated if one coincides with the search.
    eventually(async || {
        attempt += 1;
        // A new query cannot be answered from a cache.
        let query = format!("{PHRASE} size:<{attempt}MB");
        let before = requests().await?;
        reader.ensure_hits(&[query.as_str()], 0).await?;
        ensure!(requests().await? == before, "a query was sent without --contents");
        reader.ensure_hits(&[query.as_str(), "--contents"], 1).await?;
        ensure!(requests().await? > before, "the metric does not count queries");
        Ok(())
    })
    .await
}

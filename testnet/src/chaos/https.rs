//! The CLI stores and retrieves a file through a cluster that serves HTTPS.

use std::fs;

use anyhow::{Context, ensure};

use super::client::shoal;
use super::context::Ctx;
use crate::content::Content;
use crate::harness::{UpOptions, tokens};

pub(super) async fn run(ctx: &Ctx) -> anyhow::Result<()> {
    let mut cluster =
        ctx.start_cluster(&UpOptions { uses_tls: true, ..UpOptions::peers(3) }).await?;
    let (files, a0, a1) = (cluster.files()?, cluster.url("a0")?, cluster.url("a1")?);
    ensure!(a0.starts_with("https://"), "{a0} is not an HTTPS URL");
    let log = cluster.node("a0")?.log.clone();
    let state: serde_json::Value =
        serde_json::from_slice(&fs::read(log.with_file_name("testnet.json"))?)?;
    let ca = state["ca_cert"].as_str().context("testnet.json has no ca_cert")?;

    let content = Content { seed: 1, size: 3 << 20 }.slice(0, 3 << 20);
    fs::write(files.join("sent"), &content)?;
    shoal(&files, &[&a0], &["--ca-cert", ca, "upload", "sent", "--to", "shoal://box/file"])
        .await?
        .expect(0)?;
    cluster.net().restart("a1").await?;
    shoal(&files, &[&a1], &["--ca-cert", ca, "download", "box/file", "-o", "received"])
        .await?
        .expect(0)?;
    ensure!(fs::read(files.join("received"))? == content, "the download differs from the upload");

    for (url, hint) in [(a0.clone(), "certificate"), (a0.replace("https:", "http:"), "https://")] {
        let ended = shoal(&files, &[&url], &["cluster", "status"]).await?;
        ensure!(ended.status != Some(0) && ended.err.contains(hint), "{url}: {ended:?}");
    }
    let token = tokens::of(&a0).context("the cluster has no admin token")?;
    ensure!(!fs::read_to_string(log)?.contains(&token), "the log contains the admin token");
    Ok(())
}

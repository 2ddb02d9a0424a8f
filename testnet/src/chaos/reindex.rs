//! Both search indexes recover without a restart when their files are corrupted.

use std::fs::{self, File};
use std::io::Write;
use std::path::Path;

use anyhow::{Context, ensure};

use super::catalogs::{counts, put};
use super::context::Ctx;
use crate::content::Content;
use crate::harness::UpOptions;

pub(super) async fn run(ctx: &Ctx) -> anyhow::Result<()> {
    let options = UpOptions { clusters: 2, nodes: vec![1, 1], replicas: 1, ..UpOptions::default() };
    let cluster = ctx.start_cluster(&options).await?;
    let urls = [cluster.url("a0")?, cluster.url("b0")?];
    publish_and_find(ctx, &urls, 1).await?;
    // Terms are rebuilt from the stored documents. Lost documents must come from their source.
    for (count, extension) in [(2, "term"), (3, "store")] {
        zero_files(&cluster.node("a0")?.data_dir.join("names"), extension)?;
        zero_files(&cluster.node("b0")?.data_dir.join("catalogs"), extension)?;
        let found = publish_and_find(ctx, &urls, count).await;
        found.with_context(|| format!("after corrupting the .{extension} files"))?;
    }
    Ok(())
}

/// Publishes object number `count` through the first peer, and waits until both find all objects.
async fn publish_and_find(ctx: &Ctx, urls: &[String; 2], count: u32) -> anyhow::Result<()> {
    let content = Content { seed: count, size: 100 };
    put(ctx, &urls[0], &format!("open/invoice203{count}.pdf"), content, "?public=true").await?;
    for url in urls {
        counts(ctx, url, "invoice", u64::from(count)).await?;
    }
    Ok(())
}

/// Overwrites files in place, because the daemon has them mapped.
fn zero_files(index: &Path, extension: &str) -> anyhow::Result<()> {
    let layout = fs::read_dir(index)?.next().context("the index directory is empty")??.path();
    let mut zeroed = 0;
    for entry in fs::read_dir(layout)? {
        let path = entry?.path();
        if path.extension().is_some_and(|found| found == extension) {
            let mut file = File::options().write(true).open(path)?;
            file.write_all(&vec![0; usize::try_from(file.metadata()?.len())?])?;
            zeroed += 1;
        }
    }
    ensure!(zeroed > 0, "no .{extension} file in {}", index.display());
    Ok(())
}

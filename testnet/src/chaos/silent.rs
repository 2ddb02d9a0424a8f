//! A remote download succeeds in time when only one of the clusters that list the content responds.

use anyhow::{Context, ensure};

use super::catalogs::{counts, put};
use super::client::shoal;
use super::context::Ctx;
use super::wait::Stopwatch;
use crate::content::Content;
use crate::harness::UpOptions;

/// Clusters that list the content, each with one peer.
const LISTERS: [&str; 5] = ["b0", "c0", "d0", "e0", "f0"];

/// Several files, because providers are tried in random order.
const CONTENTS: u32 = 4;

pub(super) async fn run(ctx: &Ctx) -> anyhow::Result<()> {
    let clusters = LISTERS.len() + 1;
    let options = UpOptions { clusters, ..UpOptions::peers(1).replicas(1) };
    let mut cluster = ctx.start_cluster(&options).await?;
    let a0 = cluster.url("a0")?;
    let content = |number: u32| Content { seed: 200 + number, size: 2 << 20 };
    let mut roots = Vec::new();
    for number in 0..CONTENTS {
        let mut root = None;
        for name in LISTERS {
            let key = format!("open/buoy {number}");
            let stored =
                put(ctx, &cluster.url(name)?, &key, content(number), "?public=true").await?;
            root = Some(stored);
        }
        roots.push(root.context("no cluster stored the content")?);
    }
    let listed = u64::from(CONTENTS) * LISTERS.len() as u64;
    counts(ctx, &a0, "buoy", listed).await?;
    let (_, silent) = LISTERS.split_last().context("the list is empty")?;
    for name in silent {
        cluster.net().pause(name)?;
    }
    let files = cluster.files()?;
    let watch = Stopwatch::start();
    for (number, root) in (0..).zip(&roots) {
        let root = root.to_string();
        let download = ["download", &root, "-o", "copy", "--force"];
        shoal(&files, &[&a0], &download).await?.expect(0)?;
        let wanted = content(number);
        let copy = std::fs::read(files.join("copy"))?;
        ensure!(copy == wanted.slice(0, wanted.size), "the downloaded file differs");
    }
    let took = watch.elapsed().as_secs_f64();
    ctx.note(format!(
        "fetching {CONTENTS} files with {} of {} providers unresponsive took {took:.1} s",
        silent.len(),
        LISTERS.len()
    ));
    for name in silent {
        cluster.net().resume(name)?;
    }
    Ok(())
}

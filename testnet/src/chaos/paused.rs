//! Reads and writes continue while a replica is frozen, as on a swapping host or a suspended VM.

use anyhow::Context;

use super::context::Ctx;
use super::dataset;
use crate::content::Content;
use crate::harness::UpOptions;

/// Large enough that every peer holds some blocks.
const OBJECT_BYTES: u64 = (24 << 20) + 7;

pub(super) async fn run(ctx: &Ctx) -> anyhow::Result<()> {
    let mut cluster = ctx.start_cluster(&UpOptions::default()).await?;
    let before = Content { seed: 1, size: OBJECT_BYTES };
    let stored = ctx.http.upload(&cluster.url("a0")?, before).await?;

    cluster.net().pause("a2")?;
    // Start before failure detection, so that both transfers still try the paused peer.
    let (first, second) = (cluster.url("a0")?, cluster.url("a1")?);
    let during = Content { seed: 2, size: OBJECT_BYTES };
    let (read, stored_during) = futures::join!(
        ctx.http.check(&first, &stored.cid, before),
        ctx.http.upload(&second, during)
    );
    read.context("through a0, at once")?;
    let stored_during = stored_during.context("an upload through a1, at once")?;
    let objects = [(stored.cid, before), (stored_during.cid, during)];
    for name in ["a0", "a1", "a3", "a4"] {
        dataset::read(&ctx.http, &[cluster.url(name)?], &objects).await?;
    }

    cluster.net().resume("a2")?;
    cluster.net().wait_until_complete().await?;
    let url = cluster.url("a2")?;
    dataset::read(&ctx.http, &[url], &objects).await.context("through the resumed peer")
}

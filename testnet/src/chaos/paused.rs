//! Reads and writes continue while a replica is frozen, as on a swapping host or a suspended VM.

use anyhow::Context;

use super::context::Ctx;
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
    for name in ["a0", "a1", "a3", "a4"] {
        let url = cluster.url(name)?;
        ctx.http
            .check(&url, &stored.cid, before)
            .await
            .with_context(|| format!("through {name}"))?;
    }
    for name in ["a0", "a1", "a3", "a4"] {
        let url = cluster.url(name)?;
        let checked = ctx.http.check(&url, &stored_during.cid, during).await;
        checked.with_context(|| format!("stored meanwhile, through {name}"))?;
    }

    cluster.net().resume("a2")?;
    cluster.net().wait_until_complete().await?;
    let url = cluster.url("a2")?;
    ctx.http.check(&url, &stored.cid, before).await.context("through the resumed peer")?;
    ctx.http
        .check(&url, &stored_during.cid, during)
        .await
        .context("objects written during the pause")?;
    Ok(())
}

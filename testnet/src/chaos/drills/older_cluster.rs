//! Connects a cluster of the build in `SHOAL_RELEASED` to one that indexes contents.

use anyhow::ensure;

use super::site::Site;
use crate::chaos::contents::api;
use crate::chaos::context::{Ctx, TestCluster};
use crate::chaos::wait::eventually;
use crate::content::Content;
use crate::harness::program;

/// Checks that each cluster finds a name that the other publishes. `bucket` must index contents.
pub(in crate::chaos) async fn exchange_catalogs(
    ctx: &Ctx,
    newer: &TestCluster,
    bucket: &str,
) -> anyhow::Result<()> {
    let released = std::env::var_os("SHOAL_RELEASED").map(std::path::absolute).transpose()?;
    if released.is_none() {
        ctx.note("SHOAL_RELEASED is not set, so the older cluster runs the current build");
    }
    let url = newer.url("a0")?;
    let address = newer.address("a0")?;
    let flags = ["--cluster", "older", "--replicas", "1", "--bootstrap", address.as_str()];
    let older = Site::start_with(ctx, released.unwrap_or(program("shoald")?), 1, &flags).await?;

    // The second round shows that a content query, which the older cluster cannot answer, did not
    // end the exchange.
    for round in 1..=2_u32 {
        older.client.upload(&[0], Content { seed: round, size: 100 }).await?;
        older.client.run(&[0], &["publish", &format!("drill/{round}")]).await?.expect(0)?;
        let name = format!("{bucket}/bulletin-{round}.txt?public=true");
        api::put(&ctx.http, &url, &name, b"Fog is expected".to_vec()).await?;
        eventually(async || {
            let found = older.client.json(&[0], &["search", "bulletin"]).await?;
            ensure!(found["total"] == round, "the older cluster finds {found}");
            let found = api::search(&ctx.http, &url, "drill", &[("contents", "true")]).await?;
            ensure!(found.total == round, "the newer cluster finds {found:?}");
            Ok(())
        })
        .await?;
    }
    Ok(())
}

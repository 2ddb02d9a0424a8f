//! Uploads through peers that are still joining are fully replicated, and a wiped peer can rejoin.

use anyhow::{Context, ensure};
use reqwest::Method;

use super::context::{Ctx, TestCluster};
use super::dataset::{self, HELD_BLOCKS};
use super::outcome::call;
use super::wait::{TIMEOUT, eventually};
use crate::content::Content;
use crate::harness::UpOptions;

/// Peers added to the initial three, one at a time.
const JOINS: usize = 3;

/// Uploads through each new peer, starting as soon as it responds.
const UPLOADS: usize = 20;

const OBJECT_BYTES: u64 = 3000;

const REPLICAS: u64 = 3;

pub(super) async fn run(ctx: &Ctx) -> anyhow::Result<()> {
    let mut cluster = ctx.start_cluster(&UpOptions::peers(3)).await?;
    let before = dataset::sum(&ctx.http, &cluster.urls(), HELD_BLOCKS).await?;
    let mut stored: Vec<(String, Content)> = Vec::new();
    let mut refused = 0;
    for _ in 0..JOINS {
        let name = cluster.net().begin_add(None, &[]).await?;
        let url = cluster.url(&name)?;
        for _ in 0..UPLOADS {
            let seed = u32::try_from(stored.len())?;
            let content = Content { seed, size: OBJECT_BYTES };
            let upload =
                async || Ok(ctx.http.upload(&url, content).await.inspect_err(|_| refused += 1)?);
            let response = eventually(upload).await.with_context(|| format!("through {name}"))?;
            stored.push((response.cid, content));
        }
        cluster.net().finish_add(&name).await?;
    }
    let wanted = before + REPLICAS * stored.len() as u64;
    // Some replicas finish after the acknowledgement.
    dataset::wait_for_sum(&ctx.http, &cluster.urls(), HELD_BLOCKS, wanted.., TIMEOUT)
        .await
        .context("uploads through peers that joined")?;
    ctx.note(format!(
        "{} uploads through {JOINS} peers while they joined: {REPLICAS} replicas each ({refused} attempts refused)",
        stored.len()
    ));
    rejoin_after_wipe(ctx, &mut cluster, &stored).await.context("a peer with an empty disk")
}

/// A wiped peer rejoins with a new ID and can read everything. Its old member can be removed.
async fn rejoin_after_wipe(
    ctx: &Ctx,
    cluster: &mut TestCluster,
    stored: &[(String, Content)],
) -> anyhow::Result<()> {
    let (name, other) = ("a1", cluster.url("a0")?);
    let former = cluster.node(name)?.peer_id.clone();
    cluster.net().wipe(name)?;
    cluster.net().restart(name).await?;
    ensure!(cluster.node(name)?.peer_id != former, "the wiped peer kept its ID");
    let url = cluster.url(name)?;
    dataset::read(&ctx.http, &[&url], stored).await.context("through the wiped peer")?;
    let path = format!("{other}/api/v1/cluster/peers/{former}");
    let remove = async || call(ctx.http.request(Method::DELETE, &path)).await.done();
    eventually(remove).await.context("removing the old member")?;
    ctx.note("a wiped peer rejoined with a new ID, and its old member was removed");
    Ok(())
}

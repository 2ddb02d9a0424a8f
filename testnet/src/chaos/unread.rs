//! Clients that start a download and never read it use bounded memory and do not block other
//! clients.

use anyhow::{Context, ensure};
use futures::future::try_join_all;
use protocol_base::limits::{CHUNK_BYTES, TRANSFER_BYTES_MAX};
use reqwest::Method;

use super::context::Ctx;
use crate::content::Content;
use crate::harness::UpOptions;
use crate::process::resident_bytes;

const READERS: u32 = 60;

/// Much larger than a download's read-ahead.
const CONTENT: Content = Content { seed: 91, size: 48 << 20 };

/// The shared read-ahead budget, plus three chunks per client: the minimum that a download holds,
/// the chunk being sent, and the connection's buffers.
const GROWTH_BYTES_MAX: u64 = TRANSFER_BYTES_MAX as u64 + READERS as u64 * 3 * CHUNK_BYTES as u64;

pub(super) async fn run(ctx: &Ctx) -> anyhow::Result<()> {
    let cluster = ctx.start_cluster(&UpOptions::peers(1)).await?;
    let (url, pid) = (cluster.url("a0")?, cluster.node("a0")?.pid);
    let cid = ctx.http.upload(&url, CONTENT).await?.cid;
    ctx.http.check(&url, &cid, CONTENT).await.context("a download before the stalled ones")?;
    let memory = || resident_bytes(pid).context("the daemon has no resident memory");

    let before = memory()?;
    let begin = async || {
        let request = ctx.http.request(Method::GET, &format!("{url}/api/v1/content/{cid}"));
        request.send().await?.error_for_status().context("a download was refused")
    };
    let unread = try_join_all((0..READERS).map(|_| begin())).await?;
    // Other downloads still work. Meanwhile the stalled ones fill their buffers.
    for _ in 0..3 {
        ctx.http
            .check(&url, &cid, CONTENT)
            .await
            .context("a download alongside the stalled ones")?;
    }
    let grown = memory()?.saturating_sub(before);
    ensure!(
        grown < GROWTH_BYTES_MAX,
        "memory grew by {grown} bytes for {READERS} readers that do not read"
    );
    ctx.note(format!("memory grew by {} MiB for {READERS} readers", grown >> 20));
    drop(unread);
    Ok(())
}

//! Concurrent uploads make progress even if the memory budget cannot hold a chunk for each.

use std::sync::Arc;

use anyhow::Context;
use futures::StreamExt;
use futures::future::try_join_all;
use protocol_base::limits::CHUNK_BYTES;
use reqwest::{Body, Method};
use tokio::sync::Barrier;

use super::context::Ctx;
use crate::content::Content;
use crate::harness::UpOptions;

/// More than the chunks that a peer can buffer, but within its admission limit.
const UPLOADS: usize = 110;

const OBJECT_BYTES: u64 = 3 * CHUNK_BYTES as u64 + 7;

pub(super) async fn run(ctx: &Ctx) -> anyhow::Result<()> {
    let cluster = ctx.start_cluster(&UpOptions::peers(1)).await?;
    let url = cluster.url("a0")?;
    let content = |number: usize| Content {
        seed: u32::try_from(number).unwrap_or_default(),
        size: OBJECT_BYTES,
    };
    // Keep the uploads in lockstep, so that all need a chunk buffer at the same time.
    let step = Arc::new(Barrier::new(UPLOADS));
    let upload = async |number: usize| {
        let step = Arc::clone(&step);
        let pieces = content(number).stream().then(move |piece| {
            let step = Arc::clone(&step);
            async move {
                step.wait().await;
                piece
            }
        });
        let request = ctx.http.request(Method::POST, &format!("{url}/api/v1/content"));
        let response = request.body(Body::wrap_stream(pieces)).send().await?;
        response.error_for_status().context("an upload was refused").map(drop)
    };
    try_join_all((0..UPLOADS).map(upload)).await.context("concurrent uploads")?;
    let after = content(UPLOADS);
    let stored =
        ctx.http.upload(&url, after).await.context("an upload after the concurrent ones")?;
    ctx.http.check(&url, &stored.cid, after).await?;
    Ok(())
}

//! Deleting objects lets a peer write again, however full its disk is.

use std::time::Duration;

use anyhow::{Context, ensure};
use futures::future::try_join_all;
use reqwest::Method;

use super::disk::{Disk, FileSystem};
use super::full_disk::{
    SMALL_DISK_BYTES, SMALL_OBJECT_BYTES, name_of, read_back, write_until_full,
};
use super::pool::{POOL_BYTES, Pool};
use crate::chaos::context::Ctx;
use crate::chaos::outcome::send;
use crate::chaos::peer::Peer;
use crate::chaos::requests::{create_with_short_trash, object, put};
use crate::chaos::scale::scaled;
use crate::chaos::wait::until;
use crate::content::Content;
use crate::http::Http;

const WRITERS: u32 = 6;
const FREE_BYTES: u64 = 260 << 20;

/// The size of the objects and of the disk. The latter determines the peer's reserves and write buffers.
const CASES: [(u64, u64); 3] =
    [(2 << 20, SMALL_DISK_BYTES), (2 << 20, 4 << 30), (SMALL_OBJECT_BYTES, 4 << 30)];

const RESUME_TIMEOUT: Duration = Duration::from_secs(120);

pub(in crate::chaos) async fn run(ctx: &Ctx, file_system: FileSystem) -> anyhow::Result<()> {
    for (size, disk_bytes) in CASES {
        let Some(mut pool) = Pool::create_or_skip(ctx, POOL_BYTES)? else { return Ok(()) };
        let disk = pool.add_disk(file_system, disk_bytes)?;
        disk.leave(FREE_BYTES)?;
        let mut peer = Peer::on(&disk)?;
        peer.start(&ctx.http, &["--grace=1s"]).await?;
        create_with_short_trash(&ctx.http, &peer.url(), "small").await?;
        let mut kept = Vec::new();
        let rounds = scaled(2, 5);
        for round in 1..=rounds {
            let first = Content { seed: round * 1_000_000, size };
            // In the last round, another program also takes the space that the peer left free.
            let filled = (round == rounds).then_some(&disk);
            let done = fill_and_delete(&ctx.http, &peer.url(), first, &mut kept, filled).await;
            let summary = done.with_context(|| {
                format!("{size} bytes on {disk_bytes}, round {round}; {}", peer.log())
            })?;
            ctx.note(summary);
        }
        read_back(&ctx.http, &peer.url(), &kept).await?;
    }
    Ok(())
}

/// Fills the peer, deletes three quarters of its objects, and stores an eighth of them again.
async fn fill_and_delete(
    http: &Http,
    url: &str,
    first: Content,
    kept: &mut Vec<Content>,
    filled: Option<&Disk>,
) -> anyhow::Result<String> {
    let writer =
        |number| write_until_full(http, url, Content { seed: first.seed + number, ..first });
    let mut stored = try_join_all((0..WRITERS).map(writer)).await?.concat();
    stored.append(kept);
    filled.map(Disk::fill).transpose()?;
    for group in stored.chunks(4) {
        kept.push(group[0]);
        let delete = async |content: &Content| {
            let attempt = async || {
                let response = send(object(http, Method::DELETE, url, &name_of(*content))).await?;
                ensure!(response.status < 300, "a deletion failed: {response:?}");
                Ok(())
            };
            // The peer needs a moment to notice that another program has filled the disk.
            if filled.is_some() {
                until(RESUME_TIMEOUT, attempt).await.map(drop)
            } else {
                attempt().await
            }
        };
        try_join_all(group[1..].iter().map(delete)).await?;
    }
    let mut longest = Duration::ZERO;
    for number in 0..=u32::try_from(stored.len() / 8)? {
        let content = Content { seed: first.seed + 900_000 + number, ..first };
        let write = async || {
            let response = put(http, url, &name_of(content), content, &[]).await?;
            ensure!(response.status < 300, "write {number} after the deletion: {response:?}");
            Ok(())
        };
        longest = longest.max(until(RESUME_TIMEOUT, write).await?);
        kept.push(content);
    }
    Ok(format!("full with {} objects; a write then waited up to {longest:.1?}", stored.len()))
}

//! A single peer serves reads from a full or frozen disk, and starts on a full one after a cut.

use std::time::Duration;
use std::{fs, slice};

use anyhow::{Context, ensure};
use futures::future::try_join_all;

use super::disk::{Disk, FileSystem};
use super::pool::{DISK_BYTES, POOL_BYTES, Pool};
use crate::chaos::context::Ctx;
use crate::chaos::peer::Peer;
use crate::chaos::requests::{get, put};
use crate::chaos::wait::{eventually, pause};
use crate::chaos::workload::Clients;
use crate::content::Content;
use crate::http::Http;

const CLIENTS: u32 = 12;
const WRITES_PER_PHASE: usize = 50;

/// Close to the smallest XFS, so that the peer fills it quickly.
pub(super) const SMALL_DISK_BYTES: u64 = 320 << 20;
/// Just small enough to be stored in the block index.
pub(super) const SMALL_OBJECT_BYTES: u64 = 60_000;
/// Refusals after which a client gives up. The first ones may be due to a compaction in progress.
const REFUSALS_MAX: u32 = 10;
const RETRY_PAUSE: Duration = Duration::from_millis(200);

pub(in crate::chaos) async fn filled_by_others(ctx: &Ctx) -> anyhow::Result<()> {
    on_each_file_system(ctx, DISK_BYTES, freeze_and_fill).await
}

pub(in crate::chaos) async fn filled_by_peer(ctx: &Ctx) -> anyhow::Result<()> {
    on_each_file_system(ctx, SMALL_DISK_BYTES, fill_with_small_objects).await
}

async fn on_each_file_system(
    ctx: &Ctx,
    disk_bytes: u64,
    test: impl AsyncFn(&Http, &Pool, &Disk, &mut Peer) -> anyhow::Result<String>,
) -> anyhow::Result<()> {
    for file_system in FileSystem::ALL {
        let Some(mut pool) = Pool::create_or_skip(ctx, POOL_BYTES)? else { return Ok(()) };
        let disk = pool.add_disk(file_system, disk_bytes)?;
        let mut peer = Peer::on(&disk)?;
        peer.start(&ctx.http, &[]).await?;
        let summary = test(&ctx.http, &pool, &disk, &mut peer).await;
        let summary = summary.with_context(|| format!("{file_system}; {}", peer.log()))?;
        ctx.note(format!("{file_system}: {summary}"));
    }
    Ok(())
}

async fn freeze_and_fill(
    http: &Http,
    pool: &Pool,
    disk: &Disk,
    peer: &mut Peer,
) -> anyhow::Result<String> {
    let urls = [peer.url()];
    let clients = Clients::start(http, urls.to_vec(), CLIENTS.into());
    let workload = &clients.workload;
    workload.wait_for_writes(WRITES_PER_PHASE).await?;
    disk.freeze()?;
    workload.check_all(&urls).await.context("on a frozen disk")?;
    disk.thaw()?;

    workload.wait_for_writes(WRITES_PER_PHASE).await.context("after the thaw")?;
    disk.fill()?;
    workload.check_all(&urls).await.context("on a full disk")?;
    workload.ensure_all_answered()?;

    pool.cut_power(slice::from_mut(peer)).await?;
    disk.fill()?;
    peer.start(http, &[]).await.context("a start on a full disk")?;
    workload.check_all(&urls).await.context("after a start on a full disk")?;

    disk.free()?;
    workload.wait_for_writes(WRITES_PER_PHASE).await.context("after space was freed")?;
    let workload = clients.end().await?;
    workload.ensure_none_wrong()?;
    workload.check_all(&urls).await?;
    Ok(workload.summary())
}

async fn fill_with_small_objects(
    http: &Http,
    pool: &Pool,
    _disk: &Disk,
    peer: &mut Peer,
) -> anyhow::Result<String> {
    let url = peer.url();
    let pinned = http.upload(&url, Content { seed: 0, size: 1 }).await?.cid;
    let writers = (0..CLIENTS)
        .map(|seed| write_until_full(http, &url, Content { seed, size: SMALL_OBJECT_BYTES }));
    let stored = try_join_all(writers).await?;
    let count: usize = stored.iter().map(Vec::len).sum();
    ensure!(count > 0, "nothing was stored");
    for database in ["index", "metadata"] {
        let log = fs::read_to_string(peer.data_dir.join(database).join("LOG"))?;
        ensure!(!log.contains("No space left"), "the reserve did not hold for {database}/");
    }
    // The deletion needs a metadata write, for which the peer must have left room.
    let delete = async || Ok(http.delete(&url, &pinned).await?);
    eventually(delete).await.context("a deletion on the full disk")?;

    pool.cut_power(slice::from_mut(peer)).await?;
    peer.start(http, &[]).await.context("a start on a full disk")?;
    try_join_all(stored.iter().map(|share| read_back(http, &url, share))).await?;
    Ok(format!("{count} objects filled the disk and survived a cut"))
}

pub(super) async fn read_back(http: &Http, url: &str, stored: &[Content]) -> anyhow::Result<()> {
    for content in stored {
        let name = name_of(*content);
        let body = get(http, url, &name).await?.expect(200)?.body;
        ensure!(body == content.slice(0, content.size), "{name} has wrong bytes");
    }
    Ok(())
}

/// Writes one client's share of the objects, and returns those that were acknowledged.
pub(super) async fn write_until_full(
    http: &Http,
    url: &str,
    first: Content,
) -> anyhow::Result<Vec<Content>> {
    let mut stored = Vec::new();
    let mut content = first;
    let mut refusals = 0;
    while refusals < REFUSALS_MAX {
        let response = put(http, url, &name_of(content), content, &[]).await?;
        if response.status >= 300 {
            response.expect_problem(507, "full")?;
            refusals += 1;
            pause(RETRY_PAUSE).await;
            continue;
        }
        stored.push(content);
        content.seed += CLIENTS;
    }
    Ok(stored)
}

pub(super) fn name_of(content: Content) -> String {
    format!("small/{}", content.seed)
}

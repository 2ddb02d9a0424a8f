//! Upgrades from the build in `SHOAL_RELEASED`, with a replicated and a coded bucket: under large
//! uploads and a stream of writes and deletes, and followed by restores of both builds' backups and snapshots.

use std::cell::Cell;
use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, ensure};
use futures::future::try_join_all;
use protocol_metadata::backup::{BackupDecoder, BackupHeader, MAGIC};
use rustix::process::Signal;
use serde_json::Value;

use super::site::{Client, Site};
use crate::chaos::context::Ctx;
use crate::chaos::heal::REPAIR_TIMEOUT;
use crate::chaos::wait::{eventually, eventually_within, pause};
use crate::content::Content;
use crate::harness::program;

const ALL: [usize; 3] = [0, 1, 2];
const MIB: u64 = 1 << 20;

const REPLICATED: &str = "replicated";
const CODED: &str = "coded";

/// Inline, single-block and multi-block objects.
const SMALL_SIZES: [u64; 3] = [900, 200_000, 2_500_000];

/// The feature level to which an upgraded cluster raises itself.
const FLOOR: u64 = 7;

/// A peer's data directory at feature level 3, relative to the repository's root.
const LEVEL_3_FIXTURE: &str = "node/tests/fixtures/format-3";

const SNAPSHOT_FLAGS: [&str; 2] = ["--snapshot-interval", "1s"];

const DIRECT: &str = "shoal_coding_direct_blocks_total";
const RECEIVED: &str = "shoal_http_received_bytes_total";

#[derive(Clone, Copy)]
struct TestFile {
    bucket: &'static str,
    content: Content,
}

/// What the cluster has acknowledged to a client that writes and deletes.
#[derive(Default)]
struct Churned {
    kept: Vec<TestFile>,
    deleted: Vec<TestFile>,
}

/// Upgrades a cluster that the release has founded.
pub(in crate::chaos) async fn under_uploads(ctx: &Ctx) -> anyhow::Result<()> {
    let Some(released) = super::released_or_skip(ctx)? else { return Ok(()) };
    let site = Site::start_with(ctx, released, ALL.len(), &["--grace", "1s"]).await?;
    ensure_level(&site.client, FLOOR).await?;
    Box::pin(upgrade_under_load(ctx, site)).await
}

/// Upgrades a cluster that the release runs at feature level 3.
///
/// The release founds clusters at its own level, but does not raise one that it opens.
pub(in crate::chaos) async fn from_level_3(ctx: &Ctx) -> anyhow::Result<()> {
    let Some(released) = super::released_or_skip(ctx)? else { return Ok(()) };
    let mut site = Site::new(ctx, released, ALL.len())?;
    install_fixture(&site.data_dir(0))?;
    site.form_cluster(&[]).await?;
    let settings = ["cluster", "config", "--replicas", "3", "--grace", "1s"];
    site.client.run(&[0], &settings).await?.expect(0)?;
    ensure_level(&site.client, 3).await?;
    Box::pin(upgrade_under_load(ctx, site)).await
}

/// Copies the fixture, and writes back the key and the token that it was recorded with.
fn install_fixture(data_dir: &Path) -> anyhow::Result<()> {
    let copied = Command::new("cp").arg("-r").arg(LEVEL_3_FIXTURE).arg(data_dir).status()?;
    ensure!(copied.success(), "cannot copy {LEVEL_3_FIXTURE}; run this in the repository's root");
    fs::write(data_dir.join("key"), format!("{:032}", 1))?;
    Ok(fs::write(data_dir.join("admin-token"), "fixture\n")?)
}

/// Upgrades each peer, and returns one to the release, while two clients write and delete.
/// No request may fail, and each must last.
async fn upgrade_under_load(ctx: &Ctx, mut site: Site) -> anyhow::Result<()> {
    create_buckets(&site.client).await?;
    let client = site.client.clone();
    let is_upgraded = Cell::new(false);
    let upgrade = async {
        let written = upgrade_in_rounds(ctx, &mut site).await;
        is_upgraded.set(true);
        written
    };
    let churns = [(REPLICATED, 100_000), (CODED, 200_000)]
        .map(|(bucket, first_seed)| churn(&client, bucket, first_seed, &is_upgraded));
    let (mut written, churned) = tokio::try_join!(Box::pin(upgrade), try_join_all(churns))?;
    let mut deleted = Vec::new();
    for one in churned {
        written.extend(one.kept);
        deleted.extend(one.deleted);
    }
    settle(&client).await?;
    // Without failover, these uploads can only go through the peer that has returned.
    for file in small_files(9) {
        client.in_bucket(file.bucket).upload(&[0], file.content).await?;
        written.push(file);
    }
    // A gateway avoids a holder for a while after a timeout.
    for round in 10.. {
        for file in small_files(round) {
            client.in_bucket(file.bucket).upload(&[1], file.content).await?;
            written.push(file);
        }
        if ctx.http.metric(site.url(1), DIRECT).await? > 0 {
            break;
        }
        ensure!(round < 20, "no upload wrote fragments directly");
        pause(Duration::from_secs(4)).await;
    }
    // A block that a delete wrongly releases is missing only after a collection.
    client.run(&ALL, &["gc"]).await?.expect(0)?;
    settle(&client).await?;
    // The first peer runs the release again, and the second this build.
    for peer in [0, 1] {
        verify(&client, peer, &written).await?;
        for file in &deleted {
            client.in_bucket(file.bucket).download(&[peer], file.content).await?.expect(3)?;
        }
    }
    ensure_level(&client, FLOOR).await?;
    let uploads = written.len() + deleted.len();
    ctx.note(format!("{uploads} uploads and {} deletes; none failed", deleted.len()));
    Ok(())
}

/// Restarts each peer with this build, and then the first with the release, during large uploads.
async fn upgrade_in_rounds(ctx: &Ctx, site: &mut Site) -> anyhow::Result<Vec<TestFile>> {
    let client = site.client.clone();
    let (released, current) = (site.program.clone(), program("shoald")?);
    let rounds = [(1, &current), (0, &current), (2, &current), (0, &released)];
    let mut written = Vec::new();
    // The CLI uses its first endpoint until that fails, so both builds serve as gateways for each
    // other. Block requests go to all endpoints, including the peer that restarts.
    for (round, (peer, build)) in (0..).zip(rounds) {
        site.program.clone_from(build);
        let files = [small_files(round), large_files(round)].concat();
        let before = total(ctx, site, RECEIVED).await?;
        let change = Box::pin(async {
            eventually(async || {
                let received = total(ctx, site, RECEIVED).await? - before;
                ensure!(received > 8 * MIB, "the peers have received only {received} bytes");
                Ok(())
            })
            .await?;
            restart(site, peer, &[]).await?;
            // The first upgraded peer raises the level, although the leader may run the release.
            eventually(async || ensure_level(&client, FLOOR).await).await
        });
        tokio::try_join!(upload(&client, &files), change)
            .with_context(|| format!("round {round}"))?;
        verify(&client, 2, &files).await.with_context(|| format!("after round {round}"))?;
        written.extend(files);
    }
    Ok(written)
}

/// Until `is_done` is set, uploads files of each small size in turn, and deletes every second one.
async fn churn(
    client: &Client,
    bucket: &'static str,
    first_seed: u32,
    is_done: &Cell<bool>,
) -> anyhow::Result<Churned> {
    let mut churned = Churned::default();
    for (seed, size) in (first_seed..).zip(SMALL_SIZES.into_iter().cycle()) {
        let file = TestFile { bucket, content: Content { seed, size } };
        upload(client, &[file]).await?;
        churned.kept.push(file);
        if seed % 2 == 1 {
            // An older file, so that one build deletes what the other wrote.
            let file = churned.kept.remove(churned.kept.len() / 2);
            let name = format!("{bucket}/{}", file.content.seed);
            client.run(&ALL, &["rm", &name]).await?.expect(0).context(name)?;
            churned.deleted.push(file);
        }
        if is_done.get() {
            break;
        }
        pause(Duration::from_millis(100)).await;
    }
    Ok(churned)
}

/// Restores a backup and an automatic snapshot from after the upgrade, and then two from before it.
pub(in crate::chaos) async fn restores(ctx: &Ctx) -> anyhow::Result<()> {
    let Some(released) = super::released_or_skip(ctx)? else { return Ok(()) };
    let mut site = Box::pin(Site::start_with(ctx, released, ALL.len(), &SNAPSHOT_FLAGS)).await?;
    create_buckets(&site.client).await?;
    let old_files = small_files(0);
    upload(&site.client, &old_files).await?;
    save_metadata(&site, "old").await?;
    site.program = program("shoald")?;
    for peer in ALL {
        restart(&mut site, peer, &SNAPSHOT_FLAGS).await?;
    }
    let new_files = small_files(1);
    upload(&site.client, &new_files).await?;
    save_metadata(&site, "new").await?;

    for source in ["new.snapshot", "new.backup", "old.snapshot", "old.backup"] {
        Box::pin(restore(&mut site, source)).await.context(source)?;
        verify(&site.client, 2, &old_files).await.context(source)?;
        let status = if source.starts_with("new") { 0 } else { 3 };
        for file in &new_files {
            let client = site.client.in_bucket(file.bucket);
            client.download(&[1], file.content).await?.expect(status).context(source)?;
        }
    }
    site.client.run(&[0], &["gc", "--resume"]).await?.expect(0)?;
    settle(&site.client).await?;
    verify(&site.client, 0, &old_files).await
}

async fn create_buckets(client: &Client) -> anyhow::Result<()> {
    client.run(&[0], &["bucket", "create", REPLICATED]).await?.expect(0)?;
    // The class is refused until the topology has three peers.
    let create = ["bucket", "create", CODED, "--class", "2+1"];
    eventually(async || client.run(&[0], &create).await?.expect(0).map(drop)).await
}

fn small_files(round: u32) -> Vec<TestFile> {
    let files =
        [REPLICATED, CODED].into_iter().flat_map(|name| SMALL_SIZES.map(|size| (name, size)));
    files
        .zip(100 * round..)
        .map(|((bucket, size), seed)| TestFile { bucket, content: Content { seed, size } })
        .collect()
}

/// Returns a file that the CLI sends block by block, and one that it sends in a request long enough
/// to be forwarded. The two swap buckets in each round.
fn large_files(round: u32) -> Vec<TestFile> {
    let [first, second] =
        if round.is_multiple_of(2) { [CODED, REPLICATED] } else { [REPLICATED, CODED] };
    vec![
        TestFile { bucket: first, content: Content { seed: 100 * round + 50, size: 32 * MIB + 1 } },
        TestFile { bucket: second, content: Content { seed: 100 * round + 51, size: 12 * MIB } },
    ]
}

async fn upload(client: &Client, files: &[TestFile]) -> anyhow::Result<()> {
    let uploads = files.iter().map(|file| async move {
        let client = client.in_bucket(file.bucket);
        client.upload(&ALL, file.content).await
    });
    try_join_all(uploads).await.map(drop)
}

async fn verify(client: &Client, peer: usize, files: &[TestFile]) -> anyhow::Result<()> {
    for file in files {
        client.in_bucket(file.bucket).verify(&[peer], &[file.content]).await?;
    }
    Ok(())
}

/// Sums a counter over all peers.
async fn total(ctx: &Ctx, site: &Site, counter: &str) -> anyhow::Result<u64> {
    let mut sum = 0;
    for peer in ALL {
        sum += ctx.http.metric(site.url(peer), counter).await?;
    }
    Ok(sum)
}

async fn ensure_level(client: &Client, level: u64) -> anyhow::Result<()> {
    for peer in ALL {
        let settings = client.json(&[peer], &["cluster", "config"]).await?;
        ensure!(settings["feature_level"] == level, "p{peer} is not at level {level}: {settings}");
    }
    Ok(())
}

async fn restart(site: &mut Site, peer: usize, flags: &[&str]) -> anyhow::Result<()> {
    site.stop(peer, Signal::TERM).await?;
    site.boot(peer, flags).await?;
    site.wait_for_voters(0, ALL.len()).await
}

/// Waits until the coded bucket is converted and `shoal fsck` finds no problem.
async fn settle(client: &Client) -> anyhow::Result<()> {
    let is_settled = async || {
        pause(Duration::from_millis(500)).await;
        let bucket = client.json(&[0], &["bucket", "show", CODED]).await?;
        ensure!(bucket["class"] == "2+1" && bucket["conversion"].is_null(), "{bucket}");
        let report = client.json(&[0], &["fsck"]).await?;
        ensure!(report["problems"] == Value::Array(Vec::new()), "{report}");
        Ok(())
    };
    eventually_within(REPAIR_TIMEOUT, is_settled).await
}

/// Saves `NAME.backup`, and a later automatic snapshot of the first peer as `NAME.snapshot`.
async fn save_metadata(site: &Site, name: &str) -> anyhow::Result<()> {
    settle(&site.client).await?;
    let file = format!("{name}.backup");
    site.client.run(&[0], &["cluster", "backup", &file]).await?.expect(0)?;
    let backup = fs::read(site.files().join(file))?;
    let index = header_of(&backup)?.index;
    // A peer takes a snapshot only after a change.
    site.client.run(&[0], &["bucket", "create", name]).await?.expect(0)?;
    let mut snapshot = Vec::new();
    eventually(async || {
        let entries = fs::read_dir(site.data_dir(0).join("snapshots"))?;
        let paths = entries.flatten().map(|entry| entry.path());
        let newest = paths.filter(|path| path.extension().is_some_and(|it| it == "backup")).max();
        snapshot = fs::read(newest.context("the peer has no snapshot")?)?;
        ensure!(header_of(&snapshot)?.index > index, "no snapshot is newer than the backup");
        Ok(())
    })
    .await?;
    for (kind, bytes) in [("backup", &backup), ("snapshot", &snapshot)] {
        ensure!(is_compressed(bytes) == Some(true), "{name}.{kind} is not compressed");
    }
    Ok(fs::write(site.files().join(format!("{name}.snapshot")), snapshot)?)
}

fn header_of(backup: &[u8]) -> anyhow::Result<BackupHeader> {
    let mut decoder = BackupDecoder::default();
    decoder.push(backup)?;
    Ok(decoder.finish()?)
}

/// Returns whether the first page of a backup is compressed, or `None` if the file is too short.
fn is_compressed(backup: &[u8]) -> Option<bool> {
    const COMPRESSED_FRAME: u8 = 3;
    let (length, rest) = backup.strip_prefix(MAGIC)?.split_first_chunk::<4>()?;
    // The header's checksum, the page's length and its format version precede the frame's variant.
    let variant = rest.get(u32::from_be_bytes(*length) as usize + 8 + 4 + 1)?;
    Some(*variant == COMPRESSED_FRAME)
}

/// Destroys every peer's metadata, and rebuilds the cluster from the file `source`.
async fn restore(site: &mut Site, source: &str) -> anyhow::Result<()> {
    site.lose_metadata().await?;
    site.recover(0, &["--from", source, "--yes"]).await?.expect(0)?;
    site.boot(0, &[]).await?;
    for peer in [1, 2] {
        site.join(peer, 0, "--rejoin").await?;
    }
    for peer in ALL {
        site.wait_for_voters(peer, ALL.len()).await?;
    }
    Ok(())
}

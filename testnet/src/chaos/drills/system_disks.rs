//! Machines lose their system disks and keep their blocks disks.

use std::fs;
use std::ops::Range;
use std::time::Duration;

use anyhow::{Context, ensure};
use protocol_metadata::backup::appended;
use rustix::process::Signal;

use super::site::Site;
use crate::chaos::client::shoald;
use crate::chaos::context::Ctx;
use crate::chaos::sync_watch::chain::{ensure_equal, read_tree};
use crate::chaos::wait::{TIMEOUT, eventually, eventually_within, pause};
use crate::content::Content;

/// The share of its disk's bytes that an adoption may move over the network.
const ADOPTION_TRAFFIC_MAX: f64 = 0.02;

/// All three peers of a 2+1 bucket lose their system disks.
pub(in crate::chaos) async fn all(ctx: &Ctx) -> anyhow::Result<()> {
    let mut site = filled(ctx, 3, 9 << 20).await?;
    for peer in 0..3 {
        site.stop(peer, Signal::TERM).await?;
        fs::remove_dir_all(site.data_dir(peer))?;
        ensure!(has_appended_names(&site, peer)?, "peer {peer} rewrote all its names at the stop");
    }
    let disks = [0, 1, 2].map(|peer| site.blocks_dir(peer).display().to_string());
    for (first, second) in [(0, 1), (0, 2), (1, 2)] {
        let out = format!("out-{first}-{second}");
        shoald(site.files(), &["export", &disks[first], &disks[second], "--to", &out])
            .await?
            .expect(0)?;
        ensure_same_tree(&site, &format!("{out}/files"))?;
    }
    let alone = shoald(site.files(), &["export", &disks[0], "--to", "alone"]).await?.expect(1)?.out;
    ensure!(
        alone.contains("needs 2 correct fragments") && alone.contains(" 21 not restored"),
        "{alone}"
    );

    site.recover(1, &["--from", &disks[1], "--blocks-dir", &disks[1], "--yes"]).await?.expect(0)?;
    site.boot(1, &["--reset-admin-token"]).await?;
    site.read_token(1)?;
    site.join_others(1, "--join").await?;
    wait_until_repaired(&site).await?;
    run(&site, "gc --resume").await?;
    for peer in 0..3 {
        wait_until_indexed(&site, peer).await?;
    }
    wait_until_repaired(&site).await?;
    ctx.note(format!("the recovery moved {} bytes", traffic(ctx, &site, 0..3).await?.all));
    site.client.upload(&[0], Content { seed: 0, size: 700_000 }).await?;
    site.stop(1, Signal::KILL).await?;
    run(&site, "sync shoal://files pulled --preserve").await?;
    ensure_same_tree(&site, "pulled")
}

/// One of five peers is reinstalled. A new identity would be assigned other blocks than its disk has.
pub(in crate::chaos) async fn one(ctx: &Ctx) -> anyhow::Result<()> {
    let mut site = filled(ctx, 5, 256 << 20).await?;
    let disk_bytes = ctx.http.metric(site.url(4), "shoal_store_used_bytes").await?;
    site.stop(4, Signal::TERM).await?;
    fs::remove_dir_all(site.data_dir(4))?;
    let before = traffic(ctx, &site, 0..4).await?;
    site.join(4, 0, "--join").await?;
    site.wait_for_voters(0, 5).await?;
    wait_until_indexed(&site, 4).await?;
    wait_until_repaired(&site).await?;
    let after = traffic(ctx, &site, 0..5).await?;
    let [all, blocks] = [after.all - before.all, after.blocks - before.blocks];
    let share = |bytes: u64| bytes as f64 / disk_bytes as f64;
    let result = format!(
        "adopting {disk_bytes} bytes moved {all} ({:.2}%), of which {blocks} on the block streams",
        100.0 * share(all)
    );
    // The control traffic includes heartbeats, so it depends on the speed of this machine.
    ensure!(share(blocks) < ADOPTION_TRAFFIC_MAX, result);
    ctx.note(result);
    site.stop(1, Signal::KILL).await?;
    run(&site, "sync shoal://files pulled --preserve").await?;
    ensure_same_tree(&site, "pulled")
}

/// Starts peers with blocks disks, and syncs the directory `tree` to a 2+1 bucket.
async fn filled(ctx: &Ctx, peers: usize, video_bytes: u64) -> anyhow::Result<Site> {
    let mut site = Site::start(ctx, peers, &[]).await?;
    for peer in 0..peers {
        site.stop(peer, Signal::TERM).await?;
        let [data, disk] =
            [site.data_dir(peer), site.blocks_dir(peer)].map(|it| it.display().to_string());
        fs::create_dir(&disk)?;
        shoald(site.files(), &["move-blocks", "--data-dir", &data, "--to", &disk])
            .await?
            .expect(0)?;
        site.boot(peer, &[]).await?;
    }
    site.wait_for_voters(0, peers).await?;
    let photos = (0..20).map(|number| ("photos/2024", 300_000 + number * 67_890));
    let notes = (0..60).map(|number| ("notes/für später", number * number * 30));
    for ((folder, size), seed) in photos.chain(notes).chain([("video", video_bytes)]).zip(1..) {
        let folder = site.files().join("tree").join(folder);
        fs::create_dir_all(&folder)?;
        fs::write(folder.join(format!("{seed}")), Content { seed, size }.slice(0, size))?;
    }
    eventually(async || run(&site, "bucket create files --class 2+1").await).await?;
    run(&site, "sync tree shoal://files --preserve").await?;
    wait_until_repaired(&site).await?;
    Ok(site)
}

fn has_appended_names(site: &Site, peer: usize) -> anyhow::Result<bool> {
    for entry in fs::read_dir(site.blocks_dir(peer).join("rescue"))? {
        let file = fs::read(entry?.path())?;
        let parts = file.strip_prefix(appended::MAGIC).and_then(<[u8]>::split_first_chunk);
        if let Some((base_bytes, rest)) = parts {
            return Ok(u64::from_be_bytes(*base_bytes) < rest.len() as u64);
        }
    }
    Ok(false)
}

async fn run(site: &Site, line: &str) -> anyhow::Result<String> {
    let arguments: Vec<&str> = line.split(' ').collect();
    Ok(site.client.run(&[0], &arguments).await?.expect(0).context(line.to_owned())?.out)
}

async fn wait_until_repaired(site: &Site) -> anyhow::Result<()> {
    let is_repaired = async || {
        pause(Duration::from_secs(1)).await;
        let bucket = site.client.json(&[0], &["bucket", "show", "files"]).await?;
        ensure!(bucket["conversion"].is_null(), "{bucket}");
        let status = site.client.json(&[0], &["cluster", "status"]).await?;
        ensure!(status["safety"]["settled"] == true, "{status}");
        let report = site.client.json(&[0], &["fsck"]).await?;
        ensure!(report["problems"].as_array().is_some_and(Vec::is_empty), "{report}");
        Ok(())
    };
    eventually_within(3 * TIMEOUT, is_repaired).await
}

/// Waits until a peer knows which of its adopted blocks are in use, and has freed the others.
async fn wait_until_indexed(site: &Site, peer: usize) -> anyhow::Result<()> {
    let has_logged = async || {
        let log = fs::read_to_string(&site.daemons[peer].log)?;
        ensure!(log.contains("block references restored freed_blocks="), "{log}");
        Ok(())
    };
    eventually_within(3 * TIMEOUT, has_logged).await
}

/// The bytes that some peers have sent to other peers since they started.
#[derive(Default)]
struct Traffic {
    all: u64,
    /// Without the control class.
    blocks: u64,
}

async fn traffic(ctx: &Ctx, site: &Site, peers: Range<usize>) -> anyhow::Result<Traffic> {
    let mut sent = Traffic::default();
    for peer in peers {
        let metrics = ctx.http.get(&format!("{}/metrics", site.url(peer))).await?;
        for line in metrics.lines().filter(|line| line.starts_with("shoal_net_bytes_sent_total{")) {
            let bytes = line.rsplit(' ').next().unwrap_or_default().parse::<u64>()?;
            sent.all += bytes;
            sent.blocks += if line.contains("control") { 0 } else { bytes };
        }
    }
    ensure!(sent.all > 0, "the peers report no traffic");
    Ok(sent)
}

/// Compares the names, bytes and dates in `copy` with those in `tree`.
fn ensure_same_tree(site: &Site, copy: &str) -> anyhow::Result<()> {
    let [original, copy] = ["tree", copy].map(|name| site.files().join(name));
    let files = read_tree(&original)?;
    ensure_equal(&read_tree(&copy)?, &files)?;
    for name in files.keys() {
        let [expected, found] = [&original, &copy].map(|dir| dir.join(name).metadata()?.modified());
        ensure!(found? == expected?, "{name} has another date");
    }
    Ok(())
}

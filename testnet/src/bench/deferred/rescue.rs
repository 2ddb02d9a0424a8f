//! Counts the bytes that a blocks disk receives when one small PUT reaches its rescue copy.
//!
//! Each disk has a copy of every name, so one peer shows the cost, and loads faster than three.

use std::fs;
use std::path::Path;
use std::time::{Duration, SystemTime};

use anyhow::{Context, ensure};
use futures::stream::{self, StreamExt as _, TryStreamExt as _};
use protocol_api::ClusterSettings;

use crate::bench::dataset;
use crate::bench::growth::{BUCKET, FILL_CLIENTS, copy};
use crate::bench::interrupt::Interrupts;
use crate::bench::quiet::until_quiet;
use crate::bench::report::progress;
use crate::bench::scratch::Scratch;
use crate::chaos::real_disks::measured::MeasuredDisks;
use crate::chaos::wait::{eventually, until};
use crate::content::Content;
use crate::harness::{Testnet, UpOptions};
use crate::http::Http;

const OBJECT_BYTES: u64 = 4 << 10;
const SAMPLES: u32 = 3;

/// Longer than the daemon's longest pause between two updates of the copy.
const TIMEOUT: Duration = Duration::from_secs(1_800);

pub(super) async fn measure(
    scratch: &Scratch,
    interrupts: &mut Interrupts,
    objects: u32,
) -> anyhow::Result<Vec<u64>> {
    let disks = MeasuredDisks::new(scratch.path(), 1)?;
    let dir = disks.paths().next().context("no disk was created")?;
    // The snapshot interval also shortens the pause between two updates.
    let flags = ["--blocks-dir", &dir.to_string_lossy(), "--snapshot-interval", "1s"];
    let options = UpOptions::peers(1).replicas(1).flags(&flags);
    let rescue = dir.join("rescue");
    let work = async |net: &mut Testnet| {
        interrupts.guard(load_and_put(net, &disks, &rescue, objects)).await?
    };
    scratch.with_network(&options, work).await
}

async fn load_and_put(
    net: &Testnet,
    disks: &MeasuredDisks,
    rescue: &Path,
    objects: u32,
) -> anyhow::Result<Vec<u64>> {
    let http = Http::new()?;
    let url = dataset::urls(net).pop().context("no peer is running")?;
    let settings: ClusterSettings = http.resource(&url, "cluster/settings").await?;
    ensure!(
        settings.feature_level == settings.latest_feature_level,
        "the level is not the highest"
    );
    let put = async |seed: u32| {
        let content = Content { seed, size: OBJECT_BYTES };
        http.put(&url, &format!("{BUCKET}/upload-{seed}"), content).await
    };

    progress(&format!("deferred: storing {objects} objects beside a rescue copy"));
    put(0).await?;
    stream::iter(1..objects)
        .map(|number| copy(&http, &url, "upload-0".to_owned(), key(number)))
        .buffer_unordered(FILL_CLIENTS.into())
        .try_for_each(async |_retries| Ok(()))
        .await?;
    until_quiet(net, TIMEOUT).await?;

    let mut samples = Vec::new();
    // The update after the first PUT also covers the end of the load, so it is no sample.
    for seed in 1..=SAMPLES + 1 {
        let changed_at = eventually(async || last_change(rescue)).await?;
        let before = disks.written_bytes()?;
        put(seed).await?;
        let is_updated = async || {
            ensure!(last_change(rescue)? > changed_at, "the rescue copy has not changed");
            Ok(())
        };
        until(TIMEOUT, is_updated).await?;
        let mut written = before;
        loop {
            until_quiet(net, TIMEOUT).await?;
            if std::mem::replace(&mut written, disks.written_bytes()?) == written {
                break;
            }
        }
        progress(&format!("deferred: {} bytes after PUT {seed}", written - before));
        samples.push(written - before);
    }
    Ok(samples.split_off(1))
}

/// Returns a key with a scrambled name. The folders ascend, which loads faster.
fn key(number: u32) -> String {
    format!("{:07}/{:08x}.jpg", number / 1_000, number.wrapping_mul(0x9e37_79b1))
}

fn last_change(dir: &Path) -> anyhow::Result<Option<SystemTime>> {
    let entries = fs::read_dir(dir).with_context(|| format!("cannot read {}", dir.display()))?;
    // A file may be renamed meanwhile.
    Ok(entries.filter_map(|entry| entry.ok()?.metadata().ok()?.modified().ok()).max())
}

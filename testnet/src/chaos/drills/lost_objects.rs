//! Follows a disaster recovery to its end in coded buckets that keep deleted versions.

use std::fs;

use anyhow::{Context, ensure};
use serde_json::Value;

use super::site::Site;
use crate::chaos::context::Ctx;
use crate::chaos::heal::REPAIR_TIMEOUT;
use crate::chaos::wait::{eventually_within, until};
use crate::content::Content;

const BUCKETS: [&str; 3] = ["trash", "versioned", "suspended"];

/// Two coded leaves.
const SIZE: u64 = 1_300_000;

async fn shoal(site: &Site, line: &str, status: i32) -> anyhow::Result<String> {
    let ended = site.client.run(&[0], &Vec::from_iter(line.split(' '))).await?;
    Ok(ended.expect(status).with_context(|| format!("shoal {line}"))?.out)
}

/// Runs each command for each bucket, whose name replaces `@`.
async fn in_each_bucket(site: &Site, lines: &[&str]) -> anyhow::Result<()> {
    for line in lines {
        for bucket in BUCKETS {
            shoal(site, &line.replace('@', bucket), 0).await?;
        }
    }
    Ok(())
}

/// Waits until every peer stores less than `bytes`.
async fn wait_for_usage(ctx: &Ctx, site: &Site, bytes: u64) -> anyhow::Result<()> {
    let is_below = async || {
        let url = format!("{}/api/v1/status", site.url(0));
        let request = ctx.http.request_with(reqwest::Method::GET, &url, Some(&site.client.token));
        let status: Value = request.send().await?.json().await?;
        for peer in status["peers"].as_array().context("no peers")? {
            let stored = peer["stats"]["logical_bytes"].as_u64().context("no statistics")?;
            ensure!(stored < bytes, "a peer stores {stored} bytes");
        }
        Ok(())
    };
    eventually_within(REPAIR_TIMEOUT, is_below).await
}

pub(in crate::chaos) async fn run(ctx: &Ctx) -> anyhow::Result<()> {
    let mut site = Site::start(ctx, 3, &[]).await?;
    for (seed, file) in (0..).zip(["draft", "final", "deleted", "gone"]) {
        fs::write(site.files().join(file), Content { seed, size: SIZE }.slice(0, SIZE))?;
    }
    in_each_bucket(&site, &["bucket create @ --class 2+1 --keep-deleted default"]).await?;
    for line in [
        "cluster config --grace 1s",
        "bucket set trash --keep-deleted 30d",
        "bucket versioning enable versioned",
        "bucket versioning enable suspended",
        "bucket versioning suspend suspended",
    ] {
        shoal(&site, line, 0).await?;
    }
    let writes = [
        "upload draft --to shoal://@/kept",
        "upload final --to shoal://@/kept",
        "upload deleted gone --to shoal://@/",
        "rm @/deleted",
        "bucket wait @",
    ];
    in_each_bucket(&site, &writes).await?;
    wait_for_usage(ctx, &site, 2 * SIZE + 10_000).await?;

    site.replace_majority().await?;
    shoal(&site, "fsck", 7).await?;
    shoal(&site, "upload final --to shoal://spare/final", 0).await?;
    let report = shoal(&site, "fsck --delete-lost", 0).await?;
    ensure!(report.contains("Removed 7 of the 7 lost"), "{report}");
    for line in ["bucket set spare --keep-deleted default", "rm spare/final", "gc --resume"] {
        shoal(&site, line, 0).await?;
    }

    wait_for_usage(ctx, &site, SIZE / 2 + 10_000).await?;
    for bucket in BUCKETS {
        shoal(&site, &format!("download {bucket}/kept -o {bucket}"), 0).await?;
        let read = |file| fs::read(site.files().join(file));
        ensure!(read(bucket)? == read("final")?, "{bucket}/kept differs");
    }
    let is_healthy = async || {
        let report = shoal(&site, "fsck", 0).await?;
        ensure!(report.contains("0 lost, 0 unavailable, 0 under-replicated"), "{report}");
        shoal(&site, "doctor", 0).await.map(drop)
    };
    until(REPAIR_TIMEOUT, is_healthy).await?;
    in_each_bucket(&site, &["rm @/kept", "rm -r --deleted @"]).await?;
    wait_for_usage(ctx, &site, 1).await
}

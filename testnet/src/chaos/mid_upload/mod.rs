//! No request fails when a peer that forwards blocks or holds fragments is killed in mid-upload.
//!
//! The peers have slow uplinks. Each kind of client first uploads alone, so that the gateway's
//! counters show which path its blocks take. All clients then upload together while a peer is killed.

mod upload;

use std::time::Duration;

use anyhow::{Context, bail, ensure};
use futures::future::try_join_all;

use self::upload::{ClientKind, Upload};
use super::client::shoal;
use super::context::{Ctx, TestCluster};
use super::erasure::ensure_converted;
use super::fsck::all_replicated;
use super::heal::REPAIR_TIMEOUT;
use super::views::running_names;
use super::wait::{eventually, eventually_within, pause, until};
use crate::harness::UpOptions;
use crate::harness::cables::has_entered;

const BUCKET: &str = "uploads";
const GATEWAY: &str = "a0";

/// Also the size of every leaf.
const MIB: u64 = 1 << 20;

/// Slow enough to limit uploads even on a busy machine.
const LINK_BYTES_PER_S: u64 = 12 * MIB;

/// Uploads in which a client may show its path. A stalled disk makes the gateway fall back.
const ATTEMPTS_MAX: usize = 4;

/// At least 24 leaves arrive after the kill, and the dead peer is assigned three in five or more.
const FALLBACK_BLOCKS_MIN: i128 = 4;

/// Allowance for interior blocks and fragment headers. It is less than one fragment.
const CODING_OVERHEAD_BYTES_MAX: u64 = 256 << 10;

const FORWARDED: &str = "shoal_upload_copies_brought_total";
const DIRECT: &str = "shoal_coding_direct_blocks_total";
const STORED: &str = "shoal_store_puts_total";

/// What the killed peer does for the gateway.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Role {
    /// Forwards replicas, as one of three peers.
    Forwarder,
    /// Holds fragments of class 2+1, as one of three peers.
    Holder,
    /// Also distributes the fragments of leaves that the gateway does not hold, as one of five.
    Distributor,
}

impl Role {
    fn is_coded(self) -> bool {
        self != Self::Forwarder
    }

    /// Returns the counter that rises on a peer while it has this role.
    const fn counter(self) -> &'static str {
        match self {
            Self::Forwarder => "shoal_work_stolen_total",
            Self::Holder => STORED,
            Self::Distributor => "shoal_coding_built_fragments_total",
        }
    }
}

struct KillTest<'a> {
    ctx: &'a Ctx,
    cluster: TestCluster,
    role: Role,
    finished: Vec<Upload>,
}

pub(super) async fn run(ctx: &Ctx, role: Role) -> anyhow::Result<()> {
    if !has_entered() {
        ctx.skip("network namespaces are not available");
        return Ok(());
    }
    let mut test = KillTest::start(ctx, role).await?;
    let before = test.failures().await?;
    for kind in ClientKind::ALL {
        Box::pin(test.upload_alone(kind)).await.context("without faults")?;
    }
    let victim = Box::pin(test.upload_across_kill()).await.context("while a peer is killed")?;
    let after = test.failures().await?;
    ensure!(after == before, "the gateway's failures rose from {before:?} to {after:?}");

    test.limit_links(None)?;
    test.verify(GATEWAY).await.with_context(|| format!("without {victim}"))?;
    test.cluster.net().restart(&victim).await?;
    test.settle().await?;
    if role.is_coded() {
        until(REPAIR_TIMEOUT, async || test.ensure_only_fragments().await).await?;
        all_replicated(&test.cluster, &test.cluster.url(&victim)?).await?;
    }
    test.verify(&victim).await.with_context(|| format!("after {victim} returned"))
}

impl<'a> KillTest<'a> {
    async fn start(ctx: &'a Ctx, role: Role) -> anyhow::Result<Self> {
        let peers = if role == Role::Distributor { 5 } else { 3 };
        let flags = ["--cache", "0", "--grace", "1s"].map(str::to_owned).to_vec();
        let options = UpOptions { flags, cables: true, ..UpOptions::peers(peers) };
        let mut cluster = ctx.start_cluster(&options).await?;
        cluster.wait_for_voters(peers).await?;
        cluster.net().create_s3_keys().await?;
        let class = if role.is_coded() { "2+1" } else { "replicated" };
        let create = ["bucket", "create", BUCKET, "--class", class];
        let dir = cluster.files()?;
        let url = cluster.url(GATEWAY)?;
        // The class is refused until the topology has enough peers.
        eventually(async || shoal(&dir, &[&url], &create).await?.expect(0)).await?;
        let mut test = Self { ctx, cluster, role, finished: Vec::new() };
        test.limit_links(Some(LINK_BYTES_PER_S))?;
        Ok(test)
    }

    fn limit_links(&mut self, bytes_per_s: Option<u64>) -> anyhow::Result<()> {
        self.cluster.names().iter().try_for_each(|name| self.cluster.net().limit(name, bytes_per_s))
    }

    async fn metric(&self, peer: &str, name: &str) -> anyhow::Result<u64> {
        self.ctx.http.metric(&self.cluster.url(peer)?, name).await
    }

    /// Returns the gateway's counters of failed requests, including those that a client retried.
    async fn failures(&self) -> anyhow::Result<Vec<String>> {
        let text = self.ctx.http.get(&format!("{}/metrics", self.cluster.url(GATEWAY)?)).await?;
        let patterns = ["shoal_upload_failures_total", "code=\"429\"", "code=\"5"];
        let lines = text.lines().filter(|line| patterns.iter().any(|it| line.contains(it)));
        let mut lines: Vec<String> = lines.map(str::to_owned).collect();
        lines.sort();
        Ok(lines)
    }

    /// Checks that at least half of a client's leaves are forwarded, or written as fragments.
    async fn upload_alone(&mut self, kind: ClientKind) -> anyhow::Result<()> {
        let counter = if self.role.is_coded() { DIRECT } else { FORWARDED };
        let mut counts = Vec::new();
        for _ in 0..ATTEMPTS_MAX {
            let upload = Upload::prepare(&mut self.cluster, kind, self.finished.len()).await?;
            let leaves = upload.bytes() / MIB;
            let before = self.metric(GATEWAY, counter).await?;
            upload.run().await?;
            self.finished.push(upload);
            // Late replicas must not count for the next client.
            self.settle().await?;
            let count = self.metric(GATEWAY, counter).await? - before;
            if count >= leaves / 2 {
                self.ctx.note(format!("{kind:?}: {counter} rose by {count} for {leaves} leaves"));
                return Ok(());
            }
            counts.push(count);
        }
        bail!("{counter} rose only by {counts:?} in the uploads of {kind:?}")
    }

    /// Kills a peer while every client is in the middle third of its upload. Returns its name.
    async fn upload_across_kill(&mut self) -> anyhow::Result<String> {
        let mut uploads = Vec::new();
        for (kind, number) in ClientKind::ALL.into_iter().zip(self.finished.len()..) {
            let upload = Upload::prepare(&mut self.cluster, kind, number).await?;
            upload.proxy.set_limit(upload.bytes() / 3);
            uploads.push(upload);
        }
        let fault = Box::pin(async {
            let victim = self.find_victim(&uploads).await?;
            self.cluster.net().kill(&victim)?;
            let before = self.fallback_blocks().await?;
            uploads.iter().for_each(|upload| upload.proxy.set_limit(u64::MAX));
            anyhow::Ok((victim, before))
        });
        let clients = try_join_all(uploads.iter().map(Upload::run));
        let ((victim, before), _) = tokio::try_join!(fault, clients)?;
        let count = self.fallback_blocks().await? - before;
        ensure!(count >= FALLBACK_BLOCKS_MIN, "only {count} blocks fell back");
        if self.role == Role::Distributor {
            let delegated = self.metric(GATEWAY, "shoal_coding_delegated_blocks_total").await?;
            ensure!(delegated > 0, "the gateway sent every fragment itself");
        }
        self.ctx.note(format!("{count} blocks fell back after {victim} was killed"));
        self.finished.extend(uploads);
        Ok(victim)
    }

    /// Admits the middle third of each upload, and returns the next peer that acts in the role.
    async fn find_victim(&self, uploads: &[Upload]) -> anyhow::Result<String> {
        eventually(async || {
            for upload in uploads {
                ensure!(upload.proxy.is_at_limit(), "{:?} has not sent a third", upload.kind);
            }
            Ok(())
        })
        .await?;
        let counter = self.role.counter();
        let mut candidates = Vec::new();
        for name in self.cluster.names().into_iter().filter(|name| name != GATEWAY) {
            let before = self.metric(&name, counter).await?;
            candidates.push((name, before));
        }
        uploads.iter().for_each(|upload| upload.proxy.set_limit(upload.bytes() * 2 / 3));
        eventually(async || {
            for (name, before) in &candidates {
                if self.metric(name, counter).await? > *before {
                    return Ok(name.clone());
                }
            }
            bail!("{counter} has not risen on any peer")
        })
        .await
    }

    /// Returns a number that, after the kill, rises with each block that takes the fallback path.
    async fn fallback_blocks(&mut self) -> anyhow::Result<i128> {
        if self.role.is_coded() {
            return Ok(self.metric(GATEWAY, "shoal_coding_fallback_blocks_total").await?.into());
        }
        // What the other survivor stores was either forwarded or sent by the gateway.
        let survivor = running_names(self.cluster.net()).into_iter().find(|name| name != GATEWAY);
        let survivor = survivor.context("only the gateway is running")?;
        let stored = self.metric(&survivor, STORED).await?;
        Ok(i128::from(stored) - i128::from(self.metric(GATEWAY, FORWARDED).await?))
    }

    /// Waits until every version is in the bucket's class and `shoal fsck` finds no problem.
    async fn settle(&self) -> anyhow::Result<()> {
        let url = self.cluster.url(GATEWAY)?;
        let is_settled = async || {
            pause(Duration::from_millis(200)).await;
            if self.role.is_coded() {
                ensure_converted(self.ctx, &url, BUCKET).await?;
            }
            all_replicated(&self.cluster, &url).await
        };
        eventually_within(REPAIR_TIMEOUT, is_settled).await
    }

    /// Fails while any peer has a replica of a leaf, or a surplus fragment.
    async fn ensure_only_fragments(&self) -> anyhow::Result<()> {
        let expected = self.finished.iter().map(Upload::bytes).sum::<u64>() * 3 / 2;
        let mut stored = 0;
        for name in self.cluster.names() {
            stored += self.metric(&name, "shoal_store_logical_bytes").await?;
        }
        ensure!(
            (expected..expected + CODING_OVERHEAD_BYTES_MAX).contains(&stored),
            "the peers store {stored} bytes, but the fragments take {expected}"
        );
        Ok(())
    }

    async fn verify(&self, peer: &str) -> anyhow::Result<()> {
        let url = self.cluster.url(peer)?;
        for upload in &self.finished {
            upload.verify(&url).await?;
        }
        Ok(())
    }
}

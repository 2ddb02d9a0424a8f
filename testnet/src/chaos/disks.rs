//! One of three peers has several disks. They fail, fill up, go missing, return, join and drain
//! while clients write and read, and no request may fail.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Context, ensure};
use protocol_api::DiskState::{self, Drained, Failed, Full, Missing, Online};
use protocol_api::{PeerStatus, Status};
use protocol_base::Cid;

use super::client::{shoal, shoald};
use super::context::{Ctx, TestCluster};
use super::dataset;
use super::ext4::Ext4;
use super::segments::{Record, records};
use super::tmpfs::Tmpfs;
use super::wait::eventually;
use super::workload::{Clients, Workload};
use crate::content::Content;
use crate::harness::UpOptions;

const DISK_BYTES: u64 = 256 << 20;

/// Large enough for a segment of its own.
const UPLOAD_BYTES: u64 = 5 << 20;

/// The peer with several disks, and what was uploaded through it.
struct Peer<'a> {
    ctx: &'a Ctx,
    cluster: TestCluster,
    name: String,
    workload: Arc<Workload>,
    uploads: Vec<(String, Content)>,
}

pub(super) async fn run(ctx: &Ctx) -> anyhow::Result<()> {
    let failing = Ext4::create(ctx.folder()?, DISK_BYTES);
    let mount = || anyhow::Ok(Tmpfs::mount(ctx.folder()?, DISK_BYTES));
    let (Ok(failing), Some(filling), Some(steady), Some(added)) =
        (failing, mount()?, mount()?, mount()?)
    else {
        ctx.skip("it must mount ext4 and tmpfs, which requires root, a loop device, mkfs.ext4 and xfs_io");
        return Ok(());
    };
    let dirs = [failing.path(), filling.path().into(), steady.path().into(), added.path().into()];

    let options = UpOptions::peers(2).replicas(3).flags(&["--away", "5s"]);
    let mut cluster = ctx.start_cluster(&options).await?;
    let flags = [options.flags.clone(), vec!["--blocks-dir".into(), list(&dirs[..3])]].concat();
    let name = cluster.net().add(None, &flags).await?;
    let clients = Clients::start(&ctx.http, cluster.urls(), 3);
    let workload = Arc::clone(&clients.workload);
    let mut peer = Peer { ctx, cluster, name, workload, uploads: Vec::new() };

    let is_used = |dir: &PathBuf| blocks_on(dir).is_ok_and(|blocks| !blocks.is_empty());
    peer.upload_until(|_| dirs[..3].iter().all(is_used)).await.context("spreading")?;
    let weight = peer.status().await?.peer.capacity;
    let refilled = fail_and_fill(&mut peer, &failing, &filling, &dirs)
        .await
        .context("a failed and a full disk")?;
    peer.wait_for_weight(|now| now < weight / 4 * 3).await.context("after the failure")?;

    peer.stop().await?;
    failing.unmount()?;
    filling.free()?;
    peer.start().await?;
    peer.wait_for_states(&[Missing, Online, Online]).await?;
    peer.upload().await?;
    ensure!(std::fs::read_dir(failing.path())?.count() == 0, "the mount point was written to");

    // The first disk returns, a fourth joins and the third is emptied.
    peer.stop().await?;
    failing.mount()?;
    ensure!(refilled.is_subset(&blocks_on(&dirs[0])?), "blocks of other disks were refilled too");
    peer.set_flag("--blocks-dir", &dirs)?;
    peer.set_flag("--drain-dir", &dirs[2..3])?;
    peer.start().await?;
    peer.wait_for_states(&[Online, Online, Drained, Online]).await?;
    peer.upload_until(|_| is_used(&dirs[3])).await.context("filling the new disk")?;
    peer.wait_for_weight(|now| now > weight / 10 * 9).await.context("after the return")?;

    peer.stop().await?;
    let data_dir = peer.cluster.node(&peer.name)?.data_dir.display().to_string();
    let remove = ["remove-disk", &list(&dirs[2..3]), "--data-dir", &data_dir];
    shoald(&peer.cluster.files()?, &remove).await?.expect(0)?;
    peer.set_flag("--blocks-dir", &[0, 1, 3].map(|index| dirs[index].clone()))?;
    let name = peer.name.clone();
    peer.cluster.net().remove_flag(&name, "--drain-dir")?;
    peer.start().await?;
    peer.wait_for_states(&[Online; 3]).await?;

    let workload = clients.end().await?;
    ctx.note(workload.summary());
    workload.ensure_no_write_failed()?;
    workload.ensure_none_wrong()?;
    workload.ensure_all_answered()?;
    peer.check_all().await
}

/// Checks that the peer keeps running and refills the failed disk's blocks. Returns all blocks that it
/// copied.
async fn fail_and_fill(
    peer: &mut Peer<'_>,
    failing: &Ext4,
    filling: &Tmpfs,
    dirs: &[PathBuf],
) -> anyhow::Result<BTreeSet<Cid>> {
    let (lost, earlier) = (blocks_on(&dirs[0])?, records(&dirs[2])?);
    filling.fill(0)?;
    failing.fail()?;
    peer.upload_until(|states| states == [Failed, Full, Online]).await?;
    eventually(async || {
        let left = peer.status().await?.stats.context("no statistics")?.missing_bytes;
        ensure!(left == 0, "{left} bytes are left to refill");
        Ok(())
    })
    .await?;
    let (on_full, on_steady) = (records(&dirs[1])?, records(&dirs[2])?);
    let kept = || on_full.iter().chain(&on_steady);
    // A block that is fetched with its neighbours looks like an upload's, so only an earlier record shows the copy.
    let is_refilled = |(cid, record): &(&Cid, &Record)| {
        record.is_copy() || lost.contains(cid) || earlier.get(cid).is_some_and(|it| it != *record)
    };
    let refilled: BTreeSet<Cid> = kept().filter(is_refilled).map(|it| *it.0).collect();
    let is_kept = |cid: &Cid| on_full.contains_key(cid) || on_steady.contains_key(cid);
    ensure!(lost.iter().all(is_kept), "a block of the failed disk was not refilled");
    ensure!(!refilled.is_empty(), "nothing was refilled");
    ensure!(on_full.keys().all(|cid| !on_steady.contains_key(cid)), "a block is stored twice");
    peer.ctx.note(format!("{} of {} blocks refilled", refilled.len(), kept().count()));

    let doctor = shoal(&peer.cluster.files()?, &[&peer.url()?], &["doctor", "--json"]).await?;
    let report = doctor.expect(8)?.out;
    let finding = format!("{} on {} is failed", dirs[0].display(), peer.name);
    ensure!(report.contains(&finding), "doctor does not name the disk: {report}");
    peer.cluster.ensure_running(&peer.name).map(|()| refilled)
}

fn list(dirs: &[PathBuf]) -> String {
    dirs.iter().map(|dir| dir.display().to_string()).collect::<Vec<_>>().join(",")
}

fn blocks_on(dir: &Path) -> anyhow::Result<BTreeSet<Cid>> {
    Ok(records(dir)?.into_keys().collect())
}

impl Peer<'_> {
    fn url(&self) -> anyhow::Result<String> {
        self.cluster.url(&self.name)
    }

    fn set_flag(&mut self, flag: &str, dirs: &[PathBuf]) -> anyhow::Result<()> {
        self.cluster.net().set_flag(&self.name, flag, &list(dirs))
    }

    async fn stop(&mut self) -> anyhow::Result<()> {
        self.workload.exclude(&self.url()?).await;
        self.cluster.net().stop(&self.name)
    }

    async fn start(&mut self) -> anyhow::Result<()> {
        self.cluster.net().restart(&self.name).await?;
        self.workload.include(self.url()?).await;
        Ok(())
    }

    async fn status(&self) -> anyhow::Result<PeerStatus> {
        let text = self.ctx.http.get(&format!("{}/api/v1/status", self.url()?)).await?;
        let members = serde_json::from_str::<Status>(&text)?.peers;
        members.into_iter().find(|it| it.peer.name == self.name).context("it is not a member")
    }

    async fn states(&self) -> anyhow::Result<Vec<DiskState>> {
        let disks = self.status().await?.stats.unwrap_or_default().disks;
        Ok(disks.iter().map(|disk| disk.state).collect())
    }

    async fn wait_for_states(&self, wanted: &[DiskState]) -> anyhow::Result<()> {
        let is_reached = async || {
            let states = self.states().await?;
            ensure!(states == wanted, "the disks are {states:?} instead of {wanted:?}");
            Ok(())
        };
        eventually(is_reached).await
    }

    async fn wait_for_weight(&self, is_wanted: impl Fn(u64) -> bool) -> anyhow::Result<()> {
        let is_reached = async || {
            let weight = self.status().await?.peer.capacity;
            ensure!(is_wanted(weight), "the placement weight is {weight}");
            Ok(())
        };
        eventually(is_reached).await
    }

    async fn upload(&mut self) -> anyhow::Result<()> {
        let seed = 1_000_000 + u32::try_from(self.uploads.len())?;
        let content = Content { seed, size: UPLOAD_BYTES };
        self.uploads.push((self.ctx.http.upload(&self.url()?, content).await?.cid, content));
        Ok(())
    }

    /// Uploads until `is_done` accepts the states of the disks. Any failed upload is an error.
    async fn upload_until(&mut self, is_done: impl Fn(&[DiskState]) -> bool) -> anyhow::Result<()> {
        for _ in 0..6 {
            self.upload().await?;
            if is_done(&self.states().await?) {
                return Ok(());
            }
        }
        // The status can be a second old, and the clients keep writing.
        let is_reached = async || {
            let states = self.states().await?;
            ensure!(is_done(&states), "not reached; the disks are {states:?}");
            Ok(())
        };
        eventually(is_reached).await
    }

    /// Checks that everything reads back, and that the peer has all that it stored.
    async fn check_all(&self) -> anyhow::Result<()> {
        let (http, url) = (&self.ctx.http, self.url()?);
        self.workload.check_all(std::slice::from_ref(&url)).await?;
        dataset::read(http, &[&url], &self.uploads).await?;
        let corrupt = http.metric(&url, "shoal_store_corrupt_blocks_total").await?;
        let missing = http.metric(&url, "shoal_store_missing_bytes").await?;
        ensure!(corrupt + missing == 0, "{corrupt} corrupt blocks and {missing} missing bytes");
        self.cluster.shoal(&url, &["fsck"]).await.map(drop)
    }
}

//! All blocks disks of a cluster fail at once under reads, scrub and compaction, and then return. No daemon restarts.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, ensure};
use tempfile::TempDir;

use super::cable::{Cable, CableFault};
use super::disk::{Disk, FileSystem};
use super::pool::{DISK_BYTES, POOL_BYTES, Pool};
use crate::chaos::client::{CommandOutput, shoal};
use crate::chaos::context::Ctx;
use crate::chaos::peer::{Peer, wait_for_voters};
use crate::chaos::requests::{get, put};
use crate::chaos::scale::scaled;
use crate::chaos::wait::{TIMEOUT, eventually, pause, until, within};
use crate::content::Content;
use crate::harness::{output_of, tokens};

/// The size of the tree, which consists of the system's programs.
const TREE_BYTES: u64 = 24 << 20;
const FILE_BYTES_MAX: u64 = 6 << 20;

const FAULTS: [CableFault; 3] =
    [CableFault::ReadsFail, CableFault::ReadsAreWrong, CableFault::Unplugged];

/// One cluster, and the tree that it stores.
struct Site<'a> {
    ctx: &'a Ctx,
    peers: Vec<Peer>,
    disks: Vec<(Disk, Cable)>,
    files: TempDir,
    _pool: Pool,
}

/// Runs on one peer, on two with a witness, or on a `2+1` bucket on three.
pub(in crate::chaos) async fn run(ctx: &Ctx, storage_peers: usize) -> anyhow::Result<()> {
    if !Path::new("/dev/fuse").exists() {
        ctx.skip("needs FUSE");
        return Ok(());
    }
    let Some(pool) = Pool::create_or_skip(ctx, POOL_BYTES)? else { return Ok(()) };
    let site = Site::start(ctx, pool, storage_peers).await?;
    let tested = site.test().await;
    tested.with_context(|| site.peers.iter().map(Peer::log).collect::<String>())
}

impl<'a> Site<'a> {
    async fn start(ctx: &'a Ctx, mut pool: Pool, storage_peers: usize) -> anyhow::Result<Self> {
        let (mut peers, mut disks) = (Vec::<Peer>::new(), Vec::new());
        for number in 0..storage_peers + usize::from(storage_peers == 2) {
            let mut peer = Peer::on(&pool.add_disk(FileSystem::Ext4, DISK_BYTES)?)?;
            let mut role = "--witness".to_owned();
            if number < storage_peers {
                let mut disk = pool.add_disk(FileSystem::Ext4, DISK_BYTES)?;
                let cable = disk.insert_cable().await?;
                role = format!("--blocks-dir={}", disk.path().display());
                disks.push((disk, cable));
            }
            let mut entry = "--grace=1s".to_owned();
            if let Some(founder) = peers.first() {
                tokens::register(peer.url(), &tokens::of(&founder.url()).context("no token")?);
                entry = format!("--join={}", founder.invite(&ctx.http).await?);
            }
            peer.start(&ctx.http, &[&role, &entry, "--cache=0"]).await?;
            peers.push(peer);
        }
        wait_for_voters(&ctx.http, &peers).await?;
        Ok(Self { ctx, peers, disks, files: ctx.folder()?, _pool: pool })
    }

    async fn shoal(&self, peer: usize, command: &str) -> anyhow::Result<CommandOutput> {
        let arguments: Vec<&str> = command.split(' ').collect();
        shoal(self.files.path(), &[&self.peers[peer].url()], &arguments).await
    }

    async fn test(&self) -> anyhow::Result<()> {
        self.shoal(0, "bucket create home --keep-deleted default").await?.expect(0)?;
        match self.disks.len() {
            2 => drop(self.shoal(0, "cluster config --degraded-writes true").await?.expect(0)?),
            3 => drop(self.shoal(0, "bucket set home --class 2+1").await?.expect(0)?),
            _ => {}
        }
        let count = self.store_tree().await?;
        if self.disks.len() == 2 {
            self.write_without_one_disk().await.context("with one of two disks")?;
        }
        self.read_without_journals().await.context("with aborted journals")?;
        let outage = Duration::from_secs(scaled(10, 180));
        for (round, fault) in FAULTS.into_iter().enumerate() {
            self.interrupt(round, fault, outage)
                .await
                .with_context(|| format!("during {fault:?}"))?;
            self.verify(round).await.with_context(|| format!("after {fault:?}"))?;
        }
        self.ctx.note(format!("{count} files survived three outages of {outage:?}"));
        Ok(())
    }

    /// Syncs the tree in parts. Between them goes content that each round deletes, so that segments need compaction.
    async fn store_tree(&self) -> anyhow::Result<u32> {
        let tree = self.files.path().join("tree");
        let (mut count, mut bytes, mut part) = (0, 0, 0);
        for entry in fs::read_dir("/usr/bin")? {
            let entry = entry?;
            if !entry.file_type()?.is_file() || entry.metadata()?.len() > FILE_BYTES_MAX {
                continue;
            }
            let folder = tree.join(format!("part {part}"));
            fs::create_dir_all(&folder)?;
            bytes += fs::copy(entry.path(), folder.join(entry.file_name()))?;
            count += 1;
            if bytes >= TREE_BYTES / 6 * u64::from(part + 1) {
                self.shoal(0, "sync tree shoal://home/tree").await?.expect(0)?;
                self.put(0, &format!("spare-{}/{part}", part % 3), part).await?;
                part += 1;
            }
            if part == 6 {
                return Ok(count);
            }
        }
        anyhow::bail!("/usr/bin has only {bytes} bytes of programs")
    }

    async fn put(&self, peer: usize, key: &str, seed: u32) -> anyhow::Result<()> {
        let (http, url, name) = (&self.ctx.http, self.peers[peer].url(), format!("home/{key}"));
        let content = Content { seed, size: 3 << 20 };
        let response = put(http, &url, &name, content, &[]).await?;
        ensure!(response.status < 300, "{}", String::from_utf8_lossy(&response.body));
        let body = get(http, &url, &name).await?.expect(200)?.body;
        ensure!(body == content.slice(0, content.size), "{name} has wrong bytes");
        Ok(())
    }

    /// Degraded writes continue through both peers, and the other disk then fails while it has their only copy.
    async fn write_without_one_disk(&self) -> anyhow::Result<()> {
        self.disks[0].1.set(Some(CableFault::Unplugged));
        self.put(0, "single-0", 10).await?;
        self.put(1, "single-1", 11).await?;
        self.disks[1].1.set(Some(CableFault::Unplugged));
        self.shoal(1, "download home/single-1").await?;
        self.plug_in().await?;
        self.verify(FAULTS.len()).await
    }

    /// File systems that a write error has left read-only still serve their blocks, and can be unmounted.
    async fn read_without_journals(&self) -> anyhow::Result<()> {
        self.disks.iter().try_for_each(|(disk, _)| disk.abort_journal())?;
        ensure!(self.put(0, "refused", 12).await.is_err(), "a write succeeded without a disk");
        let read =
            async || self.shoal(0, "sync shoal://home/tree read-only").await?.expect(0).map(drop);
        until(2 * TIMEOUT, read).await?;
        self.plug_in().await?;
        self.verify(FAULTS.len() + 1).await
    }

    async fn interrupt(
        &self,
        round: usize,
        fault: CableFault,
        outage: Duration,
    ) -> anyhow::Result<()> {
        self.disks.iter().for_each(|(_, cable)| cable.set(Some(fault)));
        self.shoal(0, &format!("rm -r home/spare-{round}/")).await?.expect(0)?;
        let disturb = async {
            for peer in (0..self.disks.len()).cycle() {
                self.shoal(peer, "scrub start").await?;
                self.shoal(peer, &format!("sync shoal://home/tree during-{round}")).await?;
                pause(Duration::from_secs(2)).await;
            }
            anyhow::Ok(())
        };
        // The timeout is what ends the outage.
        within(outage, "the outage", disturb).await.unwrap_or(Ok(()))?;
        ensure!(self.shoal(0, "fsck").await?.status != Some(0), "no peer noticed the fault");
        if fault != CableFault::ReadsAreWrong {
            let is_named = async || {
                let report = self.shoal(0, "doctor").await?.out;
                let names = |(disk, _): &(Disk, Cable)| {
                    report.contains(&format!("{} on ", disk.path().display()))
                };
                ensure!(self.disks.iter().all(names), "a failed disk is not named: {report}");
                Ok(())
            };
            eventually(is_named).await?;
            // This must find nothing to delete.
            self.shoal(0, "fsck --delete-lost").await?;
        }
        if fault == CableFault::Unplugged {
            return self.plug_in().await;
        }
        self.disks.iter().for_each(|(_, cable)| cable.set(None));
        Ok(())
    }

    /// The unmount succeeds only if the daemon has released its disk.
    async fn plug_in(&self) -> anyhow::Result<()> {
        for (disk, cable) in &self.disks {
            disk.unmount().await?;
            cable.set(None);
            disk.mount()?;
        }
        Ok(())
    }

    /// `fsck` comes first, because the blocks must return without a client that reads them.
    async fn verify(&self, round: usize) -> anyhow::Result<()> {
        until(2 * TIMEOUT, async || self.shoal(0, "fsck").await?.expect(0).map(drop)).await?;
        let copy = format!("after-{round}");
        self.shoal(0, &format!("sync shoal://home/tree {copy}")).await?.expect(0)?;
        output_of(Command::new("diff").args(["-r", "tree", &copy]).current_dir(self.files.path()))?;
        let seed = 20 + u32::try_from(round)?;
        eventually(async || self.put(0, &copy, seed).await).await
    }
}

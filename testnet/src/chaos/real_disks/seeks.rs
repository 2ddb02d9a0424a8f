//! Scrubs, replaces, reads, compacts and idles peers whose blocks are on modelled hard disks, for `testnet bench seeks`.

use std::fs::{self, File};
use std::io::Write as _;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, ensure};
use protocol_api::RepairStatus;
use serde::Serialize;
use tempfile::TempDir;

use super::cable::Cable;
use super::disk::{Disk, FileSystem};
use super::hard_disk::DiskWork;
use super::pool::Pool;
use crate::chaos::client::shoal;
use crate::chaos::dataset::{HELD_BLOCKS, StoredObject};
use crate::chaos::peer::Peer;
use crate::chaos::requests::{look, put};
use crate::chaos::wait::{eventually, eventually_within, pause};
use crate::content::Content;
use crate::harness::{output_of, tokens};
use crate::http::Http;

/// Large enough for segments of the full size. The images are sparse.
const DISK_BYTES: u64 = 128 << 30;
const FILE_BYTES: u64 = 64 << 20;
const PEERS: usize = 3;
const TIMEOUT: Duration = Duration::from_secs(1_800);
/// Longer than the store takes to become idle.
const QUIET_TIME: Duration = Duration::from_secs(3);
/// Within this time of a mount, ext4 has read its bitmaps, which takes a seek for each 2 GiB.
const MOUNT_TIME: Duration = Duration::from_secs(7);

/// What the disks did during one activity.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct Activity {
    pub(crate) name: &'static str,
    /// The bytes of files that the disks transferred, without headers, journals and repeated reads.
    pub(crate) bytes: u64,
    pub(crate) disks: Vec<DiskWork>,
}

impl Activity {
    /// Bytes that came from a cache or from another peer do not count.
    fn reading(name: &'static str, bytes: u64, disks: Vec<DiskWork>) -> Self {
        Self { name, bytes: bytes.min(disks.iter().map(|disk| disk.read_bytes).sum()), disks }
    }
}

struct Machine {
    peer: Peer,
    disk: Disk,
    cable: Cable,
}

impl Machine {
    async fn start(&mut self, http: &Http, flags: &[&str]) -> anyhow::Result<()> {
        let blocks = format!("--blocks-dir={}", self.disk.path().display());
        self.peer.start(http, &[&[blocks.as_str(), "--cache=0", "--s3=off"], flags].concat()).await
    }

    /// Returns the disk's work since the last call, once it has stopped.
    async fn work(&self) -> DiskWork {
        let mut seconds = -1.0;
        while self.cable.work().seconds > seconds {
            seconds = self.cable.work().seconds;
            pause(QUIET_TIME).await;
        }
        self.cable.take_work()
    }
}

struct Site {
    http: Http,
    machines: Vec<Machine>,
    files: Vec<StoredObject>,
    /// The fragments that restore a block, or 1 for replicas.
    needed: u64,
    folder: TempDir,
    pool: Pool,
}

/// Stores about `size` bytes in a bucket of `class`, of which each peer gets one part in `needed`. The first activity
/// is a sequential read of a plain file.
pub(crate) async fn measure(
    dir: &Path,
    size: u64,
    (class, needed): (&str, u64),
) -> anyhow::Result<Vec<Activity>> {
    let mut site = Site::new(dir, needed)?;
    let measured = Box::pin(site.run(size, class)).await;
    measured.with_context(|| site.logs())
}

/// Stores two files and waits for `settle`. Returns those of the next `window_s` seconds in which the busiest disk
/// received a request, each with the disk's work.
pub(crate) async fn find_busy_seconds(
    dir: &Path,
    settle: Duration,
    window_s: u64,
) -> anyhow::Result<Vec<(u64, DiskWork)>> {
    let mut site = Site::new(dir, 1)?;
    let measured = Box::pin(site.idle(settle, window_s)).await;
    measured.with_context(|| site.logs())
}

impl Site {
    fn new(dir: &Path, needed: u64) -> anyhow::Result<Self> {
        let pool = Pool::create(tempfile::tempdir_in(dir)?, DISK_BYTES)?;
        let (http, folder) = (Http::new()?, tempfile::tempdir_in(dir)?);
        Ok(Self { http, machines: Vec::new(), files: Vec::new(), needed, folder, pool })
    }

    fn logs(&self) -> String {
        self.machines.iter().map(|machine| machine.peer.log()).collect()
    }

    async fn start(&mut self) -> anyhow::Result<()> {
        for _ in 0..PEERS {
            self.add_machine().await?;
        }
        for machine in &self.machines {
            let sees_all = async || {
                let seen = machine.peer.cluster(&self.http).await?.peers;
                let voters = seen.iter().filter(|it| it.raft == "voter" && it.state == "alive");
                ensure!(voters.count() == PEERS, "not all peers are live voters: {seen:?}");
                Ok(())
            };
            eventually(sees_all).await?;
        }
        Ok(())
    }

    async fn idle(
        &mut self,
        settle: Duration,
        window_s: u64,
    ) -> anyhow::Result<Vec<(u64, DiskWork)>> {
        self.start().await?;
        self.upload(0, "replicated").await?;
        pause(settle).await;
        for machine in &self.machines {
            machine.cable.take_work();
        }
        let mut busy = vec![Vec::new(); PEERS];
        for second in 0..window_s {
            pause(Duration::from_secs(1)).await;
            for (busy, machine) in busy.iter_mut().zip(&self.machines) {
                let work = machine.cable.take_work();
                busy.extend((work.seconds > 0.0).then_some((second, work)));
            }
        }
        Ok(busy.into_iter().max_by_key(Vec::len).unwrap_or_default())
    }

    async fn run(&mut self, size: u64, class: &str) -> anyhow::Result<Vec<Activity>> {
        self.start().await?;
        let mut activities = vec![self.read_plain_file().await?];
        self.upload(size, class).await?;
        // Only the first pass checks each fragment against those of the other peers.
        activities.push(self.scrub("first scrub").await?);
        activities.push(self.scrub("later scrub").await?);
        activities.extend(self.replace().await?);
        activities.push(self.read("read after repair", PEERS - 1).await?);
        activities.push(self.read("read after upload", 0).await?);
        activities.push(self.compact().await?);
        Ok(activities)
    }

    fn size(&self) -> u64 {
        self.files.len() as u64 * FILE_BYTES
    }

    async fn shoal(&self, command: &str) -> anyhow::Result<()> {
        let (url, arguments) = (self.machines[0].peer.url(), Vec::from_iter(command.split(' ')));
        eventually(async || shoal(self.folder.path(), &[&url], &arguments).await?.expect(0))
            .await
            .map(drop)
    }

    async fn add_machine(&mut self) -> anyhow::Result<()> {
        let mut disk = self.pool.add_disk(FileSystem::Ext4, DISK_BYTES)?;
        let cable = disk.insert_cable().await?;
        pause(MOUNT_TIME).await;
        let data_dir = self.folder.path().join(disk.path().file_name().context("no disk name")?);
        let mut machine = Machine { peer: Peer::new(data_dir)?, disk, cable };
        let mut entry = "--grace=1s".to_owned();
        if let Some(Machine { peer: founder, .. }) = self.machines.first() {
            tokens::register(machine.peer.url(), &tokens::of(&founder.url()).context("no token")?);
            entry = format!("--join={}", founder.invite(&self.http).await?);
        }
        machine.start(&self.http, &[&entry]).await?;
        self.machines.push(machine);
        Ok(())
    }

    async fn read_plain_file(&self) -> anyhow::Result<Activity> {
        let machine = &self.machines[0];
        let path = machine.disk.path().join("plain");
        let mut file = File::create_new(&path)?;
        file.write_all(&Content { seed: 0, size: FILE_BYTES }.slice(0, FILE_BYTES))?;
        file.sync_all()?;
        machine.work().await;
        let input = format!("if={}", path.display());
        output_of(Command::new("dd").args([
            input.as_str(),
            "of=/dev/null",
            "iflag=direct",
            "bs=1M",
        ]))?;
        let work = machine.cable.take_work();
        fs::remove_file(path)?;
        Ok(Activity::reading("sequential read", FILE_BYTES, vec![work]))
    }

    async fn upload(&mut self, size: u64, class: &str) -> anyhow::Result<()> {
        self.shoal(&format!("bucket create home --class {class} --keep-deleted default")).await?;
        let url = self.machines[0].peer.url();
        for seed in 0..u32::try_from(size.div_ceil(FILE_BYTES).max(2))? {
            let (name, content) = (format!("home/{seed}"), Content { seed, size: FILE_BYTES });
            let response = put(&self.http, &url, &name, content, &[]).await?;
            ensure!(response.status < 300, "{}", String::from_utf8_lossy(&response.body));
            let cid = look(&self.http, &url, &name).await?.cid.context("the object has no CID")?;
            self.files.push((cid, content));
        }
        for machine in &self.machines {
            self.wait_until_filled(machine).await?;
        }
        Ok(())
    }

    /// Waits until a peer has every leaf, and the root of every file.
    async fn wait_until_filled(&self, machine: &Machine) -> anyhow::Result<()> {
        let wanted = (self.size() >> 20) + self.files.len() as u64;
        let is_filled = async || {
            pause(Duration::from_millis(500)).await;
            let held = self.http.metric(&machine.peer.url(), HELD_BLOCKS).await?;
            ensure!(held >= wanted, "{} has {held} of {wanted} blocks", machine.peer.name);
            Ok(())
        };
        eventually_within(TIMEOUT, is_filled).await
    }

    async fn scrub(&self, name: &'static str) -> anyhow::Result<Activity> {
        let machine = &self.machines[0];
        let url = machine.peer.url();
        let passes = async || {
            let status: RepairStatus = self.http.resource(&url, "repair?own=true").await?;
            anyhow::Ok(status.scrub.passes)
        };
        machine.work().await;
        let before = passes().await?;
        self.shoal("scrub start").await?;
        let has_ended = async || {
            pause(Duration::from_millis(500)).await;
            ensure!(passes().await? > before, "the scrub has not ended");
            Ok(())
        };
        eventually_within(TIMEOUT, has_ended).await?;
        Ok(Activity::reading(name, self.size() / self.needed, vec![machine.cable.take_work()]))
    }

    /// Replaces the last machine with an empty one.
    async fn replace(&mut self) -> anyhow::Result<[Activity; 2]> {
        let mut lost = self.machines.pop().context("no machine is running")?;
        lost.peer.kill().await?;
        self.shoal(&format!("cluster remove {} --force", lost.peer.name)).await?;
        for index in 0..PEERS - 1 {
            self.clear_caches(index).await?;
        }
        self.add_machine().await?;
        let (target, sources) = self.machines.split_last().context("no machine is running")?;
        // The new peer has just created its directories, and needs a second to find what it lacks.
        target.cable.take_work();
        self.wait_until_filled(target).await?;
        let written = vec![target.cable.take_work()];
        let read = sources.iter().map(|source| source.cable.take_work()).collect();
        Ok([
            Activity::reading("repair, sources", self.size(), read),
            Activity { name: "repair, target", bytes: self.size() / self.needed, disks: written },
        ])
    }

    /// Restarts a peer with an empty page cache, and discards the work of its disk so far.
    async fn clear_caches(&mut self, index: usize) -> anyhow::Result<()> {
        let machine = &mut self.machines[index];
        machine.peer.kill().await?;
        machine.disk.unmount().await?;
        machine.disk.mount()?;
        pause(MOUNT_TIME).await;
        machine.start(&self.http, &[]).await?;
        machine.work().await;
        Ok(())
    }

    /// Downloads every file through one peer.
    async fn read(&mut self, name: &'static str, index: usize) -> anyhow::Result<Activity> {
        self.clear_caches(index).await?;
        let machine = &self.machines[index];
        for (cid, content) in &self.files {
            self.http.check(&machine.peer.url(), cid, *content).await?;
        }
        Ok(Activity::reading(name, self.size() / self.needed, vec![machine.cable.take_work()]))
    }

    /// Deletes every other file.
    async fn compact(&self) -> anyhow::Result<Activity> {
        let machine = &self.machines[0];
        let url = machine.peer.url();
        let moved = async || self.http.metric(&url, "shoal_store_moved_bytes_total").await;
        machine.work().await;
        let before = moved().await?;
        let names = (0..self.files.len()).step_by(2).map(|seed| format!(" home/{seed}"));
        self.shoal(&format!("rm{}", names.collect::<String>())).await?;
        let has_begun = async || {
            pause(Duration::from_millis(500)).await;
            ensure!(moved().await? > before, "compaction has not begun");
            Ok(())
        };
        eventually_within(TIMEOUT, has_begun).await?;
        let work = machine.work().await;
        Ok(Activity { name: "compaction", bytes: moved().await? - before, disks: vec![work] })
    }
}

//! Updates the rescue copy on each blocks disk: periodically, and when the peer stops.
//!
//! Each disk has its own task, so a hung disk delays no other. A *pass* touches its disk only if something
//! has changed or a scrub has ended, and leaves no file open. It needs the permission of the disk's `guard`.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use std::{io, mem};

use anyhow::{Context, bail};
use futures::future::join_all;
use node_api::config::Config;
use node_drivers::env::real::RealEnv;
use node_drivers::net::identity::{SecretKey, peer_id_of};
use node_parsers::disk_list::{self, Record};
use node_peer::Node;
use node_peer::cluster::seal_peer_key;
use node_runtime::env::Env;
use node_services::meta::Freshness;
use node_services::store::ReadFailure;
use protocol_api::DiskState;
use protocol_base::WallTime;
use protocol_base::placement::Partition;
use protocol_metadata::metadata::{FeatureLevel, Source, query};
use tokio::runtime::Handle;
use tokio::sync::{Mutex, watch};
use tokio::task::{JoinSet, spawn_blocking};
use tokio::time::{Instant, timeout};
use tokio_util::sync::CancellationToken;
use tracing::{debug, error, warn};

use super::guard::{Access, Guard};
use super::manifest::Manifest;
use super::names::{self, NamesWriter};
use super::pacer::Pacer;
use super::{BLOCKS_EXTENSION, PURGE_DELAY_MS, RESCUE, files_in, small_blocks};
use crate::daemon::blocks_dir::{self, MARKER};
use crate::daemon::{encryption, now, snapshots};

/// The pause between passes, unless `snapshot-interval` is shorter.
const INTERVAL: Duration = Duration::from_secs(300);

/// The pause while the copy cannot be updated, and between checks for a full disk.
const SHORT_INTERVAL: Duration = Duration::from_secs(5);

/// A pause is at least this many times as long as the last pass without its rests, up to [`PAUSE_MAX`].
const PAUSE_FACTOR: u32 = 20;

/// Leaves time for two passes within an hour of a write.
const PAUSE_MAX: Duration = Duration::from_secs(20 * 60);

/// How long a stopping follower waits to learn of the last commits.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(1);

/// How long a start or a stop waits for the comparison of the copies with the cluster's history.
const COMPARE_TIMEOUT: Duration = Duration::from_secs(3);

/// How long a stop waits for the last pass. With the rest of the shutdown, this stays within the 90 s
/// that systemd allows.
const FINISH_TIMEOUT: Duration = Duration::from_secs(45);

/// The running tasks.
pub(crate) struct RescueCopies {
    node: Node<RealEnv>,
    disks: Vec<Arc<Mutex<RescueCopy>>>,
    accesses: Vec<watch::Receiver<Access>>,
    tasks: JoinSet<()>,
    stopping: CancellationToken,
}

impl RescueCopies {
    pub(crate) fn start(
        node: &Node<RealEnv>,
        config: &Config,
        key: &SecretKey,
    ) -> anyhow::Result<Self> {
        let data_dir = &config.settings.data_dir;
        // The records are in the order of the volumes.
        let records = blocks_dir::read_records(data_dir)?;
        let (disks, accesses, tasks, stopping) = Default::default();
        let mut copies = Self { node: node.clone(), disks, accesses, tasks, stopping };
        let writers = NamesWriter::for_disks(node, records.len());
        for (volume, (record, names)) in records.iter().zip(writers).enumerate() {
            let (sender, access) = watch::channel(Access::Comparing);
            let guard = Guard {
                node: node.clone(),
                peer_name: config.settings.name.clone(),
                data_dir: data_dir.clone(),
                records: records.clone(),
                volume,
                access: sender,
            };
            copies.tasks.spawn(guard.run());
            copies.accesses.push(access.clone());
            let copy = Arc::new(Mutex::new(RescueCopy {
                node: node.clone(),
                key: key.clone(),
                data_dir: data_dir.clone(),
                all_disks: disk_list::format(&records),
                volume,
                record: record.clone(),
                access,
                verified_scrubs: node.scrub_passes(),
                store_version: None,
                names_position: None,
                names,
                with_garbage: BTreeSet::new(),
                purge_at: None,
                stopping: copies.stopping.clone(),
                rested: Duration::ZERO,
                last_error: None,
            }));
            copies.tasks.spawn(repeat(Arc::clone(&copy), config.snapshot_interval.min(INTERVAL)));
            copies.disks.push(copy);
        }
        Ok(copies)
    }

    /// Waits briefly until it is known which copies are held.
    pub(crate) async fn until_compared(&mut self) {
        let accesses = self.accesses.iter_mut();
        let waits =
            accesses.map(|it| async { _ = it.wait_for(|it| *it != Access::Comparing).await });
        timeout(COMPARE_TIMEOUT, join_all(waits)).await.ok();
    }

    /// Runs a last pass, unless the peer has failed. Call it after the last request and before the node stops.
    pub(crate) async fn stop(mut self, is_healthy: bool) {
        self.stopping.cancel();
        if is_healthy {
            self.until_compared().await;
        }
        self.tasks.abort_all();
        if self.disks.is_empty() || !is_healthy {
            return;
        }
        timeout(CATCH_UP_TIMEOUT, self.node.meta().read(Freshness::Latest, query::level))
            .await
            .ok();
        let passes = self.disks.iter().map(|copy| run_pass(copy, u64::MAX));
        if timeout(FINISH_TIMEOUT, join_all(passes)).await.is_err() {
            warn!("the rescue copy on a blocks disk is incomplete; the next start continues it");
        }
    }
}

async fn repeat(copy: Arc<Mutex<RescueCopy>>, interval: Duration) {
    let node = copy.lock().await.node.clone();
    let mut access = copy.lock().await.access.clone();
    while access.wait_for(|access| *access == Access::Granted).await.is_ok() {
        let (started, mut most_blocks) = (Instant::now(), node.usage().blocks);
        let scrubs = node.scrub_passes();
        // Renewals alone must not keep the disk awake.
        let is_current = run_pass(&copy, node.meta().idle_from()).await;
        let pause = if is_current { interval } else { interval.min(SHORT_INTERVAL) };
        // Rests count towards the pause, so that pacing does not delay the copy of a new file.
        let rested = mem::take(&mut copy.lock().await.rested);
        let worked = started.elapsed().saturating_sub(rested);
        let pause = (worked * PAUSE_FACTOR).clamp(pause, PAUSE_MAX).saturating_sub(rested);
        let due = Instant::now() + pause;
        while Instant::now() < due && node.scrub_passes() == scrubs {
            tokio::time::sleep_until(due.min(Instant::now() + SHORT_INTERVAL)).await;
            // On a full disk, uploads are waiting for the space of the deleted blocks.
            let blocks = node.usage().blocks;
            if blocks < most_blocks && copy.lock().await.disk_state().await == DiskState::Full {
                break;
            }
            most_blocks = most_blocks.max(blocks);
        }
    }
}

/// Returns whether the copy is up to date. Log entries from `idle_from` on are no reason to write the names.
async fn run_pass(copy: &Arc<Mutex<RescueCopy>>, idle_from: u64) -> bool {
    let mut copy = Arc::clone(copy).lock_owned().await;
    let state = copy.disk_state().await;
    let is_granted = *copy.access.borrow() == Access::Granted;
    if !is_granted || state.is_absent() || state == DiskState::ReadOnly {
        return false;
    }
    let pass = move || {
        let pacer = Pacer::new(copy.node.meta(), copy.stopping.clone());
        let outcome = copy.update(idle_from, &pacer);
        copy.rested = pacer.rested();
        let failure = outcome.as_ref().err().map(|error| format!("{error:#}"));
        if failure.is_some() && failure != copy.last_error {
            error!(
                path = %copy.record.path.display(),
                err = failure,
                "cannot update the rescue copy, so this disk alone cannot restore recent files; check the disk and its free space"
            );
        }
        copy.node.peers().stats().update_details(|details| {
            let path = copy.record.path.display().to_string();
            details.rescue_problems.remove(&path);
            details.rescue_problems.extend(failure.clone().map(|failure| (path, failure)));
        });
        copy.last_error = failure;
        outcome.unwrap_or(false)
    };
    spawn_blocking(pass).await.unwrap_or(false)
}

/// The state of one disk's copy.
struct RescueCopy {
    node: Node<RealEnv>,
    key: SecretKey,
    data_dir: PathBuf,
    /// As in [`Manifest::disks`].
    all_disks: String,
    volume: usize,
    record: Record,
    access: watch::Receiver<Access>,
    /// The number of scrub passes after which the copy was last verified.
    verified_scrubs: u64,
    /// The store's change version that the small blocks reflect. `None` compares all of them.
    store_version: Option<u64>,
    /// The log position that the names reflect.
    names_position: Option<u64>,
    names: NamesWriter,
    /// One partition of each shard in which earlier passes left deleted blocks.
    with_garbage: BTreeSet<Partition>,
    /// When to remove those blocks.
    purge_at: Option<WallTime>,
    stopping: CancellationToken,
    /// How long the last pass has rested.
    rested: Duration,
    last_error: Option<String>,
}

impl RescueCopy {
    async fn disk_state(&self) -> DiskState {
        self.node.objects().store.disk_report().await.disks[self.volume].state
    }

    /// Blocks. Returns `false` if the peer may not write a copy yet.
    fn update(&mut self, idle_from: u64, pacer: &Pacer) -> anyhow::Result<bool> {
        let (runtime, node) = (Handle::current(), self.node.clone());
        let position = runtime.block_on(snapshots::last_change(&node));
        let raft_id = node.meta().raft_id().0;
        let read =
            move |state: &dyn Source| Ok((query::level(state)?, query::member(state, raft_id)?));
        let (level, member) = runtime.block_on(node.meta().read(Freshness::Local, read))?;
        // A peer that has not applied its own join would replace the names with older ones.
        if level < FeatureLevel::FLOOR || member.is_none() {
            return Ok(false);
        }
        let purges = self.purge_at.is_some_and(|at| at <= now());
        let scrubs = node.scrub_passes();
        let verifies = scrubs != self.verified_scrubs;
        if verifies {
            self.store_version = None;
            if !self.are_names_intact()? {
                warn!(path = %self.record.path.display(), "repairing the names of the rescue copy");
                self.names_position = None;
                self.names.forget();
            }
        }
        if self.names.is_purge_due() {
            self.names_position = None;
        }
        let has_new_names = self.names_position < Some(position.min(idle_from));
        if !has_new_names && self.changes(purges).1.is_empty() {
            return Ok(true);
        }

        let (_mounted, dir) = self.open()?;
        self.note_copied_bytes(&dir)?;
        // The snapshot is taken before the blocks are copied, so it names no file that they lack.
        let names = has_new_names.then(|| {
            self.write_identity(&dir, level)?;
            self.names.stage(&dir, position, pacer)
        });
        let (version, changed) = self.changes(purges);
        let (store, volume) = (&node.objects().store, Some(self.volume));
        let on_damage =
            |file: &str| store.count_disk_error(volume, file.as_bytes(), ReadFailure::Corrupt);
        let is_full_walk = self.store_version.is_none();
        let update = small_blocks::Update {
            disk: node.env().disk(),
            dir: &dir,
            verifies,
            on_damage: &on_damage,
            rest: &|| {
                if is_full_walk {
                    pacer.rest()
                }
            },
        };
        let blocks = update.run(&changed);
        self.note_copied_bytes(&dir)?;
        if let Ok(with_garbage) = &blocks {
            (self.store_version, self.verified_scrubs) = (Some(version), scrubs);
            if purges {
                (self.with_garbage, self.purge_at) = Default::default();
            }
            self.with_garbage.extend(with_garbage);
            if !with_garbage.is_empty() {
                self.purge_at.get_or_insert(now().after_millis(PURGE_DELAY_MS));
            }
        }
        // Even if blocks are missing, current names let an export report the files that it lacks.
        if let Some(names) = names {
            let published = names.and_then(|names| self.names.publish(&dir, names));
            published.context("cannot save the names")?;
            self.names_position = Some(position);
        }
        blocks?;
        debug!(path = %dir.display(), "rescue copy updated");
        Ok(true)
    }

    /// Reads the names and the manifest, and repairs the data key.
    fn are_names_intact(&mut self) -> anyhow::Result<bool> {
        let (_mounted, dir) = self.open()?;
        if self.node.env().is_encrypted() {
            encryption::copy_data_key(&self.data_dir, &dir)?;
        }
        let has_manifest = blocks_dir::has_rescue_copy(&self.record.path);
        Ok(has_manifest && names::are_intact(self.node.env(), &dir)?)
    }

    /// Makes the store leave room for the small blocks that the copy lacks.
    fn note_copied_bytes(&self, dir: &Path) -> anyhow::Result<()> {
        let mut bytes = 0;
        for path in files_in(dir, BLOCKS_EXTENSION)? {
            bytes += path.metadata()?.len();
        }
        self.node.objects().store.note_small_copies(self.volume, bytes);
        Ok(())
    }

    /// Returns the store's change version, and the partitions that the copy may not reflect.
    fn changes(&self, purges: bool) -> (u64, Vec<Partition>) {
        let store = &self.node.objects().store;
        let (version, mut changed) = store.partitions_since(self.store_version.unwrap_or(0));
        if purges {
            changed.extend(&self.with_garbage);
            changed.sort();
            changed.dedup();
        }
        (version, if self.store_version.is_some() { changed } else { Partition::all().collect() })
    }

    /// Returns an open file that keeps the right disk mounted, and the directory of the copy.
    fn open(&mut self) -> anyhow::Result<(File, PathBuf)> {
        let path = &self.record.path;
        let marker = File::open(path.join(MARKER)).context("the disk is not available")?;
        if let Some(problem) = blocks_dir::problem(&self.record, path) {
            bail!("the directory {problem}");
        }
        let dir = path.join(RESCUE);
        match fs::create_dir(&dir) {
            Ok(()) => (self.store_version, self.names_position) = (None, None),
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
            Err(error) => return Err(error.into()),
        }
        if self.store_version.is_none() {
            File::open(path)?.sync_all()?;
        }
        Ok((marker, dir))
    }

    /// Writes the wrapped data key and the manifest.
    fn write_identity(&self, dir: &Path, level: FeatureLevel) -> anyhow::Result<()> {
        let is_encrypted = self.node.env().is_encrypted();
        if is_encrypted {
            encryption::copy_data_key(&self.data_dir, dir)?;
        }
        let manifest = Manifest {
            level,
            cluster: self.node.cluster(),
            peer: peer_id_of(&self.key),
            written: now(),
            is_encrypted,
            disks: self.all_disks.clone(),
            sealed_key: Handle::current().block_on(seal_peer_key(self.node.meta(), &self.key))?,
        };
        manifest.write(dir)
    }
}

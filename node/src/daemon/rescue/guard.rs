//! Protects a rescue copy that is ahead of the cluster's history, as after a rollback of the data directories.
//!
//! From the start of the peer until a disk has been compared, its copy is not written and the store frees no
//! block. A copy that is ahead is *held*: both restrictions stay, and the guard keeps garbage collection paused on
//! every peer until an administrator gives the copy up.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::bail;
use node_drivers::env::real::RealEnv;
use node_parsers::disk_list::Record;
use node_peer::Node;
use node_services::meta::Freshness;
use protocol_api::NewerNames;
use protocol_base::Fault;
use protocol_metadata::metadata::lineage::{self, Hold};
use protocol_metadata::metadata::{Actor, ControlOp, Effect, Op, Source, query};
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep};
use tracing::{debug, error, info, warn};

use super::RESCUE;
use super::comparison::{self, Ahead};
use crate::daemon::blocks_dir;
use crate::daemon::data_dir::write_atomically;
use crate::daemon::file_system::may_exist;
use crate::daemon::leftovers::remove_if_present;

/// In the data directory, followed by a disk's id: the description of a held copy.
const NOTE_PREFIX: &str = "newer-names-";

const RETRY_DELAY: Duration = Duration::from_secs(1);

/// The shortest pause after a disk could not be read.
const DISK_RETRY_DELAY: Duration = Duration::from_secs(30);

const COMMIT_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Access {
    Comparing,
    /// The disk is absent or unreadable, or its copy is held.
    Denied,
    Granted,
}

/// Returns the description of the held copy on the disk with this id, as of the peer's last run.
pub(crate) fn note(data_dir: &Path, disk_id: &str) -> Option<String> {
    let path = data_dir.join(format!("{NOTE_PREFIX}{disk_id}"));
    may_exist(&path).then(|| fs::read_to_string(&path).unwrap_or_default())
}

/// The guard of one disk.
pub(super) struct Guard {
    pub(super) node: Node<RealEnv>,
    pub(super) peer_name: String,
    pub(super) data_dir: PathBuf,
    /// All disks of the peer, in the order of the volumes.
    pub(super) records: Vec<Record>,
    pub(super) volume: usize,
    pub(super) access: watch::Sender<Access>,
}

impl Guard {
    /// Runs until the peer stops. A disk is compared again whenever it returns.
    pub(super) async fn run(self) {
        let store = &self.node.objects().store;
        loop {
            if let Some(ahead) = self.compare().await {
                self.hold(ahead).await;
            }
            if let Err(error) = remove_if_present(&self.data_dir.join(self.note_name())) {
                warn!(err = %error, "cannot delete the note of a held rescue copy");
            }
            store.hold_for(self.volume, false);
            self.access.send_replace(Access::Granted);
            while store.is_in_use(self.volume) {
                sleep(RETRY_DELAY).await;
            }
            store.hold_for(self.volume, true);
        }
    }

    fn path(&self) -> String {
        self.records[self.volume].path.display().to_string()
    }

    fn note_name(&self) -> String {
        format!("{NOTE_PREFIX}{}", self.records[self.volume].id)
    }

    /// Retries until the disk is present and readable, and this peer has caught up.
    async fn compare(&self) -> Option<Ahead> {
        let stats = self.node.peers().stats();
        loop {
            if !self.node.objects().store.is_in_use(self.volume) {
                stats.update_details(|details| _ = details.uncompared_disks.remove(&self.path()));
                self.access.send_replace(Access::Denied);
                sleep(RETRY_DELAY).await;
                continue;
            }
            stats.update_details(|details| _ = details.uncompared_disks.insert(self.path()));
            self.access.send_replace(Access::Comparing);
            let started = Instant::now();
            let error = match self.find_ahead().await {
                Ok(ahead) => {
                    stats.update_details(|details| {
                        details.rescue_problems.remove(&self.path());
                        details.uncompared_disks.remove(&self.path());
                        let names = ahead.as_ref().map(|ahead| (self.path(), self.describe(ahead)));
                        details.newer_names.extend(names);
                    });
                    return ahead;
                }
                Err(error) => error,
            };
            let problem = format!("{error:#}");
            debug!(path = self.path(), err = problem, "cannot compare a rescue copy yet");
            if error.is::<Fault>() {
                while self.node.meta().reach(Freshness::Latest).await.is_err() {
                    sleep(RETRY_DELAY).await;
                }
            } else {
                stats.update_details(|it| _ = it.rescue_problems.insert(self.path(), problem));
                self.access.send_replace(Access::Denied);
                sleep(DISK_RETRY_DELAY.max(started.elapsed())).await;
            }
            sleep(RETRY_DELAY).await;
        }
    }

    async fn find_ahead(&self) -> anyhow::Result<Option<Ahead>> {
        let (meta, record) = (self.node.meta().clone(), self.records[self.volume].clone());
        let was_ahead = note(&self.data_dir, &record.id).is_some();
        // Dropping the sender ends the thread's wait for a quorum when the peer stops.
        let (_running, stopped) = tokio::sync::oneshot::channel::<()>();
        let find = async move || {
            // An empty mount point must not pass for a disk without names.
            let _mounted = fs::File::open(record.path.join(blocks_dir::MARKER))?;
            if let Some(problem) = blocks_dir::problem(&record, &record.path) {
                bail!("the directory {problem}");
            }
            let dir = record.path.join(RESCUE);
            tokio::select! {
                biased; // a stopping runtime has no timers
                _ = stopped => bail!("the peer is stopping"),
                found = comparison::find_ahead(&meta, &dir, was_ahead) => found,
            }
        };
        spawn_blocking(move || Handle::current().block_on(find())).await?
    }

    fn describe(&self, Ahead { file, contents }: &Ahead) -> NewerNames {
        let disks = self.records.iter().map(|record| record.path.display().to_string()).collect();
        NewerNames { contents: contents.clone(), file: file.clone(), disks }
    }

    /// Returns once an administrator has given the copy up.
    async fn hold(&self, ahead: Ahead) {
        let meta = self.node.meta();
        let reported_from = meta.applied();
        let (names, peer) = (self.describe(&ahead), &self.peer_name);
        let text = format!("{}. {}", names.message(&self.path(), peer), names.remedy(peer));
        error!("{text}");
        if let Err(error) = write_atomically(&self.data_dir, &self.note_name(), text.as_bytes()) {
            warn!(err = %format_args!("{error:#}"), "cannot save the note of a held rescue copy");
        }
        let mut changes = meta.effects(|effect| *effect == Effect::SettingsChanged);
        loop {
            let read = |state: &dyn Source| Ok((lineage::hold(state)?, query::gc_paused(state)?));
            let outcome = match meta.read(Freshness::Latest, read).await {
                Ok((Hold::GivenUp(index), _)) if index >= reported_from => break,
                Ok((Hold::Requested, true)) => {
                    self.access.send_replace(Access::Denied);
                    if changes.next().await.is_none() {
                        sleep(RETRY_DELAY).await;
                    }
                    Ok(())
                }
                Ok(_) => {
                    let pause = Op::Control(ControlOp::PauseGc { paused: true });
                    meta.propose(pause, Actor::System, COMMIT_TIMEOUT).await.map(drop)
                }
                Err(fault) => Err(fault),
            };
            if let Err(fault) = outcome {
                debug!(err = %fault, "cannot pause garbage collection yet");
                sleep(RETRY_DELAY).await;
            }
        }
        info!(path = self.path(), "the newer names of a rescue copy were given up");
        self.node.peers().stats().update_details(|it| _ = it.newer_names.remove(&self.path()));
    }
}

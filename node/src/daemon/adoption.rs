//! Pairs an empty data directory with the blocks directories of a peer that has lost its own.
//!
//! Writing the file `blocks-dir` commits an adoption, and every step before it can be repeated. The next
//! start rebuilds the block index from the segments and the rescue copy.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use node_api::config::Config;
use node_drivers::net::identity::SecretKey;
use node_parsers::disk_list::{self, ID_DIGITS, Record};
use node_peer::cluster::request_peer_key;
use protocol_base::invite::Ticket;
use protocol_base::sealing::{Cipher, DataKey};
use protocol_base::{ClusterId, Kind};
use tracing::info;

use super::blocks_dir::{self, MARKER};
use super::data_dir::{DataDir, write_atomically};
use super::encryption::{self, Encryption};
use super::file_system::may_exist;
use super::rescue::RESCUE;
use super::rescue::manifest::Manifest;
use super::{format, leftovers, live_members, random};

/// In the data directory: exists from an adoption until the peer has started.
const PENDING: &str = "adopting";

/// An adopted disk gets a new id, so that the old data directory cannot use it with an outdated index.
/// The id keeps this many digits, by which a repeated adoption finds the disk in the manifest.
const KEPT_ID_DIGITS: usize = ID_DIGITS / 2;

/// Requests for the peer's key. The cluster may be electing a leader, or still take the peer for online.
const KEY_ATTEMPTS: u32 = 10;
const KEY_RETRY_DELAY: Duration = Duration::from_secs(2);

/// An adoption that has been checked.
#[derive(Debug)]
pub(super) struct Adoption {
    /// The newest manifest on the disks.
    manifest: Manifest,
    /// The peer's disks among the configured directories.
    present: Vec<Record>,
    /// Its other disks. The operator must mount them or give them up before the peer starts.
    absent: Vec<Record>,
    /// The data key, and its wrapped form.
    data_key: Option<(DataKey, Vec<u8>)>,
}

impl Adoption {
    /// Returns `None` unless the data directory is new and a blocks directory has a rescue copy. Changes
    /// nothing.
    pub(super) fn find(config: &Config, encryption: &Encryption) -> anyhow::Result<Option<Self>> {
        let data_dir = &config.settings.data_dir;
        if blocks_dir::holds_a_peer(data_dir) || !blocks_dir::read_records(data_dir)?.is_empty() {
            return Ok(None);
        }
        let mut manifests = Vec::new();
        for path in &config.blocks_dirs {
            manifests.extend(Manifest::read(path)?.map(|manifest| (path, manifest)));
        }
        let Some((newest, manifest)) = manifests.into_iter().max_by_key(|(_, it)| it.written)
        else {
            return Ok(None);
        };
        let shown = newest.display();
        format::check_cluster(data_dir, "blocks directory", manifest.cluster)?;
        let mut absent =
            disk_list::parse(&manifest.disks).context("the manifest lists no disks")?;
        let mut present = Vec::new();
        for path in &config.blocks_dirs {
            let absolute = std::path::absolute(path)?;
            let id = blocks_dir::read_id(path)?.unwrap_or_default();
            let is_here = |it: &Record| it.id.get(..KEPT_ID_DIGITS) == id.get(..KEPT_ID_DIGITS);
            if let Some(index) = absent.iter().position(is_here) {
                present.push(Record { path: absolute, ..absent.remove(index) });
            } else if may_exist(path) {
                blocks_dir::check_empty(path).with_context(|| {
                    format!("{} is not among the disks that {shown} lists", path.display())
                })?;
            }
        }
        let data_key = match (&encryption.0, manifest.is_encrypted) {
            (Some(key), true) => Some(key.open(&newest.join(RESCUE))?),
            (None, false) => None,
            (None, true) => bail!("{shown} is encrypted; set --encryption-key-file to its key"),
            (Some(_), false) => bail!("{shown} is not encrypted; remove --encryption-key-file"),
        };
        let adoption = Self { manifest, present, absent, data_key };
        ensure!(
            encryption
                .existing_data_key(data_dir)?
                .is_none_or(|own| Some(own) == adoption.data_key()),
            "{} has another data key than {shown}; use an empty data directory",
            data_dir.display()
        );
        Ok(Some(adoption))
    }

    pub(super) fn data_key(&self) -> Option<DataKey> {
        self.data_key.as_ref().map(|(key, _)| key.clone())
    }

    /// Refuses a ticket or backup (`source`) of another cluster, which would free all the blocks.
    pub(super) fn check_cluster(&self, source: &str, cluster: ClusterId) -> anyhow::Result<()> {
        ensure!(
            cluster == self.manifest.cluster,
            "the {source} is for cluster {cluster}, but the blocks directory belongs to cluster {}. Nothing was changed",
            self.manifest.cluster
        );
        Ok(())
    }

    /// Adopts the disks if the cluster accepts the ticket. A peer that is still a member gets its key back.
    pub(super) async fn join(self, config: &Config, ticket: &Ticket) -> anyhow::Result<()> {
        self.check_cluster("ticket", ticket.cluster)?;
        let key = self.request_key(ticket).await.context("cannot adopt the blocks")?;
        self.commit(&DataDir::take(&config.settings.data_dir)?, key.as_ref())
    }

    async fn request_key(&self, ticket: &Ticket) -> anyhow::Result<Option<SecretKey>> {
        let net = live_members::start_network()?;
        let _stop_net = net.stop_on_drop();
        let request =
            || request_peer_key(&net, ticket, self.manifest.peer, &self.manifest.sealed_key);
        for _ in 1..KEY_ATTEMPTS {
            match request().await {
                Err(fault) if matches!(fault.kind, Kind::Unavailable | Kind::Busy) => {
                    tokio::time::sleep(KEY_RETRY_DELAY).await;
                }
                decided => return Ok(decided?),
            }
        }
        Ok(request().await?)
    }

    /// Pairs the directories. Without `key`, the peer gets a new identity.
    pub(super) fn commit(
        mut self,
        data_dir: &DataDir,
        key: Option<&SecretKey>,
    ) -> anyhow::Result<()> {
        let dir = data_dir.path();
        ensure!(!blocks_dir::holds_a_peer(dir), "another daemon has started in {}", dir.display());
        if let Some(problem) =
            self.present.iter().find_map(|it| blocks_dir::write_problem(&it.path))
        {
            bail!("{problem}. `shoald export` can copy the files off a read-only disk");
        }
        let locks = self.present.iter().map(|record| blocks_dir::lock(&record.path));
        let _locks = locks.collect::<anyhow::Result<Vec<_>>>()?;
        write_atomically(dir, PENDING, b"")?;
        format::raise(dir, self.manifest.level)?;
        if let Some((_, wrapped)) = &self.data_key {
            encryption::write_copies(dir, wrapped)?;
        }
        if let Some(key) = key {
            data_dir.save_key(key, self.data_key().map(|it| Cipher::new(it, random())).as_ref())?;
        }
        format::record(dir, self.manifest.cluster, self.manifest.level)?;
        for record in &mut self.present {
            record.id =
                format!("{:.KEPT_ID_DIGITS$}{:016x}", record.id, u64::from_le_bytes(random()));
            write_atomically(&record.path, MARKER, format!("{}\n", record.id).as_bytes())?;
        }
        blocks_dir::write_records(dir, &[self.present, self.absent].concat())?;
        info!(previous_peer = %self.manifest.peer, keeps_identity = key.is_some(), "blocks adopted");
        blocks_dir::place_guard(dir)
    }
}

/// Returns whether the peer has adopted disks, and has not started since.
pub(super) fn is_pending(data_dir: &Path) -> bool {
    may_exist(&data_dir.join(PENDING))
}

/// Records that the peer has indexed the adopted disks and is a member.
pub(super) fn complete(data_dir: &Path) -> anyhow::Result<()> {
    leftovers::remove_if_present(&data_dir.join(PENDING))
        .with_context(|| format!("cannot write to {}", data_dir.display()))
}

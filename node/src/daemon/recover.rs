//! `shoald recover`: explains and performs a disaster recovery on a stopped peer.

use std::fs::File;
use std::io::Seek;
use std::path::{Path, PathBuf};

use anyhow::{Context, anyhow, ensure};
use node_api::config::{Config, Settings};
use node_drivers::disk::{OfflineDatabase, RealDisk};
use node_drivers::env::real::fill;
use node_drivers::net::identity::peer_id_of;
use node_runtime::env::Database;
use node_services::meta::recovery::{self, Inspection, Survivor};
use protocol_base::PeerId;
use protocol_base::sealing::Cipher;
use protocol_metadata::backup::{BackupHeader, Rows};
use protocol_metadata::metadata::rescue::reissue_secrets;
use protocol_metadata::metadata::{DisplayName, FeatureLevel, Member, MemberState};
use rustix::fs::Access;
use rustix::io::Errno;

use super::adoption::{self, Adoption};
use super::backup_file::{self, BackupKeys};
use super::blocks_dir::{self, BlocksDir};
use super::data_dir::DataDir;
use super::encryption::{Encryption, KeyFile};
use super::rescue::{self, RESCUE};
use super::startup::capacity_of;
use super::{
    format, live_members, now, print_line, random, recovery_losses, rejoin, snapshots, time_text,
};

const CONSEQUENCES: &str = "\
Recovery makes this peer the only member and permanently locks out all others.
  - Locks may be lost. Unused join tickets are revoked.
  - Objects stay unreadable until a peer that has their blocks rejoins.
  - Garbage collection is paused until you run `shoal gc --resume`.
  - Alerts and webhooks are held, in case this is a drill.
Stop any old peer that still runs: it may keep serving, or accepting writes, on its own.";

const LOST_SECRETS: &str = "\
An unencrypted blocks disk has no secrets, so prefer a metadata backup that is as recent.
  - Passwords, S3 keys, alerts, webhooks and single sign-on must be set up again. Users' tokens stay valid.
  - Links get new addresses, and devices must trust a new certificate authority.
  - The cluster can no longer publish to other clusters.
";

const NEXT_STEPS: &str = "\
Recovered. Next:
  1. Start this peer as usual. Add --reset-admin-token if your token is lost, came from a lost
     data directory, or is newer than the recovered metadata.
  2. For each other survivor, run `shoal cluster invite`, then start it with --rejoin TICKET.
     Replace each lost peer in the same way, with --join TICKET. It adopts surviving blocks disks.
  3. Run `shoal fsck` to list the objects that lost blocks. Before any sync resumes, repair them
     with `shoal fsck --repair-from COPY`. Remove the rest for good with `shoal fsck --delete-lost`.
  4. Run `shoal gc --resume` once you no longer need blocks that the metadata does not refer to.
     It refuses if a blocks disk has newer names, and `shoal doctor` then says how to get them back.
  5. Unless this is a drill, run `shoal cluster config --hold-deliveries false`.";

/// The arguments of the command.
#[derive(Debug)]
pub(crate) struct Request {
    pub(crate) from: Option<PathBuf>,
    pub(crate) backup_key_file: Option<PathBuf>,
    pub(crate) is_confirmed: bool,
}

/// Describes the recovery, and performs it if the operator has confirmed it.
pub(crate) async fn run(config: &Config, request: &Request) -> anyhow::Result<()> {
    let dir = &config.settings.data_dir;
    format::check(dir)?;
    let encryption = Encryption::check(config)?;
    match &request.from {
        Some(file) => from_backup(config, &encryption, file, request).await?,
        None => from_survivor(config, &encryption, request.is_confirmed).await?,
    }
    if !request.is_confirmed {
        return print_line("Nothing was changed. To proceed, run the command again with --yes.");
    }
    print_line(NEXT_STEPS)
}

async fn from_survivor(
    config: &Config,
    encryption: &Encryption,
    is_confirmed: bool,
) -> anyhow::Result<()> {
    let (settings, dir) = (&config.settings, &config.settings.data_dir);
    if rustix::fs::access(dir, Access::WRITE_OK) == Err(Errno::ROFS) {
        return describe_read_only(dir, encryption, is_confirmed);
    }
    blocks_dir::check(config)?;
    let unusable = |reason: &dyn std::fmt::Display| {
        let snapshot = snapshots::list(dir).pop();
        let hint = snapshot.map(|path| format!(", such as the snapshot {}", path.display()));
        anyhow!(
            "cannot recover from {}: {reason}. Use another survivor, or --from with a backup{}",
            dir.display(),
            hint.unwrap_or_default()
        )
    };
    if !dir.join("metadata").is_dir() {
        return Err(unusable(&"it has no metadata"));
    }
    let data_dir = DataDir::take(dir)?;
    let (cipher, key) = encryption.unlock(&data_dir)?;
    let blocks_dir = BlocksDir::take(&data_dir, config)?;
    let peer = peer_id_of(&key);
    let data_key = cipher.as_ref().map(|cipher| cipher.data_key().clone());
    let keys = BackupKeys { secret: None, data_key, is_required: false };
    let losses = recovery_losses::describe(config, dir, &keys);
    let disk = RealDisk::open(dir, &blocks_dir.disk_options(config, cipher))
        .map_err(|error| unusable(&error))?;
    let outcome = async {
        let found = recovery::inspect(&disk).await.map_err(|fault| unusable(&fault.detail))?;
        live_members::check_stopped(&found.members, true).await?;
        print_line(&describe_survivor(&found, peer))?;
        warn_of_newer_names(config, "data directory", found.last_index)?;
        print_line(&losses)?;
        if is_confirmed {
            format::record(dir, found.settings.cluster, FeatureLevel::LATEST)?;
            recovery::recover(&disk, survivor(settings, &disk, peer).await?).await?;
            // The old identity is retired, so it no longer matters whether the directory is a copy.
            data_dir.check_not_copied(true)?;
        }
        Ok(())
    };
    let outcome = outcome.await;
    disk.close().await;
    outcome
}

/// Prints what the operator needs to choose a survivor, without locking its directory.
fn describe_read_only(
    dir: &Path,
    encryption: &Encryption,
    is_confirmed: bool,
) -> anyhow::Result<()> {
    let advice = format!(
        "{0} is read-only. Mount it for writing to recover it, or copy its files out with `shoald export {0} --to OUT`",
        dir.display()
    );
    ensure!(!is_confirmed, advice);
    let cipher = encryption.existing_data_key(dir)?.map(|key| Cipher::new(key, random()));
    let database = OfflineDatabase::read_only(dir, Database::Metadata, cipher)?;
    let last_index = recovery::read_latest(&database, |_, last_index| last_index)?;
    print_line(&format!("Last log index:    {last_index}\n\n{advice}.\n"))
}

/// Returns the files with the newest names in these blocks directories, and their log position.
pub(super) fn newest_names<'a>(
    dirs: impl Iterator<Item = &'a Path>,
) -> anyhow::Result<Vec<(u64, PathBuf)>> {
    let mut found = Vec::new();
    for dir in dirs {
        found.extend(rescue::names::list(&dir.join(RESCUE))?);
    }
    let newest = found.iter().map(|(position, _)| *position).max();
    found.retain(|(position, _)| Some(*position) == newest);
    Ok(found)
}

/// Returns an intact file with the newest names in `path` or on this peer's disks. A disk that was out of use for a
/// while has older ones.
async fn names_in(config: &Config, path: &Path, keys: &BackupKeys) -> anyhow::Result<PathBuf> {
    let shown = path.display();
    ensure!(
        !rescue::names::list(&path.join(RESCUE))?.is_empty(),
        "{shown} is neither a backup nor a blocks directory with a rescue copy"
    );
    ensure!(
        !config.blocks_dirs.is_empty(),
        "add --blocks-dir {shown} and this peer's other disks, so that it keeps their blocks"
    );
    let mut files = newest_names(config.blocks_dirs.iter().map(PathBuf::as_path).chain([path]))?;
    // The caller reports what is wrong with the last one.
    let (_, last) = files.pop().with_context(|| format!("{shown} has lost its names"))?;
    for (_, path) in files {
        if let Ok(file) = File::open(&path)
            && backup_file::read(&file, &path, keys, async |_| Ok(())).await.is_ok()
        {
            return Ok(path);
        }
    }
    Ok(last)
}

/// Warns if this peer's disks may name files that `source`, which ends at `last_index`, lacks.
fn warn_of_newer_names(config: &Config, source: &str, last_index: u64) -> anyhow::Result<()> {
    match newest_names(config.blocks_dirs.iter().map(PathBuf::as_path)).as_deref() {
        Ok([(position, path), ..]) if *position > last_index + 1 => print_line(&format!(
            "WARNING: {} is newer than this {source}.\n\
             To recover the files that only it names, give its blocks directory to --from. Otherwise\n\
             garbage collection waits until you give them up.\n",
            path.display()
        )),
        Ok(_) => Ok(()),
        Err(error) => print_line(&format!("WARNING: a disk may have newer names: {error:#}\n")),
    }
}

async fn from_backup(
    config: &Config,
    encryption: &Encryption,
    path: &Path,
    request: &Request,
) -> anyhow::Result<()> {
    let (settings, dir) = (&config.settings, &config.settings.data_dir);
    let adoption = Adoption::find(config, encryption)?;
    if adoption.is_none() {
        blocks_dir::check(config)?;
    }
    let backup_key = request.backup_key_file.as_deref().map(KeyFile::read).transpose()?;
    let keys = BackupKeys {
        secret: backup_key.as_ref().or(encryption.0.as_ref()).map(|key| key.secret.clone()),
        data_key: encryption.existing_data_key(dir)?.or_else(|| adoption.as_ref()?.data_key()),
        is_required: backup_key.is_some(),
    };
    let is_rescue_copy = path.is_dir();
    let path = &if is_rescue_copy { names_in(config, path, &keys).await? } else { path.to_owned() };
    let unusable = || format!("cannot restore {}", path.display());
    let mut file = File::open(path).with_context(unusable)?;
    let mut members = Vec::new();
    let check = async |rows: Rows| {
        recovery::check_rows(&rows, encryption.0.is_some())?;
        members.extend(live_members::members_in(&rows)?);
        Ok(())
    };
    let header = backup_file::read(&file, path, &keys, check).await.with_context(unusable)?;
    format::check_cluster(dir, "backup", header.cluster)?;
    adoption.iter().try_for_each(|it| it.check_cluster("backup", header.cluster))?;
    let was_member =
        adoption.is_some() || adoption::is_pending(dir) || format::has_cluster_id(dir)?;
    live_members::check_stopped(&members, was_member).await?;
    print_line(&describe_backup(&header, dir))?;
    if !is_rescue_copy {
        warn_of_newer_names(config, "backup", header.index)?;
    }
    print_line(&recovery_losses::describe(config, path, &keys))?;
    if path.parent().is_some_and(|dir| dir.ends_with(RESCUE)) && keys.data_key.is_none() {
        print_line(LOST_SECRETS)?;
    }
    if !request.is_confirmed {
        return Ok(());
    }
    file.rewind().with_context(|| format!("{} must be a regular file", path.display()))?;
    let data_dir = DataDir::take(dir)?;
    if let Some(adoption) = adoption {
        adoption.commit(&data_dir, None)?;
    }
    let (cipher, key) = encryption.unlock(&data_dir)?;
    super::scheme::begin(dir, false)?;
    // If the restore is interrupted, this keeps the next start from founding a new cluster.
    format::record(dir, header.cluster, FeatureLevel::LATEST)?;
    let blocks_dir = BlocksDir::take(&data_dir, config)?;
    let peer = peer_id_of(&key);
    if let Some(old) = rejoin::move_metadata_aside(dir)? {
        print_line(&format!("The previous metadata is now in {}.", old.display()))?;
    }
    let disk = RealDisk::open(dir, &blocks_dir.disk_options(config, cipher))?;
    let outcome = async {
        rescue::import::run(&disk, dir).await?;
        let store = async |rows: Rows| {
            Ok(recovery::restore_rows(&disk, reissue_secrets(rows, fill)?).await?)
        };
        let restored = backup_file::read(&file, path, &keys, store).await.with_context(unusable)?;
        ensure!(restored == header, "{} changed while it was being read", path.display());
        recovery::finish_restore(&disk, &header, survivor(settings, &disk, peer).await?).await?;
        data_dir.check_not_copied(true)
    };
    let outcome = outcome.await;
    disk.close().await;
    outcome
}

async fn survivor(settings: &Settings, disk: &RealDisk, peer: PeerId) -> anyhow::Result<Survivor> {
    let member = Member {
        raft_id: u64::from_le_bytes(random()).max(1),
        peer,
        name: DisplayName::new(&settings.name)?,
        zone: settings.zone.clone(),
        capacity_bytes: capacity_of(settings, disk).await?,
        addresses: Vec::new(),
        state: MemberState::Active,
        joined: now(),
    };
    Ok(Survivor { member, now: now() })
}

fn describe_survivor(found: &Inspection, own: PeerId) -> String {
    let Inspection { settings, members, last_index, tail_entries, objects } = found;
    let others = members.iter().filter(|member| member.peer != own);
    let others: Vec<String> = others.map(|member| member.name.to_string()).collect();
    let others = if others.is_empty() { "none".to_owned() } else { others.join(", ") };
    format!(
        "Cluster:           {} ({})\n\
         Last log index:    {last_index} ({tail_entries} entries not yet applied)\n\
         Objects:           {objects}\n\
         Members to remove: {others}\n\n\
         Changes that never reached this peer are lost, even acknowledged ones. If several peers\n\
         survive, recover the one with the highest log index. Compare the blocks disks of lost peers\n\
         too: --from describes one.\n\n{CONSEQUENCES}\n",
        settings.name, settings.cluster
    )
}

fn describe_backup(header: &BackupHeader, dir: &Path) -> String {
    let BackupHeader { name, cluster, index, created, grace_ms, .. } = header;
    let freed = if now() > created.after_millis(*grace_ms) {
        "\nThe backup is older than the grace period, so it may list objects whose blocks were freed."
    } else {
        ""
    };
    format!(
        "Cluster:        {name} ({cluster})\n\
         Backup taken:   {}\n\
         Last log index: {index}\n\n\
         The backup replaces the metadata in {}. All later changes are lost,\n\
         and tokens that were revoked since then become valid again.{freed}\n\n{CONSEQUENCES}\n",
        time_text(*created),
        dir.display()
    )
}

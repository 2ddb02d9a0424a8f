//! The rescue copy's metadata snapshot. A peer that encrypts seals it with its data key, and any other
//! peer leaves out the secrets.
//!
//! The file is named after the log position of its last change, so the names sort by age across peers. It has a
//! duplicate, so that one bad sector does not cost all names.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use node_drivers::env::real::RealEnv;
use node_peer::Node;
use node_runtime::env::{Disk, Env};
use protocol_base::sealing::BackupEncryptor;
use tokio::runtime::Handle;

use super::{Headroom, StagedFile, files_in};
use crate::daemon::backup_file::{self, BackupKeys};
use crate::daemon::{file_system, random};

const EXTENSION: &str = "backup";

/// Returns the snapshots of a rescue copy with their log positions, oldest first.
pub(crate) fn list(rescue_dir: &Path) -> anyhow::Result<Vec<(u64, PathBuf)>> {
    let paths = files_in(rescue_dir, EXTENSION)?.into_iter();
    let position = |path: &Path| path.file_prefix()?.to_str()?.strip_prefix("names-")?.parse().ok();
    Ok(paths.filter_map(|path| Some((position(&path)?, path))).collect())
}

/// Returns the keys that open this peer's snapshots.
pub(super) fn keys(env: &RealEnv) -> BackupKeys {
    let data_key = env.disk().cipher().map(|cipher| cipher.data_key().clone());
    BackupKeys { secret: None, data_key, is_required: false }
}

/// Reads the snapshot and its duplicate from the device, and returns whether both are intact.
pub(super) fn are_intact(env: &RealEnv, rescue_dir: &Path) -> anyhow::Result<bool> {
    let verify = |path: &Path| {
        let file = File::open(path)?;
        file_system::evict(&file)?;
        Handle::current().block_on(backup_file::read(&file, &keys(env), async |_| Ok(())))
    };
    let snapshots = list(rescue_dir)?;
    Ok(snapshots.len() >= 2 && snapshots.iter().all(|(_, path)| verify(path).is_ok()))
}

/// A snapshot that is written but not yet in place.
pub(super) struct StagedNames(StagedFile);

impl StagedNames {
    pub(super) fn write(node: &Node<RealEnv>, rescue_dir: &Path) -> anyhow::Result<Self> {
        let runtime = Handle::current();
        let mut staged = StagedFile::create(&rescue_dir.join("names.new"), Headroom::Growing)?;
        let mut backup = runtime.block_on(node.meta().compressed_backup())?;
        let cipher = node.env().disk().cipher();
        let mut encryptor =
            cipher.map(|it| BackupEncryptor::with_data_key(it.data_key(), random()));
        if encryptor.is_none() {
            backup.omit_secrets();
        }
        while let Some(chunk) = runtime.block_on(backup.next())? {
            let chunk = encryptor.as_mut().map(|it| it.push(&chunk).into()).unwrap_or(chunk);
            staged.0.write_all(&chunk)?;
        }
        staged.0.write_all(&encryptor.map(BackupEncryptor::finish).unwrap_or_default())?;
        staged.0.flush()?;
        Ok(Self(staged))
    }

    /// Replaces the earlier snapshots.
    pub(super) fn publish(self, rescue_dir: &Path, position: u64) -> anyhow::Result<()> {
        let name = format!("names-{position:020}.{EXTENSION}");
        self.0.rename(&name)?;
        for (_, path) in list(rescue_dir)?.into_iter().filter(|(other, _)| *other != position) {
            fs::remove_file(path)?;
        }
        let mut duplicate = StagedFile::create(&rescue_dir.join("names.new"), Headroom::Growing)?;
        io::copy(&mut File::open(rescue_dir.join(name))?, &mut duplicate.0)?;
        Ok(duplicate.rename(&format!("names-{position:020}.copy.{EXTENSION}"))?)
    }
}

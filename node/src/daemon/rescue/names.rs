//! The rescue copy's metadata snapshot. A peer that encrypts seals it with its data key, and any other
//! peer leaves out the secrets.
//!
//! The file is named after the log position of its last change, so the names sort by age across peers. It has a
//! duplicate, so that one bad sector does not cost all names. An update usually appends the
//! changed rows to both files, and then renames them.

use std::fs::{self, File};
use std::io::{self, Write};
use std::mem;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use node_drivers::env::real::RealEnv;
use node_peer::Node;
use node_runtime::env::{Disk, Env};
use node_services::meta::ChangedRows;
use protocol_base::WallTime;
use protocol_base::level::FeatureLevel;
use protocol_base::sealing::BackupEncryptor;
use protocol_metadata::backup::appended::{self, ADDED_BYTES_MAX, Changes, LENGTH_BYTES};
use protocol_metadata::metadata::rescue::{is_revealing, omit_secret_changes};
use tokio::runtime::Handle;
use tokio::sync::Semaphore;
use tracing::warn;

use super::pacer::Pacer;
use super::{BoundedFile, Headroom, PURGE_DELAY_MS, StagedFile, files_in};
use crate::daemon::backup_file::{self, BackupKeys};
use crate::daemon::{file_system, now, random};

const EXTENSION: &str = "backup";
const STAGED: &str = "names.new";

/// The memory for the rows that change between two updates, for all disks together. More cause a rewrite.
const COLLECTED_BYTES_MAX: usize = 32 << 20;

/// A file is rewritten once it has grown by half, and by more than this.
const CHEAP_GROWTH_BYTES: u64 = 256 << 10;

/// How long a rewrite that would remove deleted names is put off when the disk lacks room for it.
const PURGE_RETRY_MS: u64 = 6 * 3_600_000;

/// Returns the snapshots of a rescue copy with their log positions, oldest first.
pub(crate) fn list(rescue_dir: &Path) -> anyhow::Result<Vec<(u64, PathBuf)>> {
    let paths = files_in(rescue_dir, EXTENSION)?.into_iter();
    Ok(paths.filter_map(|path| Some((backup_file::position_in(&path)?, path))).collect())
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
        Handle::current().block_on(backup_file::read(&file, path, &keys(env), async |_| Ok(())))
    };
    let snapshots = list(rescue_dir)?;
    Ok(snapshots.len() >= 2 && snapshots.iter().all(|(_, path)| verify(path).is_ok()))
}

/// Keeps the names of one disk up to date.
pub(super) struct NamesWriter {
    node: Node<RealEnv>,
    /// Lets the peer's disks rewrite in turn. A paced rewrite holds one of the database's four views for long, and the
    /// metadata snapshot and Raft's transfers need the others.
    rewrites: Arc<Semaphore>,
    collected_bytes_max: usize,
    /// `None` if the next update must rewrite the files. Any failure leaves it so, and nothing is therefore
    /// appended to an append that was interrupted.
    files: Option<GrowingFiles>,
}

/// The two files as they were last written, and the rows that they lack.
struct GrowingFiles {
    changed_rows: ChangedRows,
    position: u64,
    /// The log index in the last header.
    index: u64,
    base_bytes: u64,
    file_bytes: u64,
    /// The cost of the appended rows.
    added_bytes: usize,
    /// When to rewrite the files, because they contain deleted names.
    purge_at: Option<WallTime>,
}

/// An update that is prepared but not yet in place.
pub(super) struct StagedNames {
    position: u64,
    update: Update,
    /// The state after the update.
    files: GrowingFiles,
}

enum Update {
    Rewrite(StagedFile),
    Append { old_position: u64, addition: Vec<u8> },
}

impl NamesWriter {
    /// Returns a writer for each of a peer's disks.
    pub(super) fn for_disks(node: &Node<RealEnv>, disks: usize) -> impl Iterator<Item = Self> {
        let rewrites = Arc::new(Semaphore::new(1));
        (0..disks).map(move |_| Self {
            node: node.clone(),
            rewrites: Arc::clone(&rewrites),
            collected_bytes_max: COLLECTED_BYTES_MAX / disks,
            files: None,
        })
    }

    /// Makes the next update a rewrite.
    pub(super) fn forget(&mut self) {
        self.files = None;
    }

    /// Returns whether deleted names have waited long enough for a rewrite.
    pub(super) fn is_purge_due(&self) -> bool {
        self.files.as_ref().is_some_and(GrowingFiles::is_purge_due)
    }

    /// Fixes the names as of `position` or later.
    pub(super) fn stage(
        &mut self,
        rescue_dir: &Path,
        position: u64,
        pacer: &Pacer,
    ) -> anyhow::Result<StagedNames> {
        if let Some(files) = self.files.take()
            && files.should_grow(rescue_dir)?
            && let Some(staged) = self.stage_addition(files, position)?
        {
            return Ok(staged);
        }
        self.stage_rewrite(rescue_dir, position, pacer)
    }

    /// Returns `None` if changes were missed, or do not fit.
    fn stage_addition(
        &self,
        mut files: GrowingFiles,
        position: u64,
    ) -> anyhow::Result<Option<StagedNames>> {
        let started = now();
        if files.is_purge_due() {
            warn!(
                "deleted names stay in the rescue copy, because the disk lacks room to rewrite it; free some space"
            );
        }
        let index = files.index.max(position.saturating_sub(1));
        let taken = self.node.meta().take_changed_rows(&files.changed_rows, index);
        let Some((header, mut changes)) = Handle::current().block_on(taken)? else {
            return Ok(None);
        };
        let encryptor = self.encryptor();
        if encryptor.is_none() {
            changes = omit_secret_changes(changes)?;
        }
        for (key, value) in &changes {
            files.added_bytes += appended::cost(key, value.as_ref());
        }
        files.purge_at = next_purge(files.purge_at, &changes, started);
        let previous_index = mem::replace(&mut files.index, header.index);
        let addition = appended::encode(previous_index, header, changes, encryptor)?;
        files.file_bytes += addition.len() as u64;
        let stored_bytes = usize::try_from(files.file_bytes - files.base_bytes)?;
        let fits = files.added_bytes.max(stored_bytes) <= ADDED_BYTES_MAX;
        let update =
            Update::Append { old_position: mem::replace(&mut files.position, position), addition };
        Ok(fits.then_some(StagedNames { position, update, files }))
    }

    fn stage_rewrite(
        &self,
        rescue_dir: &Path,
        position: u64,
        pacer: &Pacer,
    ) -> anyhow::Result<StagedNames> {
        let (runtime, meta, path) = (Handle::current(), self.node.meta(), rescue_dir.join(STAGED));
        let mut staged = StagedFile::create(&path, Headroom::Growing)?;
        let permit = runtime.block_on(self.rewrites.acquire())?;
        let changed_rows = meta.collect_changed_rows(self.collected_bytes_max);
        let mut backup = runtime.block_on(meta.backup(FeatureLevel::LATEST))?;
        let (index, mut encryptor) = (backup.index(), self.encryptor());
        if encryptor.is_none() {
            backup.omit_secrets();
        }
        let preamble = [appended::MAGIC, &[0; LENGTH_BYTES]].concat();
        staged.0.write_all(&preamble)?;
        while let Some(chunk) = runtime.block_on(backup.next())? {
            let chunk = encryptor.as_mut().map(|it| it.push(&chunk).into()).unwrap_or(chunk);
            staged.0.write_all(&chunk)?;
            pacer.rest();
        }
        drop((backup, permit));
        staged.0.write_all(&encryptor.map(BackupEncryptor::finish).unwrap_or_default())?;
        staged.0.flush()?;
        let bytes = path.metadata()?.len();
        let length = (bytes - preamble.len() as u64).to_be_bytes();
        let file = File::options().write(true).open(&path)?;
        file.write_all_at(&length, appended::MAGIC.len() as u64)?;
        let files = GrowingFiles {
            changed_rows,
            position,
            index,
            base_bytes: bytes,
            file_bytes: bytes,
            added_bytes: 0,
            purge_at: None,
        };
        Ok(StagedNames { position, update: Update::Rewrite(staged), files })
    }

    fn encryptor(&self) -> Option<BackupEncryptor> {
        let cipher = self.node.env().disk().cipher()?;
        Some(BackupEncryptor::with_data_key(cipher.data_key(), random()))
    }

    pub(super) fn publish(&mut self, rescue_dir: &Path, staged: StagedNames) -> anyhow::Result<()> {
        let names = file_names(staged.position);
        match staged.update {
            Update::Rewrite(file) => {
                file.rename(&names[0])?;
                let others = list(rescue_dir)?.into_iter().filter(|it| it.0 != staged.position);
                others.map(|(_, path)| path).try_for_each(fs::remove_file)?;
                let mut duplicate =
                    StagedFile::create(&rescue_dir.join(STAGED), Headroom::Growing)?;
                io::copy(&mut File::open(rescue_dir.join(&names[0]))?, &mut duplicate.0)?;
                duplicate.rename(&names[1])?;
            }
            Update::Append { old_position, addition } => {
                let paths = file_names(old_position).map(|name| rescue_dir.join(name));
                // One at a time, so that a power cut can tear only one of them.
                for path in &paths {
                    let mut file = BoundedFile::open(path, Headroom::Growing)?;
                    file.write_all(&addition)?;
                    file.flush()?;
                }
                for (path, name) in paths.iter().zip(names) {
                    fs::rename(path, rescue_dir.join(name))?;
                }
                File::open(rescue_dir)?.sync_all()?;
            }
        }
        self.files = Some(staged.files);
        Ok(())
    }
}

impl GrowingFiles {
    fn is_purge_due(&self) -> bool {
        self.purge_at.is_some_and(|at| at <= now())
    }

    /// Returns `false` if the files are due for a rewrite that fits on the disk, or have changed while the disk
    /// was away.
    fn should_grow(&self, rescue_dir: &Path) -> anyhow::Result<bool> {
        let paths = file_names(self.position).map(|name| rescue_dir.join(name));
        let has_length =
            |path: &PathBuf| path.metadata().is_ok_and(|it| it.len() == self.file_bytes);
        let are_unchanged =
            files_in(rescue_dir, EXTENSION)? == paths && paths.iter().all(has_length);
        let is_due = self.is_purge_due()
            || self.file_bytes - self.base_bytes > CHEAP_GROWTH_BYTES.max(self.base_bytes / 2);
        Ok(are_unchanged && !(is_due && Headroom::Growing.allows(rescue_dir, self.file_bytes)?))
    }
}

/// Returns when to rewrite the files once `changes` are appended. A purge that is due has found no room.
fn next_purge(purge_at: Option<WallTime>, changes: &Changes, now: WallTime) -> Option<WallTime> {
    match purge_at {
        Some(at) if at <= now => Some(now.after_millis(PURGE_RETRY_MS)),
        Some(at) => Some(at),
        None => {
            let reveals = changes.iter().any(|(key, value)| value.is_none() && is_revealing(key));
            reveals.then(|| now.after_millis(PURGE_DELAY_MS))
        }
    }
}

/// Returns the names of a snapshot and its duplicate, sorted.
fn file_names(position: u64) -> [String; 2] {
    ["", ".copy"].map(|infix| format!("names-{position:020}{infix}.{EXTENSION}"))
}

#[cfg(test)]
mod tests {
    use super::{Changes, PURGE_DELAY_MS, PURGE_RETRY_MS, WallTime, next_purge};

    #[test]
    fn a_removal_schedules_one_purge_and_a_purge_without_room_is_put_off() {
        let now = WallTime::from_unix_millis(1_000);
        let after = |millis| Some(now.after_millis(millis));
        let removed_user = Changes::from([("uann".into(), None)]);
        let added_user = Changes::from([("uann".into(), Some("row".into()))]);
        assert_eq!(next_purge(None, &added_user, now), None);
        assert_eq!(next_purge(None, &removed_user, now), after(PURGE_DELAY_MS));
        assert_eq!(next_purge(after(1), &removed_user, now), after(1));
        assert_eq!(next_purge(after(0), &Changes::new(), now), after(PURGE_RETRY_MS));
    }
}

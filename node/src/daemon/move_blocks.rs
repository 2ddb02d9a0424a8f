//! `shoald move-blocks`: moves a stopped peer's segments to another directory.
//!
//! The segments are copied, synced and compared first. Replacing the record in the data directory then commits
//! the move, and the originals are deleted last. A crash at any point leaves one complete set in use.
//! The next start or move deletes the other.

use std::ffi::OsString;
use std::fs::{self, File};
use std::io::{self, Read};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use anyhow::{Context, ensure};
use node_api::config::Config;
use node_drivers::disk::{OfflineDatabase, index_marked_corrupt};
use node_parsers::disk_list::Record;
use node_runtime::env::Database;
use node_services::meta::recovery;
use protocol_base::sealing::Cipher;

use super::blocks_dir::{self, RECORD, SEGMENTS};
use super::data_dir::DataDir;
use super::encryption::Encryption;
use super::leftovers::{self, ADDING, REMOVING};
use super::rescue::{self, RESCUE, guard};
use super::{adoption, file_system, format, print_line, random};

/// Bytes of a file and its copy that are compared at a time.
const COMPARE_BYTES: u64 = 1 << 20;

/// The arguments of the command.
#[derive(Debug)]
pub(crate) struct Request {
    /// The new blocks directory, or `None` for the data directory.
    pub(crate) to: Option<PathBuf>,
    /// Whether to give up the segments of a blocks directory that is gone.
    pub(crate) is_source_lost: bool,
}

/// Moves the segments and tells the operator what to configure.
pub(crate) fn run(config: &Config, request: &Request) -> anyhow::Result<()> {
    let dir = &config.settings.data_dir;
    format::check(dir)?;
    check_owner(dir)?;
    let _data_dir = DataDir::take(dir)?;
    let mut records = blocks_dir::read_records(dir)?;
    ensure!(
        records.len() <= 1,
        "this peer has several blocks directories; add the new one to blocks-dir, and empty the old one with drain-dir"
    );
    let record = records.pop();
    let paths: Vec<PathBuf> = config.blocks_dirs.iter().chain(&request.to).cloned().collect();
    let was_interrupted = leftovers::clean_up(dir, &paths)?;
    let (is_there, destination, next) = match &request.to {
        Some(path) => (
            record.as_ref().is_some_and(|record| blocks_dir::problem(record, path).is_none()),
            path.display().to_string(),
            format!("Set blocks-dir to {}", path.display()),
        ),
        None => {
            (record.is_none(), "the data directory".into(), "Remove the blocks-dir setting".into())
        }
    };
    if is_there {
        ensure!(was_interrupted, "the segments are already in {destination}");
        return print_line(&format!(
            "Finished the move to {destination}.\n{next}, then start the peer."
        ));
    }
    let source = find_source(config, record.as_ref(), request.is_source_lost)?;
    let old_blocks_dir = source.as_deref().filter(|_| record.is_some());
    let _lock = old_blocks_dir.map(blocks_dir::lock).transpose()?;
    old_blocks_dir.map(|old| check_originals(config, old)).transpose()?;
    let from = source.as_ref().map(|source| source.join(SEGMENTS));
    let names = from.as_deref().map(file_names).transpose()?.unwrap_or_default();

    let (target, new_record) = match &request.to {
        Some(path) => {
            blocks_dir::check_unused(dir, path)?;
            (path, Some(blocks_dir::claim(dir, path)?))
        }
        None => (dir, prepare_data_dir(dir).map(|()| None)?),
    };
    let to = target.join(SEGMENTS);
    if let Some(from) = &from
        && let Err(error) = copy_files(from, &to, &names)
    {
        leftovers::clean_up(dir, &paths)?;
        return Err(error.context("the move failed, and the segments remain where they were"));
    }
    if let Some(path) = source {
        let path = std::path::absolute(path)?;
        leftovers::note(dir, REMOVING, record.map(|record| Record { path, ..record }).as_ref())?;
    }
    match new_record {
        Some(record) => blocks_dir::write_records(dir, &[record])?,
        None => fs::remove_file(dir.join(RECORD))
            .and_then(|()| File::open(dir)?.sync_all())
            .with_context(|| format!("cannot remove {}", dir.join(RECORD).display()))?,
    }
    leftovers::clean_up(dir, &paths)?;

    let done = match from {
        Some(_) => format!("Moved {} segment files to {}.", names.len(), to.display()),
        None => {
            "The peer has no segments now. It will copy their blocks from other replicas.".into()
        }
    };
    print_line(&format!("{done}\n{next}, then start the peer."))
}

/// Checks that `dir` is a data directory and that the files written to it will belong to its owner.
pub(super) fn check_owner(dir: &Path) -> anyhow::Result<()> {
    ensure!(blocks_dir::holds_a_peer(dir), "{} is not a peer's data directory", dir.display());
    ensure!(
        fs::metadata(dir)?.uid() == rustix::process::geteuid().as_raw(),
        "run this command as the owner of {}, so that the daemon can read the files that it writes",
        dir.display()
    );
    Ok(())
}

/// Refuses to empty the blocks directory `path` while its rescue copy may have the only small blocks or
/// names. The next start writes a new copy from the data directory.
pub(super) fn check_originals(config: &Config, path: &Path) -> anyhow::Result<()> {
    let data_dir = &config.settings.data_dir;
    if let Some(note) = blocks_dir::read_id(path)?.and_then(|id| guard::note(data_dir, &id)) {
        anyhow::bail!("{} must keep its rescue copy. {note}", path.display());
    }
    let has_originals =
        ["index/CURRENT", "metadata/CURRENT"].iter().all(|it| data_dir.join(it).is_file())
            && index_marked_corrupt(data_dir).is_none()
            && !adoption::is_pending(data_dir);
    ensure!(
        has_originals || !file_system::may_exist(&path.join(RESCUE)),
        "{} may have the only copy of small files and names; start the peer once, so that it restores its data directory",
        path.display()
    );
    // Only a running peer can tell whether such names are ahead of the whole cluster.
    let newest = rescue::names::list(&path.join(RESCUE))?.pop().map(|(position, _)| position);
    ensure!(
        newest.zip(last_log_index(config)).is_none_or(|(newest, last)| newest <= last + 1),
        "{} has newer names than the data directory; start the peer once, so that it compares them",
        path.display()
    );
    Ok(())
}

/// Returns `None` if the metadata cannot be read, as without its key, which a move does not need.
fn last_log_index(config: &Config) -> Option<u64> {
    let dir = &config.settings.data_dir;
    let key = Encryption::check(config).ok()?.existing_data_key(dir).ok()?;
    let cipher = key.map(|key| Cipher::new(key, random()));
    let database = OfflineDatabase::read_only(dir, Database::Metadata, cipher).ok()?;
    recovery::read_latest(&database, |_, last_index| last_index).ok()
}

/// Returns the directory that contains `segments/`, or `None` if the operator has given it up.
fn find_source(
    config: &Config,
    record: Option<&Record>,
    is_lost: bool,
) -> anyhow::Result<Option<PathBuf>> {
    let Some(record) = record else {
        ensure!(!is_lost, "--source-lost applies only to a peer that has a blocks directory");
        return Ok(Some(config.settings.data_dir.clone()));
    };
    // The setting may name the destination already, or a new mount point of the source.
    match blocks_dir::locate(record, &config.blocks_dirs) {
        Some(path) => {
            let shown = path.display();
            ensure!(!is_lost, "the segments are still in {shown}; omit --source-lost");
            Ok(Some(path.clone()))
        }
        None if is_lost => Ok(None),
        None => blocks_dir::check_paired(record, &record.path).map(|()| Some(record.path.clone())),
    }
}

/// Replaces the guard file with an empty `segments/`.
fn prepare_data_dir(dir: &Path) -> anyhow::Result<()> {
    let segments = dir.join(SEGMENTS);
    if segments.is_dir() {
        blocks_dir::check_empty(&segments)?;
    }
    leftovers::note(dir, ADDING, None)?;
    let create = || -> io::Result<()> {
        if !segments.is_dir() {
            leftovers::remove_if_present(&segments)?;
            fs::create_dir(&segments)?;
        }
        File::open(dir)?.sync_all()
    };
    create().with_context(|| format!("cannot create {}", segments.display()))
}

fn file_names(dir: &Path) -> anyhow::Result<Vec<OsString>> {
    let list = || -> io::Result<Vec<OsString>> {
        let mut names = Vec::new();
        for entry in fs::read_dir(dir)? {
            let entry = entry?;
            if entry.file_type()?.is_file() {
                names.push(entry.file_name());
            }
        }
        Ok(names)
    };
    list().with_context(|| format!("cannot read {}", dir.display()))
}

/// Copies files durably. Within one file system they are linked, which needs no space.
fn copy_files(from: &Path, to: &Path, names: &[OsString]) -> anyhow::Result<()> {
    for name in names {
        let (original, copy) = (from.join(name), to.join(name));
        fs::hard_link(&original, &copy)
            .or_else(|_| copy_verified(&original, &copy))
            .and_then(|()| File::open(&copy)?.sync_all())
            .with_context(|| format!("cannot copy {} to {}", original.display(), to.display()))?;
    }
    let synced = File::open(to).and_then(|directory| directory.sync_all());
    synced.with_context(|| format!("cannot sync {}", to.display()))
}

/// Copies a file, and reads both from their devices again. A bad cable can alter a read or a write
/// without an error, and the original is about to be deleted.
fn copy_verified(original: &Path, copy: &Path) -> io::Result<()> {
    fs::copy(original, copy)?;
    let (original, copy) = (File::open(original)?, File::open(copy)?);
    file_system::evict(&original)?;
    copy.sync_all()?;
    file_system::evict(&copy)?;
    loop {
        let (mut expected, mut found) = (Vec::new(), Vec::new());
        (&original).take(COMPARE_BYTES).read_to_end(&mut expected)?;
        (&copy).take(COMPARE_BYTES).read_to_end(&mut found)?;
        if found != expected {
            return Err(io::Error::other("the copy differs; check both disks and their cables"));
        }
        if found.is_empty() {
            return Ok(());
        }
    }
}

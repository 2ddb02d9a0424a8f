//! `shoald move-blocks`: moves a stopped peer's segments to another directory.
//!
//! The segments are copied, synced and compared first. Replacing the record in the data directory then commits
//! the move, and the originals are deleted last. A crash at any point leaves one complete set in use.
//! The next start or move deletes the other. If a range could not be read, the originals never become a leftover,
//! so nothing deletes them.

use std::ffi::OsString;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use anyhow::{Context, ensure};
use node_api::config::Config;
use node_drivers::disk::{OfflineDatabase, index_marked_corrupt};
use node_parsers::disk_list::Record;
use node_runtime::env::Database;
use node_services::meta::recovery;
use protocol_base::sealing::Cipher;

use super::blocks_dir::{self, MARKER, RECORD, SEGMENTS};
use super::data_dir::DataDir;
use super::encryption::Encryption;
use super::leftovers::{self, ADDING, REMOVING};
use super::rescue::{self, RESCUE, guard};
use super::{adoption, export, file_system, format, print_line, random, segment_copy};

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
    let check_source = || match record.as_ref().zip(old_blocks_dir) {
        Some((record, path)) => check_still_works(record, path),
        None => Ok(()),
    };
    let cipher = cipher_of(config);
    let copy = |from| segment_copy::copy_files(from, &to, &names, cipher.as_ref(), check_source);
    let damaged_files = match from.as_deref().map_or(Ok(0), copy) {
        Ok(count) => count,
        Err(error) => {
            leftovers::clean_up(dir, &paths)?;
            return Err(error.context("the move failed, and the segments remain where they were"));
        }
    };
    let old = source.clone().or_else(|| Some(record.as_ref()?.path.clone())).unwrap_or_default();
    if let Some(path) = source.as_ref().filter(|_| damaged_files == 0) {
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
        Some(_) if damaged_files == 0 => {
            format!("Moved {} segment files to {}.", names.len(), to.display())
        }
        Some(from) => format!(
            "Copied everything readable to {}. Parts of {damaged_files} of {} segment files could not be read, so {} was kept.\n{}",
            to.display(),
            names.len(),
            from.display(),
            advice_on_losses(config, &old)
        ),
        None => format!(
            "The peer has no segments now. It will copy their blocks from other replicas.\n{}",
            advice_on_losses(config, &old)
        ),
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
    Encryption::check(config).ok()?;
    let database = OfflineDatabase::read_only(dir, Database::Metadata, cipher_of(config)).ok()?;
    recovery::read_latest(&database, |_, last_index| last_index).ok()
}

/// Returns `None` unless the peer encrypts and its key is configured.
fn cipher_of(config: &Config) -> Option<Cipher> {
    let key = Encryption::check(config).ok()?.existing_data_key(&config.settings.data_dir).ok()?;
    key.map(|key| Cipher::new(key, random()))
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
        None if is_lost => blocks_dir::check_gone(record, &record.path).map(|()| None),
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

/// Fails if a blocks directory cannot be read at all, so that a loose cable does not pass for bad sectors.
fn check_still_works(record: &Record, path: &Path) -> anyhow::Result<()> {
    let evicted = File::open(path.join(MARKER)).and_then(|marker| file_system::evict(&marker));
    ensure!(
        evicted.is_ok() && blocks_dir::problem(record, path).is_none(),
        "{} stopped responding; check its cable, mount it again and repeat the command",
        path.display()
    );
    Ok(())
}

/// Says how to find and save the files whose blocks remain only in `old`.
pub(super) fn advice_on_losses(config: &Config, old: &Path) -> String {
    format!(
        "A stopped peer cannot tell how many files have no other copy. After the start, `shoal fsck` lists them.\n\
         Keep the old disk. If it works again, stop the peer and save them with\n`{}`.",
        export::command_line(config, Some(old), None)
    )
}

//! Makes adding, moving and removing a blocks directory safe to interrupt.
//!
//! Replacing the file `blocks-dir` commits such a change. Before it, the peer notes the directory
//! that it adds and the one that it removes. Whichever of them `blocks-dir` does not list is a
//! *leftover*. Emptying the leftovers undoes an uncommitted change and completes a committed one.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use anyhow::Context;
use node_parsers::disk_list::{self, Record};
use node_services::store::SKIPPED_RANGES;
use tracing::warn;

use super::blocks_dir::{self, MARKER, SEGMENTS};
use super::data_dir::write_atomically;
use super::file_system::{is_missing, may_exist};
use super::rescue::RESCUE;

/// In the data directory: the note of the directory that is being added.
pub(super) const ADDING: &str = "blocks-adding";
/// In the data directory: the note of the directory that is being removed.
pub(super) const REMOVING: &str = "blocks-removing";

/// The id by which a note refers to the data directory's own `segments/`.
const DATA_DIR_ID: &str = "00000000000000000000000000000000";

/// Durably writes the note `name`. Without a record, it refers to the data directory.
pub(super) fn note(data_dir: &Path, name: &str, record: Option<&Record>) -> anyhow::Result<()> {
    let own = || Record { id: DATA_DIR_ID.to_owned(), path: ".".into(), size_bytes: 0 };
    let text = disk_list::format(&[record.cloned().unwrap_or_else(own)]);
    write_atomically(data_dir, name, text.as_bytes())
}

/// Returns the noted directories that are not in use.
fn list(data_dir: &Path) -> anyhow::Result<Vec<Record>> {
    let records = blocks_dir::read_records(data_dir)?;
    let mut noted = blocks_dir::read_list(&data_dir.join(ADDING))?;
    noted.extend(blocks_dir::read_list(&data_dir.join(REMOVING))?);
    noted.retain(|noted| match noted.id.as_str() {
        DATA_DIR_ID => !records.is_empty(),
        id => records.iter().all(|record| record.id != id),
    });
    Ok(noted)
}

fn is_at(leftover: &Record, path: &Path) -> bool {
    let Ok(Some(id)) = blocks_dir::read_id(path) else { return false };
    // A power cut can leave a new marker empty or zeroed.
    id == leftover.id || (id.bytes().all(|byte| byte == 0) && !may_exist(&path.join(SEGMENTS)))
}

/// Returns whether `path` is a leftover of this peer.
pub(super) fn contains(data_dir: &Path, path: &Path) -> anyhow::Result<bool> {
    Ok(list(data_dir)?.iter().any(|leftover| is_at(leftover, path)))
}

/// Empties the leftovers, at their noted paths or among `paths`, and deletes the notes. Returns
/// whether there were any. The data directory must be locked.
pub(super) fn clean_up(data_dir: &Path, paths: &[PathBuf]) -> anyhow::Result<bool> {
    let notes = [ADDING, REMOVING].map(|name| data_dir.join(name));
    if !notes.iter().any(|note| may_exist(note)) {
        return Ok(false);
    }
    let records = blocks_dir::read_records(data_dir)?;
    let located = records.iter().filter_map(|record| blocks_dir::locate(record, paths));
    let mut in_use: Vec<&Path> = located.map(PathBuf::as_path).collect();
    in_use.extend(records.is_empty().then_some(data_dir));
    for leftover in list(data_dir)? {
        let found = paths.iter().chain([&leftover.path]).find(|path| is_at(&leftover, path));
        let path = match found {
            _ if leftover.id == DATA_DIR_ID => data_dir,
            Some(path) => path,
            None => continue,
        };
        if let Err(err) = empty(path, &in_use) {
            warn!(path = %path.display(), %err, "cannot delete segments that are no longer used");
        }
    }
    if !records.is_empty() {
        blocks_dir::place_guard(data_dir)?;
    }
    let removed = notes.iter().try_for_each(|note| remove_if_present(note));
    removed
        .and_then(|()| File::open(data_dir)?.sync_all())
        .with_context(|| format!("cannot write to {}", data_dir.display()))?;
    Ok(true)
}

/// Durably deletes a directory's segments and rescue copy, and then the marker that identifies it.
/// A segment may be the last copy unless a directory `in_use` has it at its full length. It is then
/// kept, and so are the rescue copy and the marker.
fn empty(path: &Path, in_use: &[&Path]) -> io::Result<()> {
    let segments = path.join(SEGMENTS);
    match fs::read_dir(&segments) {
        Ok(entries) => {
            for entry in entries {
                let entry = entry?;
                let own = entry.metadata()?;
                let has_copy = |dir: &&Path| {
                    let copy = dir.join(SEGMENTS).join(entry.file_name()).metadata();
                    copy.is_ok_and(|copy| copy.len() >= own.len())
                };
                if entry.file_name() == SKIPPED_RANGES
                    || (own.is_file() && in_use.iter().any(has_copy))
                {
                    fs::remove_file(entry.path())?;
                }
            }
            fs::remove_dir(&segments)?;
            File::open(path)?.sync_all()?;
        }
        Err(error) if is_missing(&error) => {}
        Err(error) => return Err(error),
    }
    // The data directory has the originals; see `move_blocks::check_originals`.
    if may_exist(&path.join(RESCUE)) {
        fs::remove_dir_all(path.join(RESCUE))?;
        File::open(path)?.sync_all()?;
    }
    remove_if_present(&path.join(MARKER))?;
    File::open(path)?.sync_all()
}

pub(super) fn remove_if_present(file: &Path) -> io::Result<()> {
    match fs::remove_file(file) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed,
    }
}

//! Finds the files that programs have open for writing, in `/proc`. That shows only the processes
//! that this user may inspect, and macOS has none. A lock also reveals any other process.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::fs;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use rustix::process::{FlockType, fcntl_getlk};

use super::files::open_regular;

/// Returns those of the paths below `root` that a program has locked, or has open or mapped for
/// writing. Each call inspects every process.
pub fn open_for_writing(root: &Path, paths: &[String]) -> BTreeSet<String> {
    let names: BTreeSet<_> = paths.iter().map(|path| Path::new(path).file_name()).collect();
    if names.is_empty() {
        return BTreeSet::new();
    }
    // A sandbox or a bind mount shows a file in another directory, so only the name and inode count.
    let written = written_files(|path| names.contains(&path.file_name()));
    let written: BTreeSet<_> =
        written.iter().map(|(path, inode)| (path.file_name(), *inode)).collect();
    let is_written = |path: &&String| {
        let path = root.join(path);
        path.symlink_metadata().is_ok_and(|file| {
            written.contains(&(path.file_name(), file.ino()))
                || (file.is_file() && is_locked(&path))
        })
    };
    paths.iter().filter(is_written).cloned().collect()
}

/// Tests for a record lock without taking one. A read lock counts, because SQLite holds only those
/// between its commits to a write-ahead log.
fn is_locked(path: &Path) -> bool {
    open_regular(path).is_ok_and(|(file, _)| {
        matches!(fcntl_getlk(file, &FlockType::WriteLock.into()), Ok(Some(_)))
    })
}

/// Returns the relative paths of all files below a directory that are open or mapped for writing.
pub fn written_below(canonical_root: &Path) -> Vec<String> {
    let relative = |path: &Path| Some(path.strip_prefix(canonical_root).ok()?.to_str()?.to_owned());
    let written = written_files(|path| path.starts_with(canonical_root) && path.is_file());
    written.iter().filter_map(|(path, _)| relative(path)).collect()
}

/// Returns paths and inode numbers. It touches only wanted files, because others may be on a
/// network file system that hangs.
fn written_files(is_wanted: impl Fn(&Path) -> bool) -> Vec<(PathBuf, u64)> {
    let list =
        |path: PathBuf| fs::read_dir(path).into_iter().flatten().flatten().map(|it| it.path());
    let written_descriptor = |link: PathBuf| {
        let path = fs::read_link(&link).ok().filter(|path| is_wanted(path))?;
        // The permissions of the link show the descriptor's access mode.
        link.symlink_metadata().ok().filter(|link| link.mode() & 0o200 != 0)?;
        Some((path, link.metadata().ok()?.ino()))
    };
    let mut files = Vec::new();
    for process in list("/proc".into()).filter(|path| !path.is_symlink()) {
        let mut descriptors = list(process.join("fd")).peekable();
        if descriptors.peek().is_some() {
            files.extend(descriptors.filter_map(written_descriptor));
            let maps = fs::read(process.join("maps")).unwrap_or_default();
            let mappings = maps.split(|byte| *byte == b'\n').filter_map(written_mapping);
            files.extend(mappings.filter(|(path, _)| is_wanted(path)));
        }
    }
    files
}

/// Reads `ADDRESSES PERMISSIONS OFFSET DEVICE INODE PATH`, if the mapping is writable and shared.
pub fn written_mapping(line: &[u8]) -> Option<(PathBuf, u64)> {
    let mut fields = line.splitn(6, |byte| *byte == b' ');
    let [_, b'w', _, b's'] = fields.nth(1)? else { return None };
    let inode = str::from_utf8(fields.nth(2)?).ok()?.parse().ok()?;
    Some((OsStr::from_bytes(fields.next()?.trim_ascii_start()).into(), inode))
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use std::fs::{self, File};

    use super::{open_for_writing, written_below};

    #[test]
    fn finds_a_writer_after_a_rename_but_no_reader_or_namesake() {
        let home = tempfile::tempdir().unwrap();
        let root = home.path().canonicalize().unwrap();
        fs::create_dir(root.join("other")).unwrap();
        fs::write(root.join("other/log"), "").unwrap();
        let _reader = File::open(root.join("other/log")).unwrap();
        let _writer = File::create(root.join("old")).unwrap();
        fs::rename(root.join("old"), root.join("log")).unwrap();
        let paths = ["old", "log", "other/log"].map(str::to_owned);
        assert_eq!(Vec::from_iter(open_for_writing(&root, &paths)), ["log"]);
        assert_eq!(written_below(&root), ["log"]);
    }
}

//! Lists a local directory tree. A problem with one entry is recorded and does not stop the scan.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};

use cli_base::failure::io_fault;
use cli_base::platform;
use protocol_base::{Fault, Kind};
use walkdir::{DirEntry, WalkDir};

use super::blocking;
use super::download::partial;
use super::filter::Filter;
use super::report::Report;
use super::trash::is_state_directory;
use crate::scope::Scope;

/// The most entries in a local or remote listing, which is held in memory.
pub const LISTING_ENTRIES_MAX: usize = 10_000_000;
/// Why an entry that disappeared after it was listed is skipped.
pub const VANISHED: &str = "it was deleted during the transfer";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EntryKind {
    File {
        bytes: u64,
    },
    Directory,
    Symlink,
    /// The partial file of an interrupted download.
    Partial,
    /// An entry that cannot be uploaded, and the reason.
    Skipped(&'static str),
    Excluded,
}

/// The contents of a directory tree.
#[derive(Debug, Default)]
pub struct Scan {
    /// The entries, keyed by path relative to the root of the tree.
    pub entries: BTreeMap<String, EntryKind>,
    /// Paths that could not be read. The listing is complete only if there are none.
    pub unreadable: Vec<Fault>,
    /// Paths whose names are not UTF-8.
    pub invalid_names: Vec<PathBuf>,
}

impl Scan {
    /// Lists the tree below `root`. Fails only if `root` is unreadable or the tree is too large.
    pub async fn of(root: &Path, filter: &Filter, follow: bool) -> Result<Self, Fault> {
        Self::within(root, filter, follow, None).await
    }

    /// Like [`Self::of`]. With a scope, lists only that and the directories above it.
    pub async fn within(
        root: &Path,
        filter: &Filter,
        follow: bool,
        scope: Option<Scope>,
    ) -> Result<Self, Fault> {
        let (root, filter) = (root.to_owned(), filter.clone());
        blocking(move || Self::walk(&root, &filter, follow, scope.as_ref())).await
    }

    fn walk(
        root: &Path,
        filter: &Filter,
        follow: bool,
        scope: Option<&Scope>,
    ) -> Result<Self, Fault> {
        std::fs::read_dir(root).map_err(|error| io_fault("cannot list", root, &error))?;
        let mut scan = Self::default();
        let mut walk = WalkDir::new(root).min_depth(1).follow_links(follow).into_iter();
        while let Some(found) = walk.next() {
            let path = match &found {
                Ok(entry) => entry.path().to_owned(),
                Err(error) => error.path().unwrap_or(root).to_owned(),
            };
            let relative = path.strip_prefix(root).unwrap_or(&path);
            let is_directory = found.as_ref().is_ok_and(|entry| entry.file_type().is_dir());
            if let Some(scope) = scope.filter(|_| path != root) {
                let name = platform::relative_key(relative);
                let is_file = found.as_ref().is_ok_and(|entry| entry.file_type().is_file());
                let is_wanted = if is_file { scope.contains(&name) } else { scope.touches(&name) };
                if !is_wanted {
                    if is_directory {
                        walk.skip_current_dir();
                    }
                    continue;
                }
            }
            // A sync's state contains its trash, which an upload must not publish.
            let is_state = is_directory && is_state_directory(&path);
            let is_excluded = path != root && (is_state || filter.excludes(relative, is_directory));
            let name = relative.to_str().map(|_| platform::relative_key(relative));
            if is_directory && (is_excluded || name.is_none()) {
                walk.skip_current_dir();
            }
            let Some(name) = name else {
                scan.invalid_names.extend((!is_excluded).then_some(path));
                continue;
            };
            let kind = match found.and_then(|entry| kind_of(&entry)) {
                _ if is_excluded => EntryKind::Excluded,
                Ok(kind) => kind,
                Err(error) => match skip_reason(&path, error) {
                    Ok(reason) if path != root => EntryKind::Skipped(reason),
                    other => {
                        let error = other.map_or_else(|error| error, io::Error::other);
                        scan.unreadable.push(io_fault("cannot read", &path, &error));
                        continue;
                    }
                },
            };
            scan.entries.insert(name, kind);
            if scan.entries.len() > LISTING_ENTRIES_MAX {
                return Err(too_large(&root.display()));
            }
        }
        Ok(scan)
    }

    /// Yields the regular files and their sizes.
    pub fn files(&self) -> impl Iterator<Item = (&str, u64)> {
        self.entries.iter().filter_map(|(path, kind)| {
            let EntryKind::File { bytes } = kind else { return None };
            Some((path.as_str(), *bytes))
        })
    }

    /// Yields every directory in the tree except the root.
    pub fn directories(&self) -> impl Iterator<Item = &str> {
        let directories = self.entries.iter().filter(|(_, kind)| **kind == EntryKind::Directory);
        directories.map(|(path, _)| path.as_str())
    }

    /// Reports everything that an upload of this tree leaves out.
    pub fn report_omissions(&self, root: &Path, stores_symlinks: bool, report: &Report) {
        for (path, kind) in &self.entries {
            let reason = match kind {
                EntryKind::Symlink if stores_symlinks => continue,
                EntryKind::Symlink => "it is a symlink; use --follow-symlinks to upload its target",
                EntryKind::Partial => "it is left from an interrupted download",
                EntryKind::Skipped(reason) => reason,
                EntryKind::File { .. } | EntryKind::Directory | EntryKind::Excluded => continue,
            };
            report.skip(&root.join(path).display(), reason);
        }
        self.unreadable.iter().for_each(|fault| report.fail(fault.clone()));
        for path in &self.invalid_names {
            let detail =
                format!("cannot upload {path:?}: its name is not UTF-8; rename or exclude it");
            report.fail(Fault::new(Kind::Invalid, detail));
        }
    }
}

pub fn too_large(tree: &dyn std::fmt::Display) -> Fault {
    let detail = format!(
        "cannot list {tree}: more than {LISTING_ENTRIES_MAX} entries; transfer its subfolders separately"
    );
    Fault::new(Kind::Invalid, detail)
}

fn kind_of(entry: &DirEntry) -> walkdir::Result<EntryKind> {
    Ok(match entry.file_type() {
        kind if kind.is_dir() => EntryKind::Directory,
        kind if kind.is_symlink() => EntryKind::Symlink,
        kind if !kind.is_file() => EntryKind::Skipped("it is a device, FIFO or socket"),
        _ if entry.file_name().to_str().is_some_and(partial::is_partial) => EntryKind::Partial,
        _ => EntryKind::File { bytes: entry.metadata()?.len() },
    })
}

/// Returns a reason to skip `path` if it vanished or is a broken symlink. Any other error is
/// returned, because the path may hold data.
fn skip_reason(path: &Path, error: walkdir::Error) -> io::Result<&'static str> {
    const LOOP: &str = "it is a symlink loop";
    let Some(error) = error.into_io_error() else { return Ok(LOOP) };
    let is_missing = error.kind() == io::ErrorKind::NotFound;
    if platform::is_symlink_loop(&error) {
        Ok(LOOP)
    } else if (is_missing || error.kind() == io::ErrorKind::NotADirectory) && path.is_symlink() {
        Ok("it is a dangling symlink")
    } else if is_missing {
        Ok(VANISHED)
    } else {
        Err(error)
    }
}

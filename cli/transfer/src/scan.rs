//! Lists a local directory tree. A problem with one entry is recorded and does not stop the scan.

use std::collections::BTreeMap;
use std::fs::{self, DirEntry, Metadata};
use std::io;
use std::path::{Path, PathBuf};

use cli_base::failure::io_fault;
use cli_base::platform;
use cli_base::target::parents;
use protocol_base::{Fault, Kind};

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
const LOOP: &str = "it is a symlink loop";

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
        let screen = |_: &str, path: &Path, is_directory: bool| {
            // A sync's state contains its trash, which an upload must not publish.
            let is_state = is_directory && is_state_directory(path);
            let relative = path.strip_prefix(root).unwrap_or(path);
            (is_state || filter.excludes(relative, is_directory)).then_some(Found::Excluded)
        };
        let mut scan = Self::default();
        Walker { root, scope, follow, screen }.run(|key, found| {
            let name = key.rsplit('/').next().unwrap_or(&key);
            let kind = match found {
                Found::OutOfScope => return,
                Found::File(_) if scope.is_some_and(|scope| !scope.contains(&key)) => return,
                Found::File(_) if partial::is_partial(name) => EntryKind::Partial,
                Found::File(metadata) => EntryKind::File { bytes: metadata.len() },
                Found::Directory { .. } => EntryKind::Directory,
                Found::Symlink => EntryKind::Symlink,
                Found::Vanished => EntryKind::Skipped(VANISHED),
                Found::Skipped(reason) => EntryKind::Skipped(reason),
                Found::Excluded => EntryKind::Excluded,
                Found::InvalidName(path) => return scan.invalid_names.push(path),
                Found::Unreadable(fault) => {
                    scan.unreadable.push(fault);
                    if !root.join(&key).is_dir() {
                        return;
                    }
                    EntryKind::Directory
                }
            };
            scan.entries.insert(key, kind);
        })?;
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

/// What a [`Walker`] has found at a path.
#[derive(Debug)]
pub enum Found {
    File(Metadata),
    /// `is_empty` says that it holds no file or directory that passes the screen, in or out of scope.
    Directory {
        is_empty: bool,
    },
    Symlink,
    Skipped(&'static str),
    Excluded,
    OutOfScope,
    Vanished,
    InvalidName(PathBuf),
    Unreadable(Fault),
}

/// The walk of a directory tree, for uploads and for syncs in every direction.
#[derive(Debug)]
pub struct Walker<'a, S> {
    pub root: &'a Path,
    pub scope: Option<&'a Scope>,
    pub follow: bool,
    /// Takes an entry's relative key, its path and whether it is a directory. If it returns a
    /// result, the walk reports that and does not read the entry.
    pub screen: S,
}

impl<S: Fn(&str, &Path, bool) -> Option<Found>> Walker<'_, S> {
    /// Calls `visit` once for each entry of the directories that the scope touches. Blocks.
    pub fn run(&self, mut visit: impl FnMut(String, Found)) -> Result<(), Fault> {
        let mut pending = vec![String::new()];
        let mut count = 0;
        while let Some(key) = pending.pop() {
            let listed = self.list(&key, |key, found| {
                count += 1;
                if matches!(found, Found::Directory { .. }) {
                    pending.push(key);
                } else if count <= LISTING_ENTRIES_MAX {
                    visit(key, found);
                }
            });
            if count > LISTING_ENTRIES_MAX {
                return Err(too_large(&self.root.display()));
            } else if key.is_empty() {
                listed.map_err(|error| io_fault("cannot list", self.root, &error))?;
            } else {
                let found = listed.unwrap_or_else(|error| failure(&self.root.join(&key), &error));
                visit(key, found);
            }
        }
        Ok(())
    }

    /// Reading the names, instead of looking up those in the scope, gives their true spelling.
    fn list(&self, directory: &str, mut visit: impl FnMut(String, Found)) -> io::Result<Found> {
        let separator = if directory.is_empty() { "" } else { "/" };
        let mut is_empty = true;
        for entry in fs::read_dir(self.root.join(directory))? {
            let entry = entry?;
            let key = format!("{directory}{separator}{}", entry.file_name().to_string_lossy());
            let is_wanted = self.scope.is_none_or(|scope| scope.touches(&key));
            let found = (is_wanted || is_empty).then(|| {
                self.describe(&entry, &key).unwrap_or_else(|error| failure(&entry.path(), &error))
            });
            is_empty &= !matches!(found, Some(Found::File(_) | Found::Directory { .. }));
            visit(key, found.filter(|_| is_wanted).unwrap_or(Found::OutOfScope));
        }
        Ok(Found::Directory { is_empty })
    }

    fn describe(&self, entry: &DirEntry, key: &str) -> io::Result<Found> {
        let (path, own_kind) = (entry.path(), entry.file_type()?);
        let is_followed = self.follow && own_kind.is_symlink();
        // On Windows, the copy of the metadata in a directory entry can be out of date.
        let metadata = || if is_followed { path.metadata() } else { path.symlink_metadata() };
        let kind = if is_followed { metadata().map(|it| it.file_type()) } else { Ok(own_kind) };
        if let Some(found) = (self.screen)(key, &path, kind.as_ref().is_ok_and(|it| it.is_dir())) {
            return Ok(found);
        }
        if entry.file_name().to_str().is_none() {
            return Ok(Found::InvalidName(path));
        }
        let is_loop = || {
            let target = fs::canonicalize(&path).ok();
            let mut above = parents(key).chain([""]).map(|parent| self.root.join(parent));
            target.is_some() && above.any(|parent| fs::canonicalize(parent).ok() == target)
        };
        Ok(match kind? {
            kind if kind.is_dir() && is_followed && is_loop() => Found::Skipped(LOOP),
            kind if kind.is_dir() => Found::Directory { is_empty: true },
            kind if kind.is_file() => Found::File(metadata()?),
            kind if kind.is_symlink() => Found::Symlink,
            _ => Found::Skipped("it is a device, FIFO or socket"),
        })
    }
}

/// Classifies an error. Unless the path has vanished or is a broken symlink, it may hold data.
fn failure(path: &Path, error: &io::Error) -> Found {
    let is_missing = error.kind() == io::ErrorKind::NotFound;
    if platform::is_symlink_loop(error) {
        Found::Skipped(LOOP)
    } else if (is_missing || error.kind() == io::ErrorKind::NotADirectory) && path.is_symlink() {
        Found::Skipped("it is a dangling symlink")
    } else if is_missing {
        Found::Vanished
    } else {
        Found::Unreadable(io_fault("cannot read", path, error))
    }
}

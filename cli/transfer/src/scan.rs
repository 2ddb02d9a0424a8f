//! Lists a local directory tree. A problem with one entry is recorded and does not stop the scan.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, DirEntry, Metadata};
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use cli_base::failure::io_fault;
use cli_base::platform;
use cli_base::target::parents;
use cli_client::endpoint::Endpoints;
use cli_plan::two_way::ignore::{FILE_BYTES_MAX, IGNORE_FILE, IgnoreRules, text_of};
use protocol_api::FileAttributes;
use protocol_base::{Fault, Kind};

use super::blocking;
use super::download::partial;
use super::filter::Filter;
use super::report::Report;
use super::trash::is_state_directory;
use crate::preserve;
use crate::scope::Scope;
use crate::symlink::Signer;

/// The most entries in a local or remote listing, which is held in memory.
pub const LISTING_ENTRIES_MAX: usize = 10_000_000;
/// Why an entry that disappeared after it was listed is skipped.
pub const VANISHED: &str = "it was deleted during the transfer";
const LOOP: &str = "it is a symlink loop";
/// A program creates its socket again when it starts, so a copy lacks nothing.
const SOCKET: &str = "it is a socket";

/// What a transfer does with a local tree.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// Only a source's ignore files apply. Those of a destination may have come from another user.
    Source {
        follow_symlinks: bool,
    },
    Destination,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EntryKind {
    File {
        bytes: u64,
    },
    Directory,
    /// `bytes` is the length of its target.
    Symlink {
        bytes: u64,
    },
    /// The partial file of an interrupted download.
    Partial,
    /// An entry without content, and the reason.
    Skipped(&'static str),
    /// An entry that a copy would lack, and the reason.
    Unsupported(&'static str),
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
    /// The directories that hold nothing to transfer, in or out of the scope.
    empty_directories: BTreeSet<String>,
    /// The ignore files in the listed directories.
    ignore_rules: IgnoreRules,
}

impl Scan {
    /// Lists the tree below `root`. Fails only if `root` is unreadable or the tree is too large.
    pub async fn of(root: &Path, filter: &Filter, role: Role) -> Result<Self, Fault> {
        Self::within(root, filter, role, None).await
    }

    /// Like [`Self::of`]. With a scope, lists only that and the directories above it.
    pub async fn within(
        root: &Path,
        filter: &Filter,
        role: Role,
        scope: Option<Scope>,
    ) -> Result<Self, Fault> {
        let (root, filter) = (root.to_owned(), filter.clone());
        blocking(move || Self::walk(&root, &filter, role, scope.as_ref())).await
    }

    fn walk(
        root: &Path,
        filter: &Filter,
        role: Role,
        scope: Option<&Scope>,
    ) -> Result<Self, Fault> {
        let rules = RefCell::new(IgnoreRules::default());
        let enter = |prefix: &str| match role {
            Role::Source { .. } => read_ignore_file(root, prefix, &mut rules.borrow_mut()),
            Role::Destination => Ok(()),
        };
        enter("")?;
        let screen = |key: &str, path: &Path, is_directory: bool| {
            // A sync's state contains its trash, which an upload must not publish.
            let is_excluded = (is_directory && is_state_directory(path))
                || filter.excludes(path.strip_prefix(root).unwrap_or(path), is_directory)
                || rules.borrow().excludes(key, is_directory);
            match (is_excluded, is_directory) {
                (true, _) => Some(Found::Excluded),
                (false, true) => enter(&format!("{key}/")).err().map(Found::Unreadable),
                (false, false) => None,
            }
        };
        let mut scan = Self::default();
        let follow = role == Role::Source { follow_symlinks: true };
        Walker { root, scope, follow, screen }.run(|key, found| {
            let name = key.rsplit('/').next().unwrap_or(&key);
            let kind = match found {
                Found::OutOfScope => return,
                Found::File(_) | Found::Symlink
                    if scope.is_some_and(|scope| !scope.contains(&key)) =>
                {
                    return;
                }
                Found::File(_) if partial::is_partial(name) => EntryKind::Partial,
                Found::File(metadata) => EntryKind::File { bytes: metadata.len() },
                Found::Directory { is_empty } => {
                    scan.empty_directories.extend(is_empty.then(|| key.clone()));
                    EntryKind::Directory
                }
                Found::Symlink => {
                    let target = root.join(&key).read_link().unwrap_or_default();
                    EntryKind::Symlink { bytes: target.as_os_str().len() as u64 }
                }
                Found::Vanished => EntryKind::Skipped(VANISHED),
                Found::Skipped(SOCKET) => EntryKind::Skipped(SOCKET),
                Found::Skipped(reason) => EntryKind::Unsupported(reason),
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
        Ok(Self { ignore_rules: rules.into_inner(), ..scan })
    }

    /// Yields the regular files and symlinks, with the sizes of their objects.
    pub fn files(&self) -> impl Iterator<Item = (&str, u64)> {
        self.entries.iter().filter_map(|(path, kind)| {
            let (EntryKind::File { bytes } | EntryKind::Symlink { bytes }) = kind else {
                return None;
            };
            Some((path.as_str(), *bytes))
        })
    }

    pub fn is_symlink(&self, path: &str) -> bool {
        matches!(self.entries.get(path), Some(EntryKind::Symlink { .. }))
    }

    /// Returns the signer of the tree's symlinks, if it has any.
    pub async fn signer(&self, endpoints: &Endpoints) -> Result<Option<Signer>, Fault> {
        if !self.entries.values().any(|kind| matches!(kind, EntryKind::Symlink { .. })) {
            return Ok(None);
        }
        Signer::fetch(endpoints, None).await.map(Some)
    }

    /// Whether an ignore file matches this key or a folder above it. The path need not exist.
    pub fn ignores_key(&self, key: &str) -> bool {
        self.ignore_rules.excludes(key, false)
            || parents(key).any(|parent| self.ignore_rules.excludes(parent, true))
    }

    /// Whether a directory holds nothing to transfer. The root's path is empty.
    pub fn is_empty(&self, directory: &str) -> bool {
        match directory {
            "" => self.files().next().is_none() && self.directories().next().is_none(),
            _ => self.empty_directories.contains(directory),
        }
    }

    /// Whether the keys of its files are not enough to restore a directory, so that it needs a marker.
    pub fn needs_marker(&self, directory: &str, metadata: &Metadata, is_exact: bool) -> bool {
        self.is_empty(directory)
            || preserve::changed(FileAttributes::default(), metadata, is_exact).is_some()
    }

    /// Yields every directory in the tree except the root.
    pub fn directories(&self) -> impl Iterator<Item = &str> {
        let directories = self.entries.iter().filter(|(_, kind)| **kind == EntryKind::Directory);
        directories.map(|(path, _)| path.as_str())
    }

    /// Reports everything that an upload of this tree leaves out.
    pub fn report_omissions(&self, root: &Path, report: &Report) {
        for (key, kind) in &self.entries {
            let path = || root.join(key);
            match kind {
                EntryKind::Partial => {
                    report.skip(&path().display(), "it is left from an interrupted download");
                }
                EntryKind::Skipped(reason) => report.skip(&path().display(), reason),
                EntryKind::Unsupported(reason) => {
                    let reason = format!("{reason}; exclude it if the copy need not have it");
                    report.omit(path().display().to_string(), &reason);
                }
                EntryKind::Excluded if !is_state_directory(&path()) => {
                    report.exclude(format!("{key}{}", if path().is_dir() { "/" } else { "" }));
                }
                EntryKind::File { .. }
                | EntryKind::Symlink { .. }
                | EntryKind::Directory
                | EntryKind::Excluded => {}
            }
        }
        self.unreadable.iter().for_each(|fault| report.fail(fault.clone()));
        for path in &self.invalid_names {
            let detail =
                format!("cannot upload {path:?}: its name is not UTF-8; rename or exclude it");
            report.fail(Fault::new(Kind::Invalid, detail));
        }
    }
}

/// Adds the ignore file of a directory to `rules`, if it has one.
fn read_ignore_file(root: &Path, prefix: &str, rules: &mut IgnoreRules) -> Result<(), Fault> {
    let key = format!("{prefix}{IGNORE_FILE}");
    let (path, mut bytes) = (root.join(&key), Vec::new());
    // The listing reports a directory that cannot be entered.
    if !path.is_file() {
        return Ok(());
    }
    platform::open_regular(&path)
        .and_then(|(file, _)| file.take(FILE_BYTES_MAX as u64 + 1).read_to_end(&mut bytes))
        .map_err(|error| io_fault("cannot read", &path, &error))?;
    text_of(&bytes).and_then(|text| rules.add_source(&key, &text)).map_err(|reason| {
        let detail =
            format!("cannot read {}, so nothing beside it was sent: {reason}", path.display());
        Fault::new(Kind::Invalid, detail)
    })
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
    /// `is_empty` says that it holds no file, symlink or directory that passes the screen, in or out of scope.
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
            is_empty &=
                !matches!(found, Some(Found::File(_) | Found::Symlink | Found::Directory { .. }));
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
            _ if platform::is_socket(&metadata()?) => Found::Skipped(SOCKET),
            _ => Found::Skipped("it is a device or FIFO"),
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

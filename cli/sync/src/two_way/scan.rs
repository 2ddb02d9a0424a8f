//! Lists the local side of a two-way sync, with the metadata that shows which files have changed.

use std::fs::{self, DirEntry, Metadata};
use std::io::{self, ErrorKind};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

use cli_base::failure::io_fault;
use cli_base::platform::names::{Folding, System, check_path};
use cli_base::platform::{self, FileFacts};
use cli_plan::two_way::base::LocalFile;
use cli_plan::two_way::ignore::IgnoreRules;
use cli_transfer::scan::{LISTING_ENTRIES_MAX, too_large};
use cli_transfer::scope::Scope;
use protocol_base::{Cid, Codec, Fault, Kind};

use super::sides::{LocalEntry, LocalListing};
use crate::index::is_past_tick;

pub(super) const NANOS_PER_SECOND: i64 = 1_000_000_000;

/// What a file system can store and tell apart.
#[derive(Clone, Copy, Debug)]
pub(super) struct Abilities {
    pub(super) folding: Folding,
    pub(super) has_modes: bool,
}

pub(super) const fn to_nanos(time: (i64, i64)) -> i64 {
    time.0.saturating_mul(NANOS_PER_SECOND).saturating_add(time.1)
}

/// Returns a file's creation time, if the file system keeps one.
pub(super) fn birth(metadata: &Metadata) -> Option<i64> {
    metadata.created().ok()?.duration_since(UNIX_EPOCH).ok()?.as_nanos().try_into().ok()
}

fn digest(numbers: &[i64]) -> u64 {
    let bytes: Vec<u8> = numbers.iter().flat_map(|number| number.to_le_bytes()).collect();
    let cid = Cid::of(Codec::Raw, &bytes);
    u64::from_le_bytes(std::array::from_fn(|at| cid.digest()[at]))
}

/// Identifies a file or directory across renames, if the file system can.
fn identity(metadata: &Metadata) -> Option<u64> {
    let inode = FileFacts::of(metadata).inode.cast_signed();
    // Inode numbers are reused, so only a precise creation time makes one an identity.
    let precise_birth =
        birth(metadata).filter(|time| inode != 0 && time % (NANOS_PER_SECOND / 100) != 0);
    precise_birth.map(|birth| digest(&[inode, birth]))
}

/// Describes a file. Call it before reading the content.
#[expect(clippy::disallowed_methods, reason = "file times come from the system clock")]
pub(super) fn local_file(metadata: &Metadata, has_modes: bool) -> LocalFile {
    let facts = FileFacts::of(metadata);
    let inode = facts.inode.cast_signed();
    let modified = to_nanos(facts.modified);
    let birth = birth(metadata);
    LocalFile {
        size: metadata.len(),
        modified,
        executable: facts.mode.filter(|_| has_modes).map(|mode| mode & 0o100 != 0),
        id: identity(metadata),
        stamp: digest(&[
            inode,
            metadata.len().cast_signed(),
            modified,
            to_nanos(facts.changed),
            birth.unwrap_or(0),
        ]),
        is_conclusive: is_past_tick(facts.changed, SystemTime::now()),
    }
}

/// One scan. It blocks.
#[derive(Debug)]
pub(super) struct Scanner {
    pub(super) root: PathBuf,
    pub(super) scope: Option<Scope>,
    pub(super) rules: Arc<IgnoreRules>,
    pub(super) abilities: Abilities,
}

impl Scanner {
    pub(super) fn run(&self) -> Result<LocalListing, Fault> {
        let mut listing =
            LocalListing { folding: self.abilities.folding, ..LocalListing::default() };
        let mut folders = Vec::new();
        let failed = |error: io::Error| io_fault("cannot list", &self.root, &error);
        let own_device = FileFacts::of(&self.root.metadata().map_err(failed)?).device;
        let mounts = platform::mounts_below(&self.root);
        self.list("", &mut listing, &mut folders).map_err(failed)?;
        while let Some(folder) = folders.pop() {
            let metadata = self.root.join(&folder).metadata().ok();
            if let Some(id) = metadata.as_ref().and_then(identity) {
                listing.folder_ids.insert(folder.clone(), id);
            }
            // Its files could not be renamed into place, and would look deleted once it is unmounted.
            let is_mount = mounts.contains(&folder)
                || metadata.is_some_and(|it| FileFacts::of(&it).device != own_device);
            let entry = match is_mount {
                true => Ok(LocalEntry::Skipped(
                    "it is another file system; sync it as a folder of its own",
                )),
                false => self.list(&format!("{folder}/"), &mut listing, &mut folders),
            };
            self.add(&mut listing, folder, entry);
            if listing.entries.len() > LISTING_ENTRIES_MAX {
                return Err(too_large(&self.root.display()));
            }
        }
        Ok(listing)
    }

    /// Lists one directory, and adds its subdirectories to `folders`. Reading the names, instead of
    /// looking up those in the scope, gives their true spelling.
    fn list(
        &self,
        prefix: &str,
        listing: &mut LocalListing,
        folders: &mut Vec<String>,
    ) -> io::Result<LocalEntry> {
        let mut is_empty = true;
        for found in fs::read_dir(self.root.join(prefix))? {
            let found = found?;
            let path = format!("{prefix}{}", found.file_name().to_string_lossy());
            if listing.folding != Folding::default() {
                listing.spellings.push(path.clone());
            }
            let is_wanted = self.scope.as_ref().is_none_or(|scope| scope.touches(&path));
            if !is_wanted && !is_empty {
                continue;
            }
            let entry = self.describe(&found, &path);
            is_empty &= !matches!(entry, Ok(LocalEntry::File(_) | LocalEntry::Folder { .. }));
            match entry {
                _ if !is_wanted => {}
                Ok(LocalEntry::Folder { .. }) => folders.push(path),
                entry => self.add(listing, path, entry),
            }
        }
        Ok(LocalEntry::Folder { is_empty })
    }

    fn describe(&self, found: &DirEntry, path: &str) -> io::Result<LocalEntry> {
        let kind = found.file_type()?;
        let unusable = |reason: &str| {
            let detail = format!("cannot sync {:?}: {reason}; rename or ignore it", found.path());
            LocalEntry::Unreadable(Box::new(Fault::new(Kind::Invalid, detail)))
        };
        Ok(if self.rules.ignores(path, kind.is_dir()) {
            LocalEntry::Ignored
        } else if found.file_name().to_str().is_none() {
            unusable("its name is not UTF-8")
        } else if let Err(reason) = check_path(System::CURRENT, path) {
            unusable(reason)
        } else if kind.is_dir() {
            LocalEntry::Folder { is_empty: true }
        } else if kind.is_file() {
            // On Windows, the copy of the metadata in a directory entry can be out of date.
            LocalEntry::File(local_file(
                &found.path().symlink_metadata()?,
                self.abilities.has_modes,
            ))
        } else if kind.is_symlink() {
            LocalEntry::Skipped("it is a symlink")
        } else {
            LocalEntry::Skipped("it is a device, FIFO or socket")
        })
    }

    fn add(&self, listing: &mut LocalListing, path: String, entry: io::Result<LocalEntry>) {
        let entry = match entry {
            Ok(entry) => entry,
            Err(error) if error.kind() == ErrorKind::NotFound => return,
            Err(error) => LocalEntry::Unreadable(Box::new(io_fault(
                "cannot read",
                &self.root.join(&path),
                &error,
            ))),
        };
        listing.entries.insert(path, entry);
    }
}

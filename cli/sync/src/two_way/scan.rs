//! Lists the local side of a two-way sync, with the metadata that shows which files have changed.

use std::fs::Metadata;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use cli_base::failure::io_fault;
use cli_base::platform::names::{Folding, System, check_path};
use cli_base::platform::{self, FileFacts};
use cli_plan::two_way::ignore::IgnoreRules;
use cli_transfer::scan::{Found, Walker};
use cli_transfer::scope::Scope;
use protocol_base::{Fault, Kind};

use super::ignore_files::is_absence;
use super::privacy::is_private;
use super::sides::{LocalEntry, LocalListing};
use super::symlinks::unsupported;
use crate::local::{identity, local_file};

/// What a file system can store and tell apart.
#[derive(Clone, Copy, Debug)]
pub(super) struct Abilities {
    pub(super) folding: Folding,
    pub(super) has_modes: bool,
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
        let root = &self.root;
        let device = |path: &Path| path.metadata().map(|it| FileFacts::of(&it).device);
        let own_device = device(root).map_err(|error| io_fault("cannot list", root, &error))?;
        let mounts = platform::mounts_below(root);
        let screen = |key: &str, path: &Path, is_directory: bool| {
            if self.rules.ignores(key, is_directory) {
                return Some(Found::Excluded);
            }
            if let Err(reason) = check_path(System::CURRENT, key) {
                return Some(Found::Unreadable(unusable(path, reason)));
            }
            // Its files could not be renamed into place, and would look deleted once it is unmounted.
            let is_mount = is_directory
                && (mounts.iter().any(|it| it == key)
                    || device(path).is_ok_and(|it| it != own_device));
            let reason = "it is another file system; sync it as a folder of its own";
            is_mount.then_some(Found::Skipped(reason))
        };
        let walker = Walker { root, scope: self.scope.as_ref(), follow: false, screen };
        walker.run(|key, found| self.add(&mut listing, key, found))?;
        Ok(listing)
    }

    fn add(&self, listing: &mut LocalListing, key: String, found: Found) {
        if listing.folding != Folding::default() {
            listing.spellings.push(key.clone());
        }
        let is_closed =
            |it: &Metadata| self.abilities.has_modes && is_private(FileFacts::of(it).mode);
        let entry = match found {
            Found::OutOfScope | Found::Vanished => return,
            Found::File(file) => {
                listing.private.extend(is_closed(&file).then(|| key.clone()));
                LocalEntry::File(local_file(&file, self.abilities.has_modes))
            }
            Found::Directory { is_empty } => {
                let metadata = self.root.join(&key).metadata().ok();
                let id = metadata.as_ref().and_then(identity);
                listing.private.extend(metadata.filter(is_closed).map(|_| format!("{key}/")));
                listing.folder_ids.extend(id.map(|id| (key.clone(), id)));
                LocalEntry::Folder { is_empty }
            }
            Found::Excluded => LocalEntry::Ignored {
                is_folder: self.root.join(&key).symlink_metadata().is_ok_and(|it| it.is_dir()),
            },
            Found::Symlink => {
                let Some(entry) = self.describe_symlink(&key) else { return };
                listing.symlinks.insert(key.clone());
                entry
            }
            Found::Skipped(reason) => LocalEntry::Skipped(reason),
            Found::Unreadable(fault) => LocalEntry::Unreadable(Box::new(fault)),
            Found::InvalidName(path) => {
                LocalEntry::Unreadable(Box::new(unusable(&path, "its name is not UTF-8")))
            }
        };
        listing.entries.insert(key, entry);
    }

    /// Returns `None` if the symlink has vanished.
    fn describe_symlink(&self, key: &str) -> Option<LocalEntry> {
        if let Some(reason) = unsupported(key) {
            return Some(LocalEntry::Skipped(reason));
        }
        let path = self.root.join(key);
        Some(match path.symlink_metadata() {
            Ok(found) if found.is_symlink() => LocalEntry::File(local_file(&found, false)),
            Ok(_) => LocalEntry::Skipped("it was replaced during the scan"),
            Err(error) if is_absence(&error) => return None,
            Err(error) => LocalEntry::Unreadable(Box::new(io_fault("cannot read", &path, &error))),
        })
    }
}

fn unusable(path: &Path, reason: &str) -> Fault {
    Fault::new(Kind::Invalid, format!("cannot sync {path:?}: {reason}; rename or ignore it"))
}

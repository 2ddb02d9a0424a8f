//! The local side of a two-way sync, on a real file system.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::fs::{self, File, Metadata};
use std::io::{self, ErrorKind, Write};
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::slice;
use std::sync::Arc;

use cli_base::failure::io_fault;
use cli_base::platform::names::{Folding, System};
use cli_base::platform::{self, FileFacts};
use cli_base::target::parents;
use cli_client::profile;
use cli_plan::two_way::base::LocalFile;
use cli_plan::two_way::ignore::{IgnoreRules, is_disposable};
use cli_plan::two_way::ledger::{Ledger, Record};
use cli_transfer::filter::Filter;
use cli_transfer::room::Room;
use cli_transfer::scope::Scope;
use cli_transfer::symlink::local_target;
use cli_transfer::trash::Trash;
use cli_transfer::upload::source::Source;
use cli_transfer::{blocking, cache};
use futures::stream::{self, StreamExt, TryStreamExt};
use protocol_base::dag::Root;
use protocol_base::{Cid, Codec, Fault, Kind};

use super::conflict;
use super::ignore_files::{IgnoreFiles, is_absence};
use super::in_use::files_in_use;
use super::journal::{Journal, LOCK_FILE};
use super::privacy::{Privacy, close_to_others, is_in_private_folder};
use super::scan::{Abilities, Scanner};
use super::sides::{DISPLACED_SUFFIX, LocalListing, LocalSide, STAGING, changed};
use crate::local::{NANOS_PER_SECOND, local_file};
use crate::snapshot;

/// Beyond this many files, one sync of the file system is faster than one of each file.
const SINGLE_SYNCS_MAX: usize = 16;
const HASHING_THREADS: usize = 2;
const HASHING_BATCH_FILES: usize = 32;

#[derive(Debug)]
pub(super) struct Directory<'a> {
    /// The canonical path, unless a dry run found no directory.
    pub(super) root: PathBuf,
    /// `None` in a dry run.
    journal: Option<Journal>,
    filter: &'a Filter,
    abilities: Abilities,
    pub(super) ignore_files: Rc<RefCell<IgnoreFiles>>,
    pub(super) room: Rc<Room>,
    pub(super) privacy: Rc<RefCell<Privacy>>,
}

/// Returns `mode` with the executable bits set wherever it allows reading, or cleared.
pub(super) const fn with_executable(mode: u32, executable: bool) -> u32 {
    match executable {
        true if mode & 0o100 != 0 => mode,
        true => mode | 0o100 | ((mode & 0o044) >> 2),
        false => mode & !0o111,
    }
}

/// Joins a path to the root. Fails if it leads through a symlink, which may point out of the folder.
pub(super) fn resolve(root: &Path, path: &str) -> Result<PathBuf, Fault> {
    match parents(path).find(|parent| root.join(parent).is_symlink()) {
        Some(parent) => Err(changed(parent)),
        None => Ok(root.join(path)),
    }
}

fn hash_files(
    root: &Path,
    paths: &[String],
    has_modes: bool,
) -> Vec<Result<(LocalFile, Cid), Fault>> {
    let links = Vec::from_iter(paths.iter().map(|path| hash_symlink(root, path)));
    let files = paths.iter().zip(&links).filter(|(_, link)| link.is_none());
    let files = Vec::from_iter(files.map(|(path, _)| path.clone()));
    let sources = files.iter().map(|path| Source::file(&resolve(root, path)?)).collect();
    let mut hashed = hash_opened(root, &files, sources, has_modes).into_iter();
    links.into_iter().filter_map(|link| link.map(Ok).or_else(|| hashed.next())).collect()
}

fn hash_symlink(root: &Path, path: &str) -> Option<(LocalFile, Cid)> {
    let path = resolve(root, path).ok()?;
    let metadata = path.symlink_metadata().ok().filter(Metadata::is_symlink)?;
    Some((local_file(&metadata, false), Cid::of(Codec::Raw, &local_target(&path).ok()?)))
}

fn hash_opened(
    root: &Path,
    paths: &[String],
    sources: Vec<Result<Source, Fault>>,
    has_modes: bool,
) -> Vec<Result<(LocalFile, Cid), Fault>> {
    let mut roots = Source::roots(&Vec::from_iter(sources.iter().flatten())).into_iter();
    let describe = |(path, source): (&String, Result<Source, Fault>)| {
        let source = source?;
        let hashed = roots.next().expect("each source has a root");
        if hashed.is_err() && paths.len() > 1 {
            // The file may have been saved while the earlier ones were hashed.
            return hash_files(root, slice::from_ref(path), has_modes).remove(0);
        }
        describe_file(path, &source, hashed, has_modes)
    };
    paths.iter().zip(sources).map(describe).collect()
}

/// Returns a file's state and CID. If it grew while it was hashed, as a log does, hashes what it held at the start.
fn describe_file(
    path: &str,
    source: &Source,
    hashed: Result<Root, Fault>,
    has_modes: bool,
) -> Result<(LocalFile, Cid), Fault> {
    let file = local_file(source.metadata().ok_or_else(|| changed(path))?, has_modes);
    let hashed = match hashed {
        Err(_) if source.path().metadata().is_ok_and(|now| now.len() > file.size) => {
            snapshot::copy_start(source.path(), file.size).and_then(|copy| copy.root())
        }
        hashed => hashed,
    };
    let hashed =
        hashed.map_err(|fault| if source.has_changed() { changed(path) } else { fault })?;
    Ok((file, hashed.cid))
}

/// Returns whether each directory on a path lists the next name with the same spelling.
fn is_listed(root: &Path, path: &str) -> io::Result<bool> {
    let mut directory = root.to_owned();
    for name in path.split('/') {
        let mut entries = fs::read_dir(&directory)?;
        let found = entries.find(|entry| !entry.as_ref().is_ok_and(|it| it.file_name() != name));
        if found.transpose()?.is_none() {
            return Ok(false);
        }
        directory.push(name);
    }
    Ok(true)
}

/// Finds out what the file system can do, by trying it on the lock file.
fn probe(root: &Path) -> Abilities {
    let keeps = |file: &File, mode| {
        platform::set_mode(file, mode).is_ok()
            && file.metadata().is_ok_and(|it| {
                FileFacts::of(&it).mode.is_some_and(|kept| kept & 0o100 == mode & 0o100)
            })
    };
    let case = root.join(LOCK_FILE.to_uppercase()).exists();
    Abilities {
        folding: Folding {
            case,
            unicode: System::CURRENT == System::MacOs || (case && System::CURRENT == System::Linux),
        },
        has_modes: File::open(root.join(LOCK_FILE))
            .ok()
            .is_none_or(|file| keeps(&file, 0o700) && keeps(&file, 0o600)),
    }
}

impl<'a> Directory<'a> {
    pub(super) fn new(root: &Path, journal: Option<Journal>, filter: &'a Filter) -> Self {
        let root = fs::canonicalize(root).unwrap_or_else(|_| root.to_owned());
        let privacy = Rc::new(RefCell::new(Privacy::load(&root)));
        Self {
            abilities: probe(&root),
            room: Rc::new(Room::new(&root)),
            root,
            journal,
            filter,
            ignore_files: Rc::default(),
            privacy,
        }
    }

    pub(super) const fn has_modes(&self) -> bool {
        self.abilities.has_modes
    }

    /// Fails if the directory is no longer the one that was opened.
    pub(super) fn check(&self) -> Result<(), Fault> {
        self.journal.as_ref().map_or(Ok(()), Journal::check)
    }

    /// Empties the staging directory, which no intent may refer to. Displaced files go to the trash.
    pub(super) fn clear_staging(&self) -> io::Result<()> {
        for entry in fs::read_dir(self.root.join(STAGING))? {
            let entry = entry?;
            match entry.file_name().to_str().filter(|name| name.ends_with(DISPLACED_SUFFIX)) {
                Some(name) => drop(Trash::new(&self.root).take(&entry.path(), name)?),
                None => fs::remove_file(entry.path())?,
            }
        }
        Ok(())
    }

    fn metadata(&self, path: &str) -> Result<Option<Metadata>, Fault> {
        let Ok(path) = resolve(&self.root, path) else { return Ok(None) };
        match path.symlink_metadata() {
            Err(error) if is_absence(&error) => Ok(None),
            found => found.map(Some).map_err(|error| io_fault("cannot read", &path, &error)),
        }
    }

    fn write_fault(&self, path: &str, error: &io::Error) -> Fault {
        let fault = io_fault("cannot change", &self.root.join(path), error);
        let is_race = is_absence(error) || error.kind() == ErrorKind::AlreadyExists;
        if is_race { Fault { kind: Kind::Precondition, ..fault } } else { fault }
    }
}

impl LocalSide for Directory<'_> {
    fn ignore_rules(&self) -> Result<Arc<IgnoreRules>, Fault> {
        self.ignore_files.borrow_mut().rules(&self.root, || {
            let mut rules = IgnoreRules::default();
            rules.exclude(self.filter.patterns.iter().cloned());
            rules.exclude(self.filter.no_hidden.then(|| ".*".parse().ok()).flatten());
            // The cache changes in every round, and the profiles hold this computer's tokens.
            let own = [cache::directory().ok(), profile::directory()].into_iter().flatten();
            let relative = |it: PathBuf| {
                Some(platform::relative_key(
                    fs::canonicalize(it).ok()?.strip_prefix(&self.root).ok()?,
                ))
            };
            rules.private = own.filter_map(relative).collect();
            rules
        })
    }

    async fn scan(
        &self,
        scope: Option<&Scope>,
        rules: &Arc<IgnoreRules>,
    ) -> Result<LocalListing, Fault> {
        if scope.is_some_and(|it| it.paths.is_empty())
            || (self.journal.is_none() && !self.root.exists())
        {
            return Ok(LocalListing::default());
        }
        let scanner = Scanner {
            root: self.root.clone(),
            scope: scope.cloned(),
            rules: Arc::clone(rules),
            abilities: self.abilities,
        };
        let mut listing = blocking(move || scanner.run()).await?;
        self.ignore_files.borrow_mut().discover(&self.root, scope, &mut listing);
        self.privacy.borrow_mut().pending.append(&mut listing.private);
        // The disk may have been unmounted meanwhile.
        self.check().map(|()| listing)
    }

    async fn hash(&self, paths: &[String]) -> Result<Vec<Result<(LocalFile, Cid), Fault>>, Fault> {
        let has_modes = self.abilities.has_modes;
        let batches = stream::iter(paths.chunks(HASHING_BATCH_FILES)).map(|batch| {
            let root = self.root.clone();
            let batch = batch.to_vec();
            blocking(move || Ok(hash_files(&root, &batch, has_modes)))
        });
        batches.buffered(HASHING_THREADS).try_concat().await
    }

    fn stat(&self, path: &str) -> Result<Option<LocalFile>, Fault> {
        Ok(self
            .metadata(path)?
            .filter(|it| it.is_file() || it.is_symlink())
            .map(|it| local_file(&it, self.abilities.has_modes && it.is_file())))
    }

    fn exists(&self, path: &str) -> Result<bool, Fault> {
        Ok(self.metadata(path)?.is_some())
    }

    fn has_file(&self, path: &str) -> Result<bool, Fault> {
        let is_found = self.stat(path)?.is_some();
        if !is_found || self.abilities.folding == Folding::default() {
            return Ok(is_found);
        }
        is_listed(&self.root, path)
            .map_err(|error| io_fault("cannot read", &self.root.join(path), &error))
    }

    async fn open_for_writing(&self, paths: Vec<String>) -> Result<BTreeSet<String>, Fault> {
        let root = self.root.clone();
        blocking(move || Ok(files_in_use(&root, &paths))).await
    }

    async fn flush(&self, paths: Vec<String>) -> Result<(), Fault> {
        let root = self.root.clone();
        blocking(move || {
            flush(&root, &paths).map_err(|error| io_fault("cannot write to", &root, &error))
        })
        .await
    }

    fn rename(&self, from: &str, to: &str) -> Result<(), Fault> {
        let source = resolve(&self.root, from)?;
        parents(to).last().map_or(Ok(()), |parent| self.create_folder(parent))?;
        // What a private folder has protected needs its own protection outside it.
        if self.has_modes()
            && !from.starts_with(STAGING)
            && is_in_private_folder(&self.root, from)
            && !to.starts_with(STAGING)
            && !is_in_private_folder(&self.root, to)
        {
            close_to_others(&source).map_err(|error| self.write_fault(from, &error))?;
        }
        let shown = if to.starts_with(STAGING) { from } else { to };
        platform::rename_new(&source, &self.root.join(to))
            .map_err(|error| self.write_fault(shown, &error))
    }

    fn respell(&self, from: &str, to: &str) -> Result<(), Fault> {
        let failed = |error: io::Error| self.write_fault(from, &error);
        fs::rename(resolve(&self.root, from)?, resolve(&self.root, to)?).map_err(failed)?;
        if !is_listed(&self.root, from).map_err(failed)? {
            return Ok(());
        }
        // Some file systems ignore a rename between two spellings of one name. The interim name is
        // an ordinary one, so after a crash it syncs as a rename and deletes nothing.
        let interim = format!("{to} (renaming)");
        self.rename(from, &interim)?;
        self.rename(&interim, to)
    }

    fn relabel(&self, path: &str, modified: Option<i64>, executable: bool) -> Result<(), Fault> {
        if self.root.join(path).is_symlink() {
            return Err(changed(path));
        }
        let apply = |file: File| {
            if let Some(mode) =
                FileFacts::of(&file.metadata()?).mode.filter(|_| self.abilities.has_modes)
            {
                platform::set_mode(&file, with_executable(mode & 0o777, executable))?;
            }
            modified.map_or(Ok(()), |it| {
                platform::set_modified(
                    &file,
                    (it.div_euclid(NANOS_PER_SECOND), it.rem_euclid(NANOS_PER_SECOND)),
                )
            })
        };
        platform::open_for_attributes(&resolve(&self.root, path)?)
            .and_then(apply)
            .map_err(|error| self.write_fault(path, &error))
    }

    fn discard(&self, displaced: &str, name: &str, is_synced: bool) -> Result<String, Fault> {
        let trash = Trash::new(&self.root);
        self.room.has_trashed.set(true);
        let take = if is_synced { Trash::take_synced } else { Trash::take };
        let kept = take(&trash, &self.root.join(displaced), name);
        let kept = kept.map_err(|error| io_fault("cannot write to", &trash.directory(), &error))?;
        Ok(platform::relative_key(kept.strip_prefix(&self.root).unwrap_or(&kept)))
    }

    fn create_folder(&self, path: &str) -> Result<(), Fault> {
        for part in parents(path).chain([path]) {
            let directory = self.root.join(part);
            if !directory.symlink_metadata().is_ok_and(|found| found.is_dir()) {
                fs::create_dir(directory).map_err(|error| self.write_fault(part, &error))?;
            }
        }
        Ok(())
    }

    fn hide_from_git(&self, directory: &str) -> Result<(), Fault> {
        let path = format!("{directory}/.gitignore");
        match File::create_new(resolve(&self.root, &path)?).and_then(|mut it| it.write_all(b"*\n"))
        {
            Err(error) if error.kind() == ErrorKind::AlreadyExists => Ok(()),
            written => written.map_err(|error| self.write_fault(&path, &error)),
        }
    }

    fn remove_folder(&self, path: &str) -> Result<bool, Fault> {
        let directory = resolve(&self.root, path)?;
        let disposable = |entry: fs::DirEntry| {
            let file = format!("{path}/{}", entry.file_name().to_str()?);
            (is_disposable(&file) && entry.file_type().ok()?.is_file()).then_some(file)
        };
        let entries = fs::read_dir(&directory).into_iter().flatten();
        let litter: Option<Vec<String>> = entries.map(|entry| disposable(entry.ok()?)).collect();
        for file in litter.unwrap_or_default() {
            if self.ignore_rules()?.ignores(&file, false) {
                let taken = Trash::new(&self.root).take(&resolve(&self.root, &file)?, &file);
                taken.map_err(|error| self.write_fault(&file, &error))?;
            }
        }
        match fs::remove_dir(directory) {
            Err(error) if error.kind() == ErrorKind::DirectoryNotEmpty => Ok(false),
            Err(error) if !is_absence(&error) => Err(self.write_fault(path, &error)),
            _ => Ok(true),
        }
    }

    fn append(&self, ledger: &Ledger, records: &[Record]) -> Result<(), Fault> {
        self.journal.as_ref().map_or(Ok(()), |journal| journal.append(ledger, records))
    }

    fn conflict_label(&self) -> String {
        conflict::current_label()
    }
}

fn flush(root: &Path, paths: &[String]) -> io::Result<()> {
    if paths.len() > SINGLE_SYNCS_MAX && platform::sync_file_system(root)? {
        return Ok(());
    }
    let all: BTreeSet<&str> =
        paths.iter().flat_map(|path| parents(path).chain([path.as_str(), ""])).collect();
    for path in all.into_iter().rev().map(|path| root.join(path)) {
        let synced = path.symlink_metadata().and_then(|found| match found {
            _ if found.is_dir() => platform::sync_directory(&path),
            _ if found.is_file() => platform::sync_file(&path),
            _ => Ok(()),
        });
        // A file that has vanished or become unreadable fails by itself.
        if let Err(error) = synced
            && !is_absence(&error)
            && error.kind() != ErrorKind::PermissionDenied
        {
            return Err(error);
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::{Cid, Codec, Source, fs, hash_opened};

    #[test]
    fn a_file_that_is_saved_during_its_batch_is_hashed_again() {
        let home = tempfile::tempdir().unwrap();
        let paths = ["kept", "saved"].map(str::to_owned);
        let sources = paths.each_ref().map(|path| {
            fs::write(home.path().join(path), path).unwrap();
            Source::file(&home.path().join(path))
        });
        fs::write(home.path().join("saved"), "new").unwrap();
        let hashed = hash_opened(home.path(), &paths, sources.into(), true).into_iter();
        let found = Vec::from_iter(hashed.map(|it| it.map(|(file, cid)| (file.size, cid))));
        let expected =
            ["kept", "new"].map(|it| Ok((it.len() as u64, Cid::of(Codec::Raw, it.as_bytes()))));
        assert_eq!(found, expected);
    }
}

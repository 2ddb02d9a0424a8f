//! The `.shoal` directory of a synced folder, and the trash in it.
//!
//! The trash consists of *batches*: directories named for the second in which they were filled.

mod mass_change;
mod retention;

use std::fs::{self, File};
use std::io::{self, ErrorKind, Read, Write};
use std::path::{Component, Path, PathBuf};

use chrono::{NaiveDateTime, Utc};
use cli_base::platform;
use cli_base::target::parents;
use parking_lot::Mutex;
use tempfile::NamedTempFile;
use walkdir::WalkDir;

use self::mass_change::Period;
use self::retention::Batch;
use super::{preserve, symlink};

pub const STATE_DIRECTORY: &str = ".shoal";
/// The file that hides the state directory from Git, and tells it from a user's own directory.
const MARKER_FILE: &str = ".gitignore";
const MARKER_COMMENT: &str = "# Created by Shoal sync.";
/// The name of a batch. Windows allows no colons.
const TIME_FORMAT: &str = "%Y-%m-%dT%H-%M-%SZ";
/// Starts the extension of a batch that holds no local edit.
const SYNCED_MARK: &str = "synced";
const BATCHES_PER_SECOND_MAX: u32 = 10_000;

/// Creates the state directory in `root`, unless it exists, and returns its path.
///
/// # Errors
/// Fails if `root` is missing, or if a symlink, a file or a directory of other files has the name.
pub fn create_state_directory(root: &Path) -> io::Result<PathBuf> {
    // Another thread must not mistake a half-created directory for the user's.
    static CREATION: Mutex<()> = Mutex::new(());
    let _creation = CREATION.lock();
    let directory = root.join(STATE_DIRECTORY);
    if is_marked(&directory) {
        return Ok(directory);
    }
    // A missing root may be an unmounted disk, so it must not be created.
    root.metadata()?;
    if directory.symlink_metadata().is_err() {
        platform::create_private(&directory)?;
    }
    // A crash or a full disk can leave an empty marker.
    let is_empty_marker = |entry: fs::DirEntry| {
        entry.file_name() == MARKER_FILE
            && entry.metadata().is_ok_and(|found| found.is_file() && found.len() == 0)
    };
    if !is_directory(&directory)
        || !fs::read_dir(&directory)?.all(|entry| entry.is_ok_and(is_empty_marker))
    {
        return Err(name_taken(&directory));
    }
    let mut marker = File::create(directory.join(MARKER_FILE))?;
    marker.write_all(format!("{MARKER_COMMENT}\n*\n").as_bytes())?;
    marker.sync_all()?;
    platform::hide(&directory);
    platform::sync_directory(&directory)?;
    platform::sync_directory(root)?;
    Ok(directory)
}

/// Whether `relative` is the state directory of `root` or lies inside it.
pub fn is_state_path(root: &Path, relative: &str) -> bool {
    let top = relative.split('/').next().unwrap_or(relative);
    !top.is_empty() && is_state_directory(&root.join(top))
}

pub(crate) fn is_state_directory(path: &Path) -> bool {
    // The file system decides whether another spelling is the same directory.
    path.file_name().is_some_and(|name| name.eq_ignore_ascii_case(STATE_DIRECTORY))
        && is_marked(path)
}

fn is_marked(directory: &Path) -> bool {
    let mut start = [0_u8; MARKER_COMMENT.len()];
    is_directory(directory)
        && platform::open_regular(&directory.join(MARKER_FILE))
            .is_ok_and(|(mut file, _)| file.read_exact(&mut start).is_ok())
        && start.as_slice() == MARKER_COMMENT.as_bytes()
}

/// Whether `path` is a directory and not a symlink to one.
fn is_directory(path: &Path) -> bool {
    path.symlink_metadata().is_ok_and(|found| found.is_dir())
}

fn ensure_directory(path: &Path) -> io::Result<()> {
    match fs::create_dir(path) {
        Err(_) if is_directory(path) => Ok(()),
        Err(error) if error.kind() == ErrorKind::AlreadyExists => Err(name_taken(path)),
        created => created,
    }
}

fn name_taken(path: &Path) -> io::Error {
    let detail = format!("{} is not a directory that sync created; rename it", path.display());
    io::Error::new(ErrorKind::AlreadyExists, detail)
}

#[derive(Debug)]
pub(crate) struct TrashedFile {
    pub(crate) path: PathBuf,
    /// The path that it had in the folder.
    pub(crate) relative: String,
    pub(crate) bytes: u64,
    /// The time of its batch.
    pub(crate) time: Option<NaiveDateTime>,
    /// Whether the size limit and a lack of space may remove it.
    pub(crate) is_expendable: bool,
}

/// The trash of one synced folder. Its methods block.
#[derive(Clone, Debug)]
pub struct Trash {
    root: PathBuf,
}

impl Trash {
    pub fn new(root: &Path) -> Self {
        Self { root: root.to_owned() }
    }

    pub fn directory(&self) -> PathBuf {
        self.root.join(STATE_DIRECTORY).join("trash")
    }

    /// Renames `file` to `relative` in a batch, and returns the new path. Does not sync the rename.
    ///
    /// # Errors
    /// Fails with `CrossesDevices` if the file is on another file system than the root.
    pub fn take(&self, file: &Path, relative: &str) -> io::Result<PathBuf> {
        self.place(relative, "", |target| platform::rename_new(file, target))
    }

    /// Like [`Self::take`], for content that the cluster has had. The size limit applies to it.
    pub fn take_synced(&self, file: &Path, relative: &str) -> io::Result<PathBuf> {
        self.place(relative, SYNCED_MARK, |target| platform::rename_new(file, target))
    }

    /// Like [`Self::take`], but with a hard link, so that the file keeps its name too.
    pub fn link(&self, file: &Path, relative: &str, is_synced: bool) -> io::Result<PathBuf> {
        let mark = if is_synced { SYNCED_MARK } else { "" };
        self.place(relative, mark, |target| fs::hard_link(file, target))
    }

    /// Lists the files, newest batch first.
    pub(crate) fn files(&self) -> Vec<TrashedFile> {
        if !is_state_path(&self.root, STATE_DIRECTORY) {
            return Vec::new();
        }
        let trash = self.directory();
        let mass_change = self.mass_change();
        let walk = WalkDir::new(&trash).follow_root_links(false);
        let entries = walk.sort_by(|first, second| second.file_name().cmp(first.file_name()));
        let describe = |entry: walkdir::DirEntry| {
            let metadata = entry.metadata().ok().filter(|it| it.is_file() && it.len() > 0)?;
            let key = platform::relative_key(entry.path().strip_prefix(&trash).ok()?);
            let (batch, relative) = key.split_once('/')?;
            let is_expendable = is_expendable(Path::new(batch), mass_change.as_ref());
            let (relative, bytes, time) =
                (relative.to_owned(), metadata.len(), time_of(Path::new(batch)));
            Some(TrashedFile { path: entry.into_path(), relative, bytes, time, is_expendable })
        };
        entries.into_iter().flatten().filter_map(describe).collect()
    }

    /// Like [`Self::take`], but makes a durable copy, and so works across file systems.
    pub fn keep_copy(&self, file: &Path, relative: &str) -> io::Result<PathBuf> {
        if let Ok(target) = symlink::local_target(file) {
            return self.place(relative, "", |path| platform::create_symlink(&target, path));
        }
        let (mut original, metadata) = platform::open_regular(file)?;
        // The temporary file is in a batch, so that it expires if a crash leaves it behind.
        let batch = self.place("", "", |_| Ok(()))?;
        let mut copy = NamedTempFile::new_in(batch)?;
        io::copy(&mut original, copy.as_file_mut())?;
        // Some file systems store no modes, which is no reason to give up the content.
        drop(preserve::apply(preserve::of_file(&metadata), copy.as_file()));
        copy.as_file().sync_all()?;
        let kept = self.take(&copy.into_temp_path(), relative)?;
        for directory in kept.ancestors().skip(1).take_while(|path| *path != self.root.as_path()) {
            platform::sync_directory(directory)?;
        }
        Ok(kept)
    }

    /// Calls `create` with `relative` in one batch after another, until the name is free.
    fn place(
        &self,
        relative: &str,
        mark: &str,
        create: impl Fn(&Path) -> io::Result<()>,
    ) -> io::Result<PathBuf> {
        if !Path::new(relative).components().all(|part| matches!(part, Component::Normal(_))) {
            return Err(io::Error::new(ErrorKind::InvalidInput, "not a plain relative path"));
        }
        create_state_directory(&self.root)?;
        let trash = self.directory();
        ensure_directory(&trash)?;
        let time = Utc::now().format(TIME_FORMAT).to_string();
        for number in 0..BATCHES_PER_SECOND_MAX {
            let extension = if number == 0 { mark.to_owned() } else { format!("{mark}{number}") };
            let batch = trash.join(&time).with_extension(extension);
            let target = batch.join(relative);
            let created = ensure_directory(&batch)
                .and_then(|()| {
                    parents(relative).try_for_each(|it| ensure_directory(&batch.join(it)))
                })
                .and_then(|()| create(&target));
            match created {
                Err(error) if error.kind() == ErrorKind::AlreadyExists => {}
                created => return created.map(|()| target),
            }
        }
        Err(io::Error::other(format!("{} has no free name for {relative}", trash.display())))
    }

    /// Removes the batches that are too old or exceed the size limit.
    pub fn prune(&self) -> io::Result<()> {
        let trash = self.directory();
        if !is_directory(&trash) || !is_state_path(&self.root, STATE_DIRECTORY) {
            return Ok(());
        }
        let now = Utc::now().naive_utc();
        let entries = fs::read_dir(&trash)?.flatten();
        let mass_change = self.mass_change();
        let batches =
            entries.filter_map(|it| measure(it.path(), now, mass_change.as_ref())).collect();
        let mut outcome = Ok(());
        for batch in retention::expired(batches) {
            if let Err(error) = fs::remove_dir_all(batch.path)
                && error.kind() != ErrorKind::NotFound
            {
                outcome = Err(error);
            }
        }
        outcome
    }
}

fn time_of(batch: &Path) -> Option<NaiveDateTime> {
    NaiveDateTime::parse_from_str(batch.file_stem()?.to_str()?, TIME_FORMAT).ok()
}

/// Whether a batch holds neither local edits nor the old files of the newest mass change.
fn is_expendable(batch: &Path, mass_change: Option<&Period>) -> bool {
    batch.extension().is_some_and(|it| it.to_string_lossy().starts_with(SYNCED_MARK))
        && time_of(batch).is_some_and(|time| mass_change.is_none_or(|it| !it.contains(&time)))
}

/// Returns `None` unless `path` is a batch.
fn measure(path: PathBuf, now: NaiveDateTime, mass_change: Option<&Period>) -> Option<Batch> {
    let time = time_of(&path)?;
    if !is_directory(&path) {
        return None;
    }
    let entries = WalkDir::new(&path).into_iter().filter_map(|entry| entry.ok()?.metadata().ok());
    let sizes = entries.filter(fs::Metadata::is_file).map(|it| it.len());
    let bytes =
        if is_expendable(&path, mass_change) { sizes.fold(0, u64::saturating_add) } else { 0 };
    Some(Batch { path, age: (now - time).to_std().unwrap_or_default(), bytes })
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::{Trash, create_state_directory, is_state_path};

    #[test]
    fn taken_names_replace_nothing_and_only_old_batches_are_pruned() {
        let root = tempfile::tempdir().unwrap();
        let trash = Trash::new(root.path());
        let file = root.path().join("file");
        let mut kept = Vec::new();
        for relative in ["a", "a", "a/b", "c/d", "c"] {
            fs::write(&file, kept.len().to_string()).unwrap();
            kept.push(trash.take(&file, relative).unwrap());
        }
        let old = trash.directory().join("2001-02-03T04-05-06Z.1");
        fs::create_dir(&old).unwrap();
        trash.prune().unwrap();
        assert!(!old.exists());
        for (number, path) in kept.iter().enumerate() {
            assert_eq!(fs::read_to_string(path).unwrap(), number.to_string());
        }
    }

    #[test]
    fn only_the_newest_mass_change_is_spared_and_it_lasts_until_a_run_ends_it() {
        let root = tempfile::tempdir().unwrap();
        let (trash, file) = (Trash::new(root.path()), root.path().join("file"));
        let state = create_state_directory(root.path()).unwrap();
        fs::create_dir_all(trash.directory().join("2001-02-03T04-05-06Z.synced")).unwrap();
        fs::write(trash.directory().join("2001-02-03T04-05-06Z.synced/old"), "old").unwrap();
        fs::write(&file, "new").unwrap();
        trash.link(&file, "new", true).unwrap();
        let spared = || {
            Vec::from_iter(
                trash.files().into_iter().filter(|it| !it.is_expendable).map(|it| it.relative),
            )
        };
        assert!(spared().is_empty());
        fs::write(state.join("mass-change"), "2001-02-03T04-05-06Z\n").unwrap();
        trash.begin_mass_change().unwrap();
        assert_eq!(spared(), ["new", "old"]);
        fs::write(state.join("mass-change"), "2001-02-03T04-05-06Z\n2001-02-03T04-05-07Z\n")
            .unwrap();
        assert_eq!(spared(), ["old"]);
        trash.begin_mass_change().unwrap();
        trash.take_synced(&file, "newest").unwrap();
        trash.end_mass_change().unwrap();
        assert!(spared().contains(&"newest".into()) && !spared().contains(&"old".into()));
    }

    #[test]
    fn refuses_a_missing_root_and_a_directory_of_the_user() {
        let root = tempfile::tempdir().unwrap();
        assert!(create_state_directory(&root.path().join("missing")).is_err());
        fs::create_dir_all(root.path().join(".shoal/mine")).unwrap();
        assert!(create_state_directory(root.path()).is_err());
        assert!(!is_state_path(root.path(), ".shoal/mine"));
    }
}

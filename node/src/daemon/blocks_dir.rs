//! `blocks-dir`: pairs a data directory with the directory that holds its segments.
//!
//! The file `blocks-id` in the blocks directory holds a random id. The file `blocks-dir` in the data
//! directory holds the same id and the last known path. A peer starts only if the two match, so it
//! never takes an unmounted disk for lost data and never writes to another peer's segments.
//! `disks` extends this to several directories.

use std::collections::BTreeMap;
use std::fs::{self, File, OpenOptions, TryLockError};
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};

use anyhow::{Context, bail, ensure};
use node_api::config::Config;
use node_drivers::disk::{DiskOptions, VolumeOptions};
use node_parsers::disk_list::{self, ID_DIGITS, Record};
use protocol_base::sealing::Cipher;
use rustix::fs::Access;

use super::data_dir::{DataDir, lock_with_retries, sync_parents, write_atomically};
use super::disks::{self, Found};
use super::file_system::{is_missing, may_exist};
use super::leftovers::{self, ADDING};
use super::rescue::manifest::Manifest;

/// In a data directory or a blocks directory: the directory of the segment files.
pub(super) const SEGMENTS: &str = "segments";
/// In the data directory: the ids and paths of the blocks directories.
pub(super) const RECORD: &str = "blocks-dir";
/// In the blocks directory: its id.
pub(super) const MARKER: &str = "blocks-id";

/// The advice for a disk that [`check_gone`] has accepted.
pub(super) const MOUNT_OR_GIVE_UP: &str = "Mount its disk, even if it is damaged, so that everything readable is saved. Only if that is impossible, give up its blocks for good with --lost";

const GUARD_TEXT: &str = "The segments are in the directory that the file blocks-dir names.\n";

/// Returns no records if the peer keeps its segments in the data directory.
pub(super) fn read_records(data_dir: &Path) -> anyhow::Result<Vec<Record>> {
    read_list(&data_dir.join(RECORD))
}

/// Reads a file in the format of [`disk_list`]. A missing file has no records.
pub(super) fn read_list(file: &Path) -> anyhow::Result<Vec<Record>> {
    let bytes = match fs::read(file) {
        Ok(bytes) => bytes,
        Err(error) if is_missing(&error) => return Ok(Vec::new()),
        Err(error) => return Err(error).context(format!("cannot read {}", file.display())),
    };
    disk_list::parse(&String::from_utf8_lossy(&bytes)).with_context(|| {
        format!(
            "{} is corrupt; it must contain the line from the file {MARKER} in the blocks directory, then that directory's path. For several directories, it must contain the line `disks 1`, then a line `ID 0 PATH` for each",
            file.display()
        )
    })
}

pub(super) fn write_records(data_dir: &Path, records: &[Record]) -> anyhow::Result<()> {
    write_atomically(data_dir, RECORD, disk_list::format(records).as_bytes())
}

/// The verified location of a peer's segments, for as long as the value lives.
#[derive(Debug, Default)]
pub(crate) struct BlocksDir {
    volumes: Vec<VolumeOptions>,
    /// The locked marker of each directory that is not missing.
    locks: Vec<File>,
}

impl BlocksDir {
    /// Locks the configured blocks directories, and claims the new ones.
    pub(crate) fn take(data_dir: &DataDir, config: &Config) -> anyhow::Result<Self> {
        let data_dir = data_dir.path();
        leftovers::clean_up(data_dir, &config.blocks_dirs)?;
        let (records, found) = verify(config)?;
        let found = match (config.blocks_dirs.as_slice(), records.first()) {
            ([], _) => return Ok(Self::default()),
            ([_], record) => vec![record.cloned().map_or(Found::New, Found::Present)],
            _ => found,
        };
        let (volumes, locks) = disks::take(config, records, found)?;
        place_guard(data_dir)?;
        leftovers::clean_up(data_dir, &config.blocks_dirs)?;
        Ok(Self { volumes, locks })
    }

    /// Returns the locks by the index of their volume.
    pub(crate) fn into_locks(self) -> BTreeMap<usize, File> {
        let is_present =
            |index: &usize| self.volumes.get(*index).is_none_or(|it| it.volume.missing.is_none());
        (0..).filter(is_present).zip(self.locks).collect()
    }

    /// Returns the options that open the disk with these segments.
    pub(crate) fn disk_options(&self, config: &Config, cipher: Option<Cipher>) -> DiskOptions {
        let mut options = DiskOptions::default();
        options.volumes.clone_from(&self.volumes);
        options.memory = config.memory;
        options.cipher = cipher;
        options
    }
}

/// Refuses a `blocks-dir` setting that does not fit the data directory. Changes nothing.
pub(crate) fn check(config: &Config) -> anyhow::Result<()> {
    let data_dir = &config.settings.data_dir;
    // The caller has no lock, so a starting daemon may record each new directory during the check.
    for _ in &config.blocks_dirs {
        let records = read_records(data_dir)?;
        let verified = verify(config);
        if read_records(data_dir)? == records {
            return verified.map(drop);
        }
    }
    verify(config).map(drop)
}

/// Returns the records and, if there are several directories, what each of them is.
fn verify(config: &Config) -> anyhow::Result<(Vec<Record>, Vec<Found>)> {
    let data_dir = &config.settings.data_dir;
    let (records, mut found) = (read_records(data_dir)?, Vec::new());
    match (records.as_slice(), config.blocks_dirs.as_slice()) {
        ([], []) => {}
        ([record], [path]) => check_paired(record, path)?,
        ([record], []) => bail!(
            "this peer keeps its segments in {}, but blocks-dir is not set; set it, or move the segments back with `shoald move-blocks --to-data-dir`",
            record.path.display()
        ),
        ([], [path, ..]) if holds_a_peer(data_dir) => bail!(
            "blocks-dir is set, but this peer keeps its segments in {}; remove the setting, or move the segments with `shoald move-blocks --to {}`",
            data_dir.join(SEGMENTS).display(),
            path.display()
        ),
        ([], [path]) => check_unused(data_dir, path)?,
        (records, paths) => found = disks::identify(data_dir, records, paths)?,
    }
    Ok((records, found))
}

/// Whether a daemon has stored anything in a data directory.
pub(super) fn holds_a_peer(data_dir: &Path) -> bool {
    ["index", "metadata", SEGMENTS].iter().any(|name| may_exist(&data_dir.join(name)))
}

/// Says why `path` is not the blocks directory that `record` describes, or returns `None` if it is.
pub(super) fn problem(record: &Record, path: &Path) -> Option<String> {
    let problem = match read_id(path) {
        Ok(Some(id)) if id != record.id && !is_id(&id) => {
            return Some(format!(
                "has a damaged file {MARKER} (if this is the right disk, write the line {} to it)",
                record.id
            ));
        }
        Ok(Some(id)) if id != record.id => {
            "belongs to another peer, or this peer has moved out of it"
        }
        Ok(Some(_)) if path.join(SEGMENTS).is_dir() => return None,
        Ok(Some(_)) => "has no segments directory",
        Ok(None) if path.is_dir() => "does not hold this peer's segments",
        Ok(None) => "does not exist",
        Err(error) => return Some(format!("is not readable ({error:#})")),
    };
    Some(problem.to_owned())
}

/// Returns where a blocks directory is now: at one of `paths`, or at its recorded path.
pub(super) fn locate<'a>(record: &'a Record, paths: &'a [PathBuf]) -> Option<&'a PathBuf> {
    paths.iter().chain([&record.path]).find(|path| problem(record, path).is_none())
}

/// Checks that `path` is the blocks directory that `record` describes.
pub(super) fn check_paired(record: &Record, path: &Path) -> anyhow::Result<()> {
    let Some(problem) = problem(record, path) else { return Ok(()) };
    check_gone(record, path)?;
    bail!(
        "the blocks directory {} {problem}; the segments were last in {}. Check the path and that the disk is mounted. Only if it cannot be mounted, give it up with `shoald move-blocks --source-lost --to DIR`",
        path.display(),
        record.path.display()
    )
}

/// Fails if `path` has lost only its marker. Call it before giving up a disk, or advising that.
pub(super) fn check_gone(record: &Record, path: &Path) -> anyhow::Result<()> {
    let has_id = read_id(path).is_ok_and(|id| id.is_some_and(|id| is_id(&id)));
    let has_segments = fs::read_dir(path.join(SEGMENTS)).is_ok_and(|mut it| it.next().is_some());
    ensure!(
        has_id || !has_segments,
        "the blocks directory {} has segments, but its file {MARKER} is missing, damaged or not readable. Check its owner. If this is the right disk, write the line {} to a new file of that name. If the disk refuses that, save its files with `shoald export`, and unmount it",
        path.display(),
        record.id
    );
    Ok(())
}

/// Checks that `path` can become a blocks directory. It is never created, because its disk might
/// not be mounted.
pub(super) fn check_unused(data_dir: &Path, path: &Path) -> anyhow::Result<()> {
    let shown = path.display();
    ensure!(
        path.is_dir(),
        "the blocks directory {shown} does not exist or is not a directory; mount its disk and create it"
    );
    let resolved = data_dir.canonicalize().or_else(|_| std::path::absolute(data_dir))?;
    ensure!(
        !resolved.starts_with(path.canonicalize()?),
        "the blocks directory {shown} must not be or contain the data directory"
    );
    ensure!(
        !path.canonicalize()?.starts_with(resolved.join(SEGMENTS)),
        "the blocks directory {shown} must not be in the data directory's {SEGMENTS} directory"
    );
    // A starting daemon writes its note before the marker, so the note must be read last.
    let unclaimed = check_unclaimed(path);
    if leftovers::contains(data_dir, path)? { Ok(()) } else { unclaimed }
}

fn check_unclaimed(path: &Path) -> anyhow::Result<()> {
    ensure!(
        !has_rescue_copy(path),
        "the blocks directory {0} belongs to another peer or was given up as lost, and may have the only copy of its files. If that peer lost its data directory, adopt the disk with an empty one: use --join TICKET if the cluster still runs, or else `shoald recover --from {0} --blocks-dir {0}`. Otherwise copy the files out with `shoald export` and upload them again, or choose another directory",
        path.display()
    );
    ensure!(
        read_id(path)?.is_none(),
        "the blocks directory {} belongs to another peer or is already in use; choose another directory. Keep it if files are missing, because `shoald export --from BACKUP` can read it",
        path.display()
    );
    check_empty(path)
}

/// Returns whether a peer with an empty data directory could adopt `path`.
pub(super) fn has_rescue_copy(path: &Path) -> bool {
    matches!(Manifest::read(path), Ok(Some(_)))
}

/// Refuses a directory with contents other than those of a new file system.
pub(super) fn check_empty(path: &Path) -> anyhow::Result<()> {
    let unreadable = || format!("cannot read {}", path.display());
    for entry in fs::read_dir(path).with_context(unreadable)? {
        let name = entry.with_context(unreadable)?.file_name();
        ensure!(
            !path.join(&name).join(MARKER).exists(),
            "{} is not empty: it contains the blocks directory {name:?}. To use those blocks, name that directory",
            path.display()
        );
        ensure!(
            name == "lost+found",
            "{} is not empty: it contains {name:?}. Segments need an empty directory",
            path.display()
        );
    }
    Ok(())
}

/// Durably turns an empty directory into a blocks directory with a new id. It is a leftover until
/// the caller records it.
pub(super) fn claim(data_dir: &Path, path: &Path) -> anyhow::Result<Record> {
    let id = format!("{:032x}", u128::from_le_bytes(super::random()));
    let record = Record { id, path: std::path::absolute(path)?, size_bytes: 0 };
    leftovers::note(data_dir, ADDING, Some(&record))?;
    let write = || -> io::Result<()> {
        // Fails if another new peer has claimed the directory since it was checked.
        let mut marker = File::create_new(path.join(MARKER))?;
        writeln!(marker, "{}", record.id)?;
        marker.sync_all()?;
        fs::create_dir(path.join(SEGMENTS))?;
        File::open(path)?.sync_all()?;
        sync_parents(path)
    };
    write().with_context(|| unwritable(path))?;
    Ok(record)
}

/// Locks a blocks directory against a daemon that runs from a copy of the data directory.
pub(super) fn lock(path: &Path) -> anyhow::Result<File> {
    try_lock(path)?.ok_or_else(|| in_use(path))
}

pub(super) fn in_use(path: &Path) -> anyhow::Error {
    anyhow::anyhow!("another daemon uses the blocks directory {}", path.display())
}

/// Like [`lock`]. Returns `None` if another daemon has the lock.
pub(super) fn try_lock(path: &Path) -> anyhow::Result<Option<File>> {
    let marker = OpenOptions::new().write(true).open(path.join(MARKER));
    // Only a network file system needs write access for the lock.
    let marker = marker.or_else(|_| File::open(path.join(MARKER)));
    let marker = marker.with_context(|| format!("cannot lock {}", path.display()))?;
    match lock_with_retries(&marker) {
        Ok(()) => Ok(Some(marker)),
        Err(TryLockError::WouldBlock) => Ok(None),
        Err(TryLockError::Error(error)) => {
            Err(error).with_context(|| format!("cannot lock {}", path.display()))
        }
    }
}

/// Says why a blocks directory cannot be written, or returns `None` if it can.
pub(super) fn write_problem(path: &Path) -> Option<String> {
    let opened = OpenOptions::new().write(true).open(path.join(MARKER));
    let checked =
        opened.and_then(|_| Ok(rustix::fs::access(path.join(SEGMENTS), Access::WRITE_OK)?));
    checked.err().map(|error| format!("{}: {error}", unwritable(path)))
}

/// Puts a file where `segments/` would be. Versions without `blocks-dir` then fail to start, instead
/// of creating that directory and treating every segment as lost.
pub(super) fn place_guard(data_dir: &Path) -> anyhow::Result<()> {
    if may_exist(&data_dir.join(SEGMENTS)) {
        return Ok(());
    }
    write_atomically(data_dir, SEGMENTS, GUARD_TEXT.as_bytes())
}

pub(super) fn read_id(path: &Path) -> anyhow::Result<Option<String>> {
    let (marker, mut bytes) = (path.join(MARKER), Vec::new());
    let read = File::open(&marker)
        .and_then(|file| file.take(2 * ID_DIGITS as u64).read_to_end(&mut bytes));
    match read {
        Ok(_) => Ok(Some(String::from_utf8_lossy(&bytes).trim().to_owned())),
        Err(error) if is_missing(&error) => Ok(None),
        Err(error) => Err(error).with_context(|| format!("cannot read {}", marker.display())),
    }
}

fn is_id(text: &str) -> bool {
    text.len() == ID_DIGITS && text.bytes().all(|byte| byte.is_ascii_hexdigit())
}

fn unwritable(path: &Path) -> String {
    format!(
        "cannot write to the blocks directory {} (check its mount options, its owner and, under systemd, ReadWritePaths)",
        path.display()
    )
}

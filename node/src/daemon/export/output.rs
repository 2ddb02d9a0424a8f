//! The output directory of an export. Nothing is created outside it, and nothing in it is replaced.
//!
//! A name is resolved one component at a time from an open directory, without following symlinks. A file
//! gets its name only once it is complete.

use std::fs::{self, File};
use std::io;
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};

use anyhow::{Context, ensure};
use parking_lot::Mutex;
use rustix::fs::{AtFlags, CWD, Mode, OFlags};
use rustix::io::Errno;
use tracing::warn;

use super::sources::SourceDir;

/// The directory of temporary files. No bucket can have this name.
const SCRATCH: &str = ".export-in-progress";

/// The directory of the files that cannot have their own name. No bucket can have this name.
const RENAMED: &str = "_renamed";

/// Characters from the end of a name that its substitute keeps.
const SUBSTITUTE_CHARS: usize = 50;

pub(super) struct Output {
    path: PathBuf,
    root: OwnedFd,
    substitutes: AtomicU64,
    /// Makes a check for a free name and the rename one step. Not every file system can do both at once.
    naming: Mutex<()>,
}

impl Output {
    /// Takes a directory that is empty, or that is missing from an existing parent.
    pub(super) fn create(path: &Path, sources: &[SourceDir]) -> anyhow::Result<Self> {
        let shown = path.display();
        let unusable = || format!("cannot write to {shown}");
        let absolute = std::path::absolute(path)?;
        let resolved =
            absolute.ancestors().find_map(|it| it.canonicalize().ok()).with_context(unusable)?;
        for source in sources {
            ensure!(
                !resolved.starts_with(source.path.canonicalize()?),
                "{shown} must not be in {}, which the export reads",
                source.path.display()
            );
        }
        if !path.is_dir() {
            fs::create_dir(path).with_context(unusable)?;
        }
        for entry in fs::read_dir(path).with_context(unusable)? {
            ensure!(
                entry?.file_name() == "lost+found",
                "{shown} is not empty; choose a new directory"
            );
        }
        let root = File::open(path).with_context(unusable)?.into();
        fs::create_dir(path.join(SCRATCH)).with_context(unusable)?;
        Ok(Self {
            path: path.to_owned(),
            root,
            substitutes: AtomicU64::new(1),
            naming: Mutex::new(()),
        })
    }

    /// Returns a directory that is deleted with this value.
    pub(super) fn scratch(&self) -> PathBuf {
        self.path.join(SCRATCH)
    }

    /// Opens the directory `name`, creating it and its parents as needed.
    pub(super) fn directory(&self, name: &str) -> io::Result<OwnedFd> {
        check(name)?;
        let mut parent = self.root.try_clone()?;
        for part in name.split('/') {
            match rustix::fs::mkdirat(&parent, part, Mode::RWXU) {
                Ok(()) | Err(Errno::EXIST) => {}
                Err(error) => return Err(error.into()),
            }
            let flags = OFlags::DIRECTORY | OFlags::NOFOLLOW | OFlags::CLOEXEC;
            parent = rustix::fs::openat(&parent, part, flags, Mode::empty())?;
        }
        Ok(parent)
    }

    /// Moves a file or symlink from the scratch directory to `name`, unless that is taken.
    pub(super) fn place(&self, staged: &Path, name: &str) -> io::Result<()> {
        check(name)?;
        let (parent, last) = name.rsplit_once('/').ok_or(io::ErrorKind::InvalidFilename)?;
        let parent = self.directory(parent)?;
        let _naming = self.naming.lock();
        match rustix::fs::statat(&parent, last, AtFlags::SYMLINK_NOFOLLOW) {
            Err(Errno::NOENT) => Ok(rustix::fs::renameat(CWD, staged, &parent, last)?),
            Err(error) => Err(error.into()),
            Ok(_) => Err(Errno::EXIST.into()),
        }
    }

    /// Returns an unused name that ends like `name`.
    pub(super) fn substitute(&self, name: &str) -> String {
        let tail = name.chars().skip(name.chars().count().saturating_sub(SUBSTITUTE_CHARS));
        let tail: String =
            tail.map(|it| if it.is_alphanumeric() || it == '.' { it } else { '_' }).collect();
        let number = self.substitutes.fetch_add(1, Ordering::Relaxed);
        format!("{RENAMED}/{number}-{}", tail.trim_end_matches('.'))
    }

    pub(super) fn sync(&self) -> anyhow::Result<()> {
        rustix::fs::syncfs(&self.root)
            .with_context(|| format!("cannot sync {}", self.path.display()))
    }
}

impl Drop for Output {
    fn drop(&mut self) {
        if let Err(err) = fs::remove_dir_all(self.scratch()) {
            warn!(path = %self.scratch().display(), %err, "cannot delete temporary files");
        }
    }
}

fn check(name: &str) -> io::Result<()> {
    match name.split('/').any(|part| matches!(part, "" | "." | "..")) {
        true => Err(io::Error::other("a part of the name is empty, `.` or `..`")),
        false => Ok(()),
    }
}

/// Returns whether a symlink at `name` leads to a place in the output directory. A `..` after another
/// component is refused, because that component may be a symlink too.
pub(super) fn stays_inside(name: &str, target: &[u8]) -> bool {
    let parts = target.split(|byte| *byte == b'/').filter(|part| !matches!(*part, b"" | b"."));
    let ascents = parts.clone().take_while(|part| *part == b"..").count();
    !target.starts_with(b"/")
        && ascents <= name.matches('/').count()
        && parts.skip(ascents).all(|part| part != b"..")
}

//! The partial file of a download. It sits beside its target and is renamed once it is durable.
//!
//! Its name derives from the target and the CID, so that the next run finds it and resumes.

use std::fs::{self, File, Metadata, TryLockError};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use cli_base::failure::io_fault;
use cli_base::platform::{self, rename_new};
use protocol_base::{Cid, Codec, Fault, Kind};

use crate::preserve::Restoration;

/// Longest name of a partial file. Encrypting file systems such as eCryptfs allow no more.
const NAME_BYTES_MAX: usize = 143;

/// Returns the metadata of `path` without following a symlink, or `None` if the path does not
/// exist.
pub fn existing(path: &Path) -> Result<Option<Metadata>, Fault> {
    match fs::symlink_metadata(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        found => found.map(Some).map_err(|error| io_fault("cannot write", path, &error)),
    }
}

pub fn already_exists(target: &Path) -> Fault {
    let detail = format!("cannot write {}: it exists; use --force to replace it", target.display());
    Fault::new(Kind::Conflict, detail)
}

/// Returns the directory that contains `target`.
pub(crate) fn parent_of(target: &Path) -> &Path {
    match target.parent() {
        Some(parent) if parent != Path::new("") => parent,
        _ => Path::new("."),
    }
}

/// Whether this is the name of a partial file: `.NAME.CID.part` or `.CID.part`.
pub fn is_partial(name: &str) -> bool {
    let stem = name.strip_prefix('.').and_then(|name| name.strip_suffix(".part"));
    stem.and_then(|stem| stem.rsplit('.').next()).is_some_and(|cid| cid.parse::<Cid>().is_ok())
}

/// Deletes a partial file unless a download is writing it.
pub fn remove_abandoned(path: &Path) -> io::Result<()> {
    let file = File::open(path)?;
    match file.try_lock() {
        Err(TryLockError::WouldBlock) => Ok(()),
        Ok(()) | Err(TryLockError::Error(_)) => fs::remove_file(path),
    }
}

/// A locked partial file.
#[derive(Debug)]
pub struct PartialFile {
    file: File,
    path: PathBuf,
    target: PathBuf,
    attributes: Restoration,
}

impl PartialFile {
    /// Opens or creates the partial file of `target`. `content` identifies the data being
    /// downloaded and becomes part of the file name. [`Self::commit`] applies `attributes` to the
    /// file.
    pub fn open(target: &Path, content: &str, attributes: Restoration) -> Result<Self, Fault> {
        let name = target.file_name().unwrap_or_default().to_string_lossy();
        let mut name = format!(".{name}.{content}.part");
        if name.len() > NAME_BYTES_MAX {
            name = format!(".{}.part", Cid::of(Codec::Raw, name.as_bytes()));
        }
        let path = parent_of(target).join(name);
        let failed = |error: io::Error| io_fault("cannot write", target, &error);
        let conflict = |reason: &str| {
            let (target, path) = (target.display(), path.display());
            Fault::new(Kind::Conflict, format!("cannot write {target}: {path} {reason}"))
        };
        // The final mode may be restrictive, so other users must not be able to read the partial
        // file in the meantime.
        let is_replacement = existing(target)?.is_some_and(|found| found.is_file());
        let mode = if is_replacement { 0 } else { attributes.stored.mode().unwrap_or(0o666) };
        let (file, is_new) = platform::open_or_create(&path, mode | 0o600).map_err(failed)?;
        // Some network file systems have no locks; the download proceeds there.
        let is_locked = matches!(file.try_lock(), Err(TryLockError::WouldBlock));
        // The previous lock holder may have renamed the file since it was opened.
        if is_locked || !platform::is_open_at(&file, &path).map_err(failed)? {
            return Err(conflict("is in use by another download"));
        }
        if !is_new && !platform::is_own_file(&file).map_err(failed)? {
            return Err(conflict("is not a partial file of this user; remove it"));
        }
        Ok(Self { file, path, target: target.to_owned(), attributes })
    }

    pub fn bytes(&self) -> Result<u64, Fault> {
        let metadata = self.file.metadata();
        metadata.map(|of| of.len()).map_err(|error| io_fault("cannot read", &self.path, &error))
    }

    pub fn handle(&self) -> Result<File, Fault> {
        self.file.try_clone().map_err(|error| io_fault("cannot write", &self.path, &error))
    }

    pub fn clear(&self) -> Result<(), Fault> {
        self.file.set_len(0).map_err(|error| io_fault("cannot write", &self.path, &error))
    }

    /// Syncs the file to disk and renames it to the target. Without `replace`, fails if the target
    /// exists at the time of the rename.
    pub fn commit(self, replace: bool) -> Result<(), Fault> {
        self.commit_after(replace, || Ok(()))
    }

    /// Like [`Self::commit`], and calls `check` just before the rename, which its error prevents.
    pub fn commit_after(
        self,
        replace: bool,
        check: impl FnOnce() -> Result<(), Fault>,
    ) -> Result<(), Fault> {
        if replace {
            platform::inherit(&self.file, &self.target);
        }
        let applied = self.attributes.apply(&self.file);
        let failed = |error: io::Error| io_fault("cannot write", &self.target, &error);
        let renamed = applied.and_then(|()| self.file.sync_all()).map_err(failed).and_then(|()| {
            check()?;
            match replace {
                true => fs::rename(&self.path, &self.target).map_err(failed),
                false => rename_new(&self.path, &self.target).map_err(failed),
            }
        });
        if let Err(fault) = renamed {
            self.discard();
            return Err(fault);
        }
        sync_parent(&self.target)
    }

    pub fn discard(self) {
        // If this fails, the next download reuses or truncates the file.
        drop(fs::remove_file(&self.path));
    }
}

/// Makes the directory entry of `target` durable, unless the directory is write-only or the file
/// system cannot sync directories.
pub fn sync_parent(target: &Path) -> Result<(), Fault> {
    let parent = parent_of(target);
    platform::sync_directory(parent).map_err(|error| io_fault("cannot sync", parent, &error))
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::io::Write;

    use protocol_base::Kind;

    use super::PartialFile;

    fn open(target: &std::path::Path) -> Result<PartialFile, protocol_base::Fault> {
        PartialFile::open(target, "cid", Default::default())
    }

    #[test]
    fn commit_keeps_a_concurrently_created_target() {
        let home = tempfile::tempdir().unwrap();
        let target = home.path().join("target");
        let part = open(&target).unwrap();
        part.handle().unwrap().write_all(b"new").unwrap();
        fs::write(&target, b"another writer's").unwrap();
        assert_eq!(part.commit(false).unwrap_err().kind, Kind::Conflict);
        assert_eq!(fs::read(&target).unwrap(), b"another writer's");
        assert_eq!(fs::read_dir(home.path()).unwrap().count(), 1);
    }

    #[test]
    fn concurrent_downloads_of_one_target_conflict() {
        let home = tempfile::tempdir().unwrap();
        let target = home.path().join("target");
        let first = open(&target).unwrap();
        assert_eq!(open(&target).unwrap_err().kind, Kind::Conflict);
        first.commit(false).unwrap();
        assert!(target.exists());
    }

    #[test]
    #[cfg(unix)]
    fn does_not_follow_a_symlink_at_the_partial_path() {
        let home = tempfile::tempdir().unwrap();
        let victim = home.path().join("victim");
        fs::write(&victim, b"precious").unwrap();
        std::os::unix::fs::symlink(&victim, home.path().join(".target.cid.part")).unwrap();
        assert!(open(&home.path().join("target")).is_err());
        assert_eq!(fs::read(&victim).unwrap(), b"precious");
    }
}

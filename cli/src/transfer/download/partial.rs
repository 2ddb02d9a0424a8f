//! The partial file of a download. It sits beside its target and is renamed once it is durable.
//!
//! Its name derives from the target and the CID, so that the next run finds it and resumes.

use std::fs::{self, File, Metadata, Permissions, TryLockError};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{MetadataExt, PermissionsExt, fchown};
use std::path::{Path, PathBuf};

use protocol_api::FileAttributes;
use protocol_base::{Cid, Codec, Fault, Kind};
use rustix::fs::{CWD, Mode, OFlags, RenameFlags, XattrFlags};
use rustix::io::Errno;

use crate::failure::io_fault;

/// Longest name of a partial file. Encrypting file systems such as eCryptfs allow no more.
const NAME_BYTES_MAX: usize = 143;
/// Linux limit for the value of an extended attribute, and for the list of names.
const XATTR_BYTES_MAX: usize = 64 << 10;

/// Returns the metadata of `path` without following a symlink, or `None` if the path does not
/// exist.
pub(crate) fn existing(path: &Path) -> Result<Option<Metadata>, Fault> {
    match fs::symlink_metadata(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        found => found.map(Some).map_err(|error| io_fault("cannot write", path, &error)),
    }
}

pub(crate) fn already_exists(target: &Path) -> Fault {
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
pub(crate) fn is_partial(name: &str) -> bool {
    let stem = name.strip_prefix('.').and_then(|name| name.strip_suffix(".part"));
    stem.and_then(|stem| stem.rsplit('.').next()).is_some_and(|cid| cid.parse::<Cid>().is_ok())
}

/// Deletes a partial file unless a download is writing it.
pub(crate) fn remove_abandoned(path: &Path) -> io::Result<()> {
    let file = File::open(path)?;
    match file.try_lock() {
        Err(TryLockError::WouldBlock) => Ok(()),
        Ok(()) | Err(TryLockError::Error(_)) => fs::remove_file(path),
    }
}

/// A locked partial file.
#[derive(Debug)]
pub(crate) struct PartialFile {
    file: File,
    path: PathBuf,
    target: PathBuf,
    attributes: FileAttributes,
}

impl PartialFile {
    /// Opens or creates the partial file of `target`. `content` identifies the data being
    /// downloaded and becomes part of the file name. [`Self::commit`] applies `attributes` to the
    /// file.
    pub(crate) fn open(
        target: &Path,
        content: &str,
        attributes: FileAttributes,
    ) -> Result<Self, Fault> {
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
        let mode = Mode::from_raw_mode(if is_replacement || attributes.mode().is_some() {
            0o600
        } else {
            0o666
        });
        let flags = OFlags::RDWR | OFlags::NOFOLLOW | OFlags::CLOEXEC;
        let (file, is_new) =
            match rustix::fs::open(&path, flags | OFlags::CREATE | OFlags::EXCL, mode) {
                Err(Errno::EXIST) => (rustix::fs::open(&path, flags, mode), false),
                created => (created, true),
            };
        let file = File::from(file.map_err(|error| failed(error.into()))?);
        // Some network file systems have no locks; the download proceeds there.
        let is_locked = matches!(file.try_lock(), Err(TryLockError::WouldBlock));
        // The previous lock holder may have renamed the file since it was opened.
        let opened = file.metadata().map_err(failed)?;
        if is_locked || existing(&path)?.is_none_or(|found| found.ino() != opened.ino()) {
            return Err(conflict("is in use by another download"));
        }
        let is_own = opened.uid() == rustix::process::geteuid().as_raw();
        if !(is_new || (is_own && opened.is_file() && opened.nlink() == 1)) {
            return Err(conflict("is not a partial file of this user; remove it"));
        }
        Ok(Self { file, path, target: target.to_owned(), attributes })
    }

    pub(crate) fn bytes(&self) -> Result<u64, Fault> {
        let metadata = self.file.metadata();
        metadata.map(|of| of.len()).map_err(|error| io_fault("cannot read", &self.path, &error))
    }

    pub(crate) fn handle(&self) -> Result<File, Fault> {
        self.file.try_clone().map_err(|error| io_fault("cannot write", &self.path, &error))
    }

    pub(crate) fn clear(&self) -> Result<(), Fault> {
        self.file.set_len(0).map_err(|error| io_fault("cannot write", &self.path, &error))
    }

    /// Syncs the file to disk and renames it to the target. Without `replace`, fails if the target
    /// exists at the time of the rename.
    pub(crate) fn commit(self, replace: bool) -> Result<(), Fault> {
        if replace && let Some(old) = existing(&self.target)?.filter(Metadata::is_file) {
            self.inherit(&old);
        }
        let applied = crate::transfer::preserve::apply(self.attributes, &self.file);
        let renamed = applied.and_then(|()| self.file.sync_all()).and_then(|()| {
            if replace {
                fs::rename(&self.path, &self.target)
            } else {
                rename_new(&self.path, &self.target)
            }
        });
        if let Err(error) = renamed {
            let fault = io_fault("cannot write", &self.target, &error);
            self.discard();
            return Err(fault);
        }
        sync_parent(&self.target)
    }

    /// Copies owner, permissions, ACL and extended attributes from the file being replaced, as far
    /// as the user's privileges and the file system allow. New content gets no set-ID bits or
    /// capabilities.
    fn inherit(&self, old: &Metadata) {
        let (mut names, mut value) = (vec![0; XATTR_BYTES_MAX], vec![0; XATTR_BYTES_MAX]);
        let length = rustix::fs::listxattr(&self.target, &mut names[..]).unwrap_or(0);
        for name in names[..length].split(|byte| *byte == 0) {
            if name != b"security.capability"
                && let Ok(length) = rustix::fs::getxattr(&self.target, name, &mut value[..])
            {
                rustix::fs::fsetxattr(&self.file, name, &value[..length], XattrFlags::empty()).ok();
            }
        }
        // If the old group cannot be kept, clear the group bits, so that a different group does not
        // gain its access.
        let mask = if fchown(&self.file, None, Some(old.gid())).is_ok() { 0o777 } else { 0o707 };
        drop(self.file.set_permissions(Permissions::from_mode(old.mode() & mask)));
        drop(fchown(&self.file, Some(old.uid()), None));
    }

    pub(crate) fn discard(self) {
        // If this fails, the next download reuses or truncates the file.
        drop(fs::remove_file(&self.path));
    }
}

/// Renames a file or directory unless `to` exists.
pub(crate) fn rename_new(from: &Path, to: &Path) -> io::Result<()> {
    match rustix::fs::renameat_with(CWD, from, CWD, to, RenameFlags::NOREPLACE) {
        Err(Errno::INVAL | Errno::NOSYS | Errno::NOTSUP | Errno::PERM) => {
            rename_new_portably(from, to)
        }
        renamed => Ok(renamed?),
    }
}

/// Like [`rename_new`], but without `RENAME_NOREPLACE`, which NFS and many FUSE file systems lack.
fn rename_new_portably(from: &Path, to: &Path) -> io::Result<()> {
    if fs::hard_link(from, to).is_ok() {
        return fs::remove_file(from);
    }
    // Directories have no hard links, and neither do some file systems.
    match fs::symlink_metadata(to) {
        Ok(_) => Err(Errno::EXIST.into()),
        Err(error) if error.kind() == ErrorKind::NotFound => fs::rename(from, to),
        Err(error) => Err(error),
    }
}

/// Makes the directory entry of `target` durable, unless the directory is write-only or the file
/// system cannot sync directories.
pub(crate) fn sync_parent(target: &Path) -> Result<(), Fault> {
    use ErrorKind::{InvalidInput, PermissionDenied, Unsupported};
    let parent = parent_of(target);
    match File::open(parent).and_then(|directory| directory.sync_all()) {
        Err(error) if matches!(error.kind(), PermissionDenied | InvalidInput | Unsupported) => {
            Ok(())
        }
        synced => synced.map_err(|error| io_fault("cannot sync", parent, &error)),
    }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::io::Write;

    use protocol_base::Kind;

    use super::{PartialFile, rename_new, rename_new_portably};

    fn open(target: &std::path::Path) -> Result<PartialFile, protocol_base::Fault> {
        PartialFile::open(target, "cid", protocol_api::FileAttributes::default())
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
    fn a_directory_is_not_replaced_even_if_it_is_empty() {
        let home = tempfile::tempdir().unwrap();
        let (from, to) = (home.path().join("from"), home.path().join("to"));
        fs::create_dir(&from).unwrap();
        fs::create_dir(&to).unwrap();
        assert!(rename_new(&from, &to).is_err());
        fs::remove_dir(&to).unwrap();
        rename_new(&from, &to).unwrap();
    }

    #[test]
    fn the_portable_rename_moves_files_and_directories_and_replaces_nothing() {
        let home = tempfile::tempdir().unwrap();
        let at = |name: &str| home.path().join(name);
        fs::create_dir_all(at("tree/inner")).unwrap();
        fs::create_dir(at("empty")).unwrap();
        fs::write(at("new"), "new").unwrap();
        fs::write(at("old"), "old").unwrap();
        assert!(rename_new_portably(&at("tree"), &at("empty")).is_err());
        assert!(rename_new_portably(&at("new"), &at("old")).is_err());
        rename_new_portably(&at("tree"), &at("moved")).unwrap();
        rename_new_portably(&at("new"), &at("moved/inner/file")).unwrap();
        assert_eq!(fs::read(at("moved/inner/file")).unwrap(), b"new");
        assert!(!at("new").exists());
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
    fn does_not_follow_a_symlink_at_the_partial_path() {
        let home = tempfile::tempdir().unwrap();
        let victim = home.path().join("victim");
        fs::write(&victim, b"precious").unwrap();
        std::os::unix::fs::symlink(&victim, home.path().join(".target.cid.part")).unwrap();
        assert!(open(&home.path().join("target")).is_err());
        assert_eq!(fs::read(&victim).unwrap(), b"precious");
    }
}

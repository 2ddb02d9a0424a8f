//! Sets the times, permissions and other attributes of files.

use std::fs::{File, Metadata, Permissions};
use std::io;
use std::os::unix::fs::{MetadataExt, PermissionsExt, fchown};
use std::path::Path;

use rustix::fs::{AtFlags, CWD, Timespec, Timestamps, UTIME_NOW, XattrFlags};

use super::files::open_regular;

/// Linux limit for the value of an extended attribute, and for the list of names.
const XATTR_BYTES_MAX: usize = 64 << 10;

/// Opens a regular file so that its times and mode can be set.
pub fn open_for_attributes(path: &Path) -> io::Result<File> {
    open_regular(path).map(|(file, _)| file)
}

/// Like [`open_for_attributes`], for a directory.
pub fn open_directory(path: &Path) -> io::Result<File> {
    File::open(path)
}

pub fn set_mode(file: &File, mode: u32) -> io::Result<()> {
    file.set_permissions(Permissions::from_mode(mode))
}

/// Sets the modification time, given as Unix seconds and non-negative nanoseconds.
pub fn set_modified(file: &File, time: (i64, i64)) -> io::Result<()> {
    Ok(rustix::fs::futimens(file, &timestamps(time))?)
}

/// Like [`set_modified`], for a symlink itself.
pub fn set_symlink_modified(path: &Path, time: (i64, i64)) -> io::Result<()> {
    Ok(rustix::fs::utimensat(CWD, path, &timestamps(time), AtFlags::SYMLINK_NOFOLLOW)?)
}

const fn timestamps((tv_sec, tv_nsec): (i64, i64)) -> Timestamps {
    Timestamps {
        // Drivers on libfuse 2, such as exfat-fuse, ignore a request that omits one of the times.
        last_access: Timespec { tv_sec: 0, tv_nsec: UTIME_NOW },
        last_modification: Timespec { tv_sec, tv_nsec },
    }
}

/// Copies owner, permissions, ACL and extended attributes from the file being replaced, as far as
/// the user's privileges and the file system allow. New content gets no set-ID bits or
/// capabilities. Does nothing unless `old` is a regular file.
pub fn inherit(new: &File, old: &Path) {
    let Some(metadata) = old.symlink_metadata().ok().filter(Metadata::is_file) else { return };
    let mut names = vec![0_u8; XATTR_BYTES_MAX];
    let mut value = vec![0_u8; XATTR_BYTES_MAX];
    let length = rustix::fs::listxattr(old, &mut names[..]).unwrap_or(0);
    for name in names[..length].split(|byte| *byte == 0) {
        if name != b"security.capability"
            && let Ok(length) = rustix::fs::getxattr(old, name, &mut value[..])
        {
            rustix::fs::fsetxattr(new, name, &value[..length], XattrFlags::empty()).ok();
        }
    }
    // If the old group cannot be kept, clear the group bits, so that a different group does not
    // gain its access.
    let mask = if fchown(new, None, Some(metadata.gid())).is_ok() { 0o777 } else { 0o707 };
    drop(new.set_permissions(Permissions::from_mode(metadata.mode() & mask)));
    drop(fchown(new, Some(metadata.uid()), None));
}

/// Hides an entry whose name starts with a dot. On Unix the dot is enough.
pub fn hide(_path: &Path) {}

/// Gives a file the group that it would get from a set-group-ID directory if it were created at
/// `target`, provided that the user is in that group.
pub fn inherit_group(new: &File, target: &Path) {
    let directory = target.ancestors().skip(1).find_map(|parent| parent.metadata().ok());
    if let Some(directory) = directory.filter(|it| it.mode() & 0o2000 != 0) {
        drop(fchown(new, None, Some(directory.gid())));
    }
}

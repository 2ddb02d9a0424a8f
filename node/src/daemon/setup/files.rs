//! Resolves paths, and creates files and directories durably with explicit owners and modes.

use std::fs::{self, DirBuilder, File, OpenOptions, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt, PermissionsExt, fchown};
use std::path::{Path, PathBuf};

use anyhow::Context;

use super::account::Account;
use crate::daemon::data_dir::sync_parents;
use crate::daemon::leftovers::remove_if_present;

/// Returns the absolute form of a path, without symbolic links in the part that exists.
pub(super) fn resolve(path: &Path) -> PathBuf {
    let path = std::path::absolute(path).unwrap_or_else(|_| path.to_owned());
    let resolved = path.ancestors().find_map(|ancestor| {
        let mut resolved = ancestor.canonicalize().ok()?;
        resolved.extend(path.strip_prefix(ancestor).ok()?);
        Some(resolved)
    });
    resolved.unwrap_or(path)
}

/// Returns the path itself if it exists, or else its closest ancestor that does.
pub(super) fn nearest_existing(path: &Path) -> &Path {
    path.ancestors().find(|it| it.exists()).unwrap_or(path)
}

pub(super) fn parent(path: &Path) -> &Path {
    path.parent().unwrap_or(path)
}

pub(super) fn create_parent(path: &Path) -> anyhow::Result<()> {
    let directory = parent(path);
    fs::create_dir_all(directory)
        .and_then(|()| sync_parents(directory))
        .with_context(|| format!("cannot create {}", directory.display()))
}

/// Creates a private directory if it is missing, and gives it to `owner`.
pub(super) fn create_directory(path: &Path, owner: Account) -> anyhow::Result<()> {
    create_parent(path)?;
    let create = || -> io::Result<()> {
        DirBuilder::new().recursive(true).mode(0o700).create(path)?;
        let directory = File::open(path)?;
        fchown(&directory, Some(owner.uid), Some(owner.gid))?;
        directory.sync_all()?;
        sync_parents(path)
    };
    create().with_context(|| format!("cannot create {}", path.display()))
}

/// Replaces a file atomically. A symbolic link stays, and its target is replaced.
pub(super) fn write(path: &Path, bytes: &[u8], owner: Account, mode: u32) -> anyhow::Result<()> {
    let path = resolve(path);
    create_parent(&path)?;
    let temporary = path.with_added_extension("partial");
    let replace = || -> io::Result<()> {
        remove_if_present(&temporary)?;
        let mut file =
            OpenOptions::new().create_new(true).write(true).mode(0o600).open(&temporary)?;
        file.write_all(bytes)?;
        fchown(&file, Some(owner.uid), Some(owner.gid))?;
        file.set_permissions(Permissions::from_mode(mode))?;
        file.sync_all()?;
        fs::rename(&temporary, &path)?;
        File::open(parent(&path))?.sync_all()
    };
    replace().with_context(|| format!("cannot write {}", path.display()))
}

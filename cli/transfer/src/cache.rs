//! Locates and writes the records that syncs keep in the user's cache directory.

use std::fs;
use std::io::{self, Write};
use std::path::{Path, PathBuf};

pub use cli_base::platform::create_private;
use etcetera::BaseStrategy;
use protocol_base::{Cid, Codec};
use tempfile::NamedTempFile;

/// Returns the client's cache directory, which may not exist.
pub fn directory() -> io::Result<PathBuf> {
    Ok(etcetera::choose_base_strategy().map_err(io::Error::other)?.cache_dir().join("shoal"))
}

/// Returns the path of the record with this key in the subdirectory `kind`.
pub fn path(kind: &str, key: &[u8]) -> io::Result<PathBuf> {
    Ok(directory()?.join(format!("{kind}/{}.v1", Cid::of(Codec::Raw, key))))
}

/// Replaces a record atomically.
pub fn write(path: &Path, bytes: &[u8]) -> io::Result<()> {
    // Skip the write if nothing changed. The cache may be inside a synced directory, where a
    // rewrite would show up as a change on every run.
    if fs::read(path).is_ok_and(|stored| stored == bytes) {
        return Ok(());
    }
    let directory = path.parent().unwrap_or(path);
    create_private(directory)?;
    let mut file = NamedTempFile::new_in(directory)?;
    file.write_all(bytes)?;
    file.as_file().sync_all()?;
    file.persist(path)?;
    Ok(())
}

//! Decides where the download of a single file goes, following the rules of `cp`.

use std::path::{Path, PathBuf};

use cli_base::failure::io_fault;
use cli_base::platform;
use protocol_base::{Fault, Kind};

use super::partial::{already_exists, existing};

#[derive(Debug)]
pub enum FileTarget {
    /// Created or replaced atomically.
    Regular(PathBuf),
    /// A device or FIFO, written in place.
    Special,
}

impl FileTarget {
    /// Classifies the output `path`. `is_explicit` means that the user typed the file name. If the
    /// name was derived from an object key instead, the download never follows a symlink or writes
    /// to a device.
    pub fn at(path: &Path, is_explicit: bool, force: bool) -> Result<Self, Fault> {
        let conflict = |reason: &str| {
            Err(Fault::new(Kind::Conflict, format!("cannot write {}: {reason}", path.display())))
        };
        let Some(entry) = existing(path)? else { return Ok(Self::Regular(path.to_owned())) };
        // A dangling symlink is replaced like a file.
        let followed = path.metadata().ok().filter(|_| is_explicit && entry.is_symlink());
        let metadata = followed.as_ref().unwrap_or(&entry);
        let kind = metadata.file_type();
        let is_special = !kind.is_file() && !kind.is_symlink();
        if kind.is_dir() {
            return conflict("it is a directory; choose another name with -o");
        }
        if platform::is_socket(metadata) || (is_special && !is_explicit) {
            return conflict("it is a device, FIFO or socket; name the output with -o");
        }
        if !force && !platform::is_stream(metadata) {
            return Err(already_exists(path));
        }
        if is_special {
            return Ok(Self::Special);
        }
        let resolved = if followed.is_some() { path.canonicalize() } else { Ok(path.to_owned()) };
        resolved.map(Self::Regular).map_err(|error| io_fault("cannot write", path, &error))
    }
}

pub fn is_stdout(path: &Path) -> bool {
    matches!(path.to_str(), Some("-" | "/dev/stdout" | "/dev/fd/1" | "/proc/self/fd/1"))
}

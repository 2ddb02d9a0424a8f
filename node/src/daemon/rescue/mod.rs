//! The *rescue copy*: what a blocks directory needs besides its segments to stand alone.
//!
//! Small blocks and the metadata live in the data directory. A peer copies them to
//! `rescue/` in each blocks directory, so that `export` and `adoption` work after the data directory
//! is lost. `docs/internals/protocol.md` specifies the files.

mod comparison;
pub(super) mod guard;
pub(super) mod import;
mod listing;
pub(super) mod manifest;
pub(super) mod names;
mod pacer;
mod small_blocks;
pub(super) mod task;

use std::fs::{self, File};
use std::io::{self, BufWriter, Write};
use std::path::{Path, PathBuf};

use anyhow::Context;
use node_services::store::StoreSettings;
use protocol_base::format;
use protocol_base::record::checksum;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::file_system::is_missing;
use super::startup_reserve::space_at;

/// In a blocks directory: the directory of the rescue copy. It contains only files.
pub(super) const RESCUE: &str = "rescue";

/// The extension of the files that hold small blocks.
pub(super) const BLOCKS_EXTENSION: &str = "blocks";

/// How long a file may keep deleted names or blocks before it is rewritten.
const PURGE_DELAY_MS: u64 = 24 * 60 * 60 * 1_000;

/// Bytes written between checks of the free space.
const BUFFER_BYTES: usize = 256 << 10;

/// Returns the files in `dir` that have this extension, sorted by name. A missing directory has none.
pub(super) fn files_in(dir: &Path, extension: &str) -> anyhow::Result<Vec<PathBuf>> {
    let listed = fs::read_dir(dir).and_then(|entries| entries.map(|it| Ok(it?.path())).collect());
    let mut paths: Vec<PathBuf> = match listed {
        Err(error) if is_missing(&error) => Vec::new(),
        listed => listed.with_context(|| format!("cannot read {}", dir.display()))?,
    };
    paths.retain(|path| path.extension().is_some_and(|found| found == extension));
    paths.sort();
    Ok(paths)
}

/// Encodes a value, followed by its checksum.
fn encode(value: &impl Serialize) -> anyhow::Result<Vec<u8>> {
    let bytes = format::encode("a rescue file", value, usize::MAX)?;
    Ok([&bytes[..], &checksum(&bytes).to_be_bytes()].concat())
}

/// The inverse of [`encode`].
fn decode<T: DeserializeOwned>(file: &[u8]) -> anyhow::Result<T> {
    let intact =
        file.split_last_chunk::<8>().filter(|(body, sum)| checksum(body).to_be_bytes() == **sum);
    Ok(format::decode("a rescue file", intact.context("it is damaged")?.0, usize::MAX)?)
}

/// How many quarters of the store's reserve a write leaves free.
#[derive(Clone, Copy)]
enum Headroom {
    /// The names of the last uploads still fit on a full disk, and compaction keeps its space.
    Growing = 3,
    /// For a file that is about to replace a larger one.
    Shrinking = 1,
}

impl Headroom {
    /// Returns whether the disk of `path` can take this many bytes.
    fn allows(self, path: &Path, bytes: u64) -> io::Result<bool> {
        let space = space_at(path)?;
        let kept_bytes = StoreSettings::with_capacity(0).reserve_on(space) / 4 * self as u64;
        Ok(space.free_bytes >= kept_bytes + bytes)
    }
}

/// A file that never fills its disk. Flushing it syncs it.
struct BoundedFile {
    headroom: Headroom,
    file: File,
    path: PathBuf,
}

impl BoundedFile {
    /// Opens a file for appending.
    fn open(path: &Path, headroom: Headroom) -> io::Result<BufWriter<Self>> {
        let file = File::options().create(true).append(true).open(path)?;
        Ok(BufWriter::with_capacity(BUFFER_BYTES, Self { headroom, file, path: path.to_owned() }))
    }
}

impl Write for BoundedFile {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if !self.headroom.allows(&self.path, bytes.len() as u64)? {
            return Err(io::ErrorKind::StorageFull.into());
        }
        self.file.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.sync_all()
    }
}

/// A new file that is deleted unless it is renamed into place.
struct StagedFile(BufWriter<BoundedFile>);

impl StagedFile {
    fn create(path: &Path, headroom: Headroom) -> io::Result<Self> {
        File::create(path)?;
        BoundedFile::open(path, headroom).map(Self)
    }

    /// Durably replaces the file `name` in the same directory.
    fn rename(mut self, name: &str) -> io::Result<()> {
        self.0.flush()?;
        let path = &self.0.get_ref().path;
        fs::rename(path, path.with_file_name(name))?;
        File::open(path.with_file_name("."))?.sync_all()
    }
}

impl Drop for StagedFile {
    fn drop(&mut self) {
        // A file that remains is overwritten by the next one.
        fs::remove_file(&self.0.get_ref().path).ok();
    }
}

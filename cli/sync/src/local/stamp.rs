//! Tells from a file's metadata whether it has changed. The hashes here are stored, so they are formats.

use std::fs::Metadata;
use std::path::Path;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use cli_base::platform::FileFacts;
use cli_plan::two_way::base::LocalFile;
use sha2::{Digest, Sha256};

pub(crate) const NANOS_PER_SECOND: i64 = 1_000_000_000;
/// The longest timestamp tick of a file system that stores fractions of a second, with a margin.
const FINE_TICK: Duration = Duration::from_millis(100);
/// The same for a file system that stores whole seconds. FAT stores only even ones.
const COARSE_TICK: Duration = Duration::from_secs(3);

/// The attributes of a file that change when its content does. Take it before reading the content.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Stamp {
    pub(crate) inode: u64,
    pub(crate) size: u64,
    pub(crate) modified: (i64, i64),
    /// Unlike the modification time, a program cannot set it back.
    pub(crate) changed: (i64, i64),
    /// Whether every later write changes the stamp. A write in the same timestamp tick does not.
    pub(crate) is_conclusive: bool,
}

impl Stamp {
    #[expect(clippy::disallowed_methods, reason = "file times come from the system clock")]
    pub(crate) fn of(metadata: &Metadata) -> Self {
        let FileFacts { inode, modified, changed, .. } = FileFacts::of(metadata);
        let is_conclusive = is_past_tick(changed, SystemTime::now());
        Self { inode, size: metadata.len(), modified, changed, is_conclusive }
    }

    /// Returns `None` unless `path` is a regular file.
    pub(crate) fn at(path: &Path) -> Option<Self> {
        path.metadata().ok().filter(Metadata::is_file).map(|file| Self::of(&file))
    }

    pub(crate) fn is_current(self, path: &Path) -> bool {
        Self::at(path).is_some_and(|now| self == Self { is_conclusive: self.is_conclusive, ..now })
    }

    pub(crate) fn hash_with<const BYTES: usize>(self, suffix: &str) -> [u8; BYTES] {
        let Self { inode, size, modified, changed, .. } = self;
        let times = [modified.0, modified.1, changed.0, changed.1].map(i64::to_le_bytes);
        let numbers = [inode, size].map(u64::to_le_bytes);
        short_hash([times.as_flattened(), numbers.as_flattened(), suffix.as_bytes()].concat())
    }
}

/// Whether a write at the time `taken` would get a later timestamp than `ctime`.
fn is_past_tick(ctime: (i64, i64), taken: SystemTime) -> bool {
    let Ok(nanos) = u64::try_from(to_nanos(ctime)) else { return false };
    let tick = if ctime.1 == 0 { COARSE_TICK } else { FINE_TICK };
    taken >= UNIX_EPOCH + Duration::from_nanos(nanos) + tick
}

/// Returns the start of a SHA-256 digest.
pub(crate) fn short_hash<const BYTES: usize>(bytes: impl AsRef<[u8]>) -> [u8; BYTES] {
    let digest: [u8; 32] = Sha256::digest(bytes).into();
    std::array::from_fn(|at| digest[at])
}

pub(crate) const fn to_nanos(time: (i64, i64)) -> i64 {
    time.0.saturating_mul(NANOS_PER_SECOND).saturating_add(time.1)
}

/// Returns a file's creation time, if the file system keeps one.
pub(crate) fn birth(metadata: &Metadata) -> Option<i64> {
    metadata.created().ok()?.duration_since(UNIX_EPOCH).ok()?.as_nanos().try_into().ok()
}

fn digest(numbers: &[i64]) -> u64 {
    let bytes: Vec<u8> = numbers.iter().flat_map(|number| number.to_le_bytes()).collect();
    u64::from_le_bytes(short_hash(bytes))
}

/// Identifies a file or directory across renames, if the file system can.
pub(crate) fn identity(metadata: &Metadata) -> Option<u64> {
    let inode = FileFacts::of(metadata).inode.cast_signed();
    // Inode numbers are reused, so only a precise creation time makes one an identity.
    let precise_birth =
        birth(metadata).filter(|time| inode != 0 && time % (NANOS_PER_SECOND / 100) != 0);
    precise_birth.map(|birth| digest(&[inode, birth]))
}

/// Describes a file. Call it before reading the content.
pub(crate) fn local_file(metadata: &Metadata, has_modes: bool) -> LocalFile {
    let Stamp { inode, size, modified, changed, is_conclusive } = Stamp::of(metadata);
    let (modified, changed) = (to_nanos(modified), to_nanos(changed));
    let birth = birth(metadata).unwrap_or(0);
    let stamp = digest(&[inode.cast_signed(), size.cast_signed(), modified, changed, birth]);
    let mode = FileFacts::of(metadata).mode.filter(|_| has_modes);
    let executable = mode.map(|mode| mode & 0o100 != 0);
    LocalFile { size, modified, executable, id: identity(metadata), stamp, is_conclusive }
}

#[cfg(test)]
mod tests {
    use super::{Duration, UNIX_EPOCH, is_past_tick};

    #[test]
    fn a_stamp_within_its_tick_is_not_conclusive() {
        let at = |ctime, ms| is_past_tick(ctime, UNIX_EPOCH + Duration::from_millis(ms));
        assert!(!at((100, 1), 100_010) && at((100, 1), 100_200));
        assert!(!at((100, 0), 101_900) && at((100, 0), 103_000));
        assert!(!at((200, 1), 100_000));
    }
}

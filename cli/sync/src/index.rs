//! Remembers which local files were found to have which content, so that `sync --watch` need not
//! read them again.
//!
//! An entry is two hashes: of the relative path, and of the path, inode, size, times and CID
//! together. The index can only confirm a match, so a corrupt or foreign entry is a miss.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use cli_base::output;
use cli_base::platform::FileFacts;
use cli_transfer::cache;
use protocol_base::Cid;
use sha2::{Digest, Sha256};

/// The longest timestamp tick of a file system that stores fractions of a second, with a margin.
const FINE_TICK: Duration = Duration::from_millis(100);
/// The same for a file system that stores whole seconds. FAT stores only even ones.
const COARSE_TICK: Duration = Duration::from_secs(3);

const HASH_BYTES: usize = 16;
type Hash = [u8; HASH_BYTES];

/// The attributes of a file that change when its content does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Stamp {
    inode: u64,
    size: u64,
    mtime: (i64, i64),
    /// Unlike the modification time, a program cannot set it back.
    ctime: (i64, i64),
}

/// A stamp, taken before the file is read.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Observation {
    stamp: Stamp,
    taken: SystemTime,
}

impl Stamp {
    fn of(path: &Path) -> Option<Self> {
        let file = path.metadata().ok().filter(fs::Metadata::is_file)?;
        let FileFacts { inode, modified, changed, .. } = FileFacts::of(&file);
        Some(Self { inode, size: file.len(), mtime: modified, ctime: changed })
    }
}

impl Observation {
    /// Returns `None` unless `path` is a regular file.
    #[expect(clippy::disallowed_methods, reason = "file times come from the system clock")]
    pub(crate) fn of(path: &Path) -> Option<Self> {
        let taken = SystemTime::now();
        Some(Self { stamp: Stamp::of(path)?, taken })
    }

    /// Whether `path` still has the observed stamp.
    pub(crate) fn is_current(&self, path: &Path) -> bool {
        Stamp::of(path) == Some(self.stamp)
    }

    /// Whether any later write changes the stamp. A second write within the timestamp tick of the
    /// first one does not.
    fn is_conclusive(&self) -> bool {
        is_past_tick(self.stamp.ctime, self.taken)
    }
}

/// Whether a write at the time `taken` would get a later timestamp than `ctime`.
pub(crate) fn is_past_tick(ctime: (i64, i64), taken: SystemTime) -> bool {
    let (seconds, nanos) = ctime;
    let (Ok(seconds), Ok(nanos)) = (u64::try_from(seconds), u64::try_from(nanos)) else {
        return false;
    };
    let tick = if nanos == 0 { COARSE_TICK } else { FINE_TICK };
    let tick_end = Duration::from_secs(seconds) + Duration::from_nanos(nanos) + tick;
    taken.duration_since(UNIX_EPOCH).is_ok_and(|taken| taken >= tick_end)
}

#[derive(Clone, Copy, Debug)]
struct Entry {
    proof: Hash,
    /// Whether a pass has used the entry since [`Index::start_sweep`].
    is_used: bool,
}

/// The index of one synced directory. Dropping it saves it.
#[derive(Debug)]
pub(crate) struct Index {
    file: Option<PathBuf>,
    entries: RefCell<BTreeMap<Hash, Entry>>,
    is_dirty: Cell<bool>,
}

impl Index {
    /// Starts empty if `file` cannot be read.
    pub(crate) fn load(file: Option<PathBuf>) -> Self {
        let bytes = file.as_ref().and_then(|file| fs::read(file).ok()).unwrap_or_default();
        let (hashes, _) = bytes.as_chunks::<HASH_BYTES>();
        let (pairs, _) = hashes.as_chunks::<2>();
        let entries =
            pairs.iter().map(|[path, proof]| (*path, Entry { proof: *proof, is_used: false }));
        Self { file, entries: RefCell::new(entries.collect()), is_dirty: Cell::new(false) }
    }

    /// Whether the observed file is known to have the content `cid`.
    pub(crate) fn confirms(&self, relative: &str, seen: &Observation, cid: Cid) -> bool {
        let mut entries = self.entries.borrow_mut();
        let Some(entry) = entries.get_mut(&hash(&[relative.as_bytes()])) else { return false };
        let is_match = entry.proof == proof(relative, seen.stamp, cid);
        entry.is_used |= is_match;
        is_match
    }

    /// Records that the file at `path` had the content `cid` when it was read after `seen`.
    pub(crate) fn record(&self, relative: &str, path: &Path, seen: &Observation, cid: Cid) {
        if seen.is_conclusive() && seen.is_current(path) {
            let entry = Entry { proof: proof(relative, seen.stamp, cid), is_used: true };
            self.entries.borrow_mut().insert(hash(&[relative.as_bytes()]), entry);
            self.is_dirty.set(true);
        }
    }

    /// Marks the start of a pass over all files.
    pub(crate) fn start_sweep(&self) {
        self.entries.borrow_mut().values_mut().for_each(|entry| entry.is_used = false);
    }

    /// Removes the entries that the pass did not use, which belong to changed or deleted files.
    pub(crate) fn finish_sweep(&self) {
        let mut entries = self.entries.borrow_mut();
        let count = entries.len();
        entries.retain(|_, entry| entry.is_used);
        self.is_dirty.update(|is_dirty| is_dirty || entries.len() != count);
    }

    pub(crate) fn save(&self) {
        let Some(file) = &self.file else { return };
        if !self.is_dirty.replace(false) {
            return;
        }
        let entries = self.entries.borrow();
        let bytes: Vec<u8> =
            entries.iter().flat_map(|(path, entry)| [*path, entry.proof]).flatten().collect();
        if let Err(error) = cache::write(file, &bytes) {
            output::warning(&format!(
                "cannot save {}, so the next start reads all files again: {error}; set XDG_CACHE_HOME to a writable directory",
                file.display()
            ));
        }
    }
}

impl Drop for Index {
    fn drop(&mut self) {
        self.save();
    }
}

fn proof(relative: &str, stamp: Stamp, cid: Cid) -> Hash {
    let Stamp { inode, size, mtime, ctime } = stamp;
    let times = [mtime.0, mtime.1, ctime.0, ctime.1].map(i64::to_le_bytes);
    let numbers = [inode, size].map(u64::to_le_bytes);
    let cid = cid.to_string();
    hash(&[times.as_flattened(), numbers.as_flattened(), cid.as_bytes(), b"/", relative.as_bytes()])
}

fn hash(parts: &[&[u8]]) -> Hash {
    let mut hasher = Sha256::new();
    parts.iter().for_each(|part| hasher.update(part));
    let digest: [u8; 32] = hasher.finalize().into();
    std::array::from_fn(|at| digest[at])
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::path::Path;
    use std::time::{Duration, UNIX_EPOCH};

    use protocol_base::{Cid, Codec};

    use super::{Index, Observation, Stamp};

    fn cid(content: &str) -> Cid {
        Cid::of(Codec::Raw, content.as_bytes())
    }

    /// Observes a file as if it had been written a minute ago.
    fn aged(path: &Path) -> Observation {
        let seen = Observation::of(path).unwrap();
        Observation { taken: seen.taken + Duration::from_secs(60), ..seen }
    }

    #[test]
    fn confirms_only_the_recorded_path_stamp_and_content() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let (index, seen) = (Index::load(None), aged(file.path()));
        index.record("a", file.path(), &seen, cid("x"));
        assert!(index.confirms("a", &seen, cid("x")));
        assert!(!index.confirms("b", &seen, cid("x")) && !index.confirms("a", &seen, cid("y")));
        let changes: [fn(&mut Stamp); 4] = [
            |stamp| stamp.inode += 1,
            |stamp| stamp.size += 1,
            |stamp| stamp.mtime.1 += 1,
            |stamp| stamp.ctime.1 += 1,
        ];
        for change in changes {
            let mut changed = seen;
            change(&mut changed.stamp);
            assert!(!index.confirms("a", &changed, cid("x")));
        }
    }

    #[test]
    fn a_stamp_within_its_tick_is_not_conclusive() {
        let at = |ctime, taken_ms| Observation {
            stamp: Stamp { inode: 1, size: 1, mtime: (0, 0), ctime },
            taken: UNIX_EPOCH + Duration::from_millis(taken_ms),
        };
        assert!(!at((100, 1), 100_010).is_conclusive() && at((100, 1), 100_200).is_conclusive());
        assert!(!at((100, 0), 101_900).is_conclusive() && at((100, 0), 103_000).is_conclusive());
        assert!(!at((200, 1), 100_000).is_conclusive());
    }

    #[test]
    fn does_not_record_a_file_that_is_fresh_or_changed_while_it_was_read() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let (index, seen) = (Index::load(None), aged(file.path()));
        index.record("a", file.path(), &Observation { taken: UNIX_EPOCH, ..seen }, cid("x"));
        fs::write(file.path(), "longer").unwrap();
        index.record("a", file.path(), &seen, cid("x"));
        assert!(!index.confirms("a", &seen, cid("x")));
    }

    #[test]
    fn survives_a_restart_and_treats_any_damage_as_a_miss() {
        let home = tempfile::tempdir().unwrap();
        let (path, stored) = (home.path().join("a"), home.path().join("index"));
        fs::write(&path, "x").unwrap();
        let seen = aged(&path);
        Index::load(Some(stored.clone())).record("a", &path, &seen, cid("x"));
        let confirms = |bytes: &[u8]| {
            fs::write(&stored, bytes).unwrap();
            Index::load(Some(stored.clone())).confirms("a", &seen, cid("x"))
        };
        let intact = fs::read(&stored).unwrap();
        assert!(confirms(&intact));
        for at in 0..intact.len() {
            let mut flipped = intact.clone();
            flipped[at] ^= 1;
            assert!(!confirms(&flipped) && !confirms(&intact[..at]), "{at}");
        }
    }

    #[test]
    fn a_sweep_removes_unused_entries() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let (index, seen) = (Index::load(None), aged(file.path()));
        index.record("kept", file.path(), &seen, cid("x"));
        index.record("deleted", file.path(), &seen, cid("x"));
        index.start_sweep();
        assert!(index.confirms("kept", &seen, cid("x")));
        index.finish_sweep();
        assert!(index.confirms("kept", &seen, cid("x")));
        assert!(!index.confirms("deleted", &seen, cid("x")));
    }
}

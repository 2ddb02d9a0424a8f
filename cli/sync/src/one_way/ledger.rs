//! Remembers what each local file held when a one-way sync last wrote, uploaded or matched it.
//!
//! All syncs of a directory share one log, which maps the hash of a path to those of its CID and
//! stamp. Without an intact record, a download keeps a copy of the file that it replaces. A watch
//! also has an *index* of the conclusive stamps, and does not read those files again.

use std::fs;
use std::path::{Path, PathBuf};

use cli_transfer::upload::source::Source;
use cli_transfer::{cache, symlink};
use protocol_base::limits::CHUNK_BYTES;
use protocol_base::{Cid, Codec};

use crate::local::{CacheFile, HashLog, Stamp, short_hash};

const HASH_BYTES: usize = 12;
const VALUE_BYTES: usize = 2 * HASH_BYTES;
const INDEX_HASH_BYTES: usize = 16;

/// Maps the hash of a path to its [`proof`].
pub(crate) type Index = HashLog<INDEX_HASH_BYTES, INDEX_HASH_BYTES>;

/// The hashes of a file's CID and stamp when it was last synced.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SyncedFile([u8; VALUE_BYTES]);

/// The records of one directory, for one pass. Dropping it saves the new ones.
#[derive(Debug)]
pub(crate) struct Ledger<'a> {
    root: PathBuf,
    log: HashLog<HASH_BYTES, VALUE_BYTES>,
    index: Option<&'a Index>,
    /// The relative path of the cache, if it is inside the synced directory.
    inner_cache: Option<PathBuf>,
}

/// Whether the record of an object needs the stamp of its file. Hashing a large file is slow,
/// and gives another CID if the object was chunked differently.
fn needs_stamp(cid: Cid, size: u64) -> bool {
    cid.codec() != Codec::Raw || size > u64::from(CHUNK_BYTES)
}

fn proof(relative: &str, stamp: Stamp, cid: Cid) -> [u8; INDEX_HASH_BYTES] {
    stamp.hash_with(&format!("{cid}/{relative}"))
}

impl SyncedFile {
    fn new(cid: Cid, stamp: Option<Stamp>) -> Self {
        let mut hashes = [0; VALUE_BYTES];
        hashes[..HASH_BYTES].copy_from_slice(&cid.digest()[..HASH_BYTES]);
        if let Some(stamp) = stamp.filter(|stamp| needs_stamp(cid, stamp.size)) {
            hashes[HASH_BYTES..].copy_from_slice(&stamp.hash_with::<HASH_BYTES>(""));
        }
        Self(hashes)
    }

    fn has_content(self, cid: Cid) -> bool {
        self.0.starts_with(&cid.digest()[..HASH_BYTES])
    }

    /// Whether `path` is a symlink that has not changed.
    pub(crate) fn matches_symlink(self, path: &Path) -> bool {
        symlink::local_target(path).is_ok_and(|it| self.has_content(Cid::of(Codec::Raw, &it)))
    }

    /// Whether the file at `path` is unchanged. May read all of it on the calling thread.
    pub(crate) fn matches(self, path: &Path, stamp: Stamp) -> bool {
        let root = || Source::file(path)?.root();
        self.0.ends_with(&stamp.hash_with::<HASH_BYTES>(""))
            || root().is_ok_and(|root| self.has_content(root.cid))
    }
}

impl<'a> Ledger<'a> {
    pub(crate) fn open(directory: &Path, index: Option<&'a Index>, is_read_only: bool) -> Self {
        let root = directory.canonicalize().unwrap_or_else(|_| directory.to_owned());
        let records = cache::directory().and_then(fs::canonicalize).ok();
        let file = CacheFile(cache::path("ledgers", root.as_os_str().as_encoded_bytes()));
        let inner_cache =
            records.and_then(|path| path.strip_prefix(&root).ok().map(Path::to_owned));
        Self { root, log: HashLog::new(file, is_read_only), index, inner_cache }
    }

    pub(crate) fn get(&self, relative: &str) -> Option<SyncedFile> {
        self.log.get(short_hash(relative)).map(SyncedFile)
    }

    /// Whether a sync created or uploaded the symlink that is at this path now.
    pub(crate) fn has_symlink(&self, relative: &str) -> bool {
        self.get(relative).is_some_and(|it| it.matches_symlink(&self.root.join(relative)))
    }

    /// Returns the stamp of a file that is about to be compared with an object, if a record needs it.
    pub(crate) fn observe(&self, relative: &str, cid: Cid, size: u64) -> Option<Stamp> {
        (self.index.is_some() || needs_stamp(cid, size))
            .then(|| Stamp::at(&self.root.join(relative)))?
    }

    /// Whether a file with this stamp is known to have the content `cid`.
    pub(crate) fn confirms(&self, relative: &str, cid: Cid, stamp: Stamp) -> bool {
        let stored = self.index.and_then(|index| index.get(short_hash(relative)));
        stored.is_some_and(|stored| stored == proof(relative, stamp, cid))
    }

    /// Records a file that was found equal to its object. `stamp` must precede the reading.
    pub(crate) fn matched(&self, relative: &str, cid: Cid, stamp: Option<Stamp>) {
        let file = SyncedFile::new(cid, stamp);
        if self.get(relative) != Some(file) {
            self.set(relative, file);
        }
        self.add_to_index(relative, cid, stamp);
        // A crash must not cost another reading of the large files.
        if cid.codec() != Codec::Raw {
            self.save_early();
        }
    }

    /// Records a file that was uploaded or downloaded, at once, because other passes may need it.
    pub(crate) fn transferred(&self, relative: &str, cid: Cid, stamp: Option<Stamp>) {
        self.set(relative, SyncedFile::new(cid, stamp));
        self.add_to_index(relative, cid, stamp);
        self.save_early();
    }

    pub(crate) fn deleted(&self, relative: &str) {
        self.set(relative, SyncedFile([0; VALUE_BYTES]));
        self.save_early();
    }

    fn set(&self, relative: &str, file: SyncedFile) {
        // A log that recorded its own upload would change in every run.
        if !self.inner_cache.iter().any(|path| Path::new(relative).starts_with(path)) {
            self.log.set(short_hash(relative), file.0);
        }
    }

    fn add_to_index(&self, relative: &str, cid: Cid, stamp: Option<Stamp>) {
        if let Some((index, stamp)) = self.index.zip(stamp)
            && stamp.is_conclusive
            && !self.confirms(relative, cid, stamp)
            && stamp.is_current(&self.root.join(relative))
        {
            index.set(short_hash(relative), proof(relative, stamp, cid));
        }
    }

    fn save_early(&self) {
        // A log that is itself being uploaded must not change until the pass ends.
        if self.inner_cache.is_none() {
            self.save();
        }
    }

    fn save(&self) {
        drop(self.log.flush());
        drop(self.index.map(Index::flush));
    }
}

impl Drop for Ledger<'_> {
    fn drop(&mut self) {
        self.save();
    }
}

#[cfg(test)]
mod tests {
    use super::{CacheFile, Cid, Codec, HashLog, Index, Ledger, Path, Stamp, fs, short_hash};

    fn cid(content: &str) -> Cid {
        Cid::of(Codec::Raw, content.as_bytes())
    }

    /// Runs `act` as the only pass of a new process.
    fn pass<T>(home: &Path, act: impl FnOnce(&Ledger<'_>) -> T) -> T {
        let index = &Index::new(CacheFile(Ok(home.join("index"))), false);
        let log = HashLog::new(CacheFile(Ok(home.join("log"))), false);
        act(&Ledger { root: home.to_owned(), log, index: Some(index), inner_cache: None })
    }

    fn write(home: &Path, name: &str, content: &str, is_conclusive: bool) -> Stamp {
        fs::write(home.join(name), content).unwrap();
        Stamp { is_conclusive, ..Stamp::at(&home.join(name)).unwrap() }
    }

    #[test]
    fn confirms_only_the_recorded_path_stamp_and_content_from_an_intact_index() {
        let home = tempfile::tempdir().unwrap();
        let (home, stored) = (home.path(), home.path().join("index"));
        let seen = write(home, "a", "x", true);
        let record = || pass(home, |ledger| ledger.matched("a", cid("x"), Some(seen)));
        let confirms = |path, text, stamp| pass(home, |it| it.confirms(path, cid(text), stamp));
        record();
        assert!(confirms("a", "x", seen) && !confirms("b", "x", seen) && !confirms("a", "y", seen));
        for changed in [
            Stamp { inode: seen.inode + 1, ..seen },
            Stamp { size: 2, ..seen },
            Stamp { modified: (seen.modified.0, seen.modified.1 + 1), ..seen },
            Stamp { changed: (seen.changed.0, seen.changed.1 + 1), ..seen },
        ] {
            assert!(!confirms("a", "x", changed));
        }
        let intact = fs::read(&stored).unwrap();
        for at in 0..intact.len() {
            let mut flipped = intact.clone();
            flipped[at] ^= 1;
            for damaged in [&flipped[..], &intact[..at]] {
                fs::write(&stored, damaged).unwrap();
                assert!(!confirms("a", "x", seen), "{at}");
                record();
                assert!(confirms("a", "x", seen), "{at}");
            }
        }
    }

    #[test]
    fn the_index_omits_fresh_changed_and_deleted_files() {
        let home = tempfile::tempdir().unwrap();
        let home = home.path();
        let names = ["kept", "fresh", "changed", "deleted"];
        let files = names.map(|name| (name, write(home, name, "x", name != "fresh")));
        write(home, "changed", "longer", true);
        pass(home, |ledger| {
            files.iter().for_each(|(name, seen)| ledger.matched(name, cid("x"), Some(*seen)));
            ledger.index.unwrap().retain(&names[..3].iter().map(short_hash).collect()).unwrap();
        });
        for (name, seen) in files {
            assert_eq!(pass(home, |it| it.confirms(name, cid("x"), seen)), name == "kept");
        }
    }
}

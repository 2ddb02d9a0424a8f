//! Remembers what each local file held when a one-way sync last wrote, uploaded or matched it.
//!
//! All syncs of a directory append to one log in the user's cache. A record is three hashes: of the
//! relative path, of the CID, and of the file's inode, size and times. The last record of a path
//! counts. Without an intact record a download keeps a copy of the file that it replaces, so the log
//! needs no fsync and errors are ignored.

use std::cell::{OnceCell, RefCell};
use std::collections::BTreeMap;
use std::fs::{self, File, Metadata};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use cli_base::platform::{self, FileFacts};
use cli_transfer::cache;
use cli_transfer::upload::source::Source;
use protocol_base::limits::CHUNK_BYTES;
use protocol_base::{Cid, Codec};

const HASH_BYTES: usize = 12;
const RECORD_BYTES: usize = 3 * HASH_BYTES;
/// A longer log is discarded. This fits the largest listing more than twice.
const LOG_BYTES_MAX: u64 = 1 << 30;
/// A log with fewer records is not worth compacting.
const COMPACTION_RECORDS_MIN: usize = 1024;

type Hash = [u8; HASH_BYTES];
const NO_HASH: Hash = [0; HASH_BYTES];

/// The state of a file when it was last synced.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SyncedFile {
    /// [`NO_HASH`] marks a deletion.
    content: Hash,
    stamp: Hash,
}

/// The records of one directory, for one pass. Dropping it saves the new ones.
#[derive(Debug)]
pub(crate) struct Ledger {
    log: Option<PathBuf>,
    is_read_only: bool,
    /// The relative path of the cache, if it is inside the synced directory.
    inner_cache: Option<PathBuf>,
    /// The log as of its first use. A pass handles each path once, so it never needs its own records.
    loaded: OnceCell<BTreeMap<Hash, SyncedFile>>,
    unsaved: RefCell<Vec<u8>>,
}

/// Whether the record of an object needs the metadata of its file. Hashing a large file is slow,
/// and gives another CID if the object was chunked differently.
pub(crate) fn needs_stamp(cid: Cid, size: u64) -> bool {
    cid.codec() != Codec::Raw || size > u64::from(CHUNK_BYTES)
}

/// Returns a hash that changes when a file is written or replaced.
pub(crate) fn stamp(metadata: &Metadata) -> Hash {
    let FileFacts { inode, modified, changed, .. } = FileFacts::of(metadata);
    let times = [modified.0, modified.1, changed.0, changed.1].map(i64::to_le_bytes);
    let numbers = [inode, metadata.len()].map(u64::to_le_bytes);
    hash(&[times.as_flattened(), numbers.as_flattened()].concat())
}

fn hash(bytes: &[u8]) -> Hash {
    shorten(Cid::of(Codec::Raw, bytes))
}

fn shorten(cid: Cid) -> Hash {
    std::array::from_fn(|at| cid.digest()[at])
}

impl SyncedFile {
    /// `metadata` must have been read while the file had the content `cid`, or earlier.
    pub(crate) fn new(cid: Cid, metadata: Option<&Metadata>) -> Self {
        let metadata = metadata.filter(|metadata| needs_stamp(cid, metadata.len()));
        Self { content: shorten(cid), stamp: metadata.map_or(NO_HASH, stamp) }
    }

    /// Whether the file at `path` is unchanged. May read all of it on the calling thread.
    pub(crate) fn matches(self, path: &Path, metadata: &Metadata) -> bool {
        let root = || Source::file(path)?.root();
        self.stamp == stamp(metadata) || root().is_ok_and(|root| shorten(root.cid) == self.content)
    }
}

impl Ledger {
    pub(crate) fn open(directory: &Path, is_read_only: bool) -> Self {
        let root = directory.canonicalize().unwrap_or_else(|_| directory.to_owned());
        let records = cache::directory().and_then(fs::canonicalize).ok();
        Self {
            log: cache::path("ledgers", root.as_os_str().as_encoded_bytes()).ok(),
            is_read_only,
            inner_cache: records.and_then(|path| path.strip_prefix(&root).ok().map(Path::to_owned)),
            loaded: OnceCell::new(),
            unsaved: RefCell::default(),
        }
    }

    pub(crate) fn get(&self, relative: &str) -> Option<SyncedFile> {
        let files = self.loaded.get_or_init(|| self.load().unwrap_or_default());
        files.get(&hash(relative.as_bytes())).copied()
    }

    /// Records a file that was found equal to its object.
    pub(crate) fn matched(&self, relative: &str, file: SyncedFile) {
        if self.get(relative) != Some(file) {
            self.push(relative, file);
        }
    }

    /// Records a file that was uploaded or downloaded, at once, because other passes may need it.
    pub(crate) fn transferred(&self, relative: &str, file: SyncedFile) {
        self.push(relative, file);
        // A log that is itself being uploaded must not change until the pass ends.
        if self.inner_cache.is_none() {
            drop(self.save());
        }
    }

    pub(crate) fn deleted(&self, relative: &str) {
        self.transferred(relative, SyncedFile { content: NO_HASH, stamp: NO_HASH });
    }

    fn push(&self, relative: &str, file: SyncedFile) {
        // A log that recorded its own upload would change in every run.
        let is_cache = self.inner_cache.iter().any(|path| Path::new(relative).starts_with(path));
        if !self.is_read_only && !is_cache {
            let record = [hash(relative.as_bytes()), file.content, file.stamp];
            self.unsaved.borrow_mut().extend_from_slice(record.as_flattened());
        }
    }

    /// Reads the log, and compacts it if most of its records are outdated.
    fn load(&self) -> Option<BTreeMap<Hash, SyncedFile>> {
        let log = self.log.as_ref()?;
        let bytes = fs::read(log).ok()?;
        let (hashes, _) = bytes.as_chunks::<HASH_BYTES>();
        let (records, _) = hashes.as_chunks::<3>();
        let mut files = BTreeMap::new();
        for &[path, content, stamp] in records {
            files.insert(path, SyncedFile { content, stamp });
        }
        files.retain(|_, file| file.content != NO_HASH);
        if !self.is_read_only && records.len() > COMPACTION_RECORDS_MIN.max(2 * files.len()) {
            let live = files.iter().flat_map(|(path, file)| [*path, file.content, file.stamp]);
            drop(cache::write(log, &live.flatten().collect::<Vec<u8>>()));
        }
        Some(files)
    }

    fn save(&self) -> io::Result<()> {
        let records = self.unsaved.take();
        let Some(log) = self.log.as_ref().filter(|_| !records.is_empty()) else { return Ok(()) };
        match log.metadata() {
            Ok(found) if found.len() > LOG_BYTES_MAX => fs::remove_file(log)?,
            Ok(_) => {}
            Err(_) => platform::create_private(log.parent().unwrap_or(log))?,
        }
        let mut file = File::options().append(true).create(true).open(log)?;
        let length = usize::try_from(file.metadata()?.len()).map_err(io::Error::other)?;
        // Padding completes a torn record, which would misalign all later ones.
        let padding = vec![0; length.next_multiple_of(RECORD_BYTES) - length];
        file.write_all(&[padding, records].concat())
    }
}

impl Drop for Ledger {
    fn drop(&mut self) {
        drop(self.save());
    }
}

//! The unsent work of one mount, and its last listing, in a directory that only one process uses at a time.
//!
//! `ID.data` is a sparse file with the written bytes of a draft, and `ID.json` is a [`Record`].

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, BufReader, BufWriter, Write as _};
use std::num::NonZeroUsize;
use std::ops::Range;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::Duration;

use cli_base::failure::io_fault;
use cli_base::{output, platform};
use cli_client::request::random_hex;
use cli_sync::two_way::conflict;
use cli_transfer::room::usable_bytes;
use lru::LruCache;
use protocol_base::{Fault, Kind};
use rustix::fs::{FallocateFlags, fallocate};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tempfile::NamedTempFile;

use crate::cache::Cache;
use crate::error::{Error, Result};
use crate::notices::Notices;
use crate::state::{Entry, Unsent};
use crate::volume::LOW_SPACE_BYTES;
use crate::volume::sides::{Computer, Record};

const LISTING_FILE: &str = "listing";
const CLUSTER_FILE: &str = "cluster";
const KEY_FILE: &str = "key";
/// How long a silent cluster delays a call that can do without it.
pub(crate) const SHORT_TIMEOUT: Duration = Duration::from_millis(1800);
const OPEN_FILES_MAX: NonZeroUsize = NonZeroUsize::new(64).expect("it is not zero");
/// A warning is not repeated while it is among this many.
const WARNINGS_MAX: NonZeroUsize = NonZeroUsize::new(1024).expect("it is not zero");

#[derive(Debug)]
pub(crate) struct Journal {
    directory: PathBuf,
    /// The directory, which is locked.
    handle: File,
    cache: Rc<Cache>,
    next_id: Cell<u64>,
    files: RefCell<LruCache<u64, File>>,
    warnings: RefCell<LruCache<String, ()>>,
    pub(crate) notices: Notices,
}

fn load<T: DeserializeOwned>(path: &Path) -> io::Result<T> {
    Ok(serde_json::from_reader(BufReader::new(File::open(path)?))?)
}

impl Journal {
    /// Locks a journal's directory.
    pub(crate) fn lock(directory: &Path) -> std::result::Result<File, Fault> {
        let handle = platform::create_private(directory).and_then(|()| File::open(directory));
        let handle = handle.map_err(|error| io_fault("cannot create", directory, &error))?;
        if matches!(handle.try_lock(), Err(fs::TryLockError::WouldBlock)) {
            return Err(Fault::new(Kind::Conflict, "this folder is already mounted there"));
        }
        Ok(handle)
    }

    /// Returns the journal with its records, oldest first. Bytes without a record were never synced, and are removed.
    pub(crate) fn open(
        directory: PathBuf,
        handle: File,
        cache: Rc<Cache>,
    ) -> std::result::Result<(Self, Vec<Record>), Fault> {
        let mut records = BTreeMap::new();
        let listed = fs::read_dir(&directory).and_then(Iterator::collect::<io::Result<Vec<_>>>);
        for entry in listed.map_err(|error| io_fault("cannot read", &directory, &error))? {
            let (path, name) = (entry.path(), entry.file_name().to_string_lossy().into_owned());
            if let Some(id) = name.strip_suffix(".json").and_then(|id| id.parse::<u64>().ok()) {
                let unreadable = |error| io_fault("cannot read unsent changes from", &path, &error);
                records.insert(id, load::<Record>(&path).map_err(unreadable)?);
            } else if name.starts_with(".tmp")
                || (name.ends_with(".data")
                    && matches!(path.with_extension("json").try_exists(), Ok(false)))
            {
                fs::remove_file(&path).map_err(|error| io_fault("cannot remove", &path, &error))?;
            }
        }
        // A draft may name an upload whose own record is gone, and that id must not be used again.
        let last_ids = records.iter().map(|(id, record)| match record {
            Record::Draft(unsent) => {
                unsent.draft.stream.upload.as_ref().map_or(*id, |upload| upload.id)
            }
            Record::Move(_) | Record::Upload(_) => *id,
        });
        let journal = Self {
            directory,
            handle,
            cache,
            next_id: Cell::new(last_ids.max().map_or(1, |last| last + 1)),
            files: RefCell::new(LruCache::new(OPEN_FILES_MAX)),
            warnings: RefCell::new(LruCache::sparse(WARNINGS_MAX)),
            notices: Notices::default(),
        };
        Ok((journal, records.into_values().collect()))
    }

    /// Reads the saved drafts of a mount that may be running.
    pub(crate) fn drafts_in(directory: &Path) -> io::Result<Vec<Unsent>> {
        let mut drafts = Vec::new();
        for entry in fs::read_dir(directory)? {
            let path = entry?.path();
            if path.extension().is_some_and(|extension| extension == "json") {
                match load(&path) {
                    Ok(Record::Draft(unsent)) => drafts.push(*unsent),
                    Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
                    Ok(_) | Err(_) => {}
                }
            }
        }
        Ok(drafts)
    }

    /// Returns a secret of this mount, which it creates at the first use.
    pub(crate) fn key(&self) -> String {
        let path = self.directory.join(KEY_FILE);
        load(&path).unwrap_or_else(|_| {
            let key = random_hex();
            self.replace(&path, &key).unwrap_or_else(|error| self.warn(error.to_string()));
            key
        })
    }

    pub(crate) fn load_listing(&self) -> Option<BTreeMap<String, Entry>> {
        load(&self.directory.join(LISTING_FILE)).ok()
    }

    pub(crate) fn save_listing(&self, entries: &BTreeMap<String, Entry>) -> Result<()> {
        self.replace(&self.directory.join(LISTING_FILE), entries)
    }

    /// Returns the id of the cluster that the records are meant for.
    pub(crate) fn load_cluster(&self) -> Option<String> {
        load(&self.directory.join(CLUSTER_FILE)).ok()
    }

    pub(crate) fn save_cluster(&self, id: &str) -> Result<()> {
        self.replace(&self.directory.join(CLUSTER_FILE), &id)
    }

    fn path(&self, id: u64, extension: &str) -> PathBuf {
        self.directory.join(format!("{id}.{extension}"))
    }

    fn replace(&self, path: &Path, value: &impl Serialize) -> Result<()> {
        self.with_room(path, || {
            let file = NamedTempFile::new_in(&self.directory)?;
            let mut writer = BufWriter::new(file.as_file());
            serde_json::to_writer(&mut writer, value)?;
            writer.flush()?;
            drop(writer);
            file.as_file().sync_all()?;
            file.persist(path)?;
            self.handle.sync_all()
        })
    }

    /// Repeats a write for as long as the disk is full and the cache can make room.
    fn with_room(&self, path: &Path, write: impl Fn() -> io::Result<()>) -> Result<()> {
        let is_full = |error: &io::Error| {
            matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
        };
        loop {
            match write() {
                Err(error) if is_full(&error) && self.cache.shrink() => {}
                written => {
                    return written.map_err(|error| Error::of_disk("cannot write", path, &error));
                }
            }
        }
    }

    fn with_file(&self, id: u64, call: impl FnOnce(&File) -> io::Result<()>) -> io::Result<()> {
        let open = || {
            File::options()
                .read(true)
                .write(true)
                .create(true)
                .truncate(false)
                .open(self.path(id, "data"))
        };
        call(self.files.borrow_mut().try_get_or_insert(id, open)?)
    }

    fn remove(&self, path: &Path) {
        if let Err(error) = fs::remove_file(path)
            && error.kind() != io::ErrorKind::NotFound
        {
            self.warn(io_fault("cannot remove", path, &error).detail);
        }
    }
}

impl Computer for Journal {
    fn new_id(&self) -> u64 {
        self.next_id.replace(self.next_id.get() + 1)
    }

    fn write(&self, id: u64, offset: u64, bytes: &[u8]) -> Result<()> {
        self.with_room(&self.directory, || {
            self.with_file(id, |file| file.write_all_at(bytes, offset))
        })
    }

    fn read(&self, id: u64, offset: u64, out: &mut [u8]) -> Result<()> {
        let read = self.with_file(id, |file| file.read_exact_at(out, offset));
        read.map_err(|error| Error::of_disk("cannot read", &self.path(id, "data"), &error))
    }

    fn save(&self, id: u64, record: &Record) -> Result<()> {
        if matches!(record, Record::Draft(_)) {
            let synced = self.with_file(id, File::sync_data);
            synced
                .map_err(|error| Error::of_disk("cannot write", &self.path(id, "data"), &error))?;
        }
        self.replace(&self.path(id, "json"), record)
    }

    fn remove_record(&self, id: u64) {
        let path = self.path(id, "json");
        if path.exists() {
            self.remove(&path);
            // Otherwise a power cut could bring back the record without its bytes.
            drop(self.handle.sync_all());
        }
    }

    fn remove_bytes(&self, id: u64) {
        self.files.borrow_mut().pop(&id);
        self.remove(&self.path(id, "data"));
    }

    fn free(&self, id: u64, range: Range<u64>) {
        let flags = FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE;
        let punch = |file: &File| Ok(fallocate(file, flags, range.start, range.end - range.start)?);
        if let Err(error) = self.with_file(id, punch) {
            self.warn(io_fault("cannot free sent bytes in", &self.directory, &error).detail);
        }
    }

    fn make_room(&self) -> u64 {
        loop {
            let usable = usable_bytes(&self.directory);
            if usable >= LOW_SPACE_BYTES || !self.cache.shrink() {
                return usable;
            }
        }
    }

    #[expect(
        clippy::disallowed_methods,
        reason = "the client is not simulated: it waits in real time"
    )]
    async fn short_timeout(&self) {
        tokio::time::sleep(SHORT_TIMEOUT).await;
    }

    fn now(&self) -> i64 {
        chrono::Utc::now().timestamp_nanos_opt().unwrap_or(i64::MAX)
    }

    fn conflict_label(&self) -> String {
        conflict::current_label()
    }

    fn warn(&self, text: String) {
        if self.warnings.borrow_mut().put(text.clone(), ()).is_none() {
            output::warning(&text);
        }
    }

    fn notify(&self, text: String) {
        output::warning(&text);
        self.notices.add(text);
    }
}

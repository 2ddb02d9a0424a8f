//! Verified blocks on the local disk, one file each: the most recently used up to a size, and those of kept folders.
//!
//! Nothing is synced. A block is verified again when it is read, so a torn file is only a miss.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::{fs, io};

use bytes::Bytes;
use cli_base::{chunk_hash, platform};
use cli_transfer::blocking;
use cli_transfer::room::usable_bytes;
use lru::LruCache;
use protocol_base::Cid;

use crate::error::{Error, Result};
use crate::volume::LOW_SPACE_BYTES;

/// A file takes a multiple of this on the disk.
const PAGE_BYTES: u64 = 4096;

#[derive(Debug)]
pub(crate) struct Cache {
    recent_dir: PathBuf,
    kept_dir: PathBuf,
    /// The space that each block takes.
    recent: RefCell<LruCache<Cid, u64>>,
    recent_bytes: Cell<u64>,
    recent_bytes_max: u64,
    kept: RefCell<BTreeSet<Cid>>,
}

/// Returns the blocks in a directory with their sizes, oldest first.
fn list(directory: &Path) -> io::Result<Vec<(Cid, u64)>> {
    platform::create_private(directory)?;
    let mut blocks = Vec::new();
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        if let Some(cid) = entry.file_name().to_str().and_then(|name| name.parse::<Cid>().ok()) {
            let metadata = entry.metadata()?;
            blocks.push((metadata.modified()?, cid, metadata.len()));
        }
    }
    blocks.sort_unstable();
    Ok(blocks.into_iter().map(|(_, cid, bytes)| (cid, bytes)).collect())
}

impl Cache {
    pub(crate) fn open(directory: &Path, recent_bytes_max: u64) -> io::Result<Self> {
        let (recent_dir, kept_dir) = (directory.join("recent"), directory.join("kept"));
        let cache = Self {
            kept: RefCell::new(list(&kept_dir)?.into_iter().map(|(cid, _)| cid).collect()),
            recent_dir,
            kept_dir,
            recent: RefCell::new(LruCache::unbounded()),
            recent_bytes: Cell::new(0),
            recent_bytes_max,
        };
        list(&cache.recent_dir)?.into_iter().for_each(|(cid, bytes)| cache.note(cid, bytes));
        Ok(cache)
    }

    pub(crate) fn is_kept(&self, cid: &Cid) -> bool {
        self.kept.borrow().contains(cid)
    }

    pub(crate) fn has(&self, cid: &Cid) -> bool {
        self.is_kept(cid) || self.recent.borrow().contains(cid)
    }

    pub(crate) async fn get(&self, cid: Cid) -> Option<Bytes> {
        let directory = if self.is_kept(&cid) {
            &self.kept_dir
        } else {
            self.recent.borrow_mut().get(&cid)?;
            &self.recent_dir
        };
        let path = directory.join(cid.to_string());
        let read =
            move || Ok(fs::read(path).ok().filter(|it| chunk_hash::cid(cid.codec(), it) == cid));
        let bytes = blocking(read).await.ok().flatten();
        if bytes.is_none() {
            self.remove_recent(&cid);
            self.kept.borrow_mut().remove(&cid);
        }
        bytes.map(Bytes::from)
    }

    /// Adds a block if the disk has room for it.
    pub(crate) fn put(&self, cid: Cid, bytes: &[u8]) {
        if self.has(&cid) {
            return;
        }
        if usable_bytes(&self.recent_dir) < LOW_SPACE_BYTES {
            self.shrink();
            return;
        }
        let path = self.recent_dir.join(cid.to_string());
        match fs::write(&path, bytes) {
            Ok(()) => self.note(cid, bytes.len() as u64),
            Err(_) => {
                drop(fs::remove_file(path));
                // The disk is probably full, and the user's other files matter more.
                self.shrink();
            }
        }
    }

    /// Adds a block that is never evicted.
    pub(crate) fn keep(&self, cid: Cid, bytes: &[u8]) -> Result<()> {
        self.remove_recent(&cid);
        let path = self.kept_dir.join(cid.to_string());
        // A file that a kill had cut short would count as kept at the next start.
        let staged = self.kept_dir.join("new");
        let written = fs::write(&staged, bytes).and_then(|()| fs::rename(&staged, &path));
        written.map_err(|error| Error::of_disk("cannot write", &path, &error))?;
        self.kept.borrow_mut().insert(cid);
        Ok(())
    }

    pub(crate) fn keep_only(&self, wanted: &BTreeSet<Cid>) {
        self.kept.borrow_mut().retain(|cid| {
            wanted.contains(cid) || fs::remove_file(self.kept_dir.join(cid.to_string())).is_err()
        });
    }

    /// Frees half of the recent blocks. Returns false if there were none.
    pub(crate) fn shrink(&self) -> bool {
        let before = self.recent_bytes.get();
        self.evict_to(before / 2);
        before > 0
    }

    fn note(&self, cid: Cid, bytes: u64) {
        let space = bytes.max(1).next_multiple_of(PAGE_BYTES);
        self.recent.borrow_mut().put(cid, space);
        self.recent_bytes.set(self.recent_bytes.get() + space);
        self.evict_to(self.recent_bytes_max);
    }

    fn evict_to(&self, bytes: u64) {
        while self.recent_bytes.get() > bytes {
            let Some(oldest) = self.recent.borrow().peek_lru().map(|(cid, _)| *cid) else { return };
            self.remove_recent(&oldest);
        }
    }

    fn remove_recent(&self, cid: &Cid) {
        if let Some(space) = self.recent.borrow_mut().pop(cid) {
            self.recent_bytes.set(self.recent_bytes.get() - space);
            drop(fs::remove_file(self.recent_dir.join(cid.to_string())));
        }
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use protocol_base::{Cid, Codec};

    use super::{Cache, PAGE_BYTES};

    #[tokio::test]
    async fn only_kept_blocks_exceed_the_size_and_a_damaged_one_is_a_miss() {
        let directory = tempfile::tempdir().unwrap();
        let open = || Cache::open(directory.path(), 2 * PAGE_BYTES).unwrap();
        let (cache, cids) = (open(), [0, 1, 2, 3].map(|byte| Cid::of(Codec::Raw, &[byte])));
        cache.keep(cids[0], &[0]).unwrap();
        (1..4).for_each(|byte| cache.put(cids[usize::from(byte)], &[byte]));
        fs::write(cache.recent_dir.join(cids[2].to_string()), [9]).unwrap();

        let cache = open();
        for (cid, expected) in cids.into_iter().zip([Some(0), None, None, Some(3)]) {
            assert_eq!(cache.get(cid).await.map(|bytes| bytes[0]), expected);
        }
        cache.keep_only(&[].into());
        assert!(!open().has(&cids[0]));
    }
}

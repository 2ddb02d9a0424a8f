//! Reads index files in pages instead of mapping them, and encrypts them if there is a cipher.
//!
//! An encrypted file is a series of full pages and one shorter page, which may be empty. Each page
//! is sealed like a database value whose key is the file's name and the page's number. A page that
//! is altered, moved or cut off therefore fails authentication. The cipher supplies unique nonces.

use std::collections::BTreeMap;
use std::fmt;
use std::fs::File;
use std::io::{self, ErrorKind, Write};
use std::ops::Range;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};

use bytes::Bytes;
use parking_lot::Mutex;
use protocol_base::sealing::{Cipher, SEAL_BYTES};
use tantivy::HasLen;
use tantivy::directory::{
    AntiCallToken, Directory, FileHandle, MmapDirectory, OwnedBytes, TerminatingWrite, WritePtr,
};

/// The plaintext in a full page.
pub(super) const PAGE_BYTES: usize = 16 << 10;

/// Separates pages from database values, and gives the version of their format.
const SEAL_TABLE: &str = "index page 1";

/// The files in the folder of one index.
#[derive(Debug)]
pub(super) struct PagedFiles {
    folder: PathBuf,
    mappings: MmapDirectory,
    cipher: Option<Cipher>,
    /// Readers share a file's descriptor. While one has it, others can open the file even after a
    /// merge has deleted it.
    open: Mutex<BTreeMap<PathBuf, Weak<PagedFile>>>,
}

impl PagedFiles {
    pub(super) fn new(folder: &Path, mappings: MmapDirectory, cipher: Option<Cipher>) -> Self {
        Self { folder: folder.to_owned(), mappings, cipher, open: Mutex::default() }
    }

    pub(super) fn is_encrypted(&self) -> bool {
        self.cipher.is_some()
    }

    pub(super) fn open(&self, name: &Path) -> io::Result<Arc<dyn FileHandle>> {
        let mut open = self.open.lock();
        if let Some(file) = open.get(name).and_then(Weak::upgrade) {
            return Ok(file);
        }
        let file = Arc::new(self.open_unshared(name)?);
        open.retain(|_, file| file.strong_count() > 0);
        open.insert(name.to_owned(), Arc::downgrade(&file));
        Ok(file)
    }

    fn open_unshared(&self, name: &Path) -> io::Result<PagedFile> {
        let file = File::open(self.folder.join(name))?;
        let stored_bytes = usize::try_from(file.metadata()?.len()).map_err(io::Error::other)?;
        let seal_bytes = if self.is_encrypted() { SEAL_BYTES } else { 0 };
        let full_pages = stored_bytes / (PAGE_BYTES + seal_bytes);
        let rest = (stored_bytes % (PAGE_BYTES + seal_bytes)).checked_sub(seal_bytes);
        let is_dictionary = name.extension().is_some_and(|extension| extension == "term");
        let mut paged = PagedFile {
            name: name.to_owned(),
            file: Some(file),
            length: full_pages * PAGE_BYTES + rest.ok_or(ErrorKind::UnexpectedEof)?,
            cipher: self.cipher.clone(),
            mappings: (is_dictionary && !self.is_encrypted()).then(|| self.mappings.clone()),
            recent: Mutex::new(None),
        };
        // The last page authenticates the length.
        paged.page(full_pages)?;
        if full_pages == 0 {
            paged.file = None;
        }
        Ok(paged)
    }

    /// Reads and decrypts every page of a file.
    pub(super) fn authenticate(&self, name: &Path) -> io::Result<()> {
        let file = self.open_unshared(name)?;
        (0..file.length / PAGE_BYTES).try_for_each(|number| file.page(number).map(drop))
    }

    /// Adds encryption to a new file, if there is a cipher.
    pub(super) fn writer(&self, name: &Path, file: WritePtr) -> WritePtr {
        let Some(cipher) = self.cipher.clone() else { return file };
        let page = Vec::with_capacity(PAGE_BYTES);
        WritePtr::new(Box::new(SealingWriter {
            name: name.to_owned(),
            file,
            cipher,
            page,
            number: 0,
        }))
    }

    /// Encrypts a metadata file as one page of any length. Returns `None` without a cipher.
    pub(super) fn seal_whole(&self, name: &Path, plain: &[u8]) -> Option<Bytes> {
        Some(self.cipher.as_ref()?.seal_value(SEAL_TABLE, &page_key(name, 0), plain))
    }

    /// Returns the plaintext of a metadata file.
    pub(super) fn decode_whole(&self, name: &Path, stored: Vec<u8>) -> io::Result<Vec<u8>> {
        decode(self.cipher.as_ref(), name, 0, stored)
    }
}

fn page_key(name: &Path, number: usize) -> Vec<u8> {
    [name.as_os_str().as_bytes(), &(number as u64).to_be_bytes()[..]].concat()
}

fn decode(
    cipher: Option<&Cipher>,
    name: &Path,
    number: usize,
    stored: Vec<u8>,
) -> io::Result<Vec<u8>> {
    let Some(cipher) = cipher else { return Ok(stored) };
    let plain = cipher.open_value(SEAL_TABLE, &page_key(name, number), stored.into());
    plain.map(Vec::from).ok_or_else(|| {
        let detail = format!("page {number} is damaged or was not encrypted with this key");
        io::Error::new(ErrorKind::InvalidData, detail)
    })
}

struct PagedFile {
    name: PathBuf,
    /// `None` if the only page is in `recent`.
    file: Option<File>,
    /// The length of the plaintext.
    length: usize,
    cipher: Option<Cipher>,
    /// Set for unencrypted term dictionaries. tantivy asks for a whole dictionary to look up one
    /// term, so it is mapped while it is in use.
    mappings: Option<MmapDirectory>,
    /// The page that was read last, and its number. Merges and prefix queries make many small
    /// consecutive reads.
    recent: Mutex<Option<(usize, OwnedBytes)>>,
}

impl fmt::Debug for PagedFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PagedFile").field("name", &self.name).finish_non_exhaustive()
    }
}

impl PagedFile {
    fn read_stored(&self, start: usize, length: usize) -> io::Result<Vec<u8>> {
        let file = self.file.as_ref().ok_or(ErrorKind::UnexpectedEof)?;
        let mut bytes = vec![0; length];
        file.read_exact_at(&mut bytes, start as u64)?;
        Ok(bytes)
    }

    fn page(&self, number: usize) -> io::Result<OwnedBytes> {
        if let Some((recent, page)) = &*self.recent.lock()
            && *recent == number
        {
            return Ok(page.clone());
        }
        let seal_bytes = if self.cipher.is_some() { SEAL_BYTES } else { 0 };
        let length = (self.length - number * PAGE_BYTES).min(PAGE_BYTES);
        let stored = self.read_stored(number * (PAGE_BYTES + seal_bytes), length + seal_bytes)?;
        let page = OwnedBytes::new(decode(self.cipher.as_ref(), &self.name, number, stored)?);
        *self.recent.lock() = Some((number, page.clone()));
        Ok(page)
    }

    /// Returns the part of `range` that is in its first page.
    fn read_in_page(&self, range: Range<usize>) -> io::Result<OwnedBytes> {
        let page = self.page(range.start / PAGE_BYTES)?;
        let start = range.start % PAGE_BYTES;
        Ok(page.slice(start..(start + range.len()).min(PAGE_BYTES)))
    }
}

impl HasLen for PagedFile {
    fn len(&self) -> usize {
        self.length
    }
}

impl FileHandle for PagedFile {
    fn read_bytes(&self, range: Range<usize>) -> io::Result<OwnedBytes> {
        if range.start > range.end || range.end > self.length {
            return Err(ErrorKind::UnexpectedEof.into());
        }
        let length = range.len();
        if length > PAGE_BYTES && self.cipher.is_none() {
            // Mapping fails if the file is deleted, or if its file system cannot map files.
            return match self.mappings.as_ref().map(|files| files.get_file_handle(&self.name)) {
                Some(Ok(mapped)) => mapped.read_bytes(range),
                _ => self.read_stored(range.start, length).map(OwnedBytes::new),
            };
        }
        // Always copy, because a slice would keep its whole page in memory.
        let mut bytes: Vec<u8> = Vec::with_capacity(length);
        while bytes.len() < length {
            let part = self.read_in_page(range.start + bytes.len()..range.end)?;
            bytes.extend_from_slice(part.as_slice());
        }
        Ok(OwnedBytes::new(bytes))
    }
}

struct SealingWriter {
    name: PathBuf,
    file: WritePtr,
    cipher: Cipher,
    /// The plaintext of page `number`, which is not full yet.
    page: Vec<u8>,
    number: usize,
}

impl SealingWriter {
    fn write_page(&mut self) -> io::Result<()> {
        let key = page_key(&self.name, self.number);
        let sealed = self.cipher.seal_value(SEAL_TABLE, &key, &self.page);
        self.page.clear();
        self.number += 1;
        self.file.write_all(&sealed)
    }
}

impl Write for SealingWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let taken = bytes.len().min(PAGE_BYTES - self.page.len());
        self.page.extend_from_slice(&bytes[..taken]);
        if self.page.len() == PAGE_BYTES {
            self.write_page()?;
        }
        Ok(taken)
    }

    /// Holds back a partial page. tantivy reads a file only after terminating it.
    fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }
}

impl TerminatingWrite for SealingWriter {
    fn terminate_ref(&mut self, token: AntiCallToken) -> io::Result<()> {
        self.write_page()?;
        self.file.terminate_ref(token)
    }
}

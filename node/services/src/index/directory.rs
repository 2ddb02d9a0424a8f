//! The files of an on-disk index, and their checksums.
//!
//! tantivy ends each segment file with a CRC but does not check it when reading, and gives its two
//! metadata files no checksum. This directory appends a CRC to `meta.json`, replaces
//! `.managed.json` with a directory listing, and verifies segment files on request.

use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, ErrorKind, Read};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use protocol_base::sealing::Cipher;
use rustix::io::Errno;
use tantivy::SegmentMeta;
use tantivy::directory::error::{DeleteError, LockError, OpenReadError, OpenWriteError};
use tantivy::directory::footer::Footer;
use tantivy::directory::{
    Directory, DirectoryLock, FileHandle, FileSlice, Lock, MmapDirectory, WatchCallback,
    WatchHandle, WritePtr,
};
use tantivy::index::SegmentComponent;

use super::paged::PagedFiles;
use super::unmapped::UnmappedFile;

/// Lists the segments of the last commit.
pub(super) const META_FILE: &str = "meta.json";
/// tantivy's list of the files that it may garbage-collect.
const MANAGED_FILE: &str = ".managed.json";
/// Length of the hexadecimal CRC that ends [`META_FILE`].
const META_CRC_BYTES: usize = 8;
/// Bytes read from the end of a segment file to find its footer, which takes about 100.
const FOOTER_BYTES_MAX: u64 = 1_024;
/// The footer ends with its length and a magic number.
const FOOTER_BYTES_MIN: u64 = 8;
const READ_BUFFER_BYTES: usize = 256 << 10;

#[derive(Clone, Debug)]
pub(super) struct CheckedDirectory {
    path: PathBuf,
    files: MmapDirectory,
    has_meta_crc: bool,
    /// Set for the content index, which is too large to map and may be encrypted.
    paged: Option<Arc<PagedFiles>>,
}

impl CheckedDirectory {
    pub(super) fn open(path: &Path) -> tantivy::Result<Self> {
        Ok(Self {
            path: path.to_owned(),
            files: MmapDirectory::open(path)?,
            has_meta_crc: true,
            paged: None,
        })
    }

    /// Opens an index whose files are read in pages, and encrypted if there is a `cipher`.
    pub(super) fn open_paged(path: &Path, cipher: Option<Cipher>) -> tantivy::Result<Self> {
        let directory = Self::open(path)?;
        let paged = PagedFiles::new(path, directory.files.clone(), cipher);
        Ok(Self { paged: Some(Arc::new(paged)), ..directory })
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// Opens an index of the previous layout, whose `meta.json` has no CRC, for reading.
    pub(super) fn open_previous(path: &Path) -> tantivy::Result<Self> {
        Ok(Self { has_meta_crc: false, ..Self::open(path)? })
    }

    /// Verifies every file of a segment.
    pub(super) fn verify_segment(&self, segment: &SegmentMeta) -> io::Result<()> {
        use SegmentComponent::{FastFields, FieldNorms, Positions, Postings, Terms};
        for component in [Terms, Postings, Positions, FastFields, FieldNorms] {
            self.verify_file(&segment.relative_path(component))?;
        }
        self.verify_documents(segment)
    }

    /// Verifies the files from which a segment can be rebuilt: its documents and deletions.
    pub(super) fn verify_documents(&self, segment: &SegmentMeta) -> io::Result<()> {
        if segment.has_deletes() {
            self.verify_file(&segment.relative_path(SegmentComponent::Delete))?;
        }
        self.verify_file(&segment.relative_path(SegmentComponent::Store))
    }

    fn verify_file(&self, name: &Path) -> io::Result<()> {
        let verified = match &self.paged {
            Some(paged) if paged.is_encrypted() => paged.authenticate(name),
            _ => verify_crc(&self.path.join(name)),
        };
        verified.map_err(|error| {
            let kind = if is_corruption(&error) { ErrorKind::InvalidData } else { error.kind() };
            io::Error::new(kind, format!("{}: {error}", name.display()))
        })
    }

    fn list_as_json(&self) -> io::Result<Vec<u8>> {
        let mut names = Vec::new();
        for entry in fs::read_dir(&self.path)? {
            let name = entry?.file_name().into_string().ok();
            names.extend(name.filter(|name| !name.starts_with('.')));
        }
        Ok(serde_json::to_vec(&names)?)
    }
}

/// Distinguishes a damaged or missing file from a passing failure, such as too many open files.
pub(super) fn is_corruption(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::InvalidData | ErrorKind::UnexpectedEof | ErrorKind::NotFound)
        || Errno::from_io_error(error) == Some(Errno::IO)
}

/// Reads the file instead of mapping it: a mapping would count the whole index as resident memory
/// and turn a bad sector into `SIGBUS`.
fn verify_crc(path: &Path) -> io::Result<()> {
    let file = File::open(path)?;
    let length = file.metadata()?.len();
    if length < FOOTER_BYTES_MIN {
        return Err(ErrorKind::UnexpectedEof.into());
    }
    let mut tail = vec![0; length.min(FOOTER_BYTES_MAX) as usize];
    let tail_start = length - tail.len() as u64;
    file.read_exact_at(&mut tail, tail_start)?;
    let (footer, body_end) = Footer::extract_footer(FileSlice::from(tail))
        .map_err(|_| io::Error::new(ErrorKind::InvalidData, "invalid footer"))?;
    let mut crc = crc32fast::Hasher::new();
    let mut body = BufReader::with_capacity(READ_BUFFER_BYTES, file.take(tail_start));
    while !body.fill_buf()?.is_empty() {
        crc.update(body.buffer());
        body.consume(body.buffer().len());
    }
    crc.update(&body_end.read_bytes()?);
    let is_intact = crc.finalize() == footer.crc && footer.is_compatible().is_ok();
    if is_intact { Ok(()) } else { Err(mismatch()) }
}

fn mismatch() -> io::Error {
    io::Error::new(ErrorKind::InvalidData, "checksum mismatch")
}

fn meta_crc(data: &[u8]) -> Vec<u8> {
    format!("{:08x}", crc32fast::hash(data)).into_bytes()
}

impl Directory for CheckedDirectory {
    fn get_file_handle(&self, path: &Path) -> Result<Arc<dyn FileHandle>, OpenReadError> {
        // A commit copies deletions into a new file, which would give bad bits a valid CRC.
        if path.extension().is_some_and(|extension| extension == "del") {
            self.verify_file(path)
                .map_err(|error| OpenReadError::wrap_io_error(error, path.to_owned()))?;
        }
        if let Some(paged) = &self.paged {
            return paged
                .open(path)
                .map_err(|error| OpenReadError::wrap_io_error(error, path.to_owned()));
        }
        match self.files.get_file_handle(path) {
            Err(OpenReadError::IoError { io_error, .. })
                if Errno::from_io_error(&io_error) == Some(Errno::NODEV) =>
            {
                let file = UnmappedFile::open(&self.path.join(path))
                    .map_err(|error| OpenReadError::wrap_io_error(error, path.to_owned()))?;
                Ok(Arc::new(file))
            }
            mapped => mapped,
        }
    }

    fn atomic_read(&self, path: &Path) -> Result<Vec<u8>, OpenReadError> {
        let failed = |error| OpenReadError::wrap_io_error(error, path.to_owned());
        if path == Path::new(MANAGED_FILE) {
            return self.list_as_json().map_err(failed);
        }
        let mut data = self.files.atomic_read(path)?;
        if self.has_meta_crc {
            let crc = data.split_off(data.len().saturating_sub(META_CRC_BYTES));
            if crc != meta_crc(&data) {
                return Err(failed(mismatch()));
            }
        }
        match &self.paged {
            Some(paged) => paged.decode_whole(path, data).map_err(failed),
            None => Ok(data),
        }
    }

    fn atomic_write(&self, path: &Path, data: &[u8]) -> io::Result<()> {
        if path == Path::new(MANAGED_FILE) {
            return Ok(());
        }
        // tantivy keeps an entry for each file that it has ever mapped. Only this call drops the unused ones.
        self.files.get_cache_info();
        let sealed = self.paged.as_ref().and_then(|paged| paged.seal_whole(path, data));
        let data = sealed.as_deref().unwrap_or(data);
        self.files.atomic_write(path, &[data, &meta_crc(data)].concat())?;
        // The catalog registry records a commit as soon as it returns, so the rename must be durable.
        self.files.sync_directory()
    }

    fn delete(&self, path: &Path) -> Result<(), DeleteError> {
        self.files.delete(path)
    }

    fn exists(&self, path: &Path) -> Result<bool, OpenReadError> {
        self.files.exists(path)
    }

    fn open_write(&self, path: &Path) -> Result<WritePtr, OpenWriteError> {
        let file = self.files.open_write(path)?;
        Ok(match &self.paged {
            Some(paged) => paged.writer(path, file),
            None => file,
        })
    }

    fn sync_directory(&self) -> io::Result<()> {
        self.files.sync_directory()
    }

    fn acquire_lock(&self, lock: &Lock) -> Result<DirectoryLock, LockError> {
        self.files.acquire_lock(lock)
    }

    fn watch(&self, callback: WatchCallback) -> tantivy::Result<WatchHandle> {
        self.files.watch(callback)
    }
}

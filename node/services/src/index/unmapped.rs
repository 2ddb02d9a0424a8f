//! Reads index files on file systems that cannot map them, such as FUSE without a page cache.

use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::Once;

use tantivy::HasLen;
use tantivy::directory::{FileHandle, OwnedBytes};

/// An immutable file whose ranges are copied into memory on request.
#[derive(Debug)]
pub(super) struct UnmappedFile {
    file: File,
    length: usize,
}

impl UnmappedFile {
    pub(super) fn open(path: &Path) -> io::Result<Self> {
        static WARNING: Once = Once::new();
        WARNING.call_once(|| {
            tracing::warn!("the data directory cannot map files, so search needs more memory");
        });
        let file = File::open(path)?;
        let length = usize::try_from(file.metadata()?.len()).map_err(io::Error::other)?;
        Ok(Self { file, length })
    }
}

impl HasLen for UnmappedFile {
    fn len(&self) -> usize {
        self.length
    }
}

impl FileHandle for UnmappedFile {
    fn read_bytes(&self, range: Range<usize>) -> io::Result<OwnedBytes> {
        let mut bytes = vec![0; range.len()];
        self.file.read_exact_at(&mut bytes, range.start as u64)?;
        Ok(OwnedBytes::new(bytes))
    }
}

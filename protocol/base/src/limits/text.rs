//! Limits of text extraction.

use core::time::Duration;

/// The largest file that is parsed. PDF and ZIP parsers need random access, so the child process
/// holds the whole file.
pub const EXTRACT_FILE_BYTES_MAX: u64 = 100 << 20;

/// The address space that parsing one file may add to a child process.
pub const EXTRACT_MEMORY_BYTES_MAX: u64 = 1 << 30;

/// CPU time for parsing one file.
pub const EXTRACT_CPU_MAX: Duration = Duration::from_secs(30);

/// CPU time for recognising the text of one scanned file.
pub const OCR_CPU_MAX: Duration = Duration::from_secs(300);

/// The UTF-8 text that is kept per file: about 1,000 pages of prose.
pub const TEXT_BYTES_MAX: usize = 3 << 20;

/// The compressed text that is kept per file, so that it fits in one message between peers.
pub const TEXT_STORED_BYTES_MAX: usize = 1 << 20;

/// The length of a snippet, in Unicode code points.
pub const SNIPPET_CHARS_MAX: usize = 240;

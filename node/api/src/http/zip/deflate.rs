//! Frames a file as uncompressed Deflate blocks (RFC 1951, section 3.2.4).
//!
//! A file's checksum and size follow its content. A reader that cannot seek must therefore find the
//! end in the content itself, which only Deflate marks. Without compression, the length is still
//! known in advance.

use std::io::{self, Write};

const HEADER_BYTES: u64 = 5;
const BLOCK_BYTES_MAX: u16 = u16::MAX;

/// Returns the framed length of a file of `size` bytes.
pub(super) fn length(size: u64) -> u64 {
    data_length(size).saturating_add(HEADER_BYTES * empty_blocks(size))
}

fn data_length(size: u64) -> u64 {
    size.saturating_add(HEADER_BYTES * size.div_ceil(BLOCK_BYTES_MAX.into()))
}

/// Returns how many empty blocks end a file. Readers disagree on whether a length of exactly
/// `u32::MAX` uses ZIP64, so a second block avoids it.
fn empty_blocks(size: u64) -> u64 {
    1 + u64::from(data_length(size) == u64::from(u32::MAX) - HEADER_BYTES)
}

/// Writes one file, whose size is known.
pub(super) struct Framer<W> {
    out: W,
    size: u64,
    written: u64,
    /// The bytes that the current block still needs.
    block_left: usize,
}

impl<W: Write> Framer<W> {
    pub(super) const fn new(out: W, size: u64) -> Self {
        Self { out, size, written: 0, block_left: 0 }
    }

    pub(super) fn append(&mut self, mut bytes: &[u8]) -> io::Result<()> {
        if bytes.len() as u64 > self.size - self.written {
            return Err(self.wrong_size());
        }
        while !bytes.is_empty() {
            if self.block_left == 0 {
                let block_bytes =
                    u16::try_from(self.size - self.written).unwrap_or(BLOCK_BYTES_MAX);
                self.start_block(block_bytes, false)?;
            }
            let (part, rest) = bytes.split_at(bytes.len().min(self.block_left));
            self.out.write_all(part)?;
            self.written += part.len() as u64;
            self.block_left -= part.len();
            bytes = rest;
        }
        Ok(())
    }

    pub(super) fn finish(mut self) -> io::Result<W> {
        if self.written != self.size {
            return Err(self.wrong_size());
        }
        for later in (0..empty_blocks(self.size)).rev() {
            self.start_block(0, later == 0)?;
        }
        Ok(self.out)
    }

    fn start_block(&mut self, bytes: u16, is_last: bool) -> io::Result<()> {
        self.block_left = bytes.into();
        let [low, high] = bytes.to_le_bytes();
        self.out.write_all(&[is_last.into(), low, high, !low, !high])
    }

    fn wrong_size(&self) -> io::Error {
        io::Error::other(format!("a file does not have its recorded {} bytes", self.size))
    }
}

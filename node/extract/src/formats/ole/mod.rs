//! Reads the binary formats of Microsoft Office. Each is a set of streams in an OLE compound file.

mod excel;
mod outlook;
mod powerpoint;
mod word;

use std::io::{Cursor, Read};

use cfb::CompoundFile;
use encoding_rs::UTF_16LE;
use protocol_federation::text::SkipReason;

use super::{Budget, Output};

pub(super) fn read(
    file: &[u8],
    depth: usize,
    budget: &Budget,
    output: &mut Output,
) -> Result<(), SkipReason> {
    let file = CompoundFile::open(Cursor::new(file)).map_err(|_| SkipReason::Damaged)?;
    let mut streams = Streams { file, budget };
    let has = |name: &str| streams.file.is_stream(name);
    if has("EncryptedPackage") {
        Err(SkipReason::Password)
    } else if has(word::STREAM) {
        word::read(&mut streams, output)
    } else if let Some(name) = ["Workbook", "Book"].into_iter().find(|name| has(name)) {
        excel::read(&streams.read(name)?, output)
    } else if has(powerpoint::STREAM) {
        powerpoint::read(&mut streams, output)
    } else if has(outlook::PROPERTIES) {
        outlook::read(&mut streams, "", depth, output)
    } else {
        Err(SkipReason::Unsupported)
    }
}

struct Streams<'a> {
    file: CompoundFile<Cursor<&'a [u8]>>,
    budget: &'a Budget,
}

impl Streams<'_> {
    /// Returns a stream. Most are optional, so a missing one counts as empty.
    fn read(&mut self, path: &str) -> Result<Vec<u8>, SkipReason> {
        let mut bytes = Vec::new();
        if self.file.is_stream(path) {
            let mut stream = self.file.open_stream(path).map_err(|_| SkipReason::Damaged)?;
            // Streams can share sectors, so together they may be larger than the file.
            self.budget.spend(stream.len())?;
            stream.read_to_end(&mut bytes).map_err(|_| SkipReason::Damaged)?;
        }
        Ok(bytes)
    }
}

fn slice(bytes: &[u8], offset: usize, length: usize) -> Result<&[u8], SkipReason> {
    bytes.get(offset..).and_then(|rest| rest.get(..length)).ok_or(SkipReason::Damaged)
}

fn array<const N: usize>(bytes: &[u8], offset: usize) -> Result<[u8; N], SkipReason> {
    slice(bytes, offset, N)?.try_into().map_err(|_| SkipReason::Damaged)
}

fn u16_at(bytes: &[u8], offset: usize) -> Result<u16, SkipReason> {
    array(bytes, offset).map(u16::from_le_bytes)
}

/// Reads a 32-bit field, which is usually an offset or a length.
fn u32_at(bytes: &[u8], offset: usize) -> Result<usize, SkipReason> {
    array(bytes, offset).map(|field| u32::from_le_bytes(field) as usize)
}

fn utf16(bytes: &[u8]) -> String {
    UTF_16LE.decode_without_bom_handling(bytes).0.into_owned()
}

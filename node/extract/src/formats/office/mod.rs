//! Reads Office Open XML (ECMA-376) and OpenDocument files. Both are ZIP packages of XML parts.

mod cells;
mod numbers;
mod ooxml;
mod open_document;
mod package;
mod xml;

use protocol_federation::text::SkipReason;

use super::{Budget, Output};
pub(super) use open_document::read_flat;
use package::Package;

/// The size and alignment of a directory entry in an OLE file. An entry starts with its name.
const OLE_ENTRY_BYTES: usize = 128;

pub(super) fn read_zip(
    file: &[u8],
    budget: &Budget,
    output: &mut Output,
) -> Result<(), SkipReason> {
    let package = Package::open(file, budget)?;
    match ooxml::main_part(&package)? {
        Some(main) => ooxml::read(&package, &main, output),
        None => open_document::read(&package, output),
    }
}

/// Tells a password-protected Office Open XML file from the older binary formats.
pub(super) fn ole_reason(file: &[u8]) -> SkipReason {
    let name: Vec<u8> = "EncryptedPackage".encode_utf16().flat_map(u16::to_le_bytes).collect();
    if file.chunks(OLE_ENTRY_BYTES).any(|entry| entry.starts_with(&name)) {
        SkipReason::Password
    } else {
        SkipReason::Unsupported
    }
}

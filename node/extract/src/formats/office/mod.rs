//! Reads Office Open XML (ECMA-376), OpenDocument and EPUB files. All are ZIP packages of XML parts.

mod cells;
mod epub;
mod format_code;
mod numbers;
mod ooxml;
mod open_document;
mod package;
mod xml;

use protocol_federation::text::SkipReason;

use super::{Budget, Output};
pub(super) use numbers::CellStyles;
pub(super) use open_document::read_flat;
use package::Package;

pub(super) fn read_zip(
    file: &[u8],
    budget: &Budget,
    output: &mut Output,
) -> Result<(), SkipReason> {
    let package = Package::open(file, budget)?;
    match ooxml::main_part(&package)? {
        Some(main) => ooxml::read(&package, &main, output),
        None if package.has(epub::CONTAINER) => epub::read(&package, output),
        None => open_document::read(&package, output),
    }
}

//! Parsers that turn the bytes of a document into text. They use no files, processes or threads.
//!
//! The libraries behind them can loop or exhaust memory, so untrusted files belong in the sandbox.

pub mod charset;
mod detect;
#[cfg(test)]
mod formats_tests;
mod html;
mod mail;
mod office;
mod ole;
mod output;
mod pdf;
mod rtf;
#[cfg(any(test, feature = "test-zip"))]
pub mod test_zip;

use std::cell::Cell;

use protocol_base::limits::TEXT_BYTES_MAX;
use protocol_federation::text::{PAGE_BREAK, SkipReason, Text};

pub use detect::{Format, SNIFF_BYTES, sniff};
use output::Output;

/// The compressed parts of one file, including its attachments, may expand to this size in total.
const EXPANDED_BYTES_MAX: u64 = 256 << 20;

/// The most PDFs and pictures that are read from one e-mail or mailbox.
pub(crate) const ATTACHMENTS_MAX: usize = 2000;

/// The part of a plain text file that is decoded. It fills the output in any encoding.
const PLAIN_BYTES_MAX: usize = 4 * TEXT_BYTES_MAX;

/// What the built-in parsers found in a file.
#[derive(Debug)]
pub struct Parsed {
    pub text: Result<Text, SkipReason>,
    /// The distinct PDFs and pictures in an e-mail, unread because they may need system programs.
    pub attachments: Vec<Vec<u8>>,
}

/// Reads a file. A PDF is read with the built-in parser.
#[must_use]
pub fn parse(format: Format, file: &[u8]) -> Parsed {
    let mut output = Output::new(format == Format::Pdf);
    let outcome = read(format, file, 0, &Budget::default(), &mut output);
    Parsed { attachments: output.take_attachments(), text: outcome.and_then(|()| output.finish()) }
}

/// Normalises the output of `pdftotext` or `tesseract`, and keeps each [`PAGE_BREAK`].
///
/// # Errors
/// [`SkipReason::NoText`] if every page is blank.
pub fn clean_pages(raw: &str) -> Result<Text, SkipReason> {
    let mut output = Output::new(true);
    for page in raw.split_inclusive(PAGE_BREAK) {
        match page.strip_suffix(PAGE_BREAK) {
            Some(page) => output.push_page(page),
            None => output.push_lines(page),
        }
    }
    output.finish()
}

/// Appends the text of a file that is attached inside `depth` e-mail messages.
fn read(
    format: Format,
    file: &[u8],
    depth: usize,
    budget: &Budget,
    output: &mut Output,
) -> Result<(), SkipReason> {
    match format {
        Format::Pdf => pdf::read(file, budget, output)?,
        Format::Picture | Format::Heif => return Err(SkipReason::NeedsOcr),
        Format::Zip => office::read_zip(file, budget, output)?,
        Format::Ole => ole::read(file, depth, budget, output)?,
        Format::Rtf => rtf::read(file, output)?,
        Format::FlatOpenDocument => office::read_flat(&charset::decode(file), output)?,
        Format::Html => html::read(&charset::decode(file), output),
        Format::Mail => mail::read(file, depth, budget, output),
        Format::Plain => {
            output.push(&charset::detect(file, true).decode(prefix(file, PLAIN_BYTES_MAX)).0);
            if file.len() > PLAIN_BYTES_MAX {
                output.mark_truncated();
            }
        }
    }
    Ok(())
}

fn prefix(bytes: &[u8], length: usize) -> &[u8] {
    bytes.get(..length).unwrap_or(bytes)
}

/// Counts the bytes that one file has expanded to.
#[derive(Default)]
struct Budget(Cell<u64>);

impl Budget {
    fn spend(&self, bytes: u64) -> Result<(), SkipReason> {
        self.0.set(self.0.get().saturating_add(bytes));
        if self.0.get() > EXPANDED_BYTES_MAX { Err(SkipReason::TooLarge) } else { Ok(()) }
    }
}

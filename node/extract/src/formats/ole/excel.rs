//! Reads xls files of Excel 5 to 2003, which are lists of records, as specified in MS-XLS.

use std::collections::BTreeMap;

use encoding_rs::{Encoding, WINDOWS_1252};
use protocol_federation::text::SkipReason;

use super::{array, slice, u16_at, u32_at, utf16};
use crate::formats::office::CellStyles;
use crate::formats::{Output, charset};

const FORMULA: u16 = 0x0006;
const END_OF_SHEET: u16 = 0x000a;
const DATE_1904: u16 = 0x0022;
const FILE_PASSWORD: u16 = 0x002f;
const CONTINUE: u16 = 0x003c;
const CODE_PAGE: u16 = 0x0042;
const SHEET_NAME: u16 = 0x0085;
const SHORT_NUMBERS: u16 = 0x00bd;
const RICH_LABEL: u16 = 0x00d6;
const CELL_STYLE: u16 = 0x00e0;
const SHARED_STRINGS: u16 = 0x00fc;
const SHARED_LABEL: u16 = 0x00fd;
const TEXT_BOX: u16 = 0x01b6;
const NUMBER: u16 = 0x0203;
const LABEL: u16 = 0x0204;
const FORMULA_STRING: u16 = 0x0207;
const SHORT_NUMBER: u16 = 0x027e;
const NUMBER_FORMAT: u16 = 0x041e;

/// The version in the first record of Excel 5 and 95, which do not use Unicode.
const VERSION_95: u16 = 0x0500;

/// The flags of a string.
const IS_WIDE: usize = 1;
const HAS_PHONETICS: usize = 4;
const HAS_RUNS: usize = 8;

pub(super) fn read(stream: &[u8], output: &mut Output) -> Result<(), SkipReason> {
    let code_page = (u16_at(stream, 4)? == VERSION_95).then_some(WINDOWS_1252);
    let mut reader = Reader { rest: stream, code_page, ..Reader::default() };
    let mut kind = 0;
    while !output.is_full() {
        if let Some(name) = reader.sheet_names.get(&(stream.len() - reader.rest.len())) {
            output.push_line(name);
        }
        kind = match reader.next_record() {
            Ok(next) => next,
            // Padding may follow the last sheet.
            Err(_) if matches!(kind, 0 | END_OF_SHEET) => break,
            Err(reason) => return Err(reason),
        };
        match reader.read_record(kind, output) {
            Err(SkipReason::Damaged) => output.mark_truncated(),
            result => result?,
        }
    }
    Ok(())
}

#[derive(Default)]
struct Reader<'a> {
    /// The unread part of the current record, and the records after it.
    data: &'a [u8],
    rest: &'a [u8],
    /// `None` if strings are in Unicode.
    code_page: Option<&'static Encoding>,
    /// Keyed by the offset of the sheet's first record.
    sheet_names: BTreeMap<usize, String>,
    strings: Vec<String>,
    styles: CellStyles,
    row: usize,
}

impl<'a> Reader<'a> {
    fn read_record(&mut self, kind: u16, output: &mut Output) -> Result<(), SkipReason> {
        match kind {
            FILE_PASSWORD => return Err(SkipReason::Password),
            CODE_PAGE if self.code_page.is_some() => {
                self.code_page = charset::code_page(self.integer(2)?).or(self.code_page);
            }
            DATE_1904 => self.styles.counts_from_1904 = self.integer(2)? == 1,
            CELL_STYLE => self.styles.format_ids.push(u16_at(self.data, 2)?),
            NUMBER_FORMAT => {
                let id = u16_at(self.take(2)?, 0)?;
                let code = self.string(if self.code_page.is_some() { 1 } else { 2 })?;
                self.styles.define(id, &code);
            }
            SHEET_NAME => {
                let offset = u32_at(self.take(6)?, 0)?;
                let name = self.string(1)?;
                self.sheet_names.insert(offset, name);
            }
            SHARED_STRINGS => {
                self.take(8)?;
                while !self.data.is_empty() || self.continue_record().is_ok() {
                    let text = self.string(2)?;
                    self.strings.push(text);
                }
            }
            TEXT_BOX => {
                let length = u16_at(std::mem::take(&mut self.data), 10)?;
                output.push_line(&self.characters(length.into(), 0)?);
            }
            FORMULA_STRING => output.push(&self.string(2)?),
            FORMULA | LABEL | NUMBER | RICH_LABEL | SHARED_LABEL | SHORT_NUMBER | SHORT_NUMBERS => {
                self.read_cell(kind, output)?;
            }
            _ => {}
        }
        Ok(())
    }

    fn read_cell(&mut self, kind: u16, output: &mut Output) -> Result<(), SkipReason> {
        let row = self.integer(2)?;
        output.separate(if row == self.row { '\t' } else { '\n' });
        self.row = row;
        let _column = self.integer(2)?;
        if matches!(kind, SHORT_NUMBER | SHORT_NUMBERS) {
            while let Ok(cell) = self.take(6) {
                let number = short_number(i32::from_le_bytes(array(cell, 2)?));
                self.styles.push(u16_at(cell, 0)?.into(), &number.to_string(), output);
                output.separate('\t');
            }
            return Ok(());
        }
        let style = self.integer(2)?;
        match kind {
            LABEL | RICH_LABEL => output.push(&self.string(2)?),
            SHARED_LABEL => {
                output.push(self.strings.get(u32_at(self.data, 0)?).ok_or(SkipReason::Damaged)?);
            }
            _ => {
                // A formula stores a NaN if its result is not a number.
                let number = f64::from_le_bytes(array(self.data, 0)?);
                if number.is_finite() {
                    self.styles.push(style, &number.to_string(), output);
                }
            }
        }
        Ok(())
    }

    /// Moves to the next record, and returns its type.
    fn next_record(&mut self) -> Result<u16, SkipReason> {
        let kind = u16_at(self.rest, 0)?;
        self.data = slice(self.rest, 4, u16_at(self.rest, 2)?.into())?;
        self.rest = &self.rest[4 + self.data.len()..];
        Ok(kind)
    }

    fn continue_record(&mut self) -> Result<u16, SkipReason> {
        if u16_at(self.rest, 0)? == CONTINUE {
            self.next_record()
        } else {
            Err(SkipReason::Damaged)
        }
    }

    fn take(&mut self, length: usize) -> Result<&'a [u8], SkipReason> {
        self.data.split_off(..length).ok_or(SkipReason::Damaged)
    }

    fn integer(&mut self, bytes: usize) -> Result<usize, SkipReason> {
        Ok(self.take(bytes)?.iter().rfold(0, |high, byte| high << 8 | usize::from(*byte)))
    }

    fn string(&mut self, length_bytes: usize) -> Result<String, SkipReason> {
        let length = self.integer(length_bytes)?;
        if let Some(code_page) = self.code_page {
            return Ok(code_page.decode_without_bom_handling(self.take(length)?).0.into_owned());
        }
        let flags = self.integer(1)?;
        let run_bytes = if flags & HAS_RUNS == 0 { 0 } else { 4 * self.integer(2)? };
        let phonetic_bytes = if flags & HAS_PHONETICS == 0 { 0 } else { self.integer(4)? };
        let text = self.characters(length, flags)?;
        let mut skipped = run_bytes + phonetic_bytes;
        while self.take(skipped).is_err() {
            skipped -= self.data.len();
            self.continue_record()?;
        }
        Ok(text)
    }

    /// Each record that continues a string says again how wide its characters are.
    fn characters(&mut self, length: usize, mut flags: usize) -> Result<String, SkipReason> {
        let mut units: Vec<u8> = Vec::new();
        for _ in 0..length {
            while self.data.is_empty() {
                self.continue_record()?;
                flags = self.integer(1)?;
            }
            let unit = self.integer(if flags & IS_WIDE == 0 { 1 } else { 2 })?;
            units.extend_from_slice(&unit.to_le_bytes()[..2]);
        }
        Ok(utf16(&units))
    }
}

/// Decodes an `RkNumber`: 30 bits of an integer or of a float, which may be in hundredths.
fn short_number(bits: i32) -> f64 {
    let float = f64::from_bits(u64::from(bits.cast_unsigned() & !3) << 32);
    let number = if bits & 2 == 0 { float } else { f64::from(bits >> 2) };
    if bits & 1 == 0 { number } else { number / 100.0 }
}

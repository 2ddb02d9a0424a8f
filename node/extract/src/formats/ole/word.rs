//! Reads doc files of Word 6 to 2003, as specified in MS-DOC. One table lists the pieces of all
//! text, including headers, notes, comments and text boxes.

use encoding_rs::WINDOWS_1252;
use protocol_federation::text::SkipReason;

use super::{Streams, slice, u16_at, u32_at, utf16};
use crate::formats::{Output, charset};

pub(super) const STREAM: &str = "WordDocument";

/// Offsets in the file information block, with which the stream starts.
const VERSION: usize = 0x02;
const FLAGS: usize = 0x0a;
const TEXT_START: usize = 0x18;
const TEXT_END: usize = 0x1c;
const PIECE_TABLE_95: usize = 0x160;
const PIECE_TABLE: usize = 0x1a2;

const IS_FAST_SAVED: u16 = 0x0004;
const IS_ENCRYPTED: u16 = 0x0100;
const USES_SECOND_TABLE: u16 = 0x0200;

/// Marks the position of a piece that has one byte per character.
const IS_COMPRESSED: usize = 1 << 30;

pub(super) fn read(streams: &mut Streams<'_>, output: &mut Output) -> Result<(), SkipReason> {
    let document = streams.read(STREAM)?;
    let flags = u16_at(&document, FLAGS)?;
    if flags & IS_ENCRYPTED != 0 {
        return Err(SkipReason::Password);
    }
    let budget = streams.budget;
    let take = |offset: usize, length: usize| {
        let bytes = slice(&document, offset, length)?;
        // Pieces can overlap, so together they may be larger than the file.
        budget.spend(length as u64).map(|()| bytes)
    };
    let mut text = String::new();
    if !matches!(u16_at(&document, VERSION)?, 101..=105) {
        let table =
            streams.read(if flags & USES_SECOND_TABLE == 0 { "0Table" } else { "1Table" })?;
        for (position, length) in pieces(&table, u32_at(&document, PIECE_TABLE)?)? {
            if position & IS_COMPRESSED == 0 {
                text += &utf16(take(position, length.saturating_mul(2))?);
            } else {
                let bytes = take((position - IS_COMPRESSED) / 2, length)?;
                text += &WINDOWS_1252.decode_without_bom_handling(bytes).0;
            }
        }
    } else if flags & IS_FAST_SAVED == 0 {
        let start = u32_at(&document, TEXT_START)?;
        let length = u32_at(&document, TEXT_END)?.saturating_sub(start);
        text += &charset::decode(take(start, length)?);
    } else {
        let mut bytes = Vec::new();
        for (position, length) in pieces(&document, u32_at(&document, PIECE_TABLE_95)?)? {
            bytes.extend_from_slice(take(position, length)?);
        }
        text += &charset::decode(&bytes);
    }
    push_visible(&text, output);
    Ok(())
}

/// Returns the position and the number of characters of each piece, from a `Clx` structure.
fn pieces(table: &[u8], mut offset: usize) -> Result<Vec<(usize, usize)>, SkipReason> {
    // Blocks of formatting come first.
    while table.get(offset) == Some(&1) {
        offset += 3 + usize::from(u16_at(table, offset + 1)?);
    }
    if table.get(offset) != Some(&2) {
        return Err(SkipReason::Damaged);
    }
    // The list has the 4-byte boundaries of the pieces, and then 8 bytes about each piece.
    let list = slice(table, offset + 5, u32_at(table, offset + 1)?)?;
    let count = list.len() / 12;
    let piece = |index: usize| {
        let length = u32_at(list, 4 * index + 4)?.saturating_sub(u32_at(list, 4 * index)?);
        Ok((u32_at(list, 4 * (count + 1) + 8 * index + 2)?, length))
    };
    (0..count).map(piece).collect()
}

/// Leaves out the codes of fields. A field is `\x13 code \x14 result \x15`, and fields can nest.
fn push_visible(text: &str, output: &mut Output) {
    let mut depth = 0_usize;
    let mut hidden_depth: Option<usize> = None;
    for character in text.chars() {
        match character {
            _ if output.is_full() => break,
            '\x13' => {
                depth += 1;
                hidden_depth = hidden_depth.or(Some(depth));
            }
            '\x14' | '\x15' => {
                hidden_depth = hidden_depth.filter(|hidden| *hidden < depth);
                depth = depth.saturating_sub(usize::from(character == '\x15'));
            }
            _ if hidden_depth.is_some() => {}
            '\r' => output.separate('\n'),
            // The end of a cell, a non-breaking hyphen and an optional hyphen.
            '\x07' => output.separate('\t'),
            '\x1e' => output.push("-"),
            '\x1f' => {}
            // The anchors of pictures, notes and comments.
            '\0'..='\x08' => output.separate(' '),
            _ => output.push(character.encode_utf8(&mut [0; 4])),
        }
    }
}

//! Reads ppt files of PowerPoint 97 to 2003, which are trees of records, as specified in MS-PPT.

use std::collections::BTreeMap;

use encoding_rs::mem::decode_latin1;
use protocol_federation::text::SkipReason;

use super::{Streams, slice, u16_at, u32_at, utf16};
use crate::formats::{Budget, Output};

pub(super) const STREAM: &str = "PowerPoint Document";

const PLAIN_TOKEN: usize = 0xe391_c05f;
const ENCRYPTED_TOKEN: usize = 0xf3d1_c4df;

/// A record starts with its version and instance, its type and its length.
const HEADER_BYTES: usize = 8;
const CONTAINER_VERSION: u16 = 0xf;

const DOCUMENT: u16 = 0x03e8;
const SLIDE: u16 = 0x03ee;
const NOTES: u16 = 0x03f0;
/// This record claims to be a container, but holds a ZIP archive.
const TABLE_STYLES: u16 = 0x0428;
const TEXT_CHARS: u16 = 0x0fa0;
const TEXT_BYTES: u16 = 0x0fa8;
const STRING: u16 = 0x0fba;
const HEADERS_FOOTERS: u16 = 0x0fd9;
const BINARY_TAG: u16 = 0x138b;
const COMMENT: u16 = 0x2ee0;

pub(super) fn read(streams: &mut Streams<'_>, output: &mut Output) -> Result<(), SkipReason> {
    let user = streams.read("Current User")?;
    match u32_at(&user, 12) {
        Ok(PLAIN_TOKEN) if !streams.file.is_stream("EncryptedSummary") => {}
        Ok(PLAIN_TOKEN | ENCRYPTED_TOKEN) => return Err(SkipReason::Password),
        _ => return Err(SkipReason::Unsupported),
    }
    let stream = streams.read(STREAM)?;
    for offset in current_objects(&stream, u32_at(&user, 16)?, streams.budget)?.into_values() {
        match read_object(&stream, offset, streams.budget, output) {
            Err(SkipReason::Damaged) => output.mark_truncated(),
            result => result?,
        }
    }
    Ok(())
}

fn body(stream: &[u8], offset: usize) -> Result<&[u8], SkipReason> {
    slice(stream, offset + HEADER_BYTES, u32_at(stream, offset + 4)?)
}

/// Returns the offset of each object by its id. A fast save appends the changed objects and an edit
/// record, so the stream can also hold outdated slides.
fn current_objects(
    stream: &[u8],
    mut edit_offset: usize,
    budget: &Budget,
) -> Result<BTreeMap<usize, usize>, SkipReason> {
    let mut objects = BTreeMap::new();
    loop {
        let edit = body(stream, edit_offset)?;
        let directory = body(stream, u32_at(edit, 12)?)?;
        budget.spend(directory.len() as u64)?;
        let mut fields = directory.chunks(4).flat_map(|field| u32_at(field, 0));
        // Each run of offsets starts with a 20-bit id and a 12-bit count.
        while let Some(run) = fields.next() {
            for (id, offset) in (run & 0xf_ffff..).zip(fields.by_ref().take(run >> 20)) {
                objects.entry(id).or_insert(offset);
            }
        }
        let previous = u32_at(edit, 8)?;
        if previous == 0 || previous >= edit_offset {
            return Ok(objects);
        }
        edit_offset = previous;
    }
}

fn read_object(
    stream: &[u8],
    start: usize,
    budget: &Budget,
    output: &mut Output,
) -> Result<(), SkipReason> {
    let records = body(stream, start)?;
    match u16_at(stream, start + 2)? {
        DOCUMENT | SLIDE => {}
        // The master of the notes belongs to no slide. Like other masters, it holds only prompts.
        NOTES if matches!(u32_at(records, HEADER_BYTES)?, 1..0x8000_0000) => {}
        _ => return Ok(()),
    }
    budget.spend(records.len() as u64)?;
    let mut offset = 0;
    // Outside comments and footers, string records hold internal names.
    let mut visible_strings_end = 0;
    while offset < records.len() && !output.is_full() {
        let kind = u16_at(records, offset + 2)?;
        let data = body(records, offset)?;
        match kind {
            TEXT_BYTES => output.push_line(&decode_latin1(data)),
            TEXT_CHARS => output.push_line(&utf16(data)),
            STRING if offset < visible_strings_end => output.push_line(&utf16(data)),
            COMMENT | HEADERS_FOOTERS => visible_strings_end = offset + HEADER_BYTES + data.len(),
            _ => {}
        }
        let is_container = u16_at(records, offset)? & 0xf == CONTAINER_VERSION;
        let has_children = kind == BINARY_TAG || (is_container && kind != TABLE_STYLES);
        offset += HEADER_BYTES + if has_children { 0 } else { data.len() };
    }
    Ok(())
}

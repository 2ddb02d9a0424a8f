//! Finds the date in HEIF images and in MP4 and QuickTime videos, which all consist of nested boxes
//! (ISO/IEC 14496-12). Many boxes start with one byte of version and three of flags.

use core::iter;

use protocol_base::WallTime;

use super::view::FileView;
use super::{Taken, exif};

/// The metadata key under which Apple devices record the local time.
const CREATION_DATE_KEY: &[u8] = b"com.apple.quicktime.creationdate";

/// Seconds from 1904, the epoch of a movie header, to 1970.
const MOVIE_EPOCH_SECONDS: u64 = 2_082_844_800;

struct MediaBox<'a> {
    name: [u8; 4],
    body: FileView<'a>,
}

/// Lists consecutive boxes, up to the first that is malformed.
fn boxes(mut rest: FileView<'_>) -> impl Iterator<Item = MediaBox<'_>> {
    iter::from_fn(move || {
        let (header_bytes, size) = match rest.big_endian(0, 4)? {
            0 => (8, rest.size),
            1 => (16, rest.big_endian(8, 8)?),
            size => (8, size),
        };
        let name = rest.array::<4>(4)?;
        let body = rest.slice(0, size)?.skip(header_bytes)?;
        rest = rest.skip(size)?;
        Some(MediaBox { name, body })
    })
}

fn child<'a>(parent: FileView<'a>, name: &[u8; 4]) -> Option<FileView<'a>> {
    boxes(parent).find(|found| found.name == *name).map(|found| found.body)
}

pub(super) fn date(file: FileView<'_>) -> Option<Taken> {
    for MediaBox { name, body } in boxes(file) {
        if name == *b"moov" {
            return movie_date(body);
        }
        if name == *b"meta"
            && let Some(taken) = image_date(file, body)
        {
            return Some(taken);
        }
    }
    None
}

fn image_date(file: FileView<'_>, meta: FileView<'_>) -> Option<Taken> {
    let meta = meta.skip(4)?;
    let id = exif_item_id(child(meta, b"iinf")?)?;
    let location = locate_item(child(meta, b"iloc")?, id)?;
    let mut item = if location.is_inline {
        child(meta, b"idat")?.skip(location.offset)?
    } else {
        file.skip(location.offset)?
    };
    let padding = item.take_number(4)?;
    exif::date(item.skip(padding)?)
}

fn exif_item_id(items: FileView<'_>) -> Option<u64> {
    let count_bytes = if items.big_endian(0, 1)? == 0 { 2 } else { 4 };
    boxes(items.skip(4 + count_bytes)?).find_map(|MediaBox { body, .. }| {
        let id_bytes = if body.big_endian(0, 1)? < 3 { 2 } else { 4 };
        if body.has(6 + id_bytes, b"Exif") { body.big_endian(4, id_bytes) } else { None }
    })
}

/// The start of an item's first extent.
struct ItemLocation {
    /// Whether the offset is relative to the `idat` box instead of the file.
    is_inline: bool,
    offset: u64,
}

fn locate_item(mut table: FileView<'_>, wanted: u64) -> Option<ItemLocation> {
    let version = table.take_number(4)? >> 24;
    let widths = table.take_number(2)?;
    let [offset_bytes, length_bytes, base_bytes] = [12, 8, 4].map(|bit: u32| (widths >> bit) & 0xf);
    let index_bytes = if version == 0 { 0 } else { widths & 0xf };
    let id_bytes = if version < 2 { 2 } else { 4 };
    for _ in 0..table.take_number(id_bytes)? {
        let id = table.take_number(id_bytes)?;
        let is_inline = version > 0 && table.take_number(2)? == 1;
        // Skip the reference to an external file, which is never followed.
        table = table.skip(2)?;
        let base = table.take_number(base_bytes)?;
        let extents = table.take_number(2)?;
        if id == wanted {
            let offset = base.checked_add(table.big_endian(index_bytes, offset_bytes)?)?;
            return Some(ItemLocation { is_inline, offset });
        }
        table = table.skip(extents * (index_bytes + offset_bytes + length_bytes))?;
    }
    None
}

/// Prefers a local time to that of the movie header, which is in UTC.
fn movie_date(movie: FileView<'_>) -> Option<Taken> {
    child(movie, b"meta")
        .and_then(local_date)
        .or_else(|| local_date(child(child(movie, b"udta")?, b"meta")?))
        .or_else(|| header_date(child(movie, b"mvhd")?))
}

fn local_date(meta: FileView<'_>) -> Option<Taken> {
    // This box has a version and flags in MP4, but not in QuickTime.
    let meta = if meta.big_endian(0, 4)? == 0 { meta.skip(4)? } else { meta };
    let keys = boxes(child(meta, b"keys")?.skip(8)?);
    let (number, _) = (1_u32..).zip(keys).find(|(_, key)| key.body.has(0, CREATION_DATE_KEY))?;
    let value = child(child(meta, b"ilst")?, &number.to_be_bytes())?;
    // The text follows a type and a locale.
    Taken::parse(&child(value, b"data")?.array::<19>(8)?)
}

fn header_date(header: FileView<'_>) -> Option<Taken> {
    let time_bytes = if header.big_endian(0, 1)? == 0 { 4 } else { 8 };
    let seconds = header.big_endian(4, time_bytes)?.checked_sub(MOVIE_EPOCH_SECONDS)?;
    // A program that does not know the time writes one of the two epochs.
    let seconds = u32::try_from(seconds).ok().filter(|seconds| *seconds > 0)?;
    Some(Taken::from_utc(WallTime::from_unix_millis(u64::from(seconds) * 1000)))
}

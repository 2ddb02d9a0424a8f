//! Reads and edits the `meta` box, which describes the images of a HEIC or AVIF file.

use super::boxes::{MediaBox, boxes, child};
use super::view::{FileView, with_view};
use super::{Taken, exif};

/// Returns the content of the first `colr` box. Encoders put the main image's first.
pub fn colour(bytes: &[u8]) -> Option<&[u8]> {
    bytes.get(with_view(bytes, |file| in_meta(file, &[b"iprp", b"ipco", b"colr"])?.range())?)
}

/// Renames the references by which several images of a HEIF file share metadata or an auxiliary image.
///
/// The HDR photos of iOS 18 have such references, and libheif before 1.18 refuses them.
pub fn hide_shared_references(bytes: &mut [u8]) {
    let headers = with_view(bytes, |file| {
        let references = in_meta(file, &[b"iref"])?;
        let id_bytes = if references.has(0, &[0]) { 2 } else { 4 };
        let hidden = boxes(references.skip(4)?).filter(|MediaBox { kind, body, .. }| {
            // A reference holds its source, a 16-bit count and its targets.
            let is_shared = body.size > 2 * id_bytes + 2;
            // Thumbnails need no metadata, but an unshared auxiliary image may be the transparency.
            kind == b"cdsc" || (kind == b"auxl" && is_shared)
        });
        hidden.map(|reference| reference.header.range()).collect::<Option<Vec<_>>>()
    });
    for header in headers.unwrap_or_default() {
        bytes[header][4..8].copy_from_slice(b"skip");
    }
}

fn in_meta<'a>(file: FileView<'a>, path: &[&[u8; 4]]) -> Option<FileView<'a>> {
    path.iter().copied().try_fold(child(file, b"meta")?.skip(4)?, child)
}

pub(super) fn date(file: FileView<'_>, meta: FileView<'_>) -> Option<Taken> {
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

#[cfg(test)]
mod tests {
    use super::{colour, hide_shared_references};

    fn boxed(kind: &[u8], parts: &[&[u8]]) -> Vec<u8> {
        let content = parts.concat();
        let size = u32::try_from(content.len() + 8).unwrap().to_be_bytes();
        [size.as_slice(), kind, content.as_slice()].concat()
    }

    fn heif(metadata_kind: &[u8], shared_kind: &[u8]) -> Vec<u8> {
        let two_targets: &[u8] = &[0, 9, 0, 2, 0, 1, 0, 2];
        let references = [
            boxed(b"dimg", &[two_targets]),
            boxed(metadata_kind, &[two_targets]),
            boxed(shared_kind, &[two_targets]),
            boxed(b"auxl", &[&[0, 8, 0, 1, 0, 1]]),
        ];
        let references = boxed(b"iref", &[&[0; 4], references.concat().as_slice()]);
        let properties = boxed(b"iprp", &[&boxed(b"ipco", &[&boxed(b"colr", &[b"nclx"])])]);
        [boxed(b"ftyp", &[b"heic"]), boxed(b"meta", &[&[0; 4], &references, &properties])].concat()
    }

    #[test]
    fn hides_shared_references_but_keeps_tiles_and_transparency() {
        let mut file = heif(b"cdsc", b"auxl");
        hide_shared_references(&mut file);
        assert_eq!(file, heif(b"skip", b"skip"));
    }

    #[test]
    fn reads_no_further_than_a_truncated_file() {
        let mut file = heif(b"cdsc", b"auxl");
        assert_eq!(colour(&file), Some(b"nclx".as_slice()));
        while file.pop().is_some() {
            hide_shared_references(&mut file);
            assert!(colour(&file).is_none_or(|content| content.len() < 4));
        }
    }
}

//! Reads and edits the boxes of ISO base media files (ISO/IEC 14496-12), such as MP4 and HEIC.
//! The work is linear in the bytes given.

use std::ops::Range;

/// The length of a header that has a 64-bit size.
pub const HEADER_BYTES_MAX: u64 = 16;

#[derive(Clone, Copy, Debug)]
pub struct BoxHeader {
    pub kind: [u8; 4],
    /// The length of the box, including its header.
    pub size: u64,
    header_bytes: usize,
}

impl BoxHeader {
    /// Parses the header at the start of `bytes`. A box that exceeds `remaining` bytes is cut short.
    pub fn parse(bytes: &[u8], remaining: u64) -> Option<Self> {
        let (size, rest) = bytes.split_first_chunk::<4>()?;
        let (kind, rest) = rest.split_first_chunk::<4>()?;
        let (size, header_bytes) = match u32::from_be_bytes(*size) {
            0 => (remaining, 8_usize),
            1 => (u64::from_be_bytes(*rest.first_chunk::<8>()?), 16),
            size => (u64::from(size), 8),
        };
        let size = size.min(remaining);
        (size >= header_bytes as u64).then_some(Self { kind: *kind, size, header_bytes })
    }
}

/// A box within a buffer.
struct PlacedBox {
    kind: [u8; 4],
    start: usize,
    content: Range<usize>,
}

/// Removes the first box from the range `rest` of `file`.
fn next_box(file: &[u8], rest: &mut Range<usize>) -> Option<PlacedBox> {
    let bytes = file.get(rest.clone())?;
    let header = BoxHeader::parse(bytes, bytes.len() as u64)?;
    let start = rest.start;
    rest.start += usize::try_from(header.size).ok()?;
    Some(PlacedBox { kind: header.kind, start, content: start + header.header_bytes..rest.start })
}

/// Returns the content of the first box at `path`.
fn find(file: &[u8], path: &[[u8; 4]]) -> Option<Range<usize>> {
    path.iter().try_fold(0..file.len(), |mut rest, kind| {
        let found = std::iter::from_fn(|| next_box(file, &mut rest)).find(|it| it.kind == *kind)?;
        // A version and flags precede the children of `meta`.
        let skipped = if kind == b"meta" { 4 } else { 0 };
        Some(found.content.start + skipped..found.content.end)
    })
}

/// Returns the content of the first `colr` box of a HEIF file. Encoders put the main image's first.
pub fn heif_colour(head: &[u8]) -> Option<&[u8]> {
    head.get(find(head, &[*b"meta", *b"iprp", *b"ipco", *b"colr"])?)
}

/// Renames the references by which several images of a HEIF file share metadata or an auxiliary image.
///
/// The HDR photos of iOS 18 have such references, and libheif before 1.18 refuses them.
pub fn hide_shared_references(head: &mut [u8]) {
    let Some(mut rest) = find(head, &[*b"meta", *b"iref"]) else { return };
    let id_bytes = if head.get(rest.start) == Some(&0) { 2 } else { 4 };
    rest.start += 4;
    while let Some(reference) = next_box(head, &mut rest) {
        // A reference holds its source, a 16-bit count and its targets.
        let is_shared = reference.content.len() > 2 * id_bytes + 2;
        // Thumbnails need no metadata, but an unshared auxiliary image may be the transparency.
        if reference.kind == *b"cdsc" || (reference.kind == *b"auxl" && is_shared) {
            head[reference.start + 4..][..4].copy_from_slice(b"skip");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{heif_colour, hide_shared_references};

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
        assert_eq!(heif_colour(&file), Some(b"nclx".as_slice()));
        while file.pop().is_some() {
            hide_shared_references(&mut file);
            assert!(heif_colour(&file).is_none_or(|content| content.len() < 4));
        }
    }
}

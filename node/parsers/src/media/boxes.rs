//! Lists the nested boxes of ISO base media files (ISO/IEC 14496-12), such as MP4 and HEIC.
//! Many boxes start with one byte of version and three of flags.

use std::iter;

use super::view::FileView;

/// The length of a header that has a 64-bit size.
pub const HEADER_BYTES_MAX: u64 = 16;

#[derive(Clone, Copy, Debug)]
pub struct BoxHeader {
    pub kind: [u8; 4],
    /// The length of the box, including its header.
    pub size: u64,
    header_bytes: u64,
}

impl BoxHeader {
    /// Parses the header at the start of `bytes`. A box that exceeds `remaining` bytes is cut short.
    pub fn parse(bytes: &[u8], remaining: u64) -> Option<Self> {
        let (size, rest) = bytes.split_first_chunk::<4>()?;
        let (kind, rest) = rest.split_first_chunk::<4>()?;
        let (size, header_bytes) = match u32::from_be_bytes(*size) {
            0 => (remaining, 8),
            1 => (u64::from_be_bytes(*rest.first_chunk::<8>()?), 16),
            size => (u64::from(size), 8),
        };
        let size = size.min(remaining);
        (size >= header_bytes).then_some(Self { kind: *kind, size, header_bytes })
    }
}

pub(super) struct MediaBox<'a> {
    pub(super) kind: [u8; 4],
    pub(super) header: FileView<'a>,
    pub(super) body: FileView<'a>,
}

/// Lists consecutive boxes, up to the first that is malformed.
pub(super) fn boxes(mut rest: FileView<'_>) -> impl Iterator<Item = MediaBox<'_>> {
    iter::from_fn(move || {
        let length = if rest.big_endian(0, 4)? == 1 { HEADER_BYTES_MAX } else { 8 };
        let BoxHeader { kind, size, header_bytes } =
            BoxHeader::parse(rest.bytes(0, length)?, rest.size)?;
        let header = rest.slice(0, header_bytes)?;
        let body = rest.slice(header_bytes, size - header_bytes)?;
        rest = rest.skip(size)?;
        Some(MediaBox { kind, header, body })
    })
}

pub(super) fn child<'a>(parent: FileView<'a>, kind: &[u8; 4]) -> Option<FileView<'a>> {
    boxes(parent).find(|found| found.kind == *kind).map(|found| found.body)
}

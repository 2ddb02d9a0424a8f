//! Encodes and decodes the CARv1 framing. The header and each section start with their length as a
//! varint. The header is a DAG-CBOR map, and a section is a binary CID followed by its block.

use bytes::{Buf, Bytes, BytesMut};
use cbor4ii::core::dec::{Decode, Read};
use cbor4ii::core::enc::Encode;
use cbor4ii::core::types::{Array, Bytes as ByteString, Map, Tag};
use cbor4ii::core::utils::{BufWriter, SliceReader};
use unsigned_varint::{decode, encode};

use super::CarError;
use crate::cid::{Cid, CidError, VersionedCid};
use crate::limits::{BLOCK_BYTES_MAX, CAR_HEADER_BYTES_MAX};

/// The CBOR tag of a CID.
const CID_TAG: u64 = 42;

/// The CBOR major type of a map.
const CBOR_MAP: u8 = 5;

/// `bafkqaaa`: version 1, raw, and an identity hash of no bytes.
const EMPTY_IDENTITY_CID: [u8; 4] = [1, 0x55, 0, 0];

const OVERSIZED: &str = "the block exceeds the size limit of 2 MiB";

/// Returns the start of an archive with these roots.
#[must_use]
pub fn header(roots: &[VersionedCid]) -> Bytes {
    encode_header(&roots.iter().map(VersionedCid::to_bytes).collect::<Vec<_>>())
}

/// Returns the whole archive for `bafkqaaa`, the CID that clients use to detect a gateway.
#[must_use]
pub fn probe() -> Bytes {
    encode_header(&[EMPTY_IDENTITY_CID.to_vec()])
}

/// Returns the bytes that precede a block of `block_len` bytes.
#[must_use]
pub fn block_prefix(cid: VersionedCid, block_len: usize) -> Bytes {
    let cid = cid.to_bytes();
    [encode::usize(cid.len() + block_len, &mut encode::usize_buffer()), &cid].concat().into()
}

fn encode_header(roots: &[Vec<u8>]) -> Bytes {
    let mut out = BufWriter::new(Vec::new());
    let mut write = || {
        // DAG-CBOR sorts keys by length first.
        Map::bounded(2, &mut out)?;
        "roots".encode(&mut out)?;
        Array::bounded(roots.len(), &mut out)?;
        for root in roots {
            // The zero is the multibase prefix for binary data.
            let prefixed = [&[0], root.as_slice()].concat();
            Tag(CID_TAG, ByteString(prefixed.as_slice())).encode(&mut out)?;
        }
        "version".encode(&mut out)?;
        1_u64.encode(&mut out)
    };
    write().expect("writing to memory does not fail");
    let map = out.buffer();
    [encode::usize(map.len(), &mut encode::usize_buffer()), map].concat().into()
}

fn decode_header(bytes: &[u8]) -> Result<Vec<VersionedCid>, CarError> {
    let invalid = |_| CarError::Header("the header is not a map of roots and version");
    let mut reader = SliceReader::new(bytes);
    let mut roots = None;
    let mut version = None;
    for _ in 0..Map::len(&mut reader).map_err(invalid)?.unwrap_or(0) {
        match <&str>::decode(&mut reader).map_err(invalid)? {
            "roots" if roots.is_none() => {
                roots = Some(Vec::<Tag<ByteString<&[u8]>>>::decode(&mut reader).map_err(invalid)?);
            }
            "version" if version.is_none() => {
                version = Some(u64::decode(&mut reader).map_err(invalid)?);
            }
            _ => return Err(CarError::Header("the header has an unknown or repeated field")),
        }
    }
    match version {
        Some(1) => {}
        Some(other) => return Err(CarError::Version(other)),
        None => return Err(CarError::Header("the header has no version")),
    }
    if !reader.fill(1).is_ok_and(|rest| rest.as_ref().is_empty()) {
        return Err(CarError::Header("the header has trailing bytes"));
    }
    let roots = roots.filter(|roots| !roots.is_empty());
    let decode_root = |Tag(tag, ByteString(bytes)): Tag<ByteString<&[u8]>>| {
        let not_a_cid = CarError::Header("a root is not a CID");
        let (CID_TAG, [0, binary @ ..]) = (tag, bytes) else { return Err(not_a_cid) };
        match VersionedCid::split_prefix(binary) {
            Ok((root, [])) => Ok(root),
            Ok(_) | Err(CidError::Malformed { .. }) => Err(not_a_cid),
            Err(source) => Err(CarError::Cid { offset: 0, source }),
        }
    };
    roots
        .ok_or(CarError::Header("the header lists no roots"))?
        .into_iter()
        .map(decode_root)
        .collect()
}

fn decode_section(section: &[u8], offset: u64) -> Result<CarItem, CarError> {
    let (cid, block) = VersionedCid::split_prefix(section).map_err(|source| match source {
        CidError::Malformed { .. } => CarError::Section { offset, reason: "invalid CID" },
        CidError::Unsupported { .. } => CarError::Cid { offset, source },
    })?;
    if block.len() > BLOCK_BYTES_MAX as usize {
        return Err(CarError::Section { offset, reason: OVERSIZED });
    }
    if !cid.cid().matches(block) {
        return Err(CarError::Hash { offset, cid });
    }
    // Copy the block, so that a small block does not keep the whole input buffer alive.
    Ok(CarItem::Block(cid, Bytes::copy_from_slice(block)))
}

/// A decoded part of an archive.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CarItem {
    /// The roots, of which there is at least one. This is always the first item.
    Header(Vec<VersionedCid>),
    /// A block that matches its CID.
    Block(VersionedCid, Bytes),
}

/// Decodes an archive from pieces of any size. If the caller takes all items after each push, the
/// decoder buffers at most one section and one piece.
#[derive(Debug, Default)]
pub struct CarDecoder {
    buffer: BytesMut,
    /// The position of the buffer in the archive. It is 0 until the header is decoded.
    offset: u64,
}

impl CarDecoder {
    /// Appends input.
    pub fn push(&mut self, bytes: &[u8]) {
        self.buffer.extend_from_slice(bytes);
    }

    /// Returns the next item, or `None` if it needs more input.
    ///
    /// # Errors
    /// The input is malformed or unsupported, or a block does not match its CID.
    pub fn next_item(&mut self) -> Result<Option<CarItem>, CarError> {
        let offset = self.offset;
        let (len, rest) = match decode::usize(&self.buffer) {
            Ok(decoded) => decoded,
            Err(decode::Error::Insufficient) => return Ok(None),
            Err(_) if offset == 0 => return Err(CarError::Header("invalid header length")),
            Err(_) => return Err(CarError::Section { offset, reason: "invalid section length" }),
        };
        if offset == 0 && len > CAR_HEADER_BYTES_MAX {
            return Err(CarError::Header("the header exceeds the size limit of 64 KiB"));
        }
        if len > BLOCK_BYTES_MAX as usize + Cid::BYTES {
            return Err(CarError::Section { offset, reason: OVERSIZED });
        }
        if offset == 0 && rest.first().is_some_and(|first| first >> 5 != CBOR_MAP) {
            return Err(CarError::Header("the header is not a map of roots and version"));
        }
        let Some(body) = rest.get(..len) else { return Ok(None) };
        let item = match offset {
            0 => CarItem::Header(decode_header(body)?),
            _ => decode_section(body, offset)?,
        };
        let consumed = self.buffer.len() - rest.len() + len;
        self.buffer.advance(consumed);
        self.offset += consumed as u64;
        Ok(Some(item))
    }

    /// Checks the end of the input, after all items were taken. An archive that was cut between two
    /// sections passes; [`super::CarInventory`] detects that.
    ///
    /// # Errors
    /// [`CarError::Truncated`] if the header or a section is unfinished.
    pub fn finish(&self) -> Result<(), CarError> {
        if self.offset == 0 || !self.buffer.is_empty() {
            return Err(CarError::Truncated { bytes: self.offset + self.buffer.len() as u64 });
        }
        Ok(())
    }
}

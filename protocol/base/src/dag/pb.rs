//! The dag-pb codec, which encodes a node as links and data.
//!
//! It is written by hand because the canonical form puts `Links` (field 2) before `Data` (field 1),
//! which Protobuf libraries do not do. The decoder accepts both orders. It does not copy its input,
//! or allocate for a length that the input merely claims.
//!
//! Source: the IPLD dag-pb specification.

use bytes::Bytes;
use unsigned_varint::{decode, encode};

use super::error::{DagError, malformed};
use crate::cid::{Cid, Codec, VersionedCid};
use crate::limits::{BLOCK_BYTES_MAX, READ_LINKS_MAX};

const NODE_DATA: u64 = 1;
const NODE_LINKS: u64 = 2;
const LINK_HASH: u64 = 1;
const LINK_NAME: u64 = 2;
const LINK_DAG_BYTES: u64 = 3;

/// A link from a node to another block.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Link {
    pub cid: Cid,
    /// The entry name in a directory; empty in a file.
    pub name: Bytes,
    /// The declared total block bytes of the target's DAG (`Tsize`). Only a hint.
    pub dag_bytes: u64,
}

/// A dag-pb node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Node {
    /// The node's links, in encoded order.
    pub links: Vec<Link>,
    /// The payload, which is UnixFS in everything that Shoal stores.
    pub data: Option<Bytes>,
}

impl Node {
    /// Returns the canonical encoding.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        let mut out = Vec::with_capacity(self.encoded_len());
        for link in &self.links {
            put_key(&mut out, NODE_LINKS, WIRE_BYTES);
            put_varint(&mut out, link.encoded_len() as u64);
            put_bytes(&mut out, LINK_HASH, &link.cid.to_bytes());
            put_bytes(&mut out, LINK_NAME, &link.name);
            put_number(&mut out, LINK_DAG_BYTES, link.dag_bytes);
        }
        if let Some(data) = &self.data {
            put_bytes(&mut out, NODE_DATA, data);
        }
        debug_assert_eq!(out.len(), self.encoded_len());
        out.into()
    }

    /// Returns the length of [`Node::encode`]'s result without encoding. Cost: O(links).
    #[must_use]
    pub fn encoded_len(&self) -> usize {
        let links: usize = self.links.iter().map(|link| bytes_field_len(link.encoded_len())).sum();
        links + self.data.as_ref().map_or(0, |data| bytes_field_len(data.len()))
    }

    /// Decodes a block with at most `links_max` links.
    ///
    /// Cost: O(bytes). Names and data share memory with `block`.
    ///
    /// # Errors
    /// [`DagError::Malformed`] if the block is invalid or exceeds a limit.
    /// [`DagError::LinkUnsupported`] if a link has a type of CID that Shoal does not store.
    pub fn decode(block: &Bytes, links_max: usize) -> Result<Self, DagError> {
        if block.len() > BLOCK_BYTES_MAX as usize {
            return Err(malformed("the block exceeds the size limit"));
        }
        let mut node = Self::default();
        let mut last_number = 0;
        let mut fields = ProtobufFields::new(block);
        while let Some((number, value)) = fields.next()? {
            match (number, value) {
                (NODE_LINKS, ProtobufValue::Bytes(bytes)) => {
                    if last_number != NODE_LINKS && !node.links.is_empty() {
                        return Err(malformed("links on both sides of the data"));
                    }
                    if node.links.len() >= links_max {
                        return Err(malformed("more links than a node may have"));
                    }
                    node.links.push(Link::decode(block, bytes)?);
                }
                (NODE_DATA, ProtobufValue::Bytes(bytes)) => {
                    set_once(&mut node.data, block.slice_ref(bytes))?;
                }
                _ => return Err(malformed("unknown node field")),
            }
            last_number = number;
        }
        Ok(node)
    }
}

impl Link {
    fn encoded_len(&self) -> usize {
        bytes_field_len(Cid::BYTES)
            + bytes_field_len(self.name.len())
            + 1
            + varint_len(self.dag_bytes)
    }

    /// Decodes a link from `bytes`, which is a slice of `block`.
    fn decode(block: &Bytes, bytes: &[u8]) -> Result<Self, DagError> {
        let mut cid = None;
        let mut name = None;
        let mut dag_bytes = None;
        let mut fields = ProtobufFields::new(bytes);
        while let Some((number, value)) = fields.next()? {
            match (number, value) {
                (LINK_HASH, ProtobufValue::Bytes(hash)) => {
                    set_once(&mut cid, Cid::from_bytes(hash)?)?
                }
                (LINK_NAME, ProtobufValue::Bytes(text)) => {
                    set_once(&mut name, block.slice_ref(text))?
                }
                (LINK_DAG_BYTES, ProtobufValue::Number(count)) => set_once(&mut dag_bytes, count)?,
                _ => return Err(malformed("unknown link field")),
            }
        }
        let cid = cid.ok_or(malformed("a link has no CID"))?;
        Ok(Self { cid, name: name.unwrap_or_default(), dag_bytes: dag_bytes.unwrap_or(0) })
    }
}

/// Returns the targets of a block's links, in the CID versions that the block uses. A raw block has
/// none.
pub fn versioned_links(cid: Cid, block: &Bytes) -> Result<Vec<VersionedCid>, DagError> {
    if cid.codec() == Codec::Raw {
        return Ok(Vec::new());
    }
    // Decoding guarantees one hash field per link.
    let links = Node::decode(block, READ_LINKS_MAX)?.links;
    let mut is_v0 = Vec::with_capacity(links.len());
    let mut fields = ProtobufFields::new(block);
    while let Some(field) = fields.next()? {
        let (NODE_LINKS, ProtobufValue::Bytes(link)) = field else { continue };
        let mut link_fields = ProtobufFields::new(link);
        while let Some(field) = link_fields.next()? {
            if let (LINK_HASH, ProtobufValue::Bytes(hash)) = field {
                is_v0.push(hash.len() == VersionedCid::V0_BYTES);
            }
        }
    }
    Ok(links.iter().zip(is_v0).map(|(link, is_v0)| VersionedCid::new(link.cid, is_v0)).collect())
}

pub(super) fn set_once<T>(field: &mut Option<T>, value: T) -> Result<(), DagError> {
    if field.replace(value).is_some() {
        return Err(malformed("duplicate field"));
    }
    Ok(())
}

// ---- Protobuf fields -----------------------------------------------------------------------

const WIRE_NUMBER: u64 = 0;
const WIRE_FIXED_64: u64 = 1;
const WIRE_BYTES: u64 = 2;
const WIRE_FIXED_32: u64 = 5;

/// The value of a Protobuf field.
#[derive(Clone, Copy, Debug)]
pub(super) enum ProtobufValue<'a> {
    Number(u64),
    Bytes(&'a [u8]),
    /// A fixed-width value, which no known field uses.
    Fixed,
}

/// Iterates over the fields of a Protobuf message.
#[derive(Debug)]
pub(super) struct ProtobufFields<'a> {
    rest: &'a [u8],
}

impl<'a> ProtobufFields<'a> {
    pub(super) const fn new(message: &'a [u8]) -> Self {
        Self { rest: message }
    }

    /// Returns the next field's number and value, or `None` at the end.
    pub(super) fn next(&mut self) -> Result<Option<(u64, ProtobufValue<'a>)>, DagError> {
        if self.rest.is_empty() {
            return Ok(None);
        }
        let key = self.number()?;
        let value = match key & 7 {
            WIRE_NUMBER => ProtobufValue::Number(self.number()?),
            WIRE_BYTES => {
                let len = usize::try_from(self.number()?).unwrap_or(usize::MAX);
                ProtobufValue::Bytes(self.take(len)?)
            }
            WIRE_FIXED_64 => self.take(8).map(|_| ProtobufValue::Fixed)?,
            WIRE_FIXED_32 => self.take(4).map(|_| ProtobufValue::Fixed)?,
            _ => return Err(malformed("unknown wire type")),
        };
        Ok(Some((key >> 3, value)))
    }

    /// Returns the next varint: a field's key, or a value in a packed field.
    pub(super) fn number(&mut self) -> Result<u64, DagError> {
        let (number, rest) = decode::u64(self.rest).map_err(|_| malformed("invalid varint"))?;
        self.rest = rest;
        Ok(number)
    }

    pub(super) const fn is_empty(&self) -> bool {
        self.rest.is_empty()
    }

    fn take(&mut self, len: usize) -> Result<&'a [u8], DagError> {
        let (taken, rest) =
            self.rest.split_at_checked(len).ok_or(malformed("a field longer than its block"))?;
        self.rest = rest;
        Ok(taken)
    }
}

fn put_varint(out: &mut Vec<u8>, number: u64) {
    out.extend_from_slice(encode::u64(number, &mut encode::u64_buffer()));
}

fn put_key(out: &mut Vec<u8>, number: u64, wire: u64) {
    put_varint(out, number << 3 | wire);
}

/// Appends a varint field.
pub(super) fn put_number(out: &mut Vec<u8>, field: u64, number: u64) {
    put_key(out, field, WIRE_NUMBER);
    put_varint(out, number);
}

/// Appends a length-delimited field.
pub(super) fn put_bytes(out: &mut Vec<u8>, field: u64, bytes: &[u8]) {
    put_key(out, field, WIRE_BYTES);
    put_varint(out, bytes.len() as u64);
    out.extend_from_slice(bytes);
}

fn varint_len(number: u64) -> usize {
    encode::u64(number, &mut encode::u64_buffer()).len()
}

/// Returns the encoded size of a field with a one-byte key and `len` bytes of content.
fn bytes_field_len(len: usize) -> usize {
    1 + varint_len(len as u64) + len
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use proptest::prelude::{Strategy, any, prop, prop_assert, prop_assert_eq, proptest};

    use super::{Cid, DagError, Link, Node};
    use crate::Codec;
    use crate::limits::BLOCK_BYTES_MAX;

    fn link(name: &str, dag_bytes: u64) -> Link {
        let cid = Cid::of(Codec::Raw, name.as_bytes());
        Link { cid, name: Bytes::copy_from_slice(name.as_bytes()), dag_bytes }
    }

    fn arbitrary_node() -> impl Strategy<Value = Node> {
        let link = ("[a-z]{0,200}", any::<u64>()).prop_map(|(name, bytes)| link(&name, bytes));
        let data = prop::option::of(prop::collection::vec(any::<u8>(), 0..300));
        (prop::collection::vec(link, 0..6), data)
            .prop_map(|(links, data)| Node { links, data: data.map(Bytes::from) })
    }

    #[test]
    fn links_come_before_data_and_an_empty_name_is_written() {
        let data = Some(Bytes::from_static(&[8, 1]));
        let node = Node { links: vec![link("", 300)], data };
        let mut expected = vec![0x12, 43, 0x0A, 36];
        expected.extend_from_slice(&node.links[0].cid.to_bytes());
        expected.extend_from_slice(&[0x12, 0, 0x18, 0xAC, 0x02, 0x0A, 2, 8, 1]);
        assert_eq!(node.encode(), expected);
    }

    #[test]
    fn data_before_links_is_read_but_not_between_them() {
        let data = Node { links: Vec::new(), data: Some(Bytes::from_static(b"data")) };
        let a = link("a", 1);
        let b = link("b", 2);
        let part = |link: &Link| Node { links: vec![link.clone()], data: None }.encode();
        let decode = |parts: &[Bytes]| Node::decode(&parts.concat().into(), 9);
        let whole = Node { links: vec![a.clone(), b.clone()], data: data.data.clone() };
        assert_eq!(decode(&[data.encode(), part(&a), part(&b)]), Ok(whole.clone()));
        assert_eq!(decode(&[part(&a), part(&b), data.encode()]), Ok(whole));
        assert!(decode(&[part(&a), data.encode(), part(&b)]).is_err());
        assert!(decode(&[data.encode(), data.encode()]).is_err());
    }

    #[test]
    fn blocks_that_break_a_limit_are_refused() {
        let refused = |block: Vec<u8>| {
            let read = Node::decode(&block.into(), 2);
            assert!(matches!(read, Err(DagError::Malformed { .. })), "{read:?}");
        };
        // An oversized block, a length past the end, an endless varint, an unknown field, a missing
        // CID and too many links.
        refused(vec![0; BLOCK_BYTES_MAX as usize + 1]);
        refused(vec![0x0A, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0x7F]);
        refused(vec![0xFF; 11]);
        refused(vec![0x18, 1]);
        refused(vec![0x12, 2, 0x12, 0]);
        refused(Node { links: vec![link("", 0); 3], data: None }.encode().to_vec());
    }

    proptest! {
        #[test]
        fn nodes_round_trip(node in arbitrary_node()) {
            let block = node.encode();
            prop_assert_eq!(block.len(), node.encoded_len());
            prop_assert_eq!(Node::decode(&block, 6), Ok(node));
        }

        #[test]
        fn mutated_blocks_do_not_panic(
            node in arbitrary_node(), at in any::<prop::sample::Index>(), value in any::<u8>(),
        ) {
            let mut block = node.encode().to_vec();
            block.push(value);
            let at = at.index(block.len());
            block[at] = value;
            if let Ok(read) = Node::decode(&block.into(), 6) {
                prop_assert!(read.links.len() <= 6);
            }
        }
    }
}

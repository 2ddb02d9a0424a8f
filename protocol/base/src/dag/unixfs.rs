//! Encodes and decodes the UnixFS payload of a dag-pb node, which gives the node's type and sizes.
//!
//! The mode and time fields that other tools write are skipped, since the profile has none. Readers
//! check the payload against the node's links.
//!
//! Source: the IPFS UnixFS specification.

use bytes::Bytes;

use super::error::{DagError, malformed};
use super::pb::{ProtobufFields, ProtobufValue, put_bytes, put_number, set_once};
use crate::limits::READ_LINKS_MAX;

const KIND: u64 = 1;
const DATA: u64 = 2;
const FILE_BYTES: u64 = 3;
const BLOCK_SIZES: u64 = 4;
const HASH: u64 = 5;
const FANOUT: u64 = 6;

/// The UnixFS type of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum NodeKind {
    /// A file leaf, as written by older tools.
    Raw,
    /// A flat directory.
    Directory,
    /// A file, or a part of one.
    File,
    /// File metadata, which is unused in practice.
    Metadata,
    /// A symbolic link.
    Symlink,
    /// One shard of a sharded directory.
    HamtShard,
}

impl NodeKind {
    const ALL: [Self; 6] =
        [Self::Raw, Self::Directory, Self::File, Self::Metadata, Self::Symlink, Self::HamtShard];

    const fn code(self) -> u64 {
        match self {
            Self::Raw => 0,
            Self::Directory => 1,
            Self::File => 2,
            Self::Metadata => 3,
            Self::Symlink => 4,
            Self::HamtShard => 5,
        }
    }
}

/// The UnixFS data of a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct UnixFs {
    pub(super) kind: NodeKind,
    /// Inline file data, or the bit field of a HAMT shard.
    pub(super) data: Option<Bytes>,
    /// Total file bytes in and below the node.
    pub(super) file_bytes: Option<u64>,
    /// The file bytes under each link.
    pub(super) block_sizes: Vec<u64>,
    /// The multicodec of a HAMT's hash function.
    pub(super) hash: Option<u64>,
    /// Slots per HAMT shard.
    pub(super) fanout: Option<u64>,
}

impl UnixFs {
    pub(super) const fn new(kind: NodeKind) -> Self {
        let block_sizes = Vec::new();
        Self { kind, data: None, file_bytes: None, block_sizes, hash: None, fanout: None }
    }

    pub(super) fn encode(&self) -> Bytes {
        let mut out = Vec::with_capacity(64 + 6 * self.block_sizes.len());
        put_number(&mut out, KIND, self.kind.code());
        if let Some(data) = &self.data {
            put_bytes(&mut out, DATA, data);
        }
        if let Some(bytes) = self.file_bytes {
            put_number(&mut out, FILE_BYTES, bytes);
        }
        for size in &self.block_sizes {
            put_number(&mut out, BLOCK_SIZES, *size);
        }
        if let Some(hash) = self.hash {
            put_number(&mut out, HASH, hash);
        }
        if let Some(fanout) = self.fanout {
            put_number(&mut out, FANOUT, fanout);
        }
        out.into()
    }

    /// Decodes a payload, skipping unknown fields.
    pub(super) fn decode(message: &Bytes) -> Result<Self, DagError> {
        let mut read = Self::new(NodeKind::Raw);
        let mut kind = None;
        let mut fields = ProtobufFields::new(message);
        while let Some((number, value)) = fields.next()? {
            match (number, value) {
                (KIND, ProtobufValue::Number(code)) => {
                    let known = NodeKind::ALL.into_iter().find(|kind| kind.code() == code);
                    set_once(&mut kind, known.ok_or(malformed("an unknown kind of node"))?)?;
                }
                (DATA, ProtobufValue::Bytes(data)) => {
                    set_once(&mut read.data, message.slice_ref(data))?
                }
                (FILE_BYTES, ProtobufValue::Number(bytes)) => {
                    set_once(&mut read.file_bytes, bytes)?
                }
                (BLOCK_SIZES, ProtobufValue::Number(size)) => read.push_block_size(size)?,
                (BLOCK_SIZES, ProtobufValue::Bytes(packed)) => {
                    let mut sizes = ProtobufFields::new(packed);
                    while !sizes.is_empty() {
                        read.push_block_size(sizes.number()?)?;
                    }
                }
                (HASH, ProtobufValue::Number(code)) => set_once(&mut read.hash, code)?,
                (FANOUT, ProtobufValue::Number(slots)) => set_once(&mut read.fanout, slots)?,
                (KIND..=FANOUT, _) => return Err(malformed("a field has the wrong wire type")),
                _ => {}
            }
        }
        read.kind = kind.ok_or(malformed("missing node type"))?;
        Ok(read)
    }

    fn push_block_size(&mut self, size: u64) -> Result<(), DagError> {
        if self.block_sizes.len() >= READ_LINKS_MAX {
            return Err(malformed("more block sizes than a node may have"));
        }
        self.block_sizes.push(size);
        Ok(())
    }
}

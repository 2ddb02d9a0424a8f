//! Takes the leaves of a download from a similar local file instead of the network.

use std::fs::File;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use cli_base::chunk_hash;
use cli_base::platform;
use protocol_base::Codec;
use protocol_base::dag::BlockRequest;

use crate::blocking;

/// A position in a local file that may have some leaves of a download at the same offsets.
#[derive(Clone, Debug)]
pub(super) struct Seed {
    file: Arc<File>,
    offset: u64,
}

impl Seed {
    pub(super) fn open(path: &Path, offset: u64) -> Option<Self> {
        let (file, _) = platform::open_regular(path).ok()?;
        Some(Self { file: Arc::new(file), offset })
    }

    /// Returns the position of a raw leaf and moves past it. Leaves must come in file order.
    pub(super) fn advance(&mut self, needed: BlockRequest) -> Option<Self> {
        if needed.cid.codec() != Codec::Raw {
            return None;
        }
        let position = self.clone();
        self.offset = self.offset.saturating_add(needed.bytes_hint);
        Some(position)
    }

    /// Returns the bytes at this position if they match the leaf.
    pub(super) async fn read(self, needed: BlockRequest) -> Option<Bytes> {
        blocking(move || Ok(leaf_at(&self.file, self.offset, needed))).await.ok()?
    }
}

/// Reads the bytes at `start`, and returns them if they match the wanted leaf.
pub(super) fn leaf_at(file: &File, start: u64, needed: BlockRequest) -> Option<Bytes> {
    let mut bytes = vec![0; usize::try_from(needed.bytes_hint).ok()?];
    platform::read_exact_at(file, &mut bytes, start).ok()?;
    (chunk_hash::cid(needed.cid.codec(), &bytes) == needed.cid).then(|| bytes.into())
}

//! UnixFS symlink nodes: one dag-pb block that holds the link's target.

use bytes::Bytes;

use super::error::{DagError, malformed};
use super::file::Block;
use super::pb::Node;
use super::unixfs::{NodeKind, UnixFs};
use crate::cid::{Cid, Codec};

/// The user metadata that marks an object as a symlink. Its value is `LEVELS_UP:SIGNATURE`.
pub const MARK_ENTRY: &str = "shoal-symlink";
/// The longest target that Linux accepts.
pub const TARGET_BYTES_MAX: u64 = 4095;

/// Returns the block of a symlink that points to `target`.
#[must_use]
pub fn build(target: &[u8]) -> Block {
    let mut unixfs = UnixFs::new(NodeKind::Symlink);
    unixfs.data = Some(Bytes::copy_from_slice(target));
    Block::of_node(&Node { links: Vec::new(), data: Some(unixfs.encode()) })
}

/// Returns the target of a symlink block, or `None` for any other kind of block.
///
/// # Errors
/// The block is malformed, or the target is empty or contains NUL.
pub fn target(cid: Cid, block: &Bytes) -> Result<Option<Bytes>, DagError> {
    if cid.codec() == Codec::Raw {
        return Ok(None);
    }
    let Some(message) = Node::decode(block, usize::MAX)?.data else { return Ok(None) };
    let unixfs = UnixFs::decode(&message)?;
    if unixfs.kind != NodeKind::Symlink {
        return Ok(None);
    }
    let target = unixfs.data.filter(|target| !target.is_empty() && !target.contains(&0));
    target.map(Some).ok_or(malformed("the symlink target is empty or contains NUL"))
}

#[cfg(test)]
mod tests {
    use super::{build, target};
    use crate::cid::{Cid, Codec};

    #[test]
    fn targets_round_trip_and_invalid_ones_are_rejected() {
        let link = build(b"../caf\xe9");
        assert_eq!(target(link.cid, &link.bytes).unwrap().unwrap(), b"../caf\xe9"[..]);
        assert_eq!(target(Cid::of(Codec::Raw, &link.bytes), &link.bytes), Ok(None));
        for invalid in [build(b""), build(b"a\0b")] {
            assert!(target(invalid.cid, &invalid.bytes).is_err());
        }
    }
}

//! Encodes the messages that carry several blocks. The head lists their lengths, and the body is
//! their concatenation.

use bytes::{Bytes, BytesMut};

use super::encoding::{at_most, decode_cid, decode_owner, encode_cid, encode_owner};
use super::message::{BlockOutcome, WireError};
use super::schema;
use crate::limits::REPAIR_BATCH_BLOCKS_MAX;
use crate::{Cid, OwnerId};

const BAD_LENGTHS: WireError = WireError::Field { field: "blocks.bytes" };

/// A block to store, with the upload that references it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OwnedBlock {
    /// The receiver verifies the bytes against this CID.
    pub cid: Cid,
    /// The upload that references the block.
    pub owner: OwnerId,
    /// The block's content.
    pub bytes: Bytes,
}

pub(super) const fn check_count(blocks: usize) -> Result<(), WireError> {
    at_most("blocks", blocks, REPAIR_BATCH_BLOCKS_MAX)
}

pub(super) fn encode_put(
    blocks: &[OwnedBlock],
    body: &mut Bytes,
) -> Result<schema::PutBlocks, WireError> {
    let parts: Vec<&[u8]> = blocks.iter().map(|block| block.bytes.as_ref()).collect();
    Ok(schema::PutBlocks {
        bytes: join(&parts, body)?,
        cids: blocks.iter().map(|block| encode_cid(&block.cid)).collect(),
        owners: blocks.iter().map(|block| encode_owner(&block.owner)).collect(),
    })
}

pub(super) fn decode_put(
    put: &schema::PutBlocks,
    body: &Bytes,
) -> Result<Vec<OwnedBlock>, WireError> {
    let parts = split(&put.bytes, body)?;
    if put.cids.len() != parts.len() || put.owners.len() != parts.len() {
        return Err(BAD_LENGTHS);
    }
    let blocks = put.cids.iter().zip(&put.owners).zip(parts).map(|((cid, owner), bytes)| {
        Ok(OwnedBlock { cid: decode_cid(cid)?, owner: decode_owner(owner)?, bytes })
    });
    blocks.collect()
}

pub(super) fn encode_blocks(
    blocks: &[Option<Bytes>],
    body: &mut Bytes,
) -> Result<schema::Held, WireError> {
    let parts: Vec<&[u8]> =
        blocks.iter().map(|block| block.as_deref().unwrap_or_default()).collect();
    let held = blocks.iter().map(Option::is_some).collect();
    Ok(schema::Held { held, bytes: join(&parts, body)? })
}

pub(super) fn decode_blocks(
    found: &schema::Held,
    body: &Bytes,
) -> Result<Vec<Option<Bytes>>, WireError> {
    let parts = split(&found.bytes, body)?;
    if found.held.len() != parts.len() {
        return Err(BAD_LENGTHS);
    }
    let blocks = found.held.iter().zip(parts).map(|(is_held, bytes)| match is_held {
        true => Ok(Some(bytes)),
        false if bytes.is_empty() => Ok(None),
        false => Err(BAD_LENGTHS),
    });
    blocks.collect()
}

pub(super) fn encode_stored(
    outcomes: &[Option<BlockOutcome>],
) -> Result<schema::Stored, WireError> {
    check_count(outcomes.len())?;
    let codes = outcomes.iter().map(|outcome| match outcome {
        None => 0,
        Some(BlockOutcome::Stored) => 1,
        Some(BlockOutcome::AlreadyHeld) => 2,
    });
    Ok(schema::Stored { outcomes: codes.collect() })
}

pub(super) fn decode_stored(
    stored: &schema::Stored,
) -> Result<Vec<Option<BlockOutcome>>, WireError> {
    check_count(stored.outcomes.len())?;
    let outcomes = stored.outcomes.iter().map(|code| match code {
        0 => Ok(None),
        1 => Ok(Some(BlockOutcome::Stored)),
        2 => Ok(Some(BlockOutcome::AlreadyHeld)),
        _ => Err(WireError::Field { field: "stored.outcomes" }),
    });
    outcomes.collect()
}

/// Concatenates `parts` into `body` and returns their lengths.
fn join(parts: &[&[u8]], body: &mut Bytes) -> Result<Vec<u32>, WireError> {
    check_count(parts.len())?;
    let mut joined = BytesMut::with_capacity(parts.iter().map(|part| part.len()).sum());
    for part in parts {
        joined.extend_from_slice(part);
    }
    *body = joined.freeze();
    parts.iter().map(|part| u32::try_from(part.len()).map_err(|_| BAD_LENGTHS)).collect()
}

/// Splits `body` without copying. The lengths must cover it exactly.
fn split(lengths: &[u32], body: &Bytes) -> Result<Vec<Bytes>, WireError> {
    check_count(lengths.len())?;
    if lengths.iter().copied().map(u64::from).sum::<u64>() != body.len() as u64 {
        return Err(BAD_LENGTHS);
    }
    let mut rest = body.clone();
    Ok(lengths.iter().map(|length| rest.split_to(*length as usize)).collect())
}

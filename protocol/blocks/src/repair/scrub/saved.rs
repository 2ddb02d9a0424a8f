//! The stored state of a scrub pass. `docs/internals/protocol.md` specifies the format.

use core::time::Duration;

use bytes::{Buf as _, BufMut as _, Bytes};
use protocol_base::{Cid, WallTime};

use super::{ScrubPosition, ScrubStage, ScrubTotals, millis};

/// The version of releases that read in digest order.
const DIGEST_ORDER_VERSION: u8 = 1;
const DIGEST_ORDER_BYTES: usize = 2 + 33 + 4 * 8;

const VERSION: u8 = 2;
const ENCODED_BYTES: usize = DIGEST_ORDER_BYTES + 8 + 4 + 8;

const STAGE_SEGMENTS: u8 = 0;
const STAGE_INDEX_AFTER: u8 = 1;
const STAGE_INDEX_START: u8 = 2;

/// The current pass.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Pass {
    pub(super) position: ScrubPosition,
    /// Calendar time since its start, in whole milliseconds.
    pub(super) elapsed: Duration,
    pub(super) totals: ScrubTotals,
}

/// Encodes a pass as it was at `date`.
pub(super) fn encode(pass: &Pass, date: WallTime) -> Bytes {
    let ScrubPosition { record: (segment, offset), stage } = pass.position;
    let (stage, after) = match stage {
        ScrubStage::Segments => (STAGE_SEGMENTS, None),
        ScrubStage::Index { after: None } => (STAGE_INDEX_START, None),
        ScrubStage::Index { after } => (STAGE_INDEX_AFTER, after),
    };
    let mut out = vec![VERSION, stage];
    out.extend(after.map_or([0; 32], |cid| *cid.digest()));
    out.put_u8(after.map_or(0, |cid| cid.form_byte()));
    let ScrubTotals { blocks, bytes, corrupt } = pass.totals;
    for number in [millis(pass.elapsed), blocks, bytes, corrupt, date.as_unix_millis()] {
        out.put_u64(number);
    }
    out.put_u32(segment);
    out.put_u64(offset);
    out.into()
}

/// Returns a pass and, unless it is from an earlier release, its date.
pub(super) fn decode(saved: &[u8]) -> Option<(Pass, Option<WallTime>)> {
    let ([version, stage], rest) = saved.split_first_chunk::<2>()?;
    let (digest, mut rest) = rest.split_first_chunk::<32>()?;
    if ![(DIGEST_ORDER_VERSION, DIGEST_ORDER_BYTES), (VERSION, ENCODED_BYTES)]
        .contains(&(*version, saved.len()))
    {
        return None;
    }
    let form = rest.get_u8();
    let elapsed = Duration::from_millis(rest.get_u64());
    if *version == DIGEST_ORDER_VERSION {
        // The unread blocks are all over the disk, so the pass starts again. It keeps its deadline.
        return Some((Pass { elapsed, ..Pass::default() }, None));
    }
    let stage = match *stage {
        STAGE_SEGMENTS => ScrubStage::Segments,
        STAGE_INDEX_START => ScrubStage::Index { after: None },
        STAGE_INDEX_AFTER => ScrubStage::Index { after: Some(Cid::from_form_byte(form, *digest)?) },
        _ => return None,
    };
    let [blocks, bytes, corrupt, date] = [(); 4].map(|()| rest.get_u64());
    let position = ScrubPosition { record: (rest.get_u32(), rest.get_u64()), stage };
    let pass = Pass { position, elapsed, totals: ScrubTotals { blocks, bytes, corrupt } };
    Some((pass, Some(WallTime::from_unix_millis(date))))
}

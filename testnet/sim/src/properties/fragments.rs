//! Checks that the fragments of a block are correct and that any `k` of them restore it.
//!
//! It has its own parser and field arithmetic, so an error that the encoder and the decoder share
//! does not go unnoticed.

use std::collections::BTreeSet;

use bytes::Bytes;
use protocol_base::Cid;
use protocol_base::erasure::{Fragment, decodings};

const HEADER_BYTES: usize = 16;

/// A lane has the low bytes of 32 field elements, followed by their high bytes.
const LANE_BYTES: usize = 64;

/// The field's modulus, and the Cantor basis in which its elements are stored.
const MODULUS: u32 = 0x1_002D;
const BASIS: [u16; 16] = [
    0x0001, 0xACCA, 0x3C0E, 0x163E, 0xC582, 0xED2E, 0x914C, 0x4012, 0x6C98, 0x10D8, 0x6A72, 0xB900,
    0xFDB8, 0xFB34, 0xFF38, 0x991E,
];

/// The number of elements of each fragment that are recomputed. Decoding covers the others.
const SAMPLES: usize = 16;

/// Checks `k` or more fragments of the block `cid`.
pub(crate) fn check(cid: Cid, k: usize, fragments: &[Bytes]) -> Result<(), String> {
    let parsed: Option<Vec<Fragment>> = fragments.iter().cloned().map(Fragment::parse).collect();
    let parsed = parsed.ok_or("a fragment is malformed")?;
    let points: BTreeSet<u16> = fragments.iter().map(|fragment| point(fragment)).collect();
    if points.len() < fragments.len() {
        return Err("two peers have the same fragment".to_owned());
    }
    let mut block = None;
    for subset in (0..1_u32 << parsed.len()).filter(|subset| subset.count_ones() as usize == k) {
        let chosen = parsed.iter().enumerate().filter(|(at, _)| subset & (1 << at) != 0);
        let chosen: Vec<Fragment> = chosen.map(|(_, fragment)| fragment.clone()).collect();
        let decoded = decodings(&chosen).next();
        let is_right =
            |bytes: &Bytes| block.as_ref().map_or_else(|| cid.matches(bytes), |it| it == bytes);
        let decoded = decoded.filter(is_right);
        block = Some(decoded.ok_or(format!("fragments {subset:#b} do not decode"))?);
    }
    let block = block.ok_or(format!("{} fragments are too few", fragments.len()))?;
    match fragments.iter().position(|fragment| !is_value_of(&block, k, fragment)) {
        Some(at) => Err(format!("fragment {at} is not the block's value at its point")),
        None => Ok(()),
    }
}

fn point(fragment: &[u8]) -> u16 {
    u16::from_be_bytes([fragment[2], fragment[3]])
}

/// The block's `k` pieces are the coefficients of a polynomial, lowest first.
fn is_value_of(block: &[u8], k: usize, fragment: &[u8]) -> bool {
    let (x, value) = (polynomial(point(fragment)), &fragment[HEADER_BYTES..]);
    let lanes = block.len().div_ceil(k * LANE_BYTES);
    let holds = |sample: usize| {
        let at = (lanes - 1) * sample / (SAMPLES - 1) * LANE_BYTES + 2 * sample;
        let pieces = (0..k).rev().map(|piece| element(block, piece * value.len() + at));
        pieces.fold(0, |sum, coefficient| multiply(sum, x) ^ coefficient) == element(value, at)
    };
    value.len() == lanes * LANE_BYTES && (0..SAMPLES).all(holds)
}

/// Returns the element whose low byte is at `at`. Bytes past the end are zero.
fn element(bytes: &[u8], at: usize) -> u32 {
    let byte = |at: usize| bytes.get(at).copied().unwrap_or(0);
    polynomial(u16::from_le_bytes([byte(at), byte(at + LANE_BYTES / 2)]))
}

/// Converts a stored element to a polynomial over GF(2).
fn polynomial(stored: u16) -> u32 {
    let vectors = (0..16).filter(|bit| stored & (1 << bit) != 0).map(|bit: usize| BASIS[bit]);
    vectors.fold(0, |sum, vector| sum ^ u32::from(vector))
}

fn multiply(one: u32, other: u32) -> u32 {
    (0..16).rev().fold(0, |product, bit| {
        let doubled = product << 1;
        let reduced = if doubled >> 16 == 0 { doubled } else { doubled ^ MODULUS };
        if other & (1 << bit) == 0 { reduced } else { reduced ^ one }
    })
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use protocol_base::erasure::{Coding, Fragment, Point};
    use protocol_base::{Cid, Codec, PeerId};

    use super::{check, is_value_of};

    #[test]
    fn accepts_only_enough_distinct_and_correct_fragments() {
        let block: Vec<u8> = (0..1_000_u32).flat_map(|at| (at * at).to_le_bytes()).collect();
        let (cid, coding) = (Cid::of(Codec::Raw, &block), Coding::new(3, 2).unwrap());
        let derive = |block: &[u8], peer: u8| -> Bytes {
            let point = Point::of(PeerId::from_public_key([peer; 32]));
            Fragment::derive(&cid, block, coding, point).unwrap().into_bytes()
        };
        let good: Vec<Bytes> = (0..5).map(|peer| derive(&block, peer)).collect();
        assert_eq!(check(cid, 3, &good), Ok(()));
        assert!(check(cid, 3, &good[..2]).is_err());
        let wrong = derive(&vec![1; block.len()], 4);
        assert!(!is_value_of(&block, 3, &wrong));
        for last in [good[0].clone(), wrong, good[4].slice(1..)] {
            assert!(check(cid, 3, &[&good[..4], &[last]].concat()).is_err());
        }
    }
}

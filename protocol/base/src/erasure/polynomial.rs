//! Evaluates and interpolates polynomials whose coefficients are long vectors over GF(2^16).
//!
//! `reed-solomon-simd` does the arithmetic. Its own encoder is not used, because it cannot produce
//! the value at one arbitrary point.

use reed_solomon_simd::engine::tables::get_exp_log;
use reed_solomon_simd::engine::utils::xor;
use reed_solomon_simd::engine::{DefaultEngine, Engine as _, GF_MODULUS};

use crate::{Cid, Codec, PeerId};

/// Bytes of a [`Lane`].
pub(super) const LANE_BYTES: usize = 64;

/// The low bytes of 32 field elements, followed by their high bytes.
pub(super) type Lane = [u8; LANE_BYTES];

/// Lanes of each vector that are processed together, so that they stay in the CPU's cache.
const STRIPE_LANES: usize = 128;

/// The non-zero field element at which one peer evaluates every block.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Point(u16);

impl Point {
    /// Derives a peer's point from its public key.
    #[must_use]
    pub fn of(peer: PeerId) -> Self {
        let [a, b, c, d, ..] = *Cid::of(Codec::Raw, peer.public_key()).digest();
        let below = u32::from_be_bytes([a, b, c, d]) % u32::from(GF_MODULUS);
        Self(u16::try_from(below + 1).unwrap_or(GF_MODULUS))
    }

    pub(super) const fn new(element: u16) -> Option<Self> {
        if element == 0 { None } else { Some(Self(element)) }
    }

    pub(super) const fn element(self) -> u16 {
        self.0
    }
}

fn logarithm(element: u16) -> u16 {
    get_exp_log().log[usize::from(element)]
}

/// Writes the value at `point` to `value`, which must be zero. `block` holds the coefficients,
/// lowest first and each as long as `value`. Missing bytes at its end count as zero.
pub(super) fn evaluate(block: &[u8], point: Point, value: &mut [Lane]) {
    let engine = DefaultEngine::new();
    let factor = logarithm(point.0);
    // Horner's rule.
    for (step, coefficient) in block.chunks(value.len() * LANE_BYTES).rev().enumerate() {
        if step > 0 {
            engine.mul(value, factor);
        }
        add(value, coefficient);
    }
}

/// Returns whether [`evaluate`] gives `value`, which must not be empty. It allocates nothing.
pub(super) fn has_value(block: &[u8], point: Point, value: &[Lane]) -> bool {
    let engine = DefaultEngine::new();
    let factor = logarithm(point.0);
    let mut scratch = [[0; LANE_BYTES]; STRIPE_LANES];
    value.chunks(STRIPE_LANES).enumerate().all(|(stripe, expected)| {
        let sum = &mut scratch[..expected.len()];
        sum.fill([0; LANE_BYTES]);
        for (step, coefficient) in block.chunks(value.len() * LANE_BYTES).rev().enumerate() {
            if step > 0 {
                engine.mul(sum, factor);
            }
            let rest = coefficient.get(stripe * STRIPE_LANES * LANE_BYTES..).unwrap_or_default();
            add(sum, &rest[..rest.len().min(expected.len() * LANE_BYTES)]);
        }
        sum.as_flattened() == expected.as_flattened()
    })
}

/// Adds `bytes` to the start of `vector`.
fn add(vector: &mut [Lane], bytes: &[u8]) {
    let (lanes, rest) = bytes.as_chunks::<LANE_BYTES>();
    let (whole, partial) = vector.split_at_mut(lanes.len());
    xor(whole, lanes);
    partial.as_flattened_mut().iter_mut().zip(rest).for_each(|(sum, byte)| *sum ^= byte);
}

/// Replaces the values at `points`, which must be distinct, with the polynomial's coefficients.
/// `vectors` holds one value per point, all of the same length.
pub(super) fn interpolate(points: &[Point], vectors: &mut [Lane]) {
    let engine = DefaultEngine::new();
    let count = points.len();
    let lanes = vectors.len() / count;
    let mut scratch = [[0; LANE_BYTES]; STRIPE_LANES];
    for start in (0..lanes).step_by(STRIPE_LANES) {
        let end = lanes.min(start + STRIPE_LANES);
        let mut rows: Vec<_> = vectors.chunks_mut(lanes).map(|row| &mut row[start..end]).collect();
        // Newton's divided differences.
        for order in 1..count {
            for at in (order..count).rev() {
                let (before, from) = rows.split_at_mut(at);
                xor(from[0], before[at - 1]);
                let distance = points[at].0 ^ points[at - order].0;
                engine.mul(from[0], GF_MODULUS - logarithm(distance));
            }
        }
        // Multiply out the Newton form.
        let product = &mut scratch[..end - start];
        for first in (0..count - 1).rev() {
            for at in first..count - 1 {
                product.copy_from_slice(rows[at + 1]);
                engine.mul(product, logarithm(points[first].0));
                xor(rows[at], product);
            }
        }
    }
}

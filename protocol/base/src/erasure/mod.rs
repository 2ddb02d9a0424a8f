//! Erasure coding: storage classes, the fragment format and the rules for where a class fits.
//!
//! A block is cut into `k` pieces, the coefficients of a polynomial over GF(2^16). Each holder
//! stores the polynomial's value at a [`Point`] of its own, so any `k` holders can restore the
//! block and fragments need no numbers that a join or a drain could shift.
//!
//! Source: Reed and Solomon, "Polynomial codes over certain finite fields", 1960.

mod class;
mod fragment;
mod layout;
mod polynomial;
#[cfg(test)]
mod tests;

pub use class::{Coding, InvalidClass, StorageClass};
pub use fragment::{Fragment, decodings};
pub use layout::{Layout, Tolerance, UnmetClass};
pub use polynomial::Point;

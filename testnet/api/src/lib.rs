//! Uses the public items of the last release, so that a breaking change is a compile error here.
//!
//! Fix such an error in the crate that changed. `testnet/api/regenerate` rewrites `released/` once
//! per release, and each file there ends with a list of what it does not check.
#![cfg(feature = "released")]
#![allow(dead_code, reason = "the checks are compiled but never called")]

mod assertions;
#[rustfmt::skip]
#[allow(
    deprecated,
    unused_imports,
    unused_qualifications,
    clippy::all,
    clippy::large_futures,
    clippy::wildcard_enum_match_arm,
    reason = "generated code repeats the released signatures with full paths"
)]
mod released;

//! What the tests of `protocol` share with the fuzz targets and the benchmarks.
//!
//! Each `check_` function gives its input to a decoder and returns whether it was accepted. It panics if
//! the result breaks an invariant, such as surviving a round trip.
#![expect(clippy::missing_panics_doc, reason = "a panic fails the check")]

pub mod dav;
pub mod erasure;
pub mod feed;
pub mod formats;
pub mod policy;
pub mod s3_request;
pub mod sealing;
pub mod values;
pub mod worst_cases;

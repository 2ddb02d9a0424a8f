//! Generated content for the simulator, the scenarios and the benchmarks.

pub mod content;
pub mod corpus;
pub mod documents;
pub mod ops;
pub mod trees;
pub mod words;

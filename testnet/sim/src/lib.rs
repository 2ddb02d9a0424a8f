//! Deterministic simulation: runs the real daemon code on a virtual clock, network and disks.
//!
//! The seed determines every delay, lost message and crash, and the data that survives a power cut.
//! Two runs of a seed print the same digest. A simulated daemon never uses the host's clock,
//! entropy, files or sockets.
#![expect(clippy::missing_panics_doc, reason = "a panic fails the simulated run")]

mod clock;
mod command;
pub mod consensus;
mod disk;
mod extractor;
pub mod federation;
pub mod history;
mod machine;
mod net;
mod oracle;
pub mod overlay;
pub mod placement;
mod plant;
pub mod properties;
pub mod regressions;
pub mod scenario;
pub mod steal;
mod trace;
mod world;
#[cfg(test)]
mod world_test;

use node_fakes::rng;

pub use clock::Clock;
pub use command::{SimArgs, main};
pub use disk::{Device, DiskProfile, MetadataBackup, SimDisk, SimFile, SimView};
pub use extractor::{FakeDecoder, FakeExtractor};
pub use machine::{CrashKind, Machine, SimEnv};
pub use net::{LinkProfile, Network, SimNet};
pub use oracle::{Object, Oracle, Stats};
pub use trace::Trace;
pub use world::{World, run};

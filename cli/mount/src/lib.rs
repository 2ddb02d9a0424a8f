//! Shows a remote folder as a file system, through FUSE.
//!
//! `state` holds the names, inodes and unsent changes, without any I/O. `volume` runs each file operation on that state,
//! through the traits in `volume::sides`, which `remote` and `journal` implement. `kernel` translates the requests of
//! FUSE, and `session` connects the parts. All of it runs on one thread.
#![cfg(target_os = "linux")]

mod cache;
mod error;
mod journal;
mod keep;
mod kernel;
mod locks;
#[cfg(test)]
mod model_test;
mod notices;
mod process;
mod remote;
mod session;
mod state;
mod turns;
mod volume;

pub use session::{Options, UnsentFile, list_unsent, run};

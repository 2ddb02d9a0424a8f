//! The system calls of Linux and macOS.

pub(super) mod attributes;
pub(super) mod directories;
pub(super) mod files;
pub(super) mod metadata;
pub(super) mod mounts;
pub(super) mod process;
pub(super) mod signals;
pub(super) mod terminal;
pub(super) mod writers;

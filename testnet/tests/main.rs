//! The integration tests, in one binary because each binary takes long to link.
//!
//! Tests that start a simulated daemon belong here. As unit tests they would compile it a second time.
#![cfg(test)]

#[cfg(feature = "fault-tests")]
mod background;
#[cfg(feature = "fault-tests")]
mod cluster;
mod commands;
#[cfg(feature = "fault-tests")]
mod consensus;

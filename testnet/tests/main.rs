//! The integration tests, in one binary because each binary takes long to link.
#![cfg(test)]

#[cfg(feature = "fault-tests")]
mod background;
mod commands;

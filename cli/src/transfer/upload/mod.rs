//! Sends files, directory trees and CAR archives to the cluster.

pub(crate) mod car_import;
mod delta;
pub(super) mod journal;
pub(super) mod lease;
pub(super) mod resumable;
pub(crate) mod send;
pub(crate) mod source;
pub(crate) mod store;
pub(crate) mod tree;

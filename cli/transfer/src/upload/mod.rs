//! Sends files, directory trees and CAR archives to the cluster.

pub mod car_import;
pub mod checked;
mod delta;
pub mod journal;
pub mod lease;
pub mod options;
pub mod resumable;
pub mod send;
pub mod source;
pub mod store;
pub mod tree;

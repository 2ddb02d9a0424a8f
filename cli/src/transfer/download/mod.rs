//! Fetches files, directory trees and CAR archives from the cluster, and verifies them.

pub(crate) mod car_export;
pub(crate) mod fetch;
pub(crate) mod partial;
mod seed;
pub(crate) mod target;
pub(crate) mod tree;

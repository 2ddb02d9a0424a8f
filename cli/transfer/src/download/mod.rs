//! Fetches files, directory trees and CAR archives from the cluster, and verifies them.

pub mod car_export;
pub mod fetch;
pub mod partial;
mod seed;
pub mod target;
pub mod tree;

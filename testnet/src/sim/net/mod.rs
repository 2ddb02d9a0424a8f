//! A simulated network that loses, duplicates, delays and reorders frames, and partitions peers.

mod handle;
mod hub;
mod link;
#[cfg(test)]
mod members_tests;
mod station;
#[cfg(test)]
mod tests;

pub use handle::SimNet;
pub use hub::Network;
pub use link::LinkHabits;

//! A simulated network that loses, duplicates, delays and reorders frames, and partitions peers.

#[cfg(test)]
mod admission_tests;
mod endpoint;
mod handle;
mod link;
mod network;
#[cfg(test)]
mod tests;

pub use handle::SimNet;
pub use link::LinkProfile;
pub use network::Network;
pub(crate) use network::Tamperer;

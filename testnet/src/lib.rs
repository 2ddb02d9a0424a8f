//! Local clusters of real daemons, the simulator, fault tests and benchmarks.

#[cfg(feature = "benchmarks")]
pub mod bench;
#[cfg(feature = "fault-tests")]
pub mod chaos;
pub mod harness;
pub mod http;
#[cfg(feature = "fault-tests")]
mod process;
#[cfg(feature = "fault-tests")]
mod sigv4;

pub use protocol_samples::content;
#[cfg(feature = "fault-tests")]
pub use testnet_sim as sim;

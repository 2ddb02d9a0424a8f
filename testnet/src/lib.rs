//! Local clusters of real daemons, the simulator, fault tests and benchmarks.

#[cfg(feature = "benchmarks")]
pub mod bench;
#[cfg(feature = "fault-tests")]
pub mod chaos;
pub mod content;
pub mod harness;
pub mod http;
#[cfg(feature = "benchmarks")]
pub mod plot;
#[cfg(feature = "fault-tests")]
mod process;
#[cfg(feature = "fault-tests")]
pub mod sim;
#[cfg(feature = "fault-tests")]
mod words;

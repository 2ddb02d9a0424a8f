//! Local clusters of real daemons, the simulator, fault tests and benchmarks.

#[cfg(feature = "suites")]
pub mod bench;
#[cfg(feature = "suites")]
pub mod chaos;
pub mod content;
pub mod harness;
pub mod http;
#[cfg(feature = "suites")]
pub mod plot;
#[cfg(feature = "suites")]
mod process;
#[cfg(feature = "suites")]
pub mod sim;
#[cfg(feature = "suites")]
mod words;

//! Runs local clusters of real daemons, and injects faults into nodes by name.
//!
//! Each network owns a directory with `testnet.json` and every node's data and log. The harness
//! signals only processes whose command line refers to that directory.

pub mod cables;
mod connections;
mod daemon;
mod net;
mod observe;
mod ports;
mod state;
mod tls;
pub mod tokens;
mod wan;

pub use connections::Connection;
#[cfg(feature = "benchmarks")]
pub(crate) use daemon::use_daemon;
#[cfg(feature = "fault-tests")]
pub(crate) use daemon::{clear_settings, output_of};
pub use daemon::{log_tail, program};
pub use net::{Testnet, UpOptions};
#[cfg(feature = "benchmarks")]
pub(crate) use observe::find_on_path;
#[cfg(feature = "fault-tests")]
pub(crate) use ports::free_ports;
pub use state::{ClusterState, NodeState, State};
pub use wan::Line;
pub use wan::WanLink;

//! Local clusters of real daemons: started, broken, mended and taken down by name.
//!
//! Owns a folder: `testnet.json`, and for each node its data and its log. Signals only processes whose command
//! line names that folder. Never: knows what daemons do, beyond their being ready.

pub mod cables;
mod connections;
mod daemon;
mod line;
mod net;
mod observe;
mod ports;
mod state;
mod tls;
pub mod tokens;
mod wan;

pub use connections::Connection;
pub use daemon::{log_tail, program};
pub use net::{Testnet, UpOptions};
#[cfg(feature = "fault-tests")]
pub(crate) use observe::find_on_path;
#[cfg(feature = "fault-tests")]
pub(crate) use ports::free_ports;
pub use state::{ClusterState, NodeState, State};
pub use wan::WanLink;

//! Request-response messaging between members, with request ids, deadlines and flow control.
//!
//! It runs over a network that may lose, duplicate or reorder frames. Callers wait for byte credit
//! and overloaded servers respond `busy`, which bounds the memory that one peer can make another
//! use. This layer neither interprets requests nor retries them.

mod call;
mod latency;
mod metrics;
mod serve;
mod window;

pub use call::Rpc;
pub use latency::RequestLatency;
pub use metrics::RpcMetrics;
pub use serve::{Handler, dispatch};

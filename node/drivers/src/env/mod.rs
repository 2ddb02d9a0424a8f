//! The production implementations of [`node_runtime::env::Env`] and its webhook client.

pub(crate) mod erased;
mod hash_queue;
mod http_webhooks;
pub mod real;
pub(crate) mod timers;

pub use hash_queue::HashedBytes;
pub use http_webhooks::{check_webhook, http_client, https_client, root_cause};
pub use timers::start_timer_grid;

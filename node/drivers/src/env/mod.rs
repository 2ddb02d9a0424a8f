//! The production implementations of [`node_runtime::env::Env`] and its webhook client.

pub(crate) mod erased;
mod http_webhooks;
pub mod real;

pub use http_webhooks::{check_webhook, http_client, https_client, root_cause};

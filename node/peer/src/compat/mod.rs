//! Re-exports and adapters that keep released public paths working. New code must not use them.

mod context;
pub mod flows;
mod methods;
mod metrics;
pub mod objects;

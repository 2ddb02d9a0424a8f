//! Anti-entropy: finds and restores missing replicas automatically.
//!
//! One `task` per storage class (`classes`) tracks `liveness` and runs a `round` after each relevant change and every
//! ten minutes (see [`HealSettings`]). A round compares the local `inventory` with the other peers'
//! (`compare`, `server`) and queues copy jobs, which any idle peer may run. `protocol_blocks::repair`
//! decides what differs, and the order and rate of copying.
//!
//! The inventory summary is kept in memory, and only changed partitions are read again.
//!
//! A peer hands off surplus replicas and deletes them only after every assigned peer confirms that
//! it has the block (`evict`).

mod classes;
mod compare;
mod evict;
mod handle;
mod inventory;
mod liveness;
mod metrics;
mod round;
mod server;
mod settings;
mod single_copies;
mod status;
mod task;

pub(crate) use classes::run_anti_entropy;
pub use handle::Heal;
pub(crate) use handle::HealInbox;
pub use metrics::HealMetrics;
pub use settings::HealSettings;
pub(crate) use status::cluster_repair_status;
pub use status::repair_status;

//! Background maintenance of stored blocks: anti-entropy, scrub, drain, class conversion, fsck and
//! garbage collection.
//!
//! Anti-entropy, scrub and drain find missing replicas and queue a job for each. `jobs` runs them
//! within one I/O budget per peer. The policies are in `protocol_blocks::repair`.

mod anti_entropy;
mod census;
mod context;
mod convert;
mod drain;
mod fsck;
mod gc;
mod healed;
mod holders;
mod jobs;
mod loss_search;
mod lost;
mod recovered;
mod references;
mod refill;
mod scan_metrics;
mod scrub;
mod survey;
mod verified;

pub use anti_entropy::{Heal, HealMetrics, HealSettings, repair_status};
pub use jobs::WorkSettings;
pub use scan_metrics::ScanMetrics;
pub use scrub::{Scrub, ScrubMetrics};

pub(crate) use anti_entropy::{cluster_repair_status, run_anti_entropy};
pub(crate) use census::{Census, copy_report, count_copies};
pub(crate) use context::RepairContext;
pub(crate) use convert::{ConversionSpace, conversion_shortage, run_conversions};
pub(crate) use drain::drain;
pub(crate) use fsck::{fsck, unreadable_roots};
pub(crate) use gc::{GcMetrics, run_gc};
pub(crate) use holders::holders_of;
pub(crate) use jobs::{PullState, follow_peers, read_block, run_executor, run_queue};
pub(crate) use loss_search::search_for_losses;
pub(crate) use lost::track_lost_content;
pub(crate) use recovered::{RecoveryGate, restore_after_recovery};
pub(crate) use references::restore_references;
pub(crate) use refill::refill;
pub(crate) use scrub::{ScrubInbox, rewrite, scrub};
pub(crate) use verified::Verification;

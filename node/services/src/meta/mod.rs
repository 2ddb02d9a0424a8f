//! The cluster's replicated metadata: a Raft log of commands, and the state that they produce.
//!
//! [`Meta`] proposes commands, reads local or linearizable state, changes the voters and serves
//! other peers' Raft requests. `protocol_metadata::metadata` defines the commands and the state; this module
//! makes every peer apply them in the same order. It owns the metadata database and is the only
//! module that uses `openraft`.
//!
//! See Ongaro and Ousterhout, "In search of an understandable consensus algorithm", 2014.

mod backup;
mod bucket_scan;
mod change_feed;
mod changed_contents;
mod changed_objects;
mod changed_rows;
mod class_scan;
mod clock;
mod cluster_time;
mod commit_notice;
mod controller;
mod convert;
mod due;
mod effects;
mod encryption;
mod floor;
mod flusher;
mod folders;
mod handle;
mod identity;
mod learner_heartbeats;
mod leases;
mod level;
mod lifecycle;
mod log;
mod machine;
mod members;
pub mod membership_record;
mod metrics;
mod network;
mod pace;
mod pause;
mod propose;
mod quorum_probe;
mod read;
mod recent_scans;
pub mod recovery;
mod retention;
mod role;
mod rollback;
mod row_cache;
mod runtime;
mod serve;
mod settings;
mod snapshot;
mod source;
mod stale;
mod stall;
mod state_id;
mod status;
mod sweep;
mod timeouts;
mod types;
mod usage_count;
pub mod walk_pacer;
mod watch;
mod webhooks;

pub use backup::Backup;
pub use changed_contents::ChangedContents;
pub use changed_objects::ChangedObjects;
pub use changed_rows::ChangedRows;
pub use effects::{EffectEvent, Effects};
pub use handle::Meta;
pub use identity::forget_identity;
pub use level::Build;
pub use metrics::MetaMetrics;
pub use read::Freshness;
pub use settings::{MetaSettings, Observed, Observer};
pub use stale::allow_stale_reads;
pub use state_id::StateId;
pub use status::{MembershipAt, MetaStatus, RaftId, RaftMember, StatusWatch};
pub use sweep::Sweep;

//! Scenarios that inject faults and invalid input into real daemons, and check what clients see.
//!
//! Each scenario runs its own small network in a temporary directory. It polls conditions until a
//! deadline instead of sleeping, and observes a daemon only through its ports, files and log.

mod appends;
mod asked;
mod backlog;
mod cached;
mod catalogs;
mod client;
mod context;
mod crash;
mod crowd;
mod dag_sizes;
mod drills;
mod drops;
mod edit;
mod folders;
mod fsck;
mod full;
mod heal;
mod histories;
mod hostile;
mod https;
mod joins;
mod leader;
mod letters;
mod liars;
mod locks;
mod members;
mod monitoring;
mod nat;
mod outcome;
mod outsider;
mod paused;
mod permissions;
mod privacy;
mod publishing;
mod rebuild;
mod reindex;
mod requests;
mod restored;
mod rot;
mod runner;
mod scale;
mod scrub;
mod search;
mod segments;
mod settings;
mod silent;
mod space;
mod steal;
mod stress;
mod tickets;
mod tmpfs;
mod twenty;
mod unlisted;
mod unread;
mod users;
mod vectors;
mod views;
pub(crate) mod wait;
mod wan;
mod winners;
mod workload;

pub use runner::{Share, list, run, run_with};

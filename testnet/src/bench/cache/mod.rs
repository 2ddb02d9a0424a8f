//! Compares the block cache's hit rate with LRU, LFU and the optimal policy.
//!
//! The block cache is the daemon's own type, but no daemon runs. Every policy starts empty, holds
//! the same number of equal-sized objects and sees the same requests from [`trace`].

mod optimum;
mod policies;
mod rates;
mod trace;

pub(super) use rates::run;
pub(super) use trace::{Popularity, rank};

//! The metadata service alone on simulated machines.

mod rollback;
mod seeds;
mod wan;

//! The decisions of a sync, and the format of its stored state. It has no I/O or clock.
//!
//! `direction` decides each path, and [`renames`] pairs old and new names. [`one_way`] adds the guards
//! against a missing or older source, and [`two_way`] the rules that need a stored base.

pub mod backlog;
mod direction;
mod mass;
pub mod one_way;
pub mod renames;
pub mod two_way;

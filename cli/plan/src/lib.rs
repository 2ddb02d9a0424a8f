//! The decisions of a sync, and the format of its stored state. It has no I/O or clock.
//!
//! In [`one_way`] the source wins. In [`two_way`], a stored base says which side is the source of each path.

pub mod backlog;
pub mod one_way;
pub mod two_way;

//! The change feed: which keys recent commands changed, and cursors into that history.
//!
//! Every peer derives the same [`Record`]s while it applies the log, and keeps the latest in a
//! [`Ring`]. Nothing is stored. A [`Cursor`] that a peer cannot continue yields a [`Reset`].

mod cursor;
mod record;
mod reset;
mod ring;

pub use cursor::{Cursor, InvalidCursor, Scope};
pub use record::{Record, apply_recording};
pub use reset::Reset;
pub use ring::{Page, Position, Ring};

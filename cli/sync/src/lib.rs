//! Syncs directories and remote folders, once or continuously.
//!
//! `cli_plan` makes every decision to overwrite or delete, and [`one_way`] and [`two_way`] carry the
//! decisions out. Both build on `watch`, `remote` and `local`, and neither imports the other.

mod local;
pub mod one_way;
mod remote;
mod snapshot;
pub mod two_way;
mod watch;

pub use self::remote::compare::is_identical;
pub use self::remote::{Side, replacing};
pub use self::watch::termination;

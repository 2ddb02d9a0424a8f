//! Which objects count as photos and videos, and the dates by which queries select them.

mod kind;
mod taken;

pub use kind::{MediaKind, SYSTEM_FOLDERS};
pub use taken::{Month, Taken, TakenRange};

//! Records the operations of many clients under faults, and checks them for linearizability.
//!
//! The check uses only what clients observed: each operation's start, end and result. Every key
//! prefix and every lock is independent, so each has its own history. Checking is exponential at
//! worst, so clients move to a new prefix or lock once its history is long enough.

mod checker;
mod client;
mod directory;
mod faults;
mod lock;
mod pool;
mod record;
mod scenario;

pub(super) use scenario::run;

//! What every layer of the client shares: system calls, errors, terminal output, and the parsers of
//! names and values. It makes no requests.
#![expect(
    clippy::missing_panics_doc,
    reason = "each `expect` states an invariant that no caller can break"
)]

pub mod address;
pub mod chunk_hash;
pub mod failure;
mod hash_queue;
pub mod human;
pub mod layout;
pub mod moment;
pub mod notification;
pub mod output;
pub mod pattern;
pub mod platform;
mod progress;
pub mod reach;
pub mod target;
pub mod value;

//! Answers multicast DNS queries ([RFC 6762]) for a cluster's `.local` names, over IPv4.
//!
//! A cluster can span sites, so the members on each link elect their own owner for a name.
//! `responder` is that election, as a state machine without I/O. `packet` is its wire format, and
//! `server` runs one responder for each name on each `link`.
//!
//! [RFC 6762]: https://www.rfc-editor.org/rfc/rfc6762

mod link;
mod packet;
mod rank;
mod responder;
mod server;

#[cfg(test)]
mod election_test;
#[cfg(test)]
mod packet_test;

pub use rank::Rank;
pub use server::{LocalNameSettings, LocalNameStatus, is_taken, serve};

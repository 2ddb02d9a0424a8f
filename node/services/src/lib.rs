//! The services that own a peer's state: blocks, metadata, sessions, peers, jobs and the search index.

pub mod calls;
pub mod index;
pub mod meta;
pub mod peers;
pub mod sessions;
pub mod store;
pub mod work;

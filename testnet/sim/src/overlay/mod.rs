//! Models Kademlia lookups in a large overlay in which a quarter of the routing entries are stale.
//!
//! It measures hops, requests and success rates against their targets. The model is deterministic
//! and follows libp2p's rules, but runs no daemon code.
//!
//! Source: Maymounkov and Mazières, "Kademlia: a peer-to-peer information system based on the XOR
//! metric", 2002; the rules of libp2p-kad 0.49, as shipped with libp2p 0.57.

mod key;
mod lookup;
mod network;
mod report;
mod row;
mod table;

pub use report::run;

//! Maps blocks to the peers that should hold them.
//!
//! A CID's digest determines its [`Partition`]. A [`Placement`] is the table of every partition's
//! replica set for one [`crate::topology::Topology`]. It uses weighted rendezvous hashing over
//! distinct zones, with weights tuned until no peer holds more than 5% above its fair share.
//!
//! Every peer computes the same table from the same topology, so placement needs no messages. It
//! ignores liveness, and avoids floating point because ties could break differently between
//! machines. See `docs/internals/design-decisions.md` and `docs/internals/benchmarks.md`.
//!
//! Sources: Thaler and Ravishankar, "Using name-based mappings to increase hit rates", 1998;
//! Mirrokni, Thorup and Zadimoghaddam, "Consistent hashing with bounded loads", 2016.

mod candidates;
mod capacity;
mod evolve;
mod movement;
mod partition;
mod rendezvous;
mod score;
mod share;
mod table;
mod tuning;

pub use capacity::fit;
pub use movement::{Move, Movement, moved};
pub use partition::Partition;
pub use table::Placement;

//! Maps blocks to the peers that should hold them.
//!
//! The leading bits of a CID's digest select one of 2^17 [`Partition`]s, whose blocks share one
//! rank order of peers. Its first peers are the *replica set*, and erasure coding uses as many as a
//! class has fragments. A [`Placement`] is the table of every partition's replica set for
//! one [`crate::topology::Topology`], the committed list of peers with their zones, capacities and
//! weights. A *member* is a peer with capacity; other peers hold nothing.
//!
//! 1. **Score** (`score`). Weighted rendezvous hashing gives each member a score for a partition,
//!    from a hash of the two and the member's weight. The lowest score is the best.
//! 2. **Select** (`rendezvous`). Each zone offers its best member, and the best offers win. A zone
//!    gets a second replica only after every zone has one. The same order continues past the replica
//!    set, and names the fallbacks for a peer that is full or offline ([`Placement::ranked`]).
//! 3. **Tune** (`share`, `tuning`). A member's *fair share* is proportional to its capacity, as far
//!    as the zones and one replica per peer allow. A weight is not a capacity: weights are adjusted
//!    with the aim that no member holds more than 5% above its fair share. Full tuning starts from
//!    scratch, so it is rare. Its usual causes are the first topology, a new replica count, and a
//!    change to a *small* cluster, which has no more members than replicas.
//! 4. **Change** (`evolve`). When a peer joins or leaves a cluster that is not small, the others keep
//!    their weights, so only that peer's share moves. Members that end up over the 5% then shed
//!    replicas, which may move about an eleventh more. A change of zone or capacity counts as a leave
//!    and a join. The new weights are committed with the topology.
//! 5. **Limit** (`part_time`). A replica set that has too many *part-time* members, which are
//!    regularly off, swaps them for the next always-on members that keep its spread over zones.
//!
//! Every peer computes the same table from the same topology, so the table is never sent, and a
//! read knows where to ask first. A peer computes only the rows that it uses. Placement ignores
//! liveness and free space: it says where blocks belong, and repair moves them there. It avoids
//! floating point, because ties could break differently between machines. See
//! `docs/internals/design-decisions.md` and `docs/internals/benchmarks.md`.
//!
//! Sources: Thaler and Ravishankar, "Using name-based mappings to increase hit rates", 1998;
//! Mirrokni, Thorup and Zadimoghaddam, "Consistent hashing with bounded loads", 2016.

mod candidates;
mod capacity;
mod evolve;
mod lazy_rows;
mod movement;
mod part_time;
mod partition;
mod rendezvous;
mod score;
mod share;
mod table;
mod tuning;

pub use capacity::{Fit, fit};
pub use lazy_rows::LazyRows;
pub use movement::{Move, Movement, moved};
pub use part_time::{Width, most_on_part_time};
pub use partition::Partition;
pub use table::Placement;

//! Plans how a local folder follows a folder in the catalog of another cluster, its *origin*.
//!
//! A *copy* is an object that still has the content that the follow wrote. Any other object at a
//! listed path is a *local edit*. The invariants:
//!
//! 1. No step replaces or deletes a local edit. Only an exact follow deletes copies; see `removals`.
//! 2. A copy is unpublished only if a complete catalog of its own epoch omits it, or the origin's
//!    audience requires it.
//! 3. A catalog that is older than a copy changes nothing about it.
//! 4. All versions below the destination together stay within the limit.
//! 5. Only copies lend their blocks to an import, so an origin cannot obtain a private file by
//!    listing its CID.
//! 6. An *adopted* copy is a local file that was taken for the origin's because their hashes match.
//!    That does not prove that the origin has the content, so the copy stays private until the user
//!    approves, and so does every copy to which it lends blocks.

mod announcement;
mod cache;
mod message;
mod mirror_message;
mod plan;
mod ranges;
mod removals;
mod swarm;
mod trail;

pub use announcement::Announcement;
pub use cache::{ComparisonCache, RANGE_ROWS, local_versions};
pub use message::{FollowerRequest, Stall};
pub use mirror_message::{
    ADDRESSES_MAX, BlockState, Coverage, FileState, MIRRORS_MAX, MirrorRequest, MirrorResponse,
    WantedFile,
};
pub use plan::{
    Candidate, Counts, Import, LocalFile, Original, Page, Plan, Planner, RemoteFile, Step, Terms,
    local_files,
};
pub use ranges::Span;
pub use swarm::{Attempt, Supplier, Swarm};

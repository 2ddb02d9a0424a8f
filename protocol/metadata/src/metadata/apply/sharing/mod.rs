//! Applies the commands on links and path grants, and keeps both with their files when names change.

mod late_edit;
mod link;
pub(super) mod moves;
mod path_grant;
mod successor;
mod tenure;

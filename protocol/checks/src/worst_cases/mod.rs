//! The most expensive state and input that we know for each Raft command.
//!
//! The tests check the counts of these cases, and `testnet bench commands` also times them. Every
//! state is built with commands, so the limits allow it.

mod accounts;
mod buckets;
mod folders;
mod friends;
pub mod inputs;
mod objects;
mod options;
mod path_grants;
mod peers;
pub mod world;

use world::World;

/// Each function builds one state in a new cluster and measures the commands that it makes slow.
pub const GROUPS: &[fn(&mut World)] = &[
    objects::many_versions,
    objects::large_versions,
    objects::amendments,
    objects::markers,
    folders::deepest,
    path_grants::nested,
    path_grants::givers,
    path_grants::shared_versions,
    path_grants::pins,
    buckets::settings,
    buckets::scans,
    buckets::removal,
    buckets::webhooks,
    accounts::users,
    accounts::namesakes,
    accounts::groups,
    accounts::administrators,
    accounts::dependent_tokens,
    peers::members,
    peers::leases,
    options::largest_records,
    options::most_alert_receivers,
    friends::rosters,
    friends::folders,
];

//! Applies the commands that concern other clusters: publication, friends and follows.

mod catalog;
mod exact_follow;
mod follow;
mod friend;
mod lasting;
mod public_bucket;

//! Applies the commands on users, groups, credentials and bucket grants.

mod access;
mod account;
mod credential;
mod group;
pub(super) mod handover;
mod home;
mod login;
pub(super) mod maker;
pub(super) mod oidc;
mod oidc_renewal;
pub(super) mod token_file;
pub(super) mod users;

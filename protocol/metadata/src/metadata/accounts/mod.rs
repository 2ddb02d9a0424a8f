//! Passwords, invitations, browser sessions and groups. They need feature level 3.
//!
//! A password and a session each have an id, which is the log index that created them. It takes
//! the place of a token's id in [`super::Actor::Bearer`], so a command is rejected if its credential
//! ended while it was in flight.

pub mod credential;
pub mod dependents;
mod group;
pub mod handover;
pub(super) mod keys;
mod login;
pub mod maker;
pub mod oidc;
pub mod query;
mod refusal;
pub(super) mod state;
pub mod token_file;
pub mod wide_access;

pub use group::{Group, GroupGrant, GroupName, GroupOp};
pub use login::{Invitation, LoginOp, LoginSession, Password, PasswordHash};
pub use refusal::AccountRefusal;
pub use state::{AccountOp, AccountState, DisabledBy, clean_display_name};

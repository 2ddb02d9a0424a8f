//! Passwords, invitations, browser sessions and groups. They need feature level 3.
//!
//! A password and a session each have an id, which is the log index that created them. It takes
//! the place of a token's id in [`super::Actor::Bearer`], so a command is rejected if its credential
//! ended while it was in flight.

mod group;
pub(super) mod keys;
mod login;
pub mod oidc;
pub mod query;
mod refusal;

pub use group::{Group, GroupGrant, GroupName, GroupOp};
pub use login::{Invitation, LoginOp, LoginSession, Password, PasswordHash};
pub use refusal::AccountRefusal;

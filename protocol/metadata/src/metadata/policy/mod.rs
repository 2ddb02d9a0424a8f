//! Bucket policies and the other settings that decide who may use a bucket. They need feature
//! level 3.
//!
//! A gateway parses a document into a [`Policy`], and the command carries that result. Replicas
//! therefore never depend on the parser. [`Rights`] combines a policy with roles, grants and ACLs.

mod action;
mod condition;
mod context;
mod corrections;
mod cost;
mod decoded;
mod foreign_actions;
mod json;
mod network;
mod operation;
mod parse;
mod pattern;
mod positions;
mod rights;
mod settings;
mod statement;

pub use action::Action;
pub use context::{Header, RequestContext};
pub use network::{InvalidNetwork, Network};
pub use operation::{NewVersion, Operation};
pub use parse::{PolicyError, parse};
pub use rights::Rights;
pub use settings::{AccessSettings, Acl, Ownership, PublicAccessBlock, access_settings, document};
pub use statement::Policy;

pub(super) use rights::any_denies_reading;
pub(super) use settings::StoredPolicy;

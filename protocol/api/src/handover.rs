//! HTTP API types for what becomes of a removed user's files, shares and links.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A share with a user or a group, a link, or a follow.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct GivenShare {
    /// The id for revoking it.
    pub id: String,
    /// `share`, `link` or `follow`.
    pub kind: String,
    /// Bucket name.
    pub bucket: String,
    /// The file's key or the folder's prefix.
    pub key: String,
    /// A user, or `@` and a group; null for a link or follow.
    pub recipient: Option<String>,
    /// The user on whose access it relies.
    pub giver: String,
    /// Whether it gives access now.
    pub active: bool,
}

/// Response to `GET users/{name}/shares`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct GivenShares {
    /// The user's shares, links and follows, in that order.
    pub shares: Vec<GivenShare>,
}

/// Body of `POST users/{name}/handover`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct HandoverRequest {
    /// The user who takes over.
    pub to: String,
}

/// Response to `POST users/{name}/handover`. It omits what an interrupted request passed on.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Handover {
    /// The buckets that changed their owner.
    pub buckets: Vec<String>,
    /// The number of pins that were passed on.
    pub pins: usize,
    /// The shares, links and follows that have a new giver.
    pub passed: Vec<GivenShare>,
    /// Those whose giver had lost access, and the shares with their new giver.
    pub ended: Vec<GivenShare>,
    /// Whether the user was disabled, so that their links have ended, and their follows work again.
    pub was_disabled: bool,
}

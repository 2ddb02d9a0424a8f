//! HTTP API types for exclusive locks, which are granted in FIFO order.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A lock operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum LockOp {
    /// Acquire the lock or join its queue.
    Acquire,
    /// Extend the lease by `ttl_ms`.
    Renew,
    /// Release the lock or leave its queue.
    Release,
}

/// Body of `POST locks/{name}`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct LockRequest {
    /// Operation to perform.
    pub op: LockOp,
    /// A unique id chosen by the client.
    pub owner: String,
    /// Lease duration in milliseconds; defaults to 30 seconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ttl_ms: Option<u64>,
    /// How long to wait for the lock, in milliseconds; defaults to 0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub wait_ms: Option<u64>,
    /// Fencing token of the grant, for `renew` and `release`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fence: Option<u64>,
}

/// An owner's relation to a lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum LockState {
    /// The owner holds the lock.
    Granted,
    /// The owner is waiting for the lock.
    Queued,
    /// The owner neither holds the lock nor waits for it.
    Released,
}

/// Response to `POST locks/{name}`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct LockAnswer {
    /// The owner's state after the operation.
    pub state: LockState,
    /// If granted: a fencing token, greater than that of every earlier grant.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fence: Option<u64>,
    /// If granted: milliseconds until the lease expires.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires_in_ms: Option<u64>,
    /// If queued: the position in the queue, starting at 1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub position: Option<u64>,
}

/// The state of a lock. Response to `GET locks/{name}`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Lock {
    /// Lock name.
    pub name: String,
    /// Current holder; null if the lock is free.
    pub owner: Option<String>,
    /// The holder's fencing token.
    pub fence: Option<u64>,
    /// Number of waiters.
    pub waiting: u64,
}

/// A page of held locks. Response to `GET locks`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Locks {
    /// Locks, sorted by name.
    pub locks: Vec<Lock>,
    /// Value of `after` for the next page; null on the last page.
    pub next: Option<String>,
}

//! Bucket notifications: webhooks, the rules that select events for them, and their outboxes. They
//! need feature level 3.
//!
//! The command that changes an object also appends the event to the outbox of each matching
//! webhook. The leader sends an outbox in order and then removes what the receiver accepted, so an
//! event arrives at least once.
//!
//! An *outbox* is the replicated queue of one webhook's undelivered events.

mod command;
mod event;
pub(super) mod keys;
pub mod query;
mod request;
mod rule;
mod webhook;

pub use command::{NotificationOp, NotificationRefusal, WebhookChange};
pub use event::{Event, EventKind, Outbox};
pub use request::{SignedRequest, retry_delay};
pub use rule::Rule;
pub use webhook::{Authorization, Webhook, WebhookName, WebhookSecret};

/// Maximum number of webhooks in a cluster. It bounds the outbox rows that one write adds.
pub const WEBHOOKS_MAX: usize = 32;

/// Default limit on the events queued for one webhook. An administrator can choose another.
pub const BACKLOG_DEFAULT: u64 = 1_000_000;

/// The highest backlog limit that a webhook can have. Every peer stores every backlog.
pub const BACKLOG_MAX: u64 = 10_000_000;

/// Maximum number of events in one delivery request.
pub const BATCH_MAX: u32 = 100;

/// The length of a stored delivery error, in bytes.
pub const ERROR_BYTES_MAX: usize = 256;

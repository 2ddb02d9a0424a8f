//! Request-response protocols for guests, which are peers outside this cluster.
//!
//! `/shoal/guest/1` serves joining peers and `/shoal/overlay/1` serves public content. Each request
//! uses its own stream, and each message is a four-byte big-endian length followed by the payload.
//! Any peer may connect, so size, concurrency and rate are limited, and bytes must keep moving.
//! A request that exceeds a limit has its stream closed without a response. This module neither
//! parses payloads nor checks membership.

mod client;
mod codec;
mod limits;
mod progress;
mod rate_limiter;
mod server;
mod slots;

use std::time::Duration;

use libp2p::request_response::{Behaviour, Config, Event, ProtocolSupport};

pub(super) use client::{GuestClient, Reply};
use codec::{GuestCodec, Request, Response};
pub(super) use limits::Limits;
use rate_limiter::RateLimiter;
pub(super) use server::{GuestServer, send};

/// Ends an exchange that no other timeout has. The largest response fits at the slowest rate.
const EXCHANGE_TIME_MAX: Duration = Duration::from_secs(900);

pub(super) type GuestBehaviour = Behaviour<GuestCodec>;

pub(super) type GuestEvent = Event<Request, Response>;

/// Returns the libp2p behaviour of one guest protocol.
pub(super) fn guests(limits: &Limits) -> GuestBehaviour {
    let config = Config::default()
        .with_request_timeout(EXCHANGE_TIME_MAX)
        .with_max_concurrent_streams(limits.streams_per_connection);
    let protocols = [(limits.name.clone(), ProtocolSupport::Full)];
    Behaviour::with_codec(GuestCodec::new(limits), protocols, config)
}

//! The size, concurrency and rate limits of each guest protocol.
//!
//! A *guest* is a peer that is not a member of this cluster, such as a joining peer or a reader of public content.

use std::time::Duration;

use libp2p::StreamProtocol;
use node_runtime::env::GuestProtocol;
use protocol_base::TokenBucket;
use protocol_base::limits::{
    JOIN_REQUEST_BYTES_MAX, JOIN_RESPONSE_BYTES_MAX, OVERLAY_REQUEST_BYTES_MAX,
    OVERLAY_RESPONSE_BYTES_MAX,
};

/// The parameters of a token bucket.
#[derive(Clone, Copy, Debug)]
pub(super) struct Rate {
    /// Capacity, in tokens.
    pub(super) burst: u32,
    /// Time to refill one token.
    pub(super) refill_interval: Duration,
}

impl Rate {
    pub(super) const fn bucket(self) -> TokenBucket {
        TokenBucket::new(self.refill_interval.saturating_mul(self.burst))
    }
}

/// The limits of one protocol.
#[derive(Clone, Debug)]
pub(in crate::net) struct Limits {
    pub(super) name: StreamProtocol,
    pub(super) request_bytes_max: usize,
    pub(super) response_bytes_max: usize,
    /// Long requests being read at once, across all guests. They hold at most 4 MiB. Short requests
    /// hold at most 1 KiB per stream.
    pub(super) read_permits: usize,
    /// Responses being produced or written at once. They hold about 32 MiB.
    pub(super) response_permits: usize,
    /// Unfinished requests from one guest. Slightly more than a well-behaved client sends.
    pub(super) inbound_per_peer: usize,
    /// Concurrent outbound requests to one peer.
    pub(super) outbound_per_peer: usize,
    /// Concurrent requests on one connection, counting both directions.
    pub(super) streams_per_connection: usize,
    /// Request rate of one guest.
    pub(super) peer_requests: Rate,
    /// The longest delay that keeps a guest within its request rate. Beyond it, requests fail.
    pub(super) pacing_max: Duration,
    /// Request rate of all guests together.
    pub(super) total_requests: Rate,
    /// Response bandwidth to one guest, in KiB. Responses beyond it are delayed.
    pub(super) peer_kib: Rate,
    /// Response bandwidth to all guests together, in KiB.
    pub(super) total_kib: Rate,
}

/// Longest delay of a throttled response. It is shorter than the client's timeout.
pub(super) const THROTTLE_DELAY_MAX: Duration = Duration::from_secs(5);

impl Limits {
    /// `rate` is the total bandwidth for serving public content, in bytes per second.
    pub(in crate::net) fn of(protocol: GuestProtocol, rate: u64) -> Self {
        let second = Duration::from_secs(1);
        let free = Rate { burst: u32::MAX, refill_interval: Duration::ZERO };
        match protocol {
            GuestProtocol::Join => Self {
                name: StreamProtocol::new("/shoal/guest/1"),
                request_bytes_max: JOIN_REQUEST_BYTES_MAX,
                response_bytes_max: JOIN_RESPONSE_BYTES_MAX,
                read_permits: 64,
                response_permits: 32,
                inbound_per_peer: 4,
                outbound_per_peer: 2,
                streams_per_connection: 4,
                peer_requests: Rate { burst: 8, refill_interval: second },
                pacing_max: Duration::ZERO,
                // Allows twenty peers to join at the same time.
                total_requests: Rate { burst: 128, refill_interval: second / 20 },
                peer_kib: free,
                total_kib: free,
            },
            GuestProtocol::Overlay => {
                let kib = u32::try_from((rate >> 10).max(1)).unwrap_or(u32::MAX);
                let half = kib.div_ceil(2);
                Self {
                    name: StreamProtocol::new("/shoal/overlay/1"),
                    request_bytes_max: OVERLAY_REQUEST_BYTES_MAX,
                    response_bytes_max: OVERLAY_RESPONSE_BYTES_MAX,
                    read_permits: 64,
                    response_permits: 16,
                    inbound_per_peer: 8,
                    outbound_per_peer: 6,
                    streams_per_connection: 14,
                    peer_requests: Rate { burst: 64, refill_interval: second / 125 },
                    pacing_max: second / 10,
                    total_requests: Rate { burst: 512, refill_interval: second / 500 },
                    // Allow a burst of two seconds.
                    peer_kib: Rate {
                        burst: half.saturating_mul(2),
                        refill_interval: second / half,
                    },
                    total_kib: Rate { burst: kib.saturating_mul(2), refill_interval: second / kib },
                }
            }
        }
    }
}

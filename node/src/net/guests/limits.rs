//! The size, concurrency and rate limits of each guest protocol.

use std::time::Duration;

use libp2p::StreamProtocol;
use protocol::limits::{
    GUEST_ANSWER_BYTES_MAX, GUEST_QUESTION_BYTES_MAX, OVERLAY_ANSWER_BYTES_MAX,
    OVERLAY_QUESTION_BYTES_MAX,
};

use crate::env::GuestProtocol;

/// The parameters of a token bucket.
#[derive(Clone, Copy, Debug)]
pub(super) struct Rate {
    /// Capacity, in tokens.
    pub(super) burst: u32,
    /// Time to refill one token.
    pub(super) pause: Duration,
}

/// The limits of one protocol.
#[derive(Clone, Debug)]
pub(in crate::net) struct Limits {
    pub(super) name: StreamProtocol,
    pub(super) question_bytes_max: usize,
    pub(super) answer_bytes_max: usize,
    /// Long requests being read at once, across all guests. They hold at most 4 MiB. Short requests
    /// hold at most 1 KiB per stream.
    pub(super) reading: usize,
    /// Responses being produced or written at once. They hold about 32 MiB.
    pub(super) places: usize,
    /// Unfinished requests from one guest. Slightly more than a well-behaved client sends.
    pub(super) open_of_one: usize,
    /// Concurrent outbound requests to one peer.
    pub(super) asked_of_one: usize,
    /// Concurrent requests on one connection, counting both directions.
    pub(super) streams_per_connection: usize,
    /// Request rate of one guest.
    pub(super) of_one: Rate,
    /// Request rate of all guests together.
    pub(super) of_all: Rate,
    /// Response bandwidth to one guest, in KiB. Responses beyond it are delayed.
    pub(super) kib_of_one: Rate,
    /// Response bandwidth to all guests together, in KiB.
    pub(super) kib_of_all: Rate,
}

/// Longest delay of a throttled response. It is shorter than the client's timeout.
pub(super) const WAIT_MAX: Duration = Duration::from_secs(5);

impl Limits {
    /// `rate` is the total bandwidth for serving public content, in bytes per second.
    pub(in crate::net) fn of(protocol: GuestProtocol, rate: u64) -> Self {
        let second = Duration::from_secs(1);
        let free = Rate { burst: u32::MAX, pause: Duration::ZERO };
        match protocol {
            GuestProtocol::Join => Self {
                name: StreamProtocol::new("/shoal/guest/1"),
                question_bytes_max: GUEST_QUESTION_BYTES_MAX,
                answer_bytes_max: GUEST_ANSWER_BYTES_MAX,
                reading: 64,
                places: 32,
                open_of_one: 4,
                asked_of_one: 2,
                streams_per_connection: 4,
                of_one: Rate { burst: 8, pause: second },
                // Allows twenty peers to join at the same time.
                of_all: Rate { burst: 128, pause: second / 20 },
                kib_of_one: free,
                kib_of_all: free,
            },
            GuestProtocol::Overlay => {
                let kib = u32::try_from((rate >> 10).max(1)).unwrap_or(u32::MAX);
                let half = kib.div_ceil(2);
                Self {
                    name: StreamProtocol::new("/shoal/overlay/1"),
                    question_bytes_max: OVERLAY_QUESTION_BYTES_MAX,
                    answer_bytes_max: OVERLAY_ANSWER_BYTES_MAX,
                    reading: 64,
                    places: 16,
                    open_of_one: 6,
                    asked_of_one: 4,
                    streams_per_connection: 12,
                    of_one: Rate { burst: 64, pause: second / 50 },
                    of_all: Rate { burst: 512, pause: second / 500 },
                    // Allow a burst of two seconds.
                    kib_of_one: Rate { burst: half.saturating_mul(2), pause: second / half },
                    kib_of_all: Rate { burst: kib.saturating_mul(2), pause: second / kib },
                }
            }
        }
    }
}

//! Detects a block socket whose packets are dropped although its peer is reachable, as after a
//! firewall has forgotten the flow.
//!
//! Retransmissions alone prove nothing, because a slow link's queue causes them too. A socket counts
//! as silent only if a ping to the same peer, sent during the retransmissions, returns promptly.

#![expect(clippy::disallowed_methods, reason = "drivers use the real clock")]

use std::io;
use std::time::{Duration, Instant};

use libp2p::PeerId;
use tokio::sync::Notify;

use super::connections::Connections;
use super::transport::TcpEnds;
use crate::env::timers::sleep;

/// How often a socket is checked while it has unacknowledged data. An idle one costs nothing.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// A silent socket has had this many timeouts in a row. On a LAN, they take 1.4 s.
const TIMEOUTS_MIN: u8 = 3;

/// A silent socket has been stalled for this long, and for this many round trips of a ping.
const STALL_MIN: Duration = Duration::from_millis(1500);
const ROUND_TRIPS_MIN: u32 = 16;

/// A series of timeouts without an acknowledgement.
#[derive(Clone, Copy)]
struct Stall {
    since: Instant,
    timeouts: u8,
}

impl Stall {
    /// Continues the `previous` stall, unless an acknowledgement has reset the count.
    fn after(previous: Option<Self>, timeouts: u8, now: Instant) -> Option<Self> {
        let since = previous.filter(|it| it.timeouts <= timeouts).map_or(now, |it| it.since);
        (timeouts > 0).then_some(Self { since, timeouts })
    }

    /// `rtt` is that of a ping that was sent during the stall.
    fn is_silence(self, rtt: Duration, now: Instant) -> bool {
        self.timeouts >= TIMEOUTS_MIN && now >= self.since + STALL_MIN.max(rtt * ROUND_TRIPS_MIN)
    }
}

/// Returns once the socket is silent. `written` must be notified of each write to it.
pub(super) async fn until_silent(
    peer: PeerId,
    ends: TcpEnds,
    written: &Notify,
    connections: &Connections,
) -> io::Result<()> {
    loop {
        written.notified().await;
        sleep(POLL_INTERVAL).await;
        let mut stall = None;
        while let Some(timeouts) = ends.timeouts()? {
            let now = Instant::now();
            stall = Stall::after(stall, timeouts, now);
            if let Some(stall) = stall.filter(|it| it.timeouts > 1)
                && let Some(rtt) = connections.rtt_since(peer, stall.since)
                && stall.is_silence(rtt, now)
            {
                return Ok(());
            }
            sleep(POLL_INTERVAL).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{Instant, POLL_INTERVAL, Stall};

    /// Returns the first poll that finds silence, given the count of timeouts at each.
    fn silent_at(counts: &[u8], rtt_ms: u64) -> Option<usize> {
        let (mut now, mut stall) = (Instant::now(), None);
        counts.iter().position(|timeouts| {
            now += POLL_INTERVAL;
            stall = Stall::after(stall, *timeouts, now);
            stall.is_some_and(|it| it.is_silence(std::time::Duration::from_millis(rtt_ms), now))
        })
    }

    #[test]
    fn only_lasting_timeouts_beside_a_fast_ping_are_silence() {
        let dead = [1, 1, 2, 2, 2, 3, 3, 3, 3, 3, 3, 3, 4];
        assert_eq!(silent_at(&dead, 1), Some(6));
        assert_eq!(silent_at(&dead, 400), None, "a full queue delays the ping too");
        assert_eq!(silent_at(&[0; 100], 1), None, "a slow reader");
        assert_eq!(silent_at(&[2; 100], 1), None, "TCP expects a long round trip");
        assert_eq!(silent_at(&[1, 2, 3, 4].repeat(25), 1), None, "a lossy link makes progress");
    }
}

//! Measures how long a block takes to cross this peer's own link.
//!
//! Readers and writers report their progress within each large frame, so the measurement does not
//! have to wait for a block to complete. A stalled stream reports nothing, and so adds no time.

#![expect(clippy::disallowed_methods, reason = "drivers use the real clock")]

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::{Mutex, MutexGuard};
use protocol_base::PeerId;

/// Smaller frames fit in a socket's buffer, so their time says nothing about the link.
const FRAME_BYTES_MIN: usize = 256 << 10;

/// How long a member's time counts after its last progress.
const SAMPLE_AGE_MAX: Duration = Duration::from_secs(10);

#[derive(Clone, Copy, Debug)]
struct Sample {
    /// The time of the last whole frame, or that of an unfinished frame once it has taken longer.
    elapsed: Duration,
    moved_at: Instant,
}

/// The two directions of the link are full independently of each other.
#[derive(Clone, Debug, Default)]
pub(super) struct BlockTimes {
    pub(super) received: DirectionTimes,
    pub(super) sent: DirectionTimes,
}

/// The latest sample of each member in one direction. Clones share them.
#[derive(Clone, Debug, Default)]
pub(super) struct DirectionTimes(Arc<Mutex<BTreeMap<PeerId, Sample>>>);

impl DirectionTimes {
    /// Returns a timer for the frames of one stream to or from `peer`.
    pub(super) fn timer(&self, peer: PeerId) -> FrameTimer {
        FrameTimer { times: self.clone(), peer, started: None }
    }

    /// Returns the time that most members' blocks take at least. One slow member never raises it,
    /// because the delay may then be on that member's link.
    pub(super) fn typical(&self, now: Instant) -> Duration {
        let mut samples = self.samples();
        samples.retain(|_, sample| now.duration_since(sample.moved_at) < SAMPLE_AGE_MAX);
        if samples.len() < 2 {
            return Duration::ZERO;
        }
        let mut times: Vec<Duration> = samples.values().map(|sample| sample.elapsed).collect();
        times.sort_unstable();
        times[(times.len() - 1) / 2]
    }

    /// Returns the time since any block last made progress.
    pub(super) fn idle(&self, now: Instant) -> Duration {
        let latest = self.samples().values().map(|sample| sample.moved_at).max();
        latest.map_or(Duration::MAX, |moved_at| now.duration_since(moved_at))
    }

    fn record(&self, now: Instant, peer: PeerId, elapsed: Duration, is_whole: bool) {
        let mut samples = self.samples();
        let earlier = samples.get(&peer).filter(|_| !is_whole);
        let earlier = earlier.filter(|it| now.duration_since(it.moved_at) < SAMPLE_AGE_MAX);
        let elapsed = earlier.map_or(elapsed, |it| it.elapsed.max(elapsed));
        samples.insert(peer, Sample { elapsed, moved_at: now });
    }

    fn samples(&self) -> MutexGuard<'_, BTreeMap<PeerId, Sample>> {
        self.0.lock()
    }
}

/// Times the large frames of one stream.
#[derive(Debug)]
pub(super) struct FrameTimer {
    times: DirectionTimes,
    peer: PeerId,
    /// When the current frame started, unless it is small.
    started: Option<Instant>,
}

impl FrameTimer {
    pub(super) fn start(&mut self, frame_bytes: usize) {
        self.started = (frame_bytes >= FRAME_BYTES_MIN).then(Instant::now);
    }

    /// Records that more of the current frame was read or written.
    pub(super) fn advance(&self, is_whole: bool) {
        if let Some(started) = self.started {
            let now = Instant::now();
            self.times.record(now, self.peer, now.duration_since(started), is_whole);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_typical_time_follows_most_members_while_their_blocks_move() {
        let (times, start) = (DirectionTimes::default(), Instant::now());
        for (second, member, seconds, is_whole, typical, reason) in [
            (5, 1, 5, false, 0, "one member may have a slow link of its own"),
            (5, 2, 1, true, 1, "the faster of two counts"),
            (6, 3, 4, false, 4, "unfinished blocks count"),
            (7, 3, 1, false, 4, "the start of another block shows no recovery"),
            (8, 3, 2, true, 2, "a whole block does"),
            (16, 3, 9, false, 0, "stalled members stop counting"),
        ] {
            let (now, peer) =
                (start + Duration::from_secs(second), PeerId::from_public_key([member; 32]));
            times.record(now, peer, Duration::from_secs(seconds), is_whole);
            assert_eq!(times.typical(now), Duration::from_secs(typical), "{reason}");
        }
        assert_eq!(times.idle(start + Duration::from_secs(19)), Duration::from_secs(3));
    }
}

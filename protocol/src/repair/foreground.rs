//! Whether clients notice what goes on in the background: how long their requests take, beside how long they take while
//! the background rests.
//!
//! Of each kind of request the mean of a moment is compared with that of calm times, in which this peer did nothing in the
//! background: of the calmest of the last minutes, as others may have been busy in the rest. The mean is that of squares: what
//! repair does to a few requests is far worse than what it does to most. An absolute bound would starve repair where peers are far apart, and
//! let clients wait where they are near. Owns the windows. Never: measures; whoever serves clients counts.
//! Source: RFC 6817 (LEDBAT: a base delay over minutes, and yielding to whatever lies above it).

use core::time::Duration;
use std::collections::VecDeque;

use crate::Instant;

/// Requests that make a window whole.
const WINDOW_REQUESTS: u64 = 32;
/// After this long a window is judged by what it has.
const WINDOW: Duration = Duration::from_secs(1);
/// A peer that has served no client request for this long is idle.
const IDLE_AFTER: Duration = Duration::from_secs(3);
/// The window of an idle peer, which has no latency samples to wait for.
const IDLE_WINDOW: Duration = Duration::from_millis(200);
/// With fewer requests a window says nothing: so few clients notice little.
const WINDOW_REQUESTS_MIN: u64 = 4;

/// What is remembered of calm times: the requests of each minute together, for so many minutes.
const MINUTE: Duration = Duration::from_secs(60);
/// See [`MINUTE`].
const MINUTES: u32 = 10;
/// With fewer requests a minute is not over: the calmest of several would be one that was lucky, where some requests take many
/// times as long as most.
const CALM_REQUESTS_MIN: u64 = 512;

/// A mean is noticed from two fifths more than it is in calm times, and so many tenths of a millisecond more: below it lies chance.
const NOTICED_MORE_TENTHS: u64 = 10;

/// Requests of one kind, since the peer began.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Tally {
    /// Requests answered.
    pub requests: u64,
    /// The [squares](square_of) of what they took, together.
    pub squares: u64,
}

/// Returns the square of what a request took, as tallies have it: in units of a hundredth of a square millisecond.
#[must_use]
pub fn square_of(took: Duration) -> u64 {
    let tenths = u64::try_from(took.as_micros() / 100).unwrap_or(u64::MAX);
    tenths.saturating_mul(tenths)
}

impl Tally {
    const fn add(&mut self, other: Self) {
        self.requests += other.requests;
        self.squares = self.squares.saturating_add(other.squares);
    }

    /// Returns what a request took: the square root of the mean of squares, in tenths of a millisecond.
    fn mean(self) -> u64 {
        (self.squares / self.requests.max(1)).isqrt()
    }
}

/// What clients of this peer have seen, since the peer began.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Foreground {
    /// Blocks fetched for clients of this peer, from wherever they lie.
    pub fetched: Tally,
    /// Blocks read for clients of other peers.
    pub read: Tally,
    /// Blocks written for clients of any peer.
    pub written: Tally,
}

/// How clients fare.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    /// Nobody is there.
    Nobody,
    /// This is how it is in calm times: nothing was done in the background.
    Rested,
    /// They wait no longer than in calm times.
    Calm,
    /// They wait longer.
    Disturbed,
    /// Nobody knows how it is in calm times.
    Unknown,
}

/// One kind of request.
#[derive(Clone, Debug, Default)]
struct RequestKind {
    /// What was told last.
    told: Tally,
    /// Of this window.
    open: Tally,
    /// Those of calm windows, by the minute in which the first of them ended.
    calm: VecDeque<(Instant, Tally)>,
    /// Whether the last window was held against too few calm requests, or against none.
    is_unsure: bool,
}

impl RequestKind {
    fn take(&mut self, told: Tally) {
        self.open.add(Tally {
            requests: told.requests.saturating_sub(self.told.requests),
            squares: told.squares.saturating_sub(self.told.squares),
        });
        self.told = told;
    }

    /// Judges the window and begins the next one.
    fn judge(&mut self, now: Instant, is_calm: bool) -> Option<Verdict> {
        let window = core::mem::take(&mut self.open);
        self.is_unsure = false;
        if window.requests < WINDOW_REQUESTS_MIN {
            return None;
        }
        let is_old = |(at, _): &(Instant, Tally)| now.since(*at) > MINUTE * MINUTES;
        while self.calm.front().is_some_and(is_old) {
            self.calm.pop_front();
        }
        if is_calm {
            let is_open = |(at, minute): &&mut (Instant, Tally)| {
                now.since(*at) < MINUTE || minute.requests < CALM_REQUESTS_MIN
            };
            match self.calm.back_mut().filter(is_open) {
                Some((_, minute)) => minute.add(window),
                None => self.calm.push_back((now, window)),
            }
            return Some(Verdict::Rested);
        }
        let minutes = || self.calm.iter().map(|(_, minute)| minute);
        let is_whole = |minute: &&Tally| minute.requests >= CALM_REQUESTS_MIN;
        let least = minutes().filter(is_whole).map(|minute| minute.mean()).min();
        self.is_unsure = least.is_none();
        // With few clients, or right after the first rest, there is no whole one.
        let Some(least) = least.or_else(|| minutes().map(|minute| minute.mean()).min()) else {
            return Some(Verdict::Unknown);
        };
        let most = (least / 5).saturating_mul(7).saturating_add(NOTICED_MORE_TENTHS);
        Some(if window.mean() > most { Verdict::Disturbed } else { Verdict::Calm })
    }
}

/// Compares how clients fare with how they do in calm times.
#[derive(Clone, Debug, Default)]
pub(super) struct Watcher {
    kinds: [RequestKind; 3],
    since: Instant,
    /// When a client request was last seen.
    active_at: Instant,
    /// Whether something was begun in the background within this window, and within the one before it, whose ends
    /// reach into this one.
    is_disturbed: [bool; 2],
}

impl Watcher {
    /// Notes that something is done in the background.
    pub(super) const fn disturb(&mut self) {
        self.is_disturbed[0] = true;
    }

    /// Returns whether this peer has served no client request recently.
    pub(super) fn is_idle(&self, now: Instant) -> bool {
        now.since(self.active_at) >= IDLE_AFTER
    }

    /// Says whether calm times are known too little: a rest would tell more.
    pub(super) fn is_unsure(&self) -> bool {
        self.kinds.iter().any(|kind| kind.is_unsure)
    }

    /// Takes what clients saw, and says how they fare once there is enough to tell.
    pub(super) fn look(&mut self, now: Instant, seen: &Foreground) -> Option<Verdict> {
        let Foreground { fetched, read, written } = *seen;
        for (kind, told) in self.kinds.iter_mut().zip([fetched, read, written]) {
            if told.requests != kind.told.requests {
                self.active_at = now;
            }
            kind.take(told);
        }
        let window = if self.is_idle(now) { IDLE_WINDOW } else { WINDOW };
        let is_whole = self.kinds.iter().any(|kind| kind.open.requests >= WINDOW_REQUESTS);
        if !is_whole && now.since(self.since) < window {
            return None;
        }
        self.since = now;
        let is_calm = self.is_disturbed == [false; 2];
        self.is_disturbed = [false, self.is_disturbed[0]];
        let verdicts = self.kinds.iter_mut().filter_map(|kind| kind.judge(now, is_calm));
        // The worst counts: whoever waits for one kind is not helped by the others.
        let worst = |verdict: &Verdict| match verdict {
            Verdict::Nobody => 0,
            Verdict::Rested => 1,
            Verdict::Calm => 2,
            Verdict::Unknown => 3,
            Verdict::Disturbed => 4,
        };
        Some(verdicts.max_by_key(worst).unwrap_or(Verdict::Nobody))
    }
}

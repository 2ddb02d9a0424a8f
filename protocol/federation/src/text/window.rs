//! Decides which requested files a coordinator works on now.
//!
//! Peers repeat their requests until they have the text, so a request that is not admitted needs no
//! record.

use core::time::Duration;
use std::collections::BTreeMap;

use protocol_base::{Cid, Instant};

use super::TextRequest;

/// Files in progress per coordinator: enough to keep thieves busy between two requests.
const BACKLOG_FILES_MAX: usize = 512;

/// Recently written files that go ahead of the backlog. The rest of a burst joins the backlog, so
/// that a single new file never waits behind many.
const RECENT_FILES_MAX: usize = 16;

/// Failed files whose backoff is remembered.
const FAILED_FILES_MAX: usize = 4_096;

/// The delay after a file's first failure, doubled after each further one.
const BACKOFF_MIN: Duration = Duration::from_secs(1);
const BACKOFF_MAX: Duration = Duration::from_secs(300);

/// The order in which admitted files are extracted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TextLane {
    Recent,
    Backlog,
}

#[derive(Clone, Copy, Debug)]
struct Backoff {
    delay: Duration,
    until: Instant,
}

/// A root and the bits of the tools that it needs.
type FileKey = (Cid, u8);

const fn key_of(request: &TextRequest) -> FileKey {
    (request.root, request.needs.bits())
}

/// The files that a coordinator is obtaining, and those that it could not obtain.
#[derive(Debug, Default)]
pub struct TextWindow {
    active: BTreeMap<FileKey, TextLane>,
    /// How many active files are in [`TextLane::Recent`].
    recent: usize,
    failed: BTreeMap<FileKey, Backoff>,
}

impl TextWindow {
    /// Starts work on a file, unless it is in progress or backing off, or the window is full.
    pub fn admit(
        &mut self,
        now: Instant,
        request: &TextRequest,
        is_recent: bool,
    ) -> Option<TextLane> {
        let key = key_of(request);
        if self.is_backing_off(now, request) || self.is_active(request) {
            return None;
        }
        let lane = if is_recent && self.recent < RECENT_FILES_MAX {
            self.recent += 1;
            TextLane::Recent
        } else if self.active.len() - self.recent < BACKLOG_FILES_MAX {
            TextLane::Backlog
        } else {
            return None;
        };
        self.active.insert(key, lane);
        Some(lane)
    }

    #[must_use]
    pub fn is_backing_off(&self, now: Instant, request: &TextRequest) -> bool {
        self.failed.get(&key_of(request)).is_some_and(|backoff| now < backoff.until)
    }

    #[must_use]
    pub fn is_active(&self, request: &TextRequest) -> bool {
        self.active.contains_key(&key_of(request))
    }

    /// Ends work on a file, and forgets its failures.
    pub fn finish(&mut self, request: &TextRequest) {
        let key = key_of(request);
        self.recent -= usize::from(self.active.remove(&key) == Some(TextLane::Recent));
        self.failed.remove(&key);
    }

    /// Ends work on a file, and delays its next attempt.
    pub fn fail(&mut self, now: Instant, request: &TextRequest) {
        let key = key_of(request);
        let delay =
            self.failed.get(&key).map_or(BACKOFF_MIN, |last| BACKOFF_MAX.min(2 * last.delay));
        self.finish(request);
        if self.failed.len() >= FAILED_FILES_MAX
            && let Some((&oldest, _)) = self.failed.iter().min_by_key(|(_, backoff)| backoff.until)
        {
            self.failed.remove(&oldest);
        }
        self.failed.insert(key, Backoff { delay, until: now.after(delay) });
    }
}

#[cfg(test)]
mod tests {
    use protocol_base::Codec;

    use super::*;
    use crate::text::Tools;

    fn file(number: usize) -> TextRequest {
        TextRequest {
            root: Cid::of(Codec::Raw, &number.to_le_bytes()),
            size: 1,
            needs: Tools::NONE,
        }
    }

    #[test]
    fn a_full_window_admits_only_a_few_recent_files() {
        let mut window = TextWindow::default();
        let mut admitted = |is_recent| {
            (0..1_000).filter_map(|it| window.admit(Instant::ZERO, &file(it), is_recent)).count()
        };
        assert_eq!(admitted(false), BACKLOG_FILES_MAX);
        assert_eq!(admitted(true), RECENT_FILES_MAX);
        assert_eq!(admitted(true), 0);
        window.fail(Instant::ZERO, &file(0));
        assert_eq!(window.admit(Instant::ZERO, &file(998), true), Some(TextLane::Backlog));
        window.finish(&file(BACKLOG_FILES_MAX));
        assert_eq!(window.admit(Instant::ZERO, &file(999), true), Some(TextLane::Recent));
    }

    #[test]
    fn failures_back_off_in_bounded_memory() {
        let mut window = TextWindow::default();
        let mut attempts = Vec::new();
        for second in 0..1_200 {
            let now = Instant::from_millis(second * 1_000);
            if window.admit(now, &file(0), false).is_some() {
                attempts.push(second);
                window.fail(now, &file(0));
            }
        }
        assert_eq!(attempts, [0, 1, 3, 7, 15, 31, 63, 127, 255, 511, 811, 1_111]);
        (0..FAILED_FILES_MAX + 9).for_each(|it| window.fail(Instant::ZERO, &file(it)));
        assert_eq!(window.failed.len(), FAILED_FILES_MAX);
    }
}

//! A digest of a run's events and their virtual times: delivered frames, completed writes, crashes
//! and acknowledgements.
//!
//! Equal digests mean identical runs. Printing the trace does not change the run.

use std::fmt;

use sha2::{Digest as _, Sha256};

/// Only this prefix of each payload part is hashed. A block's hash is already in the preceding
/// part, and rehashing blocks would dominate the run time.
const PART_BYTES_MAX: usize = 256;

/// A running digest of events, and optionally their text.
#[derive(Debug, Default)]
pub struct Trace {
    hasher: Sha256,
    events: u64,
    lines: Option<Vec<String>>,
}

impl Trace {
    /// Returns an empty trace; with `verbose` it keeps its lines too.
    #[must_use]
    pub fn new(verbose: bool) -> Self {
        Self { lines: verbose.then(Vec::new), ..Self::default() }
    }

    /// Adds an event at `at` virtual nanoseconds. The digest covers the length and the first
    /// `PART_BYTES_MAX` bytes of each payload part.
    pub fn record(&mut self, at: u64, event: fmt::Arguments<'_>, payload: &[&[u8]]) {
        let line = format!("{at} {event}");
        self.hasher.update((line.len() as u64).to_le_bytes());
        self.hasher.update(line.as_bytes());
        for part in payload {
            self.hasher.update((part.len() as u64).to_le_bytes());
            self.hasher.update(&part[..part.len().min(PART_BYTES_MAX)]);
        }
        self.events += 1;
        if let Some(lines) = &mut self.lines {
            lines.push(line);
        }
    }

    /// Returns how many events were added.
    #[must_use]
    pub const fn events(&self) -> u64 {
        self.events
    }

    /// Returns the digest so far, in hexadecimal: the first 16 bytes of a SHA-256.
    #[must_use]
    pub fn digest(&self) -> String {
        let digest = self.hasher.clone().finalize();
        hex::encode(&digest[..16])
    }

    /// Returns the lines of a verbose trace, in order.
    #[must_use]
    pub fn lines(&self) -> &[String] {
        self.lines.as_deref().unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::Trace;

    fn digest(events: &[(u64, &str, &[u8])]) -> String {
        let mut trace = Trace::default();
        for (at, event, payload) in events {
            trace.record(*at, format_args!("{event}"), &[payload]);
        }
        trace.digest()
    }

    #[test]
    fn every_part_of_an_event_changes_the_digest() {
        let base = digest(&[(1, "a", b"x"), (2, "b", b"")]);
        assert_eq!(base, digest(&[(1, "a", b"x"), (2, "b", b"")]));
        assert_ne!(base, digest(&[(2, "a", b"x"), (2, "b", b"")]));
        assert_ne!(base, digest(&[(1, "c", b"x"), (2, "b", b"")]));
        assert_ne!(base, digest(&[(1, "a", b"y"), (2, "b", b"")]));
        assert_ne!(base, digest(&[(2, "b", b""), (1, "a", b"x")]));
    }
}

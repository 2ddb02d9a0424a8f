//! Divides one read-ahead window among concurrent downloads.

use std::sync::atomic::{AtomicU64, Ordering};

use protocol_base::limits::{BLOCK_BYTES_MAX, CHUNK_BYTES};

use super::BLOCK_REQUESTS_MAX;

/// Half of the window holds blocks that arrived out of order. Without that room, one late block
/// stops new requests, and the link then idles while the gateway fetches the next blocks.
const WINDOW_BYTES: u64 = 2 * BLOCK_REQUESTS_MAX as u64 * CHUNK_BYTES as u64;

/// The limit on bytes that are in flight or waiting to be written in order.
#[derive(Debug, Default)]
pub struct DownloadWindow {
    downloads: AtomicU64,
}

impl DownloadWindow {
    /// Counts a download until the returned share is dropped.
    pub fn share(&self) -> WindowShare<'_> {
        self.downloads.fetch_add(1, Ordering::Relaxed);
        WindowShare(self)
    }
}

/// One download's part of the window.
#[derive(Debug)]
pub struct WindowShare<'a>(&'a DownloadWindow);

impl WindowShare<'_> {
    /// Returns the share's current size, which always fits a block.
    pub fn bytes(&self) -> u64 {
        (WINDOW_BYTES / self.0.downloads.load(Ordering::Relaxed)).max(BLOCK_BYTES_MAX.into())
    }
}

impl Drop for WindowShare<'_> {
    fn drop(&mut self) {
        self.0.downloads.fetch_sub(1, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::{BLOCK_BYTES_MAX, DownloadWindow, WINDOW_BYTES};

    #[test]
    fn a_share_follows_the_number_of_downloads() {
        let window = DownloadWindow::default();
        let first = window.share();
        let mut others: Vec<_> = (1..64).map(|_| window.share()).collect();
        assert_eq!(first.bytes(), u64::from(BLOCK_BYTES_MAX));
        others.truncate(3);
        assert_eq!(first.bytes(), WINDOW_BYTES / 4);
        drop(others);
        assert_eq!(first.bytes(), WINDOW_BYTES);
    }
}

//! A simulated file, which tracks its visible content, its durable content and its unsynced writes.
//!
//! A power cut keeps the durable bytes and a random subset of the unsynced writes. A surviving
//! write may be torn, or may leave allocated space filled with zeros.
//!
//! A failed sync writes only some of the pages and marks the others clean. Cached reads return them
//! until the next power cut, and no later sync writes them.

use std::ops::Range;

use bytes::Bytes;

use crate::rng::SharedRng;

/// The unit in which the page cache is written back.
const PAGE_BYTES: usize = 4096;

/// An unsynced write.
#[derive(Debug)]
struct PendingWrite {
    number: u64,
    offset: usize,
    bytes: Bytes,
}

/// The content of a file.
#[derive(Debug, Default)]
pub struct FileContent {
    visible: Vec<u8>,
    durable: Vec<u8>,
    pending: Vec<PendingWrite>,
    /// Sequence number of the next write.
    next: u64,
    /// Whether a sync has failed since the last power cut.
    pub has_failed_sync: bool,
}

impl FileContent {
    /// Returns the length that a reader sees.
    #[expect(clippy::len_without_is_empty, reason = "it mirrors `DiskFile`")]
    pub fn len(&self) -> u64 {
        self.visible.len() as u64
    }

    /// Returns the bytes that any power cut keeps.
    pub fn durable(&self) -> &[u8] {
        &self.durable
    }

    /// Returns the bytes by which a write of `len` bytes at `offset` would extend the file.
    pub fn growth(&self, offset: u64, len: u64) -> u64 {
        offset.saturating_add(len).saturating_sub(self.len())
    }

    /// Writes `bytes` at `offset`. They are visible at once but not durable.
    pub fn write(&mut self, offset: usize, bytes: Bytes) {
        if bytes.is_empty() {
            return;
        }
        put(&mut self.visible, offset, &bytes);
        self.pending.push(PendingWrite { number: self.next, offset, bytes });
        self.next += 1;
    }

    /// Returns at most `len` bytes from `offset` on.
    pub fn read(&self, offset: u64, len: usize) -> Bytes {
        let from = usize::try_from(offset).unwrap_or(usize::MAX).min(self.visible.len());
        let until = from.saturating_add(len).min(self.visible.len());
        Bytes::copy_from_slice(self.visible.get(from..until).unwrap_or_default())
    }

    /// Like [`Self::read`], but omits what a failed sync left only in the page cache.
    pub fn read_uncached(&self, offset: u64, len: usize) -> Bytes {
        if !self.has_failed_sync {
            return self.read(offset, len);
        }
        let mut device = self.durable.clone();
        for write in &self.pending {
            put(&mut device, write.offset, &write.bytes);
        }
        device.resize(self.visible.len(), 0);
        Self { visible: device, ..Self::default() }.read(offset, len)
    }

    /// Returns a position that covers all writes so far, for [`Self::sync`].
    pub const fn position(&self) -> u64 {
        self.next
    }

    /// Makes the writes before `position` durable.
    pub fn sync(&mut self, position: u64) {
        let covered = self.pending.partition_point(|write| write.number < position);
        for write in self.pending.drain(..covered) {
            put(&mut self.durable, write.offset, &write.bytes);
        }
    }

    /// Persists a random number of each unsynced write's pages, and marks the others clean.
    pub fn fail_sync(&mut self, rng: &SharedRng) {
        self.has_failed_sync = true;
        for write in std::mem::take(&mut self.pending) {
            let pages = rng.below(write.bytes.len().div_ceil(PAGE_BYTES) as u64);
            let written = usize::try_from(pages).unwrap_or(0) * PAGE_BYTES;
            put(&mut self.durable, write.offset, &write.bytes[..written]);
        }
    }

    /// Truncates the file durably. Unsynced writes below `len` stay unsynced.
    pub fn truncate(&mut self, len: usize) {
        self.visible.truncate(len);
        self.visible.resize(len, 0);
        self.durable.truncate(len);
        self.pending.retain_mut(|write| {
            write.bytes.truncate(len.saturating_sub(write.offset));
            !write.bytes.is_empty()
        });
    }

    /// Durably replaces a range with zeros.
    pub fn zero(&mut self, range: Range<u64>) {
        for content in [&mut self.visible, &mut self.durable] {
            let clamp = |at: u64| usize::try_from(at).unwrap_or(usize::MAX).min(content.len());
            let inside = clamp(range.start)..clamp(range.end);
            content[inside].fill(0);
        }
    }

    /// Simulates a power cut.
    pub fn cut_power(&mut self, rng: &SharedRng) {
        let pending = std::mem::take(&mut self.pending);
        let count = pending.len() as u64;
        // Choose which unsynced writes survive: none, all, a prefix or a random subset.
        let (prefix, survival_ppm) = match rng.below(4) {
            0 => (0, 0),
            1 => (count, 0),
            2 => (rng.below(count + 1), 0),
            _ => (0, 500_000),
        };
        for (index, write) in (0..).zip(pending) {
            if index < prefix || rng.chance_ppm(survival_ppm) {
                self.persist(&write, rng, index + 1 == prefix || survival_ppm > 0);
            }
        }
        self.visible.clone_from(&self.durable);
        self.has_failed_sync = false;
    }

    /// Simulates a power cut. `choose` gets the length of each unsynced write, and says which part survives.
    pub fn cut_power_keeping(&mut self, mut choose: impl FnMut(usize) -> Range<usize>) {
        for write in std::mem::take(&mut self.pending) {
            let kept = choose(write.bytes.len());
            if !kept.is_empty() {
                put(&mut self.durable, write.offset + kept.start, &write.bytes[kept]);
            }
        }
        self.visible.clone_from(&self.durable);
        self.has_failed_sync = false;
    }

    /// Changes the stored bytes behind the back of the file's user.
    pub fn alter(&mut self, change: impl Fn(&mut Vec<u8>)) {
        change(&mut self.durable);
        change(&mut self.visible);
    }

    /// Makes a write durable. If `torn` is set, only a prefix may survive.
    fn persist(&mut self, write: &PendingWrite, rng: &SharedRng, torn: bool) {
        let len = write.bytes.len() as u64;
        let kept = match rng.below(3) {
            0 if torn => usize::try_from(rng.below(len)).unwrap_or(0),
            _ => write.bytes.len(),
        };
        let (head, tail) = write.bytes.split_at(kept);
        put(&mut self.durable, write.offset, head);
        // The file system may have extended the file before writing the data.
        if rng.chance_ppm(300_000) {
            let end = write.offset + kept;
            let new_len = self.durable.len().max(end + tail.len());
            self.durable.resize(new_len, 0);
        }
    }

    /// Flips one durable bit. Returns its byte offset, or `None` if there are no durable bytes.
    pub fn corrupt(&mut self, rng: &SharedRng) -> Option<u64> {
        let at = rng.below(self.durable.len() as u64);
        let bit = 1 << rng.below(8);
        let index = usize::try_from(at).ok()?;
        *self.durable.get_mut(index)? ^= bit;
        if let Some(byte) = self.visible.get_mut(index) {
            *byte ^= bit;
        }
        Some(at)
    }
}

/// Writes `bytes` at `offset`, filling a gap before it with zeros.
fn put(content: &mut Vec<u8>, offset: usize, bytes: &[u8]) {
    let end = offset + bytes.len();
    if content.len() < end {
        content.resize(end, 0);
    }
    content[offset..end].copy_from_slice(bytes);
}

#[cfg(test)]
mod tests {
    use super::FileContent;
    use crate::rng::SharedRng;
    use bytes::Bytes;
    use protocol_base::Prng;
    use std::collections::BTreeSet;

    fn file(synced: &'static [u8], unsynced: &[&'static [u8]]) -> FileContent {
        let mut file = FileContent::default();
        file.write(0, Bytes::from_static(synced));
        file.sync(file.position());
        for bytes in unsynced {
            let end = usize::try_from(file.len()).unwrap();
            file.write(end, Bytes::from_static(bytes));
        }
        file
    }

    #[test]
    fn power_cut_keeps_synced_bytes_and_may_tear_the_rest() {
        let mut outcomes = BTreeSet::new();
        for seed in 0..500 {
            let mut file = file(b"synced", &[b"AAA", b"BBB"]);
            assert_eq!(file.read(0, 100), "syncedAAABBB");
            file.cut_power(&SharedRng::new(Prng::new(seed)));
            let left = file.read(0, 100);
            assert!(left.starts_with(b"synced"), "{left:?}");
            outcomes.insert(left);
        }
        for expected in [
            &b"synced"[..],
            b"syncedAAABBB",
            b"syncedAAA",
            b"syncedAA",
            b"syncedAAAB",
            b"synced\0\0\0BBB",
            b"syncedA\0\0",
        ] {
            assert!(
                outcomes.contains(expected),
                "outcome {:?} never occurred",
                Bytes::from(expected)
            );
        }
    }

    #[test]
    fn sync_covers_only_earlier_writes() {
        let mut file = file(b"", &[b"one"]);
        let position = file.position();
        file.write(3, Bytes::from_static(b"two"));
        file.sync(position);
        let mut lost = 0;
        for seed in 0..50 {
            let mut again = self::file(b"", &[b"one"]);
            let position = again.position();
            again.write(3, Bytes::from_static(b"two"));
            again.sync(position);
            again.cut_power(&SharedRng::new(Prng::new(seed)));
            let left = again.read(0, 100);
            assert!(left.starts_with(b"one"));
            lost += u32::from(left == "one");
        }
        assert!(lost > 5, "the unsynced write was rarely lost");
    }

    #[test]
    fn bytes_of_a_failed_sync_are_cached_until_a_power_cut() {
        let rng = SharedRng::new(Prng::new(1));
        let mut file = file(b"synced", &[b"AAA"]);
        file.fail_sync(&rng);
        file.write(9, Bytes::from_static(b"BBB"));
        assert_eq!(file.read_uncached(0, 100), "synced\0\0\0BBB");
        file.sync(file.position());
        assert_eq!(file.read(0, 100), "syncedAAABBB");
        file.cut_power(&rng);
        assert_eq!(file.read(0, 100), "synced\0\0\0BBB");
    }

    #[test]
    fn truncation_is_durable_and_drops_pending_writes() {
        for seed in 0..50 {
            let mut file = file(b"synced", &[b"AAA"]);
            file.truncate(4);
            file.cut_power(&SharedRng::new(Prng::new(seed)));
            assert_eq!(file.read(0, 100), "sync");
        }
    }

    #[test]
    fn corruption_flips_one_bit() {
        let mut file = file(b"synced", &[]);
        let at = file.corrupt(&SharedRng::new(Prng::new(3))).unwrap();
        let flipped: u32 =
            file.read(0, 6).iter().zip(b"synced").map(|(a, b)| (a ^ b).count_ones()).sum();
        assert_eq!(flipped, 1);
        assert!(at < 6);
        assert_eq!(FileContent::default().corrupt(&SharedRng::new(Prng::new(3))), None);
    }
}

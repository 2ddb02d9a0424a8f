//! A model of a 7,200 rpm disk, which adds up the time that a series of requests would take.
//!
//! It serves requests in the order of their arrival. A real disk reorders those that wait, and seeks less.

use serde::Serialize;

const BYTES_PER_SECOND: f64 = 180e6;
const FLUSH_SECONDS: f64 = 0.0083;
const LONG_SEEK_SECONDS: f64 = 0.0127;
const SHORT_SEEK_SECONDS: f64 = 0.005;
const SHORT_SEEK_BYTES_MAX: u64 = 8 << 20;
/// The disk's buffer covers a jump of this size. Direct reads of adjacent records overlap by a page.
const BUFFERED_BYTES_MAX: u64 = 64 << 10;

/// A request to a disk.
#[derive(Clone, Copy, Debug)]
pub(super) enum Request {
    Read { offset: u64, bytes: u32 },
    Write { offset: u64, bytes: u32 },
    Flush,
}

/// The totals of a series of requests.
#[derive(Clone, Copy, Debug, Default, Serialize)]
pub(crate) struct DiskWork {
    pub(crate) read_bytes: u64,
    pub(crate) written_bytes: u64,
    pub(crate) seeks: u64,
    pub(crate) flushes: u64,
    pub(crate) seconds: f64,
}

#[derive(Debug, Default)]
pub(super) struct HardDisk {
    /// Where the last transfer ended.
    head: u64,
    pub(super) work: DiskWork,
}

impl HardDisk {
    pub(super) fn serve(&mut self, request: Request) {
        match request {
            Request::Read { offset, bytes } => {
                self.work.read_bytes += u64::from(bytes);
                self.transfer(offset, bytes);
            }
            Request::Write { offset, bytes } => {
                self.work.written_bytes += u64::from(bytes);
                self.transfer(offset, bytes);
            }
            Request::Flush => {
                self.work.flushes += 1;
                self.work.seconds += FLUSH_SECONDS;
            }
        }
    }

    fn transfer(&mut self, offset: u64, bytes: u32) {
        let jump = offset.abs_diff(self.head);
        if jump > BUFFERED_BYTES_MAX {
            let is_short = jump <= SHORT_SEEK_BYTES_MAX;
            self.work.seeks += 1;
            self.work.seconds += if is_short { SHORT_SEEK_SECONDS } else { LONG_SEEK_SECONDS };
        }
        self.work.seconds += f64::from(bytes) / BYTES_PER_SECOND;
        self.head = offset + u64::from(bytes);
    }
}

#[cfg(test)]
mod tests {
    use super::{HardDisk, Request};

    #[test]
    fn seeks_and_flushes_add_to_the_transfer_time() {
        let mut disk = HardDisk::default();
        // An overlap, a short seek and a long one.
        for offset in [0, 1_796_000, 0, 100_000_000] {
            disk.serve(Request::Read { offset, bytes: 1_800_000 });
        }
        disk.serve(Request::Flush);
        assert_eq!((disk.work.seeks, disk.work.flushes), (2, 1));
        assert!((disk.work.seconds - (0.04 + 0.005 + 0.0127 + 0.0083)).abs() < 1e-9);
    }
}

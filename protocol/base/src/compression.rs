//! Compresses blocks for storage with zstd. A block's CID always refers to its original bytes.

use bytes::Bytes;

use crate::limits::BLOCK_BYTES_MAX;

/// The fastest zstd level that still uses entropy coding.
const ZSTD_LEVEL: i32 = 1;

/// The zstd level for metadata. Unlike [`ZSTD_LEVEL`], it finds the short matches between hashes.
const METADATA_ZSTD_LEVEL: i32 = 3;

/// Compression must save one byte in this many. A smaller saving does not justify decompressing on every read.
const SAVING_DIVISOR: usize = 8;

/// Like [`SAVING_DIVISOR`], but for a sample, which has fewer matches than the whole block.
const SAMPLE_SAVING_DIVISOR: usize = 16;

/// A sample consists of this many evenly spaced slices.
const SAMPLE_SLICES: usize = 8;

/// Each slice is this fraction of the block, within [`SLICE_BYTES`].
const SLICE_DIVISOR: usize = 1024;
const SLICE_BYTES: (usize, usize) = (512, 1024);

/// Returns whether [`compress`] is likely to succeed. Cost: compresses a sample of 4 to 8 KiB.
#[must_use]
pub fn looks_compressible(block: &[u8]) -> bool {
    let slice_bytes = (block.len() / SLICE_DIVISOR).clamp(SLICE_BYTES.0, SLICE_BYTES.1);
    let parts = block.chunks(block.len().div_ceil(SAMPLE_SLICES).max(1));
    // Take the end of each part, because many compressed formats start with a plain header.
    let slices = parts.map(|part| &part[part.len().saturating_sub(slice_bytes)..]);
    shrink(&slices.collect::<Vec<_>>().concat(), SAMPLE_SAVING_DIVISOR).is_some()
}

/// Returns the block as one zstd frame, if that saves at least an eighth.
#[must_use]
pub fn compress(block: &[u8]) -> Option<Bytes> {
    let mut frame = shrink(block, SAVING_DIVISOR)?;
    frame.shrink_to_fit();
    Some(frame.into())
}

/// Returns metadata as one zstd frame, if that is shorter and [`decompress`] accepts its length.
#[must_use]
pub fn compress_metadata(bytes: &[u8]) -> Option<Bytes> {
    if bytes.len() > BLOCK_BYTES_MAX as usize {
        return None;
    }
    let frame = zstd::bulk::compress(bytes, METADATA_ZSTD_LEVEL).ok()?;
    (frame.len() < bytes.len()).then(|| frame.into())
}

/// Returns `None` unless `frame` holds exactly `block_bytes` bytes. It never allocates more than
/// that, or than [`BLOCK_BYTES_MAX`].
#[must_use]
pub fn decompress(frame: &[u8], block_bytes: u32) -> Option<Bytes> {
    if block_bytes > BLOCK_BYTES_MAX {
        return None;
    }
    let block = zstd::bulk::decompress(frame, block_bytes as usize).ok()?;
    (block.len() == block_bytes as usize).then(|| block.into())
}

fn shrink(bytes: &[u8], saving_divisor: usize) -> Option<Vec<u8>> {
    let frame = zstd::bulk::compress(bytes, ZSTD_LEVEL).ok()?;
    (frame.len() + bytes.len().div_ceil(saving_divisor) <= bytes.len()).then_some(frame)
}

#[cfg(test)]
mod tests {
    use super::{compress, decompress, looks_compressible};
    use crate::Prng;
    use crate::limits::BLOCK_BYTES_MAX;

    /// Returns random bytes that use only the bits in `mask`.
    fn random(length: usize, mask: u8) -> Vec<u8> {
        let mut prng = Prng::new(length as u64);
        (0..length).map(|_| prng.next_u64().to_le_bytes()[0] & mask).collect()
    }

    #[test]
    fn compressible_blocks_round_trip() {
        let cycle: Vec<u8> = (0..=250).cycle().take(1 << 20).collect();
        for block in [vec![0; 2 << 20], cycle, random(65_536, 0x3F), random(600, 0x03)] {
            assert!(looks_compressible(&block), "{} bytes", block.len());
            let frame = compress(&block).unwrap();
            assert!(frame.len() <= block.len() / 8 * 7);
            assert!(decompress(&frame, block.len().try_into().unwrap()).unwrap() == block);
        }
    }

    #[test]
    fn random_blocks_fail_the_sample_and_small_savings_are_refused() {
        for length in [0, 1, 511, 65_536, 1 << 20] {
            let mut block = random(length, 0xFF);
            block[..length.min(256)].fill(0);
            assert!(length == 511 || !looks_compressible(&block), "{length} bytes");
            assert_eq!(compress(&random(length, 0xFF)), None);
        }
        let mut block = random(100_000, 0xFF);
        block[..10_000].fill(0);
        assert_eq!(compress(&block), None);
    }

    #[test]
    fn decodes_the_golden_frame_only_at_its_length() {
        // A single-segment frame with one run-length block: 200 times `x`.
        let frame = [0x28, 0xB5, 0x2F, 0xFD, 0x20, 200, 0x43, 0x06, 0x00, b'x'];
        assert_eq!(decompress(&frame, 200).unwrap(), [b'x'; 200][..]);
        for length in [0, 199, 201, u32::MAX] {
            assert_eq!(decompress(&frame, length), None);
        }
        assert_eq!(decompress(&frame[..9], 200), None);
        let oversized = compress(&vec![0; BLOCK_BYTES_MAX as usize + 1]).unwrap();
        assert_eq!(decompress(&oversized, BLOCK_BYTES_MAX + 1), None);
        assert_eq!(decompress(&oversized, BLOCK_BYTES_MAX), None);
    }
}

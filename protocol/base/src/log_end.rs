//! Classifies the end of a RocksDB write-ahead log as a torn write or corruption.
//!
//! RocksDB cannot tell them apart. After an unreadable record it drops the rest of the 32 KiB
//! block. It treats a corrupt length as the end of the log, and a corrupt record type can also make
//! it loop forever. Shoal therefore checks each log before RocksDB opens it.
//!
//! A log that ends inside a record was being written during a crash, and the missing data was never
//! acknowledged. Any other defect is corruption.
//!
//! Source: RocksDB's `db/log_format.h`. A log consists of 32 KiB blocks of records, which never
//! span blocks. A record has a masked CRC-32C, a length, a type and a payload.

use core::ops::Range;

/// Size of a log block.
const BLOCK_BYTES: usize = 32 << 10;
/// Size of a record header: checksum, length and type.
const HEADER_BYTES: usize = 7;
/// The smallest unit that a file system writes. Unwritten data starts at a multiple of it.
const SECTOR_BYTES: usize = 512;
/// The record types: full, first, middle and last.
const RECORD_TYPES: Range<u8> = 1..5;

/// The state of the end of a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LogEnd {
    /// The log ends cleanly, inside a record, or in unwritten zeros.
    Torn,
    /// A record was written completely but is unreadable.
    Damaged {
        /// The record's byte offset. Everything before it is valid.
        offset: usize,
        /// A lower bound on the records lost: this one and those after it.
        records: u64,
    },
}

/// The result of parsing a log at one offset.
enum ParsedRecord {
    /// A valid record that ends at this offset.
    Record(usize),
    /// Padding up to this offset, because the rest of the block is too short for a record.
    Padding(usize),
    /// A record that extends past the end of the log.
    Truncated,
    Unreadable,
}

/// Classifies the end of a log. Cost: one checksum pass, and for a corrupt log up to a block's
/// checksum at many offsets.
#[must_use]
pub fn log_end(log: &[u8]) -> LogEnd {
    let mut at = 0;
    while at < log.len() {
        match parse_at(log, at) {
            ParsedRecord::Record(end) | ParsedRecord::Padding(end) => at = end,
            // Data that the file system never wrote reads as zeros.
            _ if is_unwritten(log, at) => return LogEnd::Torn,
            parsed @ (ParsedRecord::Truncated | ParsedRecord::Unreadable) => {
                let later = records_after(log, at);
                let is_whole =
                    matches!(parsed, ParsedRecord::Unreadable) || ends_with_record(log, at);
                return if later > 0 || is_whole {
                    LogEnd::Damaged { offset: at, records: later + 1 }
                } else {
                    LogEnd::Torn
                };
            }
        }
    }
    LogEnd::Torn
}

/// A position in the write-ahead log (WAL) files of a database.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WalPosition {
    /// The number of the WAL file.
    pub number: u64,
    /// Bytes of that file before the position.
    pub length: u64,
}

impl WalPosition {
    const VERSION: u32 = 1;

    /// Returns the version, number, length and their CRC-32C, all little-endian.
    #[must_use]
    pub fn encode(self) -> Vec<u8> {
        let mut bytes = Self::VERSION.to_le_bytes().to_vec();
        bytes.extend(self.number.to_le_bytes());
        bytes.extend(self.length.to_le_bytes());
        bytes.extend(crc32c::crc32c(&bytes).to_le_bytes());
        bytes
    }

    /// Decodes a WAL position. Returns `None` if the bytes are corrupt or have another version.
    #[must_use]
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let field = |at: usize| Some(u64::from_le_bytes(*bytes.get(at..)?.first_chunk()?));
        let position = Self { number: field(4)?, length: field(12)? };
        (position.encode() == bytes).then_some(position)
    }
}

/// Returns the length of the longest prefix of `log` that consists of valid records.
#[must_use]
pub fn valid_length(log: &[u8]) -> usize {
    let mut at = 0;
    while at < log.len()
        && let ParsedRecord::Record(end) | ParsedRecord::Padding(end) = parse_at(log, at)
    {
        at = end;
    }
    at
}

/// Like [`log_end`], for a log whose first `synced` bytes are known to have been synced.
///
/// Unsynced pages reach the disk in any order, so beyond that point valid records may follow a
/// zeroed sector. The caller must truncate such a log to its [`valid_length`], because RocksDB
/// would skip the gap and replay later records. Before that point, zeros are corruption.
#[must_use]
pub fn log_end_after_sync(log: &[u8], synced: usize) -> LogEnd {
    let at = valid_length(log);
    if at == log.len() {
        return LogEnd::Torn;
    }
    let is_zeroed_from = |start: usize| {
        let sector_end = (start + 1).next_multiple_of(SECTOR_BYTES).min(log.len());
        log[start..sector_end].iter().all(|byte| *byte == 0)
    };
    // Unwritten bytes begin at a sector, or where an earlier writeback ended: at a record.
    let sectors = (at.next_multiple_of(SECTOR_BYTES)..record_end(log, at)).step_by(SECTOR_BYTES);
    let gap = core::iter::once(at).chain(sectors).find(|start| is_zeroed_from(*start));
    match (gap, parse_at(log, at)) {
        // A sync can overlap the write of a record. It then ends at a sector inside that record.
        (Some(gap), _)
            if at >= synced || (gap >= synced && synced.is_multiple_of(SECTOR_BYTES)) =>
        {
            LogEnd::Torn
        }
        (_, ParsedRecord::Unreadable) if at < synced => {
            LogEnd::Damaged { offset: at, records: records_after(log, at) + 1 }
        }
        _ => log_end(log),
    }
}

/// Returns where the record at `at` ends according to its header, within the log.
fn record_end(log: &[u8], at: usize) -> usize {
    let length = log
        .get(at + 4..at + 6)
        .map_or(0, |bytes| usize::from(bytes[0]) | usize::from(bytes[1]) << 8);
    (at + HEADER_BYTES + length).min(log.len())
}

/// Returns whether only zeros follow `at`, or follow a sector boundary inside the record there. A
/// file's length can become durable before its last bytes do.
fn is_unwritten(log: &[u8], at: usize) -> bool {
    let written = log.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1);
    written <= at || written.next_multiple_of(SECTOR_BYTES) < record_end(log, at)
}

/// Returns the end of the block that contains `at`, or the end of the log if that is sooner.
fn block_end(log: &[u8], at: usize) -> usize {
    (at - at % BLOCK_BYTES + BLOCK_BYTES).min(log.len())
}

fn parse_at(log: &[u8], at: usize) -> ParsedRecord {
    let left = BLOCK_BYTES - at % BLOCK_BYTES;
    if left < HEADER_BYTES {
        return ParsedRecord::Padding((at + left).min(log.len()));
    }
    let Some(head) = log.get(at..at + HEADER_BYTES) else { return ParsedRecord::Truncated };
    let length = usize::from(u16::from_le_bytes([head[4], head[5]]));
    if !RECORD_TYPES.contains(&head[6]) || HEADER_BYTES + length > left {
        return ParsedRecord::Unreadable;
    }
    let end = at + HEADER_BYTES + length;
    match is_record(log, at..end) {
        Some(true) => ParsedRecord::Record(end),
        Some(false) => ParsedRecord::Unreadable,
        None => ParsedRecord::Truncated,
    }
}

/// Returns whether a record matches its checksum, or `None` if the log does not contain all of it.
fn is_record(log: &[u8], range: Range<usize>) -> Option<bool> {
    let record = log.get(range)?;
    let sum = record.get(..4)?;
    let summed = record.get(6..)?;
    // RocksDB masks the CRC, because a CRC over data that contains CRCs is weak.
    let masked = crc32c::crc32c(summed).rotate_right(15).wrapping_add(0xa282_ead8);
    Some(sum == masked.to_le_bytes())
}

/// Returns whether the rest of the log is one valid record whose length field alone is corrupt.
fn ends_with_record(log: &[u8], at: usize) -> bool {
    is_record(log, at..block_end(log, at)) == Some(true)
}

/// Counts the valid records after an unreadable one.
fn records_after(log: &[u8], unreadable: usize) -> u64 {
    let mut at = unreadable + 1;
    let mut records = 0;
    while at < log.len() {
        match parse_at(log, at) {
            ParsedRecord::Record(end) => (at, records) = (end, records + 1),
            ParsedRecord::Padding(end) => at = end,
            // The next record's offset is unknown, so try every byte.
            ParsedRecord::Truncated | ParsedRecord::Unreadable => at += 1,
        }
    }
    records
}

#[cfg(test)]
mod tests {
    use super::{
        BLOCK_BYTES, HEADER_BYTES, LogEnd, SECTOR_BYTES, WalPosition, log_end, log_end_after_sync,
        valid_length,
    };

    fn record(kind: u8, payload: &[u8]) -> Vec<u8> {
        let summed = [&[kind], payload].concat();
        let sum = crc32c::crc32c(&summed).rotate_right(15).wrapping_add(0xa282_ead8);
        let length = u16::try_from(payload.len()).unwrap();
        [&sum.to_le_bytes()[..], &length.to_le_bytes(), &summed].concat()
    }

    /// Returns a log of three blocks and the offset of its last record.
    fn log() -> (Vec<u8>, usize) {
        let mut log = Vec::new();
        let mut last = 0;
        for number in 0..200_u8 {
            // Fill each block, padding any space too short for a record.
            let left = BLOCK_BYTES - log.len() % BLOCK_BYTES;
            if left < HEADER_BYTES {
                log.resize(log.len() + left, 0);
            }
            let left = BLOCK_BYTES - log.len() % BLOCK_BYTES;
            last = log.len();
            log.extend(record(1, &vec![number; 400.min(left - HEADER_BYTES)]));
        }
        (log, last)
    }

    #[test]
    fn truncation_and_trailing_zeros_are_torn() {
        let (log, last) = log();
        for end in (0..log.len()).step_by(7).chain(last..=log.len()) {
            assert_eq!(log_end(&log[..end]), LogEnd::Torn, "cut at {end}");
        }
        assert_eq!(log_end(&[&log[..], &[0; 5_000]].concat()), LogEnd::Torn);
    }

    #[test]
    fn unwritten_sectors_may_start_inside_a_record() {
        let (log, _) = log();
        for from in (0..log.len()).step_by(SECTOR_BYTES) {
            let mut torn = log.clone();
            torn[from..].fill(0);
            assert_eq!(log_end(&torn), LogEnd::Torn, "from {from}");
        }
    }

    #[test]
    fn any_flipped_bit_is_corruption() {
        let (log, last) = log();
        let heads = [0, 407, last].map(|at| at..at + HEADER_BYTES);
        for byte in heads.into_iter().flatten().chain((0..log.len()).step_by(1_009)) {
            for bit in 0..8 {
                let mut log = log.clone();
                log[byte] ^= 1 << bit;
                let end = log_end(&log);
                assert!(matches!(end, LogEnd::Damaged { .. }), "bit {bit} of {byte}: {end:?}");
            }
        }
    }

    #[test]
    fn a_zeroed_sector_is_corruption_only_if_it_was_synced() {
        let (log, _) = log();
        for from in (0..log.len()).step_by(SECTOR_BYTES) {
            let mut torn = log.clone();
            torn[from..log.len().min(from + SECTOR_BYTES)].fill(0);
            for synced in [0, valid_length(&torn), from] {
                assert_eq!(log_end_after_sync(&torn, synced), LogEnd::Torn, "{from} {synced}");
            }
            for synced in [from + SECTOR_BYTES, usize::MAX] {
                assert_ne!(log_end_after_sync(&torn, synced), LogEnd::Torn, "{from} {synced}");
            }
        }
    }

    #[test]
    fn a_flipped_bit_is_corruption_even_if_the_sync_mark_lags() {
        let (mut log, _) = log();
        log[407 * 3 + 100] ^= 1;
        assert_eq!(log_end_after_sync(&log, 0), LogEnd::Damaged { offset: 407 * 3, records: 197 });
    }

    #[test]
    fn a_wal_position_has_a_fixed_checksummed_encoding() {
        let position = WalPosition { number: 7, length: 0x0102 };
        let bytes = position.encode();
        assert_eq!(bytes[..20], [1, 0, 0, 0, 7, 0, 0, 0, 0, 0, 0, 0, 2, 1, 0, 0, 0, 0, 0, 0]);
        assert_eq!(WalPosition::decode(&bytes), Some(position));
        for index in 0..24 {
            let mut corrupt = bytes.clone();
            corrupt[index] ^= 1;
            assert_eq!(WalPosition::decode(&corrupt), None);
            assert_eq!(WalPosition::decode(&bytes[..index]), None);
        }
    }

    #[test]
    fn counts_the_records_after_corruption() {
        let (mut log, _) = log();
        log[407 * 3 + 100] ^= 1;
        assert_eq!(log_end(&log), LogEnd::Damaged { offset: 407 * 3, records: 197 });
    }
}

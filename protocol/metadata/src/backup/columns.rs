//! The compressed form of a backup's page.
//!
//! Most of a page is hashes, which zstd cannot shorten, and an object repeats its name and hash in
//! several tables. The rows that follow from an object's row are therefore replaced by flags. The
//! other rows are split into columns of similar data, which are compressed separately.
//!
//! Any rows can be encoded. Those with an unexpected layout only compress less.

use bytes::Bytes;
use protocol_base::compression::{compress_metadata, decompress};
use protocol_base::format::{Blob, FormatError};
use serde::{Deserialize, Serialize};

use super::{FRAME_LABEL, Rows};

// The first bytes of metadata keys. They are repeated here because they are part of this format.
const ATTRIBUTES: u8 = b'O';
const VERSION_ALIAS: u8 = b'V';
const OBJECT: u8 = b'o';
const VERSION: u8 = b'v';

/// The tables that are keyed by object name, in key order. They compress best when a page has the
/// same names from each, as [`take_aligned`] returns them.
pub const OBJECT_TABLES: [u8; 4] = [ATTRIBUTES, VERSION_ALIAS, OBJECT, VERSION];

/// The most that the rows of one page may [`cost`].
const PAGE_COST_MAX: usize = 16 << 20;

/// The most that rows may [`cost`] per stored byte, which bounds the work that a file can cause.
/// A page that compresses better is padded.
const EXPANSION_MAX: usize = 64;

/// The [`cost`] of an empty row. It exceeds the lengths and flags that a row adds to the columns.
const ROW_COST: usize = 32;

/// Approximates the bytes of memory that a decoded row takes.
const fn cost(key: &[u8], value: &[u8]) -> usize {
    ROW_COST + key.len() + value.len()
}

/// Removes and returns the leading rows of each sorted table, up to the first name at which one of
/// them ends. Returns no rows only if all tables are empty.
pub fn take_aligned(tables: &mut [Rows]) -> Rows {
    let name = |key: &Bytes| key.slice(key.len().min(1)..);
    let last = tables.iter().filter_map(|rows| rows.last()).map(|(key, _)| name(key)).min();
    let mut page = Rows::new();
    for rows in tables {
        let count = rows.partition_point(|(key, _)| Some(name(key)) <= last);
        page.extend(rows.drain(..count));
    }
    page
}

#[derive(Serialize, Deserialize)]
struct Column {
    bytes: usize,
    /// The column itself if it has `bytes` bytes, and otherwise a zstd frame.
    stored: Blob,
}

impl Column {
    fn new(plain: Vec<u8>) -> Self {
        let bytes = plain.len();
        Self { bytes, stored: Blob(compress_metadata(&plain).unwrap_or_else(|| plain.into())) }
    }

    fn open(self) -> Option<Bytes> {
        let Blob(stored) = self.stored;
        if stored.len() == self.bytes {
            return Some(stored);
        }
        decompress(&stored, self.bytes.try_into().ok()?)
    }
}

/// A row that usually accompanies an object's row.
struct Companion {
    key: Vec<u8>,
    /// `None` if the value cannot be derived, and is stored in the attributes column.
    value: Option<Bytes>,
}

/// Returns the version, null alias and S3 attributes that belong to a row of the object table.
fn companions(key: &[u8], value: &Bytes) -> Option<[Companion; 3]> {
    let name = key.strip_prefix(&[OBJECT])?;
    let ((_format, version), rest) = postcard::take_from_bytes::<(u8, u64)>(value).ok()?;
    let key_in =
        |table: u8, number: u64| [&[table][..], name, &[0], &number.to_be_bytes()].concat();
    let encoded_version = value.slice(..value.len() - rest.len());
    Some([
        Companion { key: key_in(VERSION, !version), value: Some(value.clone()) },
        Companion { key: key_in(VERSION_ALIAS, 0), value: Some(encoded_version) },
        Companion { key: key_in(ATTRIBUTES, version), value: None },
    ])
}

#[derive(Serialize, Deserialize)]
pub(super) struct CompressedPage {
    /// Numbers in a column are varints, and byte strings follow their length.
    ///
    /// 1. Flags: one byte per stored row, with a bit for each of its [`companions`] that exists.
    /// 2. Keys: the length of the prefix shared with the previous key, and the rest of the key.
    /// 3. Values.
    /// 4. Attributes: the values of companions that cannot be derived.
    columns: [Column; 4],
    padding: Blob,
}

impl CompressedPage {
    pub(super) fn encode(mut rows: Rows) -> Result<Self, FormatError> {
        let bytes: usize = rows.iter().map(|(key, value)| cost(key, value)).sum();
        if bytes > PAGE_COST_MAX {
            return Err(FormatError::TooLong {
                what: FRAME_LABEL,
                bytes,
                bytes_max: PAGE_COST_MAX,
            });
        }
        rows.sort();
        let mut attributes = Vec::new();
        // `None` for a row that is stored as another row's companion.
        let mut row_flags = vec![Some(0_u8); rows.len()];
        for (index, (key, value)) in rows.iter().enumerate() {
            for (bit, companion) in companions(key, value).into_iter().flatten().enumerate() {
                let found = rows.binary_search_by(|(key, _)| key[..].cmp(&companion.key[..]));
                let Some(at) = found.ok().filter(|at| row_flags[*at].is_some()) else { continue };
                match companion.value {
                    Some(derived) if derived != rows[at].1 => continue,
                    Some(_) => {}
                    None => put_bytes(&mut attributes, &rows[at].1),
                }
                row_flags[at] = None;
                row_flags[index] = row_flags[index].map(|flags| flags | (1_u8 << bit));
            }
        }
        let mut keys = Vec::new();
        let mut values = Vec::new();
        let mut previous: &[u8] = &[];
        for ((key, value), _) in rows.iter().zip(&row_flags).filter(|(_, flags)| flags.is_some()) {
            let shared = key.iter().zip(previous).take_while(|(new, old)| new == old).count();
            put_number(&mut keys, shared);
            put_bytes(&mut keys, &key[shared..]);
            put_bytes(&mut values, value);
            previous = &key[..];
        }
        let flags: Vec<u8> = row_flags.into_iter().flatten().collect();
        let columns = [flags, keys, values, attributes].map(Column::new);
        let padding = bytes.div_ceil(EXPANSION_MAX).saturating_sub(stored_bytes(&columns));
        Ok(Self { columns, padding: Blob(vec![0_u8; padding].into()) })
    }

    /// Returns the sorted rows, or `None` if the page is malformed or exceeds a limit.
    pub(super) fn decode(self) -> Option<Rows> {
        let stored = stored_bytes(&self.columns) + self.padding.0.len();
        let mut budget = stored.saturating_mul(EXPANSION_MAX).min(PAGE_COST_MAX);
        if self.columns.iter().map(|column| column.bytes).fold(0, usize::saturating_add) > budget {
            return None;
        }
        let [Some(row_flags), Some(mut keys), Some(mut values), Some(mut attributes)] =
            self.columns.map(Column::open)
        else {
            return None;
        };
        let mut rows = Rows::new();
        let mut add = |key: Vec<u8>, value: Bytes| {
            budget = budget.checked_sub(cost(&key, &value))?;
            rows.push((key.into(), value));
            Some(())
        };
        let mut key: Vec<u8> = Vec::new();
        for mut flags in row_flags {
            let shared = take_number(&mut keys).filter(|shared| *shared <= key.len())?;
            key.truncate(shared);
            key.extend_from_slice(&take_bytes(&mut keys)?);
            let value = take_bytes(&mut values)?;
            for companion in companions(&key, &value).into_iter().flatten() {
                if flags & 1 == 1 {
                    add(companion.key, companion.value.or_else(|| take_bytes(&mut attributes))?)?;
                }
                flags >>= 1;
            }
            if flags != 0 {
                return None;
            }
            add(key.clone(), value)?;
        }
        rows.sort();
        [keys, values, attributes].iter().all(Bytes::is_empty).then_some(rows)
    }
}

fn stored_bytes(columns: &[Column]) -> usize {
    columns.iter().map(|column| column.stored.0.len()).sum()
}

fn put_number(column: &mut Vec<u8>, mut number: usize) {
    while number >= 0x80 {
        column.push(number.to_le_bytes()[0] | 0x80);
        number >>= 7;
    }
    column.push(number.to_le_bytes()[0]);
}

fn put_bytes(column: &mut Vec<u8>, bytes: &[u8]) {
    put_number(column, bytes.len());
    column.extend_from_slice(bytes);
}

fn take_number(column: &mut Bytes) -> Option<usize> {
    let (number, rest) = postcard::take_from_bytes::<usize>(&column[..]).ok()?;
    let taken = column.len() - rest.len();
    *column = column.slice(taken..);
    Some(number)
}

fn take_bytes(column: &mut Bytes) -> Option<Bytes> {
    let length = take_number(column)?;
    (length <= column.len()).then(|| column.split_to(length))
}

#[cfg(test)]
mod tests {
    use protocol_base::Prng;

    use super::{Blob, Bytes, Column, CompressedPage, Rows, companions};

    #[test]
    fn missing_altered_and_repeated_companions_round_trip() {
        for seed in 0..200 {
            let mut prng = Prng::new(seed);
            let mut rows = vec![(Bytes::new(), Bytes::new())];
            for _ in 0..prng.below(20) {
                let key = Bytes::from(format!("odocs\0{}", prng.below(10)));
                let value = Bytes::from(vec![1_u8; prng.index(4).unwrap()]);
                for companion in companions(&key, &value).into_iter().flatten() {
                    let value = companion.value.filter(|_| prng.chance(3, 4));
                    if prng.chance(3, 4) {
                        rows.push((companion.key.into(), value.unwrap_or_else(|| "x".into())));
                    }
                }
                rows.push((key, value));
            }
            let decoded = CompressedPage::encode(rows.clone()).unwrap().decode();
            rows.sort();
            assert_eq!(decoded, Some(rows), "seed {seed}");
        }
    }

    #[test]
    fn a_page_that_expands_too_much_needs_its_padding() {
        let long_value = vec![(Bytes::new(), Bytes::from(vec![0_u8; 1 << 20]))];
        let long_keys: Rows = vec![(Bytes::from(vec![0_u8; 500]), Bytes::new()); 100];
        for rows in [long_value, long_keys] {
            let page = || CompressedPage::encode(rows.clone()).unwrap();
            assert!(page().decode().as_ref() == Some(&rows));
            assert!(CompressedPage { padding: Blob(Bytes::new()), ..page() }.decode().is_none());
        }
    }

    #[test]
    fn malformed_columns_are_refused() {
        let decode = |columns: [&str; 4]| {
            let columns = columns.map(|column| Column::new(column.into()));
            CompressedPage { columns, padding: Blob(Bytes::new()) }.decode()
        };
        assert!(decode(["\0", "\0\x01k", "\x01v", ""]).is_some());
        for (defect, columns) in [
            ("a flag outside the object table", ["\x01", "\0\x01k", "\x01v", ""]),
            ("an unknown flag", ["\x08", "\0\x01o", "\x02vv", ""]),
            ("missing attributes", ["\x04", "\0\x01o", "\x02vv", ""]),
            ("a prefix of no key", ["\0", "\x01\x01k", "\x01v", ""]),
            ("a short value", ["\0", "\0\x01k", "\x02v", ""]),
            ("unused bytes", ["\0", "\0\x01k", "\x01v", "\0"]),
        ] {
            assert_eq!(decode(columns), None, "{defect}");
        }
    }
}

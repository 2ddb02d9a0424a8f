//! A backup that grows: the format of the rescue copy's names from feature level 6.
//!
//! A file is [`MAGIC`] and a series of parts, each a length and a complete backup, which may be encrypted. The
//! first part is the *base*. Each later one is an *addition*, with the rows that changed since the part before it.
//! An older build does not recognise the magic, so it cannot mistake the base for the whole.

use std::collections::BTreeMap;

use bytes::Bytes;
use protocol_base::format::FormatError;
use protocol_base::limits::META_PAGE_BYTES;
use protocol_base::sealing::{BackupDecryptor, BackupEncryptor, DataKey};

use super::{BackupDecoder, BackupEncoder, BackupError, BackupHeader, DECODE_CHUNK_BYTES, Rows};

/// The first bytes of the file.
pub const MAGIC: &[u8] = b"SHOALROW";

/// A part's length is a big-endian `u64`.
pub const LENGTH_BYTES: usize = 8;

/// Bounds both the stored bytes of a file's additions and the [`cost`] of their rows. A reader holds them in memory.
pub const ADDED_BYTES_MAX: usize = 64 << 20;

/// In an addition, this byte precedes a removed key. No table starts with it. Alone, it is the key of the previous
/// part's log index.
const REMOVED: u8 = 0;

/// Keys with their new values; `None` removes one.
pub type Changes = BTreeMap<Bytes, Option<Bytes>>;

/// Approximates the bytes of memory that a row of [`Changes`] takes.
#[must_use]
pub fn cost(key: &[u8], value: Option<&Bytes>) -> usize {
    128 + key.len() + value.map_or(0, Bytes::len)
}

/// Returns the addition that follows a part whose header has `previous_index`.
///
/// # Errors
/// [`FormatError::TooLong`] if a row is too large.
pub fn encode(
    previous_index: u64,
    header: BackupHeader,
    changes: Changes,
    encryptor: Option<BackupEncryptor>,
) -> Result<Vec<u8>, FormatError> {
    let link = (vec![REMOVED].into(), previous_index.to_be_bytes().to_vec().into());
    let rows = changes.into_iter().map(|(key, value)| match value {
        Some(value) => (key, value),
        None => ([&[REMOVED], &key[..]].concat().into(), Bytes::new()),
    });
    let (mut encoder, start) = BackupEncoder::start(header)?;
    let mut part = start.to_vec();
    for page in pages([link].into_iter().chain(rows)) {
        part.extend(encoder.compressed_rows(page)?);
    }
    part.extend(encoder.finish()?);
    if let Some(mut encryptor) = encryptor {
        part = [encryptor.push(&part), encryptor.finish()].concat();
    }
    Ok([&(part.len() as u64).to_be_bytes(), &part[..]].concat())
}

fn pages(mut rows: impl Iterator<Item = (Bytes, Bytes)>) -> impl Iterator<Item = Rows> {
    std::iter::from_fn(move || {
        let (mut page, mut bytes) = (Rows::new(), 0);
        while bytes < META_PAGE_BYTES
            && let Some((key, value)) = rows.next()
        {
            bytes += cost(&key, Some(&value));
            page.push((key, value));
        }
        (!page.is_empty()).then_some(page)
    })
}

/// The combined effect of a file's additions.
#[derive(Debug, Default)]
pub struct Additions {
    changes: Changes,
    /// The index that the base must have, and the header of the last addition.
    ends: Option<(u64, BackupHeader)>,
    cost: usize,
    /// Whether other bytes follow the last intact addition.
    has_remainder: bool,
}

impl Additions {
    /// Decodes the bytes after the base, up to the first addition that is incomplete, damaged or out of order.
    /// An encrypted base needs `data_key`, and then only encrypted additions count.
    #[must_use]
    pub fn decode(mut bytes: &[u8], data_key: Option<&DataKey>) -> Self {
        let mut additions = Self::default();
        while let Some(rest) = additions.decode_next(bytes, data_key) {
            bytes = rest;
        }
        Self { has_remainder: !bytes.is_empty(), ..additions }
    }

    /// Applies one whole addition or nothing, and returns the bytes after it.
    fn decode_next<'a>(&mut self, bytes: &'a [u8], data_key: Option<&DataKey>) -> Option<&'a [u8]> {
        let (length, rest) = bytes.split_first_chunk::<LENGTH_BYTES>()?;
        let (mut part, rest) =
            rest.split_at_checked(u64::from_be_bytes(*length).try_into().ok()?)?;
        let decrypted;
        if data_key.is_some() {
            let mut decryptor = BackupDecryptor::new(None, data_key.cloned());
            decrypted = [decryptor.push(part).ok()?, decryptor.finish().ok()?].concat();
            part = &decrypted;
        }
        let (mut decoder, mut changes, mut link) = (BackupDecoder::default(), Vec::new(), None);
        for chunk in part.chunks(DECODE_CHUNK_BYTES) {
            for (key, value) in decoder.push(chunk).ok()? {
                match key[..] {
                    [REMOVED] => link = Some(u64::from_be_bytes(value[..].try_into().ok()?)),
                    [REMOVED, ..] => self.stage(&mut changes, key.slice(1..), None)?,
                    _ => self.stage(&mut changes, key, Some(value))?,
                }
            }
        }
        let (header, previous_index) = (decoder.finish().ok()?, link?);
        let base_index = match &self.ends {
            Some((_, last)) if last.index != previous_index => return None,
            Some((base_index, _)) => *base_index,
            None => previous_index,
        };
        self.changes.extend(changes);
        self.ends = Some((base_index, header));
        Some(rest)
    }

    fn stage(
        &mut self,
        staged: &mut Vec<(Bytes, Option<Bytes>)>,
        key: Bytes,
        value: Option<Bytes>,
    ) -> Option<()> {
        self.cost += cost(&key, value.as_ref());
        (self.cost <= ADDED_BYTES_MAX).then(|| staged.push((key, value)))
    }

    /// Returns the rows of the base that no addition has replaced or removed.
    #[must_use]
    pub fn unchanged(&self, mut rows: Rows) -> Rows {
        rows.retain(|(key, _)| !self.changes.contains_key(key));
        rows
    }

    /// Returns the header of the whole file, and the pages of added rows.
    ///
    /// `position` is the log position in the file's name, which advances once an addition is durable. It
    /// tells an append that was interrupted, which is ignored, from a lost one.
    ///
    /// # Errors
    /// [`BackupError::Truncated`] if an addition is lost, or may be.
    pub fn finish(
        self,
        base: BackupHeader,
        position: Option<u64>,
    ) -> Result<(BackupHeader, impl Iterator<Item = Rows>), BackupError> {
        let header = match self.ends {
            Some((base_index, _)) if base_index != base.index => {
                return Err(BackupError::Truncated);
            }
            Some((_, last)) => last,
            None => base,
        };
        let is_complete = match position {
            Some(position) => position <= header.index.saturating_add(1),
            None => !self.has_remainder,
        };
        let rows = self.changes.into_iter().filter_map(|(key, value)| Some((key, value?)));
        is_complete.then(|| (header, pages(rows))).ok_or(BackupError::Truncated)
    }
}

#[cfg(test)]
mod tests {
    use protocol_base::level::FeatureLevel;

    use super::super::tests::{header, unhex};
    use super::*;

    const KEY: DataKey = DataKey::from_bytes([1; 32]);

    fn at(index: u64) -> BackupHeader {
        BackupHeader { index, ..header(FeatureLevel(6)) }
    }

    fn addition(
        index: u64,
        changes: &[(&'static str, Option<&'static str>)],
        seal: bool,
    ) -> Vec<u8> {
        let changes = changes.iter().map(|(key, value)| ((*key).into(), value.map(Bytes::from)));
        let encryptor = seal.then(|| BackupEncryptor::with_data_key(&KEY, [2; 32]));
        encode(index - 1, at(index), changes.collect(), encryptor).unwrap()
    }

    fn additions(seal: bool) -> [Vec<u8>; 3] {
        [
            addition(2, &[("a", None), ("b", Some("2"))], seal),
            addition(3, &[("a", Some("3")), ("d", Some("3"))], seal),
            addition(4, &[("d", None)], seal),
        ]
    }

    /// Applies `bytes` to a base at index 1, and returns the last index and the sorted rows.
    fn read(bytes: &[u8], position: Option<u64>) -> Option<(u64, String)> {
        let additions =
            Additions::decode(bytes, bytes.get(8..16).filter(|it| it == b"SHOALENC").map(|_| &KEY));
        let base = ["a", "b", "c"].map(|key| (key.into(), "1".into()));
        let mut rows = additions.unchanged(base.into());
        let (header, pages) = additions.finish(at(1), position).ok()?;
        rows.extend(pages.flatten());
        rows.sort();
        let text = rows.into_iter().flat_map(|(key, value)| [key, value]).flatten().collect();
        Some((header.index, String::from_utf8(text).unwrap()))
    }

    #[test]
    fn the_format_is_fixed() {
        let golden = unhex(&[
            "000000000000006c",
            "53484f414c42414b",
            "0000001b010006070707070707070707070707070707070472656566020506c4642e950cc59d7f",
            "000000230103030300000009090001000101610001620c0c08000000000000000100013200000075",
            "29beccd5c66167",
            "000000020102fb03de01c9712f96",
        ]);
        assert_eq!(additions(false)[0], golden);
        assert_eq!(read(&golden, None), Some((2, "b2c1".into())));
    }

    #[test]
    fn an_append_that_is_cut_at_any_byte_leaves_the_state_before_it() {
        for [first, second, _] in [additions(false), additions(true)] {
            let file = [&first[..], &second].concat();
            assert_eq!(read(&file, Some(4)), Some((3, "a3b2c1d3".into())));
            for cut in first.len()..file.len() {
                // A file system may extend the file before it has written the data, in any order.
                let (mut zero_end, mut zero_start) = (file.clone(), file.clone());
                zero_end[cut..].fill(0);
                zero_start[first.len()..=cut].fill(0);
                for torn in
                    [&file[..cut], &zero_end, &zero_start].into_iter().filter(|it| **it != file)
                {
                    assert_eq!(read(torn, Some(3)), Some((2, "b2c1".into())), "cut at {cut}");
                    assert_eq!(read(torn, Some(4)), None, "cut at {cut}");
                    assert_eq!(read(torn, None).is_some(), torn == first, "cut at {cut}");
                }
            }
        }
    }

    #[test]
    fn a_damaged_or_missing_addition_is_an_error() {
        for parts in [additions(false), additions(true)] {
            let file = parts.concat();
            assert_eq!(read(&file, Some(5)), Some((4, "a3b2c1".into())));
            for at in 0..file.len() {
                let mut altered = file.clone();
                altered[at] ^= 1;
                assert_eq!(read(&altered, Some(5)), None, "byte {at}");
            }
            for order in [&[0, 1][..], &[0, 2], &[1, 2], &[0, 2, 1]] {
                let file: Vec<u8> = order.iter().flat_map(|at| parts[*at].clone()).collect();
                assert_eq!(read(&file, Some(5)), None, "{order:?}");
            }
        }
        let forged = [&additions(true)[0][..], &additions(false)[1]].concat();
        assert_eq!(read(&forged, Some(4)), None);
    }

    #[test]
    fn additions_are_read_up_to_their_bound() {
        let part = addition(2, &[("a", Some("2"))], false);
        let room = ADDED_BYTES_MAX - cost(b"a", Some(&"2".into()));
        for (cost, fits) in [(room, true), (room + 1, false)] {
            let mut additions = Additions { cost, ..Additions::default() };
            assert_eq!(additions.decode_next(&part, None).is_some(), fits);
        }
    }
}

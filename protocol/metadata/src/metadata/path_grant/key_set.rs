//! A sorted set of shared keys that a permission check searches without decoding it.
//!
//! The row of `n` keys is a version byte, `n + 1` big-endian `u32` offsets into the row, and the
//! entries between those offsets. An entry is 0 for read or 1 for write access, and then the key.

use std::collections::BTreeMap;

use bytes::Bytes;
use protocol_base::format::FormatError;

use crate::metadata::access::Access;
use crate::metadata::source::{ApplyError, Source};
use crate::metadata::table;

const VERSION: u8 = 1;
const OFFSET_BYTES: usize = 4;

#[derive(Clone, Debug)]
pub(in crate::metadata) struct KeySet {
    row: Bytes,
    count: usize,
}

impl KeySet {
    pub(in crate::metadata) fn load(
        source: &dyn Source,
        key: &[u8],
    ) -> Result<Option<Self>, ApplyError> {
        let Some(row) = source.get(key)? else { return Ok(None) };
        Self::parse(row).map(Some).ok_or_else(|| {
            let detail = "the header does not match the row".to_owned();
            table::corrupt(key, &FormatError::Malformed { what: "a key set", detail })
        })
    }

    fn parse(row: Bytes) -> Option<Self> {
        let count = (offset(&row, 0)? / OFFSET_BYTES).checked_sub(1)?;
        let is_valid = row.first() == Some(&VERSION) && offset(&row, count)? == row.len();
        is_valid.then_some(Self { row, count })
    }

    pub(in crate::metadata) fn encode(keys: &BTreeMap<&str, Access>) -> Vec<u8> {
        let mut row = vec![VERSION];
        let mut end = 1 + OFFSET_BYTES * (keys.len() + 1);
        for length in [0].into_iter().chain(keys.keys().map(|key| 1 + key.len())) {
            end += length;
            row.extend(u32::try_from(end).unwrap_or(u32::MAX).to_be_bytes());
        }
        for (key, access) in keys {
            row.push(u8::from(*access >= Access::Write));
            row.extend_from_slice(key.as_bytes());
        }
        row
    }

    /// Returns the set of the selected keys, unless it is empty.
    pub(in crate::metadata) fn filtered(&self, selects: impl Fn(&str) -> bool) -> Option<Self> {
        let keys: BTreeMap<_, _> = self.entries().filter(|(key, _)| selects(key)).collect();
        (!keys.is_empty()).then(|| Self { row: Self::encode(&keys).into(), count: keys.len() })
    }

    fn entry(&self, index: usize) -> Option<(&[u8], Access)> {
        let range = offset(&self.row, index)?..offset(&self.row, index + 1)?;
        let (access, key) = self.row.get(range)?.split_first()?;
        Some((key, if *access == 1 { Access::Write } else { Access::Read }))
    }

    /// Returns the keys in ascending order.
    pub(in crate::metadata) fn entries(&self) -> impl Iterator<Item = (&str, Access)> {
        (0..self.count).filter_map(move |index| {
            let (key, access) = self.entry(index)?;
            Some((str::from_utf8(key).ok()?, access))
        })
    }

    /// Returns the last entry whose key is at most `probe`.
    fn floor(&self, probe: &[u8]) -> Option<(&[u8], Access)> {
        let mut low = 0_usize;
        let mut high = self.count;
        while low < high {
            let middle = low.midpoint(high);
            if self.entry(middle)?.0 <= probe {
                low = middle + 1;
            } else {
                high = middle;
            }
        }
        self.entry(low.checked_sub(1)?)
    }

    /// Returns whether `key` or one of its folders is in the set with the `needed` access.
    pub(in crate::metadata) fn covers(&self, key: &str, needed: Access) -> bool {
        let mut probe = key.as_bytes();
        while let Some((found, access)) = self.floor(probe) {
            let is_above = found.ends_with(b"/") && probe.starts_with(found);
            if access >= needed && (is_above || found == key.as_bytes()) {
                return true;
            }
            // Any other folder of the key sorts before `found`, so it is a prefix of that too.
            let common = found.iter().zip(probe).take_while(|(left, right)| left == right).count();
            let stem = &probe[..common.min(found.len().saturating_sub(1))];
            let Some(slash) = stem.iter().rposition(|byte| *byte == b'/') else { break };
            probe = &stem[..=slash];
        }
        false
    }
}

fn offset(row: &[u8], index: usize) -> Option<usize> {
    let bytes = row.get(1 + OFFSET_BYTES * index..)?.first_chunk::<OFFSET_BYTES>()?;
    usize::try_from(u32::from_be_bytes(*bytes)).ok()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;

    use super::{Access, KeySet};

    fn key() -> impl Strategy<Value = String> {
        let letter = prop::sample::select(vec!['.', '/', '/', 'a', 'é']);
        prop::collection::vec(letter, 1..6)
            .prop_map(|letters| letters.into_iter().collect::<String>())
    }

    fn access() -> impl Strategy<Value = Access> {
        prop::sample::select(vec![Access::Read, Access::Write])
    }

    proptest! {
        #[test]
        fn a_search_agrees_with_a_scan_and_survives_damage(
            owned in prop::collection::btree_map(key(), access(), 0..20),
            probes in prop::collection::vec((key(), access()), 20),
            position in any::<prop::sample::Index>(),
            damage in any::<u8>(),
        ) {
            let keys: BTreeMap<&str, Access> =
                owned.iter().map(|(key, access)| (key.as_str(), *access)).collect();
            let mut row = KeySet::encode(&keys);
            let set = KeySet::parse(row.clone().into()).unwrap();
            prop_assert!(set.entries().eq(keys));
            let position = position.index(row.len());
            row[position] = damage;
            let damaged = KeySet::parse(row.into());
            for (probe, needed) in &probes {
                let expected = owned.iter().any(|(key, access)| {
                    let is_above = key.ends_with('/') && probe.starts_with(key.as_str());
                    access >= needed && (is_above || key == probe)
                });
                prop_assert_eq!(set.covers(probe, *needed), expected, "{}", probe);
                if let Some(damaged) = &damaged {
                    damaged.covers(probe, *needed);
                }
            }
        }
    }
}

//! The cached listing of a file of small blocks. It is not synced, because it can be rebuilt from that file.
//!
//! A small change leaves a long listing as it is, and goes to a second file of
//! *amendments*.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use protocol_base::record::checksum;
use serde::{Deserialize, Serialize};

use super::{decode, encode};
use crate::daemon::leftovers::remove_if_present;

/// The most records that amendments may add or remove. Each takes about 40 bytes.
const AMENDMENTS_MAX: usize = 512;

/// A block's key in the index.
pub(super) type BlockKey = Vec<u8>;

/// What a shard's file contains.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Listing {
    pub(super) stamp: Stamp,
    /// A time at which the file had no garbage, in Unix milliseconds. Any that it has is younger.
    pub(super) clean_ms: u64,
    /// The length of each record that is not garbage.
    pub(super) records: BTreeMap<BlockKey, u64>,
}

/// Identifies one state of a file. A missing file has the default.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Stamp {
    pub(super) length: u64,
    pub(super) modified: (i64, i64),
}

impl Listing {
    pub(super) fn garbage_bytes(&self) -> u64 {
        self.stamp.length.saturating_sub(self.records.values().sum())
    }
}

/// The two files of a listing.
pub(super) struct ListingFiles {
    path: PathBuf,
    /// The first file, and its checksum.
    base: Option<(Listing, u64)>,
    /// The second file: the records that differ, of which a removed one has length 0.
    amendments: Option<Listing>,
}

impl ListingFiles {
    /// Reads the listing of the file at `shard_path`. What cannot be read counts as absent.
    pub(super) fn read(shard_path: &Path) -> Self {
        let path = shard_path.with_extension("listing");
        let bytes = fs::read(&path).unwrap_or_default();
        let base = decode(&bytes).ok().map(|listing| (listing, checksum(&bytes)));
        let mut files = Self { path, base, amendments: None };
        let amended = fs::read(files.amendments_path()).unwrap_or_default();
        if let Ok((sum, amendments)) = decode::<(u64, Listing)>(&amended)
            && files.base.as_ref().is_some_and(|base| base.1 == sum)
        {
            files.amendments = Some(amendments);
        }
        files
    }

    fn amendments_path(&self) -> PathBuf {
        self.path.with_extension("amendments")
    }

    pub(super) fn listing(&self) -> Option<Listing> {
        let mut listing = self.base.as_ref()?.0.clone();
        if let Some(Listing { stamp, clean_ms, records }) = self.amendments.clone() {
            (listing.stamp, listing.clean_ms) = (stamp, clean_ms);
            listing.records.extend(records);
            listing.records.retain(|_, length| *length > 0);
        }
        Some(listing)
    }

    /// Writes nothing if the listing is unchanged.
    pub(super) fn save(mut self, listing: &Listing) -> anyhow::Result<()> {
        if let Some((base, sum)) = &self.base {
            let added =
                listing.records.iter().filter(|(key, it)| base.records.get(*key) != Some(it));
            let removed = base.records.keys().filter(|key| !listing.records.contains_key(*key));
            let records = added.chain(removed.map(|key| (key, &0)));
            let records = records.map(|(key, length)| (key.clone(), *length)).collect();
            let amendments = Listing { records, ..*listing };
            if self.amendments.as_ref().map_or(base == listing, |it| *it == amendments) {
                return Ok(());
            }
            let is_small = amendments.records.len() <= AMENDMENTS_MAX.min(base.records.len() / 2);
            if is_small {
                return Ok(fs::write(self.amendments_path(), encode(&(sum, amendments))?)?);
            }
        }
        self.remove()?;
        Ok(fs::write(&self.path, encode(listing)?)?)
    }

    pub(super) fn remove(&mut self) -> anyhow::Result<()> {
        (self.base, self.amendments) = (None, None);
        remove_if_present(&self.path)?;
        remove_if_present(&self.amendments_path())?;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::{AMENDMENTS_MAX, Listing, ListingFiles};

    #[test]
    fn a_small_change_amends_a_listing() {
        let dir = tempfile::tempdir().unwrap();
        let [shard, base, amendments] =
            ["00.blocks", "00.listing", "00.amendments"].map(|name| dir.path().join(name));
        // Returns whether the first file was rewritten.
        let save = |numbers: std::ops::Range<usize>| {
            let clean_ms = numbers.end as u64;
            let records = numbers.map(|it| (it.to_be_bytes().to_vec(), 9)).collect();
            let (listing, before) =
                (Listing { records, clean_ms, ..Listing::default() }, fs::read(&base).ok());
            ListingFiles::read(&shard).save(&listing).unwrap();
            assert_eq!(ListingFiles::read(&shard).listing(), Some(listing));
            fs::read(&base).ok() != before
        };
        assert!(save(0..2_001));
        assert!(!save(0..2_001) && !amendments.exists());
        assert!(!save(1..2_002) && !save(AMENDMENTS_MAX..2_001));
        let outdated = fs::read(&amendments).unwrap();
        assert!(save(AMENDMENTS_MAX..2_002) && !amendments.exists());
        fs::write(&amendments, outdated).unwrap();
        assert_eq!(ListingFiles::read(&shard).listing().unwrap().clean_ms, 2_002);
    }
}

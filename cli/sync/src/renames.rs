//! Guesses the old name of a new file, so that a one-way sync can reuse its blocks.
//!
//! Blocks are matched by their CIDs, so a wrong guess only saves nothing.

use std::collections::BTreeMap;

use protocol_base::limits::CHUNK_BYTES;

/// Files that only the destination has, by size and then by reversed path.
#[derive(Debug)]
pub(crate) struct Renames<'a>(BTreeMap<u64, BTreeMap<Vec<u8>, &'a str>>);

impl<'a> Renames<'a> {
    /// Takes paths with their sizes, and ignores files of one block.
    pub(crate) fn new(files: impl Iterator<Item = (&'a str, u64)>) -> Self {
        let mut renames = Self(BTreeMap::new());
        for (path, size) in files.filter(|(_, size)| *size > u64::from(CHUNK_BYTES)) {
            renames.0.entry(size).or_default().insert(reversed(path), path);
        }
        renames
    }

    /// Returns the file of this size whose path shares the longest suffix with `path`.
    pub(crate) fn old_name(&self, path: &str, size: u64) -> Option<&'a str> {
        let files = self.0.get(&size)?;
        let key = reversed(path);
        let before = files.range(..key.clone()).next_back();
        let after = files.range(key.clone()..).next();
        let shared = |other: &[u8]| key.iter().zip(other).take_while(|(a, b)| a == b).count();
        before.into_iter().chain(after).max_by_key(|(other, _)| shared(other)).map(|(_, old)| *old)
    }
}

fn reversed(path: &str) -> Vec<u8> {
    path.bytes().rev().chain(*b"/").collect()
}

#[cfg(test)]
mod tests {
    use super::Renames;

    #[test]
    fn prefers_the_same_name_in_the_same_subfolder() {
        let size: u64 = 2 << 20;
        let files = ["old/a/x", "old/b/x", "y", "ay"].map(|path| (path, size));
        let renames = Renames::new(files.into_iter());
        for (new, old) in [("new/a/x", "old/a/x"), ("b/x", "old/b/x"), ("new/y", "y")] {
            assert_eq!(renames.old_name(new, size), Some(old));
        }
        assert!(renames.old_name("other", size).is_some());
        assert_eq!(renames.old_name("y", size + 1), None);
    }
}

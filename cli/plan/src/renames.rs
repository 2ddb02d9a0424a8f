//! Finds the other name of a file that may have been renamed.
//!
//! A match is a guess. The caller decides whether it justifies a move, or only the reuse of blocks.

use std::collections::BTreeMap;

use protocol_base::Cid;
use protocol_base::limits::CHUNK_BYTES;

/// Something that an old name and a new name have in common.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Likeness<'a> {
    Identity(u64),
    Content(Cid),
    Name(&'a str),
    Size(u64),
}

impl Likeness<'_> {
    /// Returns `None` for a file of one block, whose size says too little.
    pub fn of_size(size: u64) -> Option<Self> {
        (size > u64::from(CHUNK_BYTES)).then_some(Self::Size(size))
    }
}

/// The candidates, by likeness and then by reversed path.
#[derive(Debug, Default)]
pub struct Renames<'a>(BTreeMap<(Likeness<'a>, Vec<u8>), &'a str>);

impl<'a> FromIterator<(Likeness<'a>, &'a str)> for Renames<'a> {
    fn from_iter<I: IntoIterator<Item = (Likeness<'a>, &'a str)>>(files: I) -> Self {
        Self(files.into_iter().map(|(likeness, path)| ((likeness, reversed(path)), path)).collect())
    }
}

impl<'a> Renames<'a> {
    pub fn by_size(files: impl Iterator<Item = (&'a str, u64)>) -> Self {
        files.filter_map(|(path, size)| Some((Likeness::of_size(size)?, path))).collect()
    }

    /// Returns the candidate with this likeness that shares the longest suffix with `path`.
    pub fn closest(&self, likeness: Likeness<'a>, path: &str) -> Option<&'a str> {
        let key = (likeness, reversed(path));
        let neighbours = [self.0.range(..&key).next_back(), self.0.range(&key..).next()];
        let alike = neighbours.into_iter().flatten().filter(|((other, _), _)| *other == likeness);
        let shared = |other: &[u8]| key.1.iter().zip(other).take_while(|(a, b)| a == b).count();
        alike.max_by_key(|((_, other), _)| shared(other)).map(|(_, name)| *name)
    }

    /// Like [`Self::closest`], and removes the candidate.
    pub fn take(&mut self, likeness: Likeness<'a>, path: &str) -> Option<&'a str> {
        let name = self.closest(likeness, path)?;
        self.0.remove(&(likeness, reversed(name)))
    }
}

fn reversed(path: &str) -> Vec<u8> {
    path.bytes().rev().chain(*b"/").collect()
}

#[cfg(test)]
mod tests {
    use super::{Likeness, Renames};

    #[test]
    fn prefers_the_same_name_in_the_same_subfolder() {
        let size: u64 = 2 << 20;
        let files = ["old/a/x", "old/b/x", "y", "ay"].map(|path| (path, size));
        let mut renames = Renames::by_size(files.into_iter());
        assert_eq!(renames.closest(Likeness::Size(size + 1), "y"), None);
        for (new, old) in [("new/y", "y"), ("b/x", "old/b/x"), ("new/a/x", "old/a/x"), ("z", "ay")]
        {
            assert_eq!(renames.take(Likeness::Size(size), new), Some(old));
        }
    }
}

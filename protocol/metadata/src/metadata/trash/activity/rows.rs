//! Groups changes into rows: what one user did without a pause.
//!
//! Damage can follow good work at once, so a row also ends where a sweep over the files began. For
//! example, Ann edits 5 drawings, and seconds later ransomware on her computer rewrites all 30. Read
//! backwards, the changes reach a drawing for the second time at her last edit, which ends one *pass*.
//! Two passes stay in one row only if the earlier one rewrote at least half of the later one's files,
//! as repeated saves do, or ransomware that encrypts each file twice. A sweep that rewrites files can
//! also delete a few of them afterwards, which starts no pass of its own.

use core::cmp::Reverse;
use std::collections::BTreeSet;

use protocol_base::{Cid, Codec};

use super::{Activity, Change, Entry};

/// A pause of more than this many milliseconds ends a row.
const GAP_MS: u64 = 60_000;

/// Changes by one user, without the first halves of moves.
#[derive(Clone, Debug)]
pub struct Row<'a> {
    /// Never empty, and the newest comes first.
    pub(super) entries: Vec<Entry<'a>>,
}

/// How many files a row has changed, in all and in each way. Folders do not count.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Counts {
    pub files: usize,
    pub added: usize,
    pub changed: usize,
    pub renamed: usize,
    pub deleted: usize,
}

impl<'a> Row<'a> {
    /// Returns the oldest change. Its log index identifies the row.
    #[must_use]
    pub fn first(&self) -> &'a Change {
        self.entries[self.entries.len() - 1].1
    }

    #[must_use]
    pub fn last(&self) -> &'a Change {
        self.entries[0].1
    }

    /// Returns the first key that the row has changed, if possible a file's.
    #[must_use]
    pub fn example(&self) -> &'a str {
        self.entries.iter().rfind(|(key, _)| !key.ends_with('/')).unwrap_or(&self.entries[0]).0
    }

    pub(super) fn indexes(&self) -> impl Iterator<Item = u64> {
        self.entries.iter().map(|(_, change)| change.index)
    }
}

#[derive(Default)]
struct Pass<'a> {
    length: usize,
    /// The keys whose content it has replaced or deleted, also under their earlier names.
    destroyed: BTreeSet<&'a str>,
    rewritten: BTreeSet<&'a str>,
}

impl Pass<'_> {
    fn repeats(&self, earlier: &Self) -> bool {
        2 * self.rewritten.intersection(&earlier.rewritten).count() >= self.destroyed.len()
    }
}

impl<'a> Activity<'a> {
    /// Returns the rows, the one that ended last first.
    #[must_use]
    pub fn rows(&self) -> Vec<Row<'a>> {
        let mut entries = Vec::from_iter(self.entries());
        entries.retain(|(_, change)| self.destination(change).is_none());
        entries.sort_by_key(|(_, change)| (&change.user, Reverse(change.index)));
        let is_close = |(_, one): &Entry<'_>, (_, other): &Entry<'_>| {
            one.user == other.user
                && one.at.as_unix_millis().abs_diff(other.at.as_unix_millis()) <= GAP_MS
        };
        let mut rows: Vec<Row<'a>> = Vec::new();
        for mut rest in entries.chunk_by(is_close) {
            let mut later: Option<Pass<'_>> = None;
            while !rest.is_empty() {
                let pass = self.pass(rest);
                let (own, earlier) = rest.split_at(pass.length);
                match rows.last_mut().filter(|_| later.is_some_and(|it| it.repeats(&pass))) {
                    Some(row) => row.entries.extend(own),
                    None => rows.push(Row { entries: own.to_vec() }),
                }
                (later, rest) = (Some(pass), earlier);
            }
        }
        rows.sort_by_key(|row| Reverse(row.last().index));
        rows
    }

    /// Returns the pass at the start of these entries, of which the newest comes first.
    fn pass(&self, entries: &[Entry<'a>]) -> Pass<'a> {
        let empty = Cid::of(Codec::Raw, b"");
        let (mut pass, mut length_min) = (Pass::default(), 1);
        for &(key, change) in entries {
            let origin = self.origin(change);
            let is_write = self.destroys(change) || (change.before.is_none() && origin.is_none());
            let is_cleaned_up = self.destroys(change)
                && !pass.rewritten.contains(key)
                && 2 * pass.rewritten.len() >= pass.destroyed.len()
                && self.files[key].last().is_some_and(|it| it.after.is_none() && self.destroys(it));
            // Many programs create or truncate a file before they write it.
            if is_write
                && change.after != Some(empty)
                && pass.destroyed.contains(key)
                && !is_cleaned_up
            {
                // The files that were added in between belong to either pass, so the longest pause decides.
                let millis = |position: usize| entries[position].1.at.as_unix_millis();
                let pause = |end: &usize| millis(end - 1).abs_diff(millis(*end));
                pass.length = (length_min..=pass.length).max_by_key(pause).unwrap_or(pass.length);
                break;
            }
            let origin = origin.filter(|_| pass.destroyed.contains(key));
            pass.destroyed.extend(origin);
            if self.destroys(change) {
                length_min = pass.length + 1;
                pass.destroyed.insert(key);
                pass.rewritten.extend(change.after.map(|_| key));
            }
            pass.length += 1;
        }
        pass
    }

    #[must_use]
    pub fn count(&self, row: &Row<'a>) -> Counts {
        let files = || row.entries.iter().filter(|(key, _)| !key.ends_with('/'));
        let count = |is_kind: &dyn Fn(&Change) -> bool| {
            BTreeSet::from_iter(files().filter(|(_, it)| is_kind(it)).map(|(key, _)| key)).len()
        };
        let mut names = BTreeSet::new();
        for (key, change) in files().rev() {
            if let Some(origin) = self.origin(change) {
                names.remove(origin);
            }
            names.insert(*key);
        }
        Counts {
            files: names.len(),
            added: count(&|it| it.before.is_none() && self.origin(it).is_none()),
            changed: count(&|it| it.before.is_some() && it.after.is_some()),
            renamed: count(&|it| it.before.is_none() && self.origin(it).is_some()),
            deleted: count(&|it| it.after.is_none()),
        }
    }
}

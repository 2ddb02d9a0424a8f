//! Plans how to undo a row of activity, or the burst that has damaged some files.
//!
//! Each file returns to its state before the first of those changes that reached it. Later work
//! stays: if ransomware rewrites `a` and `b`, and Carol then saves `a` again and renames `b` to `c`,
//! the undo keeps `a`, restores `b` and deletes `c`.

use std::collections::{BTreeMap, BTreeSet};

use super::{Activity, Change, Entry, Row};

/// From this many damaged files, another row of the same user belongs to the same burst.
const WAVE_FILES_MIN: usize = 10;

/// What an undo does with one key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict<'a> {
    /// The key returns to its state before `change`. A move may have taken its file to `moved_to`.
    /// `skips_versions` says that the changes have replaced its content more than once.
    Revert { change: &'a Change, moved_to: Option<&'a str>, skips_versions: bool },
    /// The key stays, because another user has made this change.
    Keep(&'a Change),
    /// The key stays, but this change may be damage too: its user is the same, or is unknown.
    Doubt(&'a Change),
    /// The key stays, because a move brought its file from a name that the undo does not restore.
    OnlyCopy,
}

/// A plan.
#[derive(Clone, Debug, Default)]
pub struct Undo<'a> {
    /// The oldest change that it undoes.
    pub start: Option<&'a Change>,
    pub verdicts: BTreeMap<&'a str, Verdict<'a>>,
}

impl<'a> Activity<'a> {
    /// Plans the undo of the row that has the change with this log index.
    #[must_use]
    pub fn undo_row(&self, index: u64) -> Option<Undo<'a>> {
        let row = self.rows().into_iter().find(|row| row.indexes().any(|it| it == index))?;
        Some(self.undo(&[&row]))
    }

    /// Plans the undo of the rows that have damaged most of these keys, which a sync holds. Every other
    /// key that has lost content gets a verdict too, so a key without one is older than the history.
    #[must_use]
    pub fn undo_burst(&self, held: &[String]) -> Undo<'a> {
        let rows = self.rows();
        let numbered = rows.iter().enumerate();
        let row_of: BTreeMap<u64, usize> =
            numbered.flat_map(|(number, row)| row.indexes().map(move |it| (it, number))).collect();
        let mut votes = vec![0; rows.len()];
        let mut chosen = BTreeSet::new();
        for (key, _) in held.iter().filter_map(|key| self.files.get_key_value(key)) {
            let trail = self.newest_trail(key);
            let Some((_, damage)) = trail.iter().rfind(|(_, it)| self.destroys(it)) else {
                continue;
            };
            let mut earlier = trail.iter().take_while(|(_, it)| it.index < damage.index);
            let is_restore =
                damage.after.is_some() && earlier.any(|(_, it)| it.before == damage.after);
            if is_restore {
                continue;
            }
            let row = row_of[&damage.index];
            votes[row] += 1;
            // Nobody takes a deletion, or a rewrite with a new name, for a colleague's ordinary edit.
            let is_rename = |it: &Change| it.before.is_none() && self.origin(it).is_some();
            if trail.last().is_some_and(|(_, it)| it.after.is_none())
                || trail.iter().any(|(_, it)| is_rename(it) && row_of[&it.index] == row)
            {
                chosen.insert(row);
            }
        }
        // Of two equal rows, this takes the newer.
        let largest = (0..rows.len()).rev().max_by_key(|row| votes[*row]);
        if let Some(largest) = largest.filter(|row| votes[*row] > 0) {
            let is_wave = |row: &usize| {
                votes[*row] >= WAVE_FILES_MIN
                    && rows[*row].first().user == rows[largest].first().user
            };
            chosen.extend((0..rows.len()).filter(is_wave).chain([largest]));
        }
        let chosen = Vec::from_iter(chosen.into_iter().map(|row| &rows[row]));
        let mut undo = self.undo(&chosen);
        for (key, all) in self.files {
            if let Some(last) = all.iter().rfind(|it| it.before != it.after) {
                undo.verdicts.entry(key).or_insert_with(|| kept(last, &chosen));
            }
        }
        undo
    }

    /// Returns the trail of the file that had this key last.
    fn newest_trail(&self, key: &'a str) -> Vec<Entry<'a>> {
        let all = &self.files[key];
        let Some(created) = all.iter().rposition(|it| it.before.is_none()) else {
            return self.trail(key, 0);
        };
        // A program can rewrite a file by deleting it first.
        let deletion = all[..created].last().filter(|it| it.user == all[created].user);
        let deletion = deletion.filter(|it| self.destroys(it)).map(|it| (key, it));
        deletion.into_iter().chain(self.trail(key, all[created].index)).collect()
    }

    fn undo(&self, rows: &[&Row<'a>]) -> Undo<'a> {
        let own: BTreeSet<u64> = rows.iter().flat_map(|row| row.indexes()).collect();
        let is_own = |change: &Change| own.contains(&change.index);
        let mut verdicts = BTreeMap::new();
        let mut renamed_later = Vec::new();
        let mut needed = BTreeSet::new();
        for (key, all) in self.files {
            let Some(last) = all.iter().rposition(is_own) else { continue };
            // Someone who saved the file during the damage has left its last good version.
            let run = all[..last].iter().rev().take_while(|it| is_own(it) || it.before == it.after);
            let change = run.filter(|it| is_own(it)).last().unwrap_or(&all[last]);
            let mut trail = self.trail(key, change.index);
            let skips_versions =
                trail.iter().filter(|(_, it)| is_own(it) && self.destroys(it)).count() > 1;
            let end = trail.pop();
            let moved_to = end.filter(|(to, it)| to != key && it.after.is_some()).map(|it| it.0);
            let mut verdict = Verdict::Revert { change, moved_to, skips_versions };
            let newest = all[last..].iter().rfind(|it| it.before != it.after).unwrap_or(&all[last]);
            let is_moved_on = !is_own(newest) && self.destination(newest).is_some();
            if is_moved_on || ![all[last].after, change.before].contains(&newest.after) {
                let later = self.trail(key, all[last].index + 1);
                let edit = later.iter().rfind(|(_, it)| it.after != all[last].after);
                match later.iter().rfind(|(_, it)| self.origin(it).is_some()) {
                    Some(arrival) if edit.is_none() && newest.after.is_none() => {
                        renamed_later.push(*arrival);
                    }
                    Some(_) | None => {
                        verdict = kept(edit.map_or(newest, |it| it.1), rows);
                        needed.extend(change.before);
                    }
                }
            }
            if change.is_move && change.before.is_none() && self.origin(change).is_none() {
                needed.extend(change.after);
            }
            verdicts.insert(key.as_str(), verdict);
        }
        for (key, change) in renamed_later {
            let verdict = Verdict::Revert { change, moved_to: None, skips_versions: false };
            verdicts.entry(key).or_insert(verdict);
        }
        for (key, verdict) in &mut verdicts {
            let content = self.files[*key].last().and_then(|it| it.after);
            if let Verdict::Revert { change, .. } = *verdict
                && change.before.is_none()
                && (change.is_move || self.origin(change).is_some())
                && content.is_some_and(|it| needed.contains(&it))
            {
                *verdict = Verdict::OnlyCopy;
            }
        }
        Undo { start: rows.iter().map(|row| row.first()).min_by_key(|it| it.index), verdicts }
    }
}

fn kept<'a>(change: &'a Change, undone: &[&Row<'_>]) -> Verdict<'a> {
    if change.user.is_none() || undone.iter().any(|row| row.first().user == change.user) {
        Verdict::Doubt(change)
    } else {
        Verdict::Keep(change)
    }
}

//! Handles the objects that an upload without `--delete` leaves behind, where they would spoil a restore.

use std::collections::BTreeSet;

use cli_base::target::parents;
use cli_transfer::scan::EntryKind;
use protocol_api::doctor::text::shell_word;
use protocol_base::{Fault, Kind};

use super::Pusher;
use crate::one_way::execute::Transport;

/// Splits a path after the directory of the Git repository that it is in.
pub(in crate::one_way) fn in_repository(path: &str) -> Option<(&str, &str)> {
    path.find(".git/").map(|at| path.split_at(at + ".git/".len()))
}

impl Pusher<'_> {
    /// Removes what Git has removed from a repository that still exists. A stale file in `refs` would
    /// override `packed-refs`, and so restore an old commit. Old objects do no harm, and stay.
    pub(super) async fn remove_repository_state(&self) {
        let options = self.sync.options;
        if self.looks_missing.get() || options.report.first_failure().is_some() {
            return;
        }
        let stale = self.remote.keys().filter(|key| {
            in_repository(key).is_some_and(|(repository, inside)| {
                self.local.entries.contains_key(&format!("{repository}HEAD"))
                    && !inside.split('/').any(|name| name == "objects")
                    && self.is_absent(key)
            })
        });
        let remove = async |key: &String| self.delete(key).await;
        options.report.for_each_file(stale, options.jobs, |_| Some(0), remove).await;
    }

    /// Fails for each name that is a file on one side and a folder on the other. A restore can create only one.
    pub(super) fn report_clashes(&self, is_backup: bool) {
        let kind = |path: &str| self.local.entries.get(path).copied();
        let mut clashes = BTreeSet::new();
        let is_left =
            |key: &&String| self.is_absent(key) && !(is_backup && in_repository(key).is_some());
        for key in self.remote.keys().filter(is_left) {
            if kind(key) == Some(EntryKind::Directory) {
                clashes.insert(("file", "", key.clone()));
            }
            let files = parents(key).filter(|it| matches!(kind(it), Some(EntryKind::File { .. })));
            clashes.extend(files.map(|path| ("folder", "-r ", format!("{path}/"))));
        }
        for (old, option, key) in clashes {
            let (name, path) = (self.sync.folder.listed_name(&key), key.trim_end_matches('/'));
            let detail = format!(
                "{path} is stored, but the copy still has an old {old} of that name, so a restore cannot create both; \
                 move the old one, or run `shoal rm {option}{}`",
                shell_word(&format!("shoal://{name}"))
            );
            self.sync.options.report.fail(Fault::new(Kind::Conflict, detail));
        }
    }
}

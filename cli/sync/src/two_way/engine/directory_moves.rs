//! Renames the directory of a folder that was renamed elsewhere.

use std::collections::BTreeSet;

use cli_plan::two_way::groups::root_of;
use cli_plan::two_way::ignore::is_disposable;
use cli_plan::two_way::ledger::{Record, Withheld};
use cli_plan::two_way::{DirectoryMove, Notice, Reason, View, below};
use protocol_base::Fault;

use super::Engine;
use super::groups::{Entries, files_of};
use crate::two_way::sides::{LocalEntry, LocalSide, RemoteSide};

impl<L: LocalSide, R: RemoteSide> Engine<L, R> {
    /// Makes a rename wait while a program writes to any file in its directory, even a new or ignored one.
    pub(super) async fn hold_busy_directories(&self, view: &mut View) -> Result<(), Fault> {
        let renamed = Vec::from_iter(view.renamed_folders.keys().cloned());
        if renamed.is_empty() {
            return Ok(());
        }
        let entries = self.list(renamed.clone()).await?;
        let open = self.open_files(entries.into_keys().collect()).await?;
        for folder in &renamed {
            for path in open.range(below(folder)) {
                view.hold(path, Reason::Open);
                view.pause(folder);
            }
        }
        Ok(())
    }

    /// Renames a directory, which keeps its mode and whatever does not sync in it. Returns whether it has moved.
    pub(super) async fn move_directory(&self, folder: &DirectoryMove) -> Result<bool, Fault> {
        let DirectoryMove { from, to, tasks, .. } = folder;
        let renamed = |path: &str| format!("{to}{}", &path[from.len()..]);
        let prepared = self.for_each(tasks, async |it| self.prepare(it).await).await?;
        self.record_intents(&prepared).await?;
        let entries = self.list(vec![from.clone()]).await?;
        let inside = || entries.range(below(from));
        // A rule that names the old path does not ignore the new one.
        let ignored = inside().filter(|(_, entry)| matches!(entry, LocalEntry::Ignored { .. }));
        self.commit(
            ignored
                .map(|(path, _)| Record::Withheld(renamed(path), Some(Withheld::Unignored)))
                .collect(),
        )?;
        let is_same = files_of(&entries)
            .map(|(path, _)| path.strip_prefix(from))
            .eq(tasks.iter().map(|it| it.path.strip_prefix(to)));
        let open = self.open_files(inside().map(|(path, _)| path.clone()).collect()).await?;
        let mut records = Vec::new();
        let has_moved = is_same && open.is_empty() && self.local.rename(from, to).is_ok();
        if has_moved {
            tasks.iter().for_each(|task| self.agenda.borrow_mut().succeed(task));
            self.notify_of_work(folder, &entries);
            // The remaining bases are of deleted files, and another folder may have reused their names.
            let ledger = self.ledger.borrow();
            let deleted = ledger.files.range(below(from)).filter(|it| !entries.contains_key(it.0));
            records.extend(deleted.map(|(path, _)| Record::File(path.clone(), None)));
            records.extend(self.forget_folders(from));
            let folders = ledger.folders.range(below(from)).filter(|it| entries.contains_key(*it));
            records.extend(folders.map(|path| Record::Folder(renamed(path), true)));
        } else if open.is_empty() {
            // The files then move one by one. After a file was opened, the next round waits instead.
            self.agenda.borrow_mut().refused_moves.insert(to.clone());
        }
        self.complete_changes(
            prepared.into_iter().map(|(task, it)| (task.path.clone(), it)).collect(),
        )
        .await?;
        self.commit(records).map(|()| has_moved)
    }

    /// Names the unsent or ignored item that a directory has taken along, or the directory if there are several.
    fn notify_of_work(
        &self,
        DirectoryMove { from, to, unsent, .. }: &DirectoryMove,
        entries: &Entries,
    ) {
        let unsent = unsent.iter().map(|path| root_of(path, |it| it.ends_with("/.git/")));
        let ignored = entries.range(below(from)).filter(|(path, entry)| {
            matches!(entry, LocalEntry::Ignored { .. }) && !is_disposable(path)
        });
        let unsent = unsent.filter_map(|path| path.get(to.len()..));
        let items = BTreeSet::from_iter(unsent.chain(ignored.map(|(path, _)| &path[from.len()..])));
        if let Some(first) = items.first() {
            let item = if items.len() == 1 { first } else { "/" };
            let notice =
                Notice::Followed { path: format!("{to}{item}"), old_path: format!("{from}{item}") };
            self.agenda.borrow_mut().notify(notice);
        }
    }
}

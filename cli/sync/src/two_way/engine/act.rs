//! Orders the actions of a plan and divides them into batches, which share their disk syncs.

use std::collections::{BTreeMap, VecDeque};

use cli_plan::two_way::ledger::{FolderIntent, Record};
use cli_plan::two_way::{FileAction, FileTask, FolderAction, RoundPlan, Target};
use cli_transfer::is_transient;
use futures::stream::{self, StreamExt, TryStreamExt};
use protocol_base::limits::KEY_BYTES_MAX;
use protocol_base::{Cid, Fault};

use super::remote_changes::emptying;
use super::{Engine, Event, Round};
use crate::two_way::conflict;
use crate::two_way::sides::{LocalSide, RemoteSide, changed};

const BATCH_FILES_MAX: usize = 256;
const BATCH_BYTES_MAX: u64 = 64 << 20;
/// The most conflict copies of one file that a computer makes in a day.
const COPIES_MAX: u32 = 10_000;

/// The order of actions. Deletions come last, so that an interrupted rename leaves both names.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Phase {
    Record,
    SetAside(Target),
    Move(Target),
    Relabel(Target),
    Copy(Target),
    Delete(Target),
}

const fn phase(task: &FileTask) -> Phase {
    match task.action {
        FileAction::Record => Phase::Record,
        FileAction::SetAside(target) => Phase::SetAside(target),
        FileAction::Move { target, .. } => Phase::Move(target),
        FileAction::Relabel(target) => Phase::Relabel(target),
        FileAction::Copy(target) => Phase::Copy(target),
        FileAction::Delete(target) => Phase::Delete(target),
    }
}

/// Takes tasks of one phase from the front of a queue.
fn next_batch(queue: &mut VecDeque<FileTask>) -> Option<Vec<FileTask>> {
    let first = phase(queue.front()?);
    let mut bytes = 0_u64;
    let fitting = queue.iter().take(BATCH_FILES_MAX).take_while(|task| {
        bytes = bytes.saturating_add(task.transfer_bytes().unwrap_or(0));
        phase(task) == first && bytes <= BATCH_BYTES_MAX
    });
    let count = fitting.count().max(1);
    Some(queue.drain(..count).collect())
}

impl<L: LocalSide, R: RemoteSide> Engine<L, R> {
    pub(super) async fn act(
        &self,
        plan: RoundPlan,
        bytes_max: Option<u64>,
    ) -> Result<Round, Fault> {
        let RoundPlan { mut files, folders, folder_moves, mut folder_ids, .. } = plan;
        for folder in folder_moves {
            // If the marker is refused, the files must still move.
            if folder.needs_marker
                && let Err(fault) =
                    Box::pin(self.remote.create_marker(&format!("{}/", folder.from))).await
                && is_transient(&fault)
            {
                return Err(fault);
            }
            Box::pin(self.remote.begin_folder_move(&folder.from, &folder.to)).await?;
        }
        let mut has_acted = files.iter().any(|task| task.action != FileAction::Record);
        self.find_similar(&mut files);
        files.sort_by_cached_key(|task| (phase(task), task.transfer_bytes()));
        let (mut removals, additions): (Vec<_>, Vec<_>) =
            folders.into_iter().partition(|(_, action)| {
                matches!(action, FolderAction::RemoveDirectory | FolderAction::RemoveMarker { .. })
            });
        // A folder needs its marker before its last object is deleted.
        has_acted |= self.change_folders(&additions).await?;
        let mut queue = self.defer_transfers(files, bytes_max);
        while let Some(batch) = next_batch(&mut queue) {
            self.run_batch(&batch).await?;
        }
        removals.reverse();
        has_acted |= self.change_folders(&removals).await?;
        folder_ids.retain(|(path, _)| self.ledger.borrow().folders.contains(path));
        self.commit(folder_ids.into_iter().map(|(path, id)| Record::FolderId(path, id)).collect())?;
        Ok(if has_acted { Round::Acted } else { Round::Quiet })
    }

    /// Runs one batch of the transfers that rounds have left. It may overlap with a round. Returns false
    /// if there is none.
    pub(crate) async fn transfer_backlog(&self) -> Result<bool, Fault> {
        let _running = self.backlog_lock.lock().await;
        let Some(batch) = next_batch(&mut self.agenda.borrow_mut().backlog) else {
            return Ok(false);
        };
        let result = self.run_batch(&batch).await;
        let mut agenda = self.agenda.borrow_mut();
        agenda.landed.extend(batch.into_iter().map(|task| task.path));
        result.map(|()| true).inspect_err(|_| agenda.drop_backlog())
    }

    /// Moves the transfers that would delay the next round to the backlog, and returns the other tasks.
    fn defer_transfers(&self, tasks: Vec<FileTask>, bytes_max: Option<u64>) -> VecDeque<FileTask> {
        let mut agenda = self.agenda.borrow_mut();
        let mut kept = VecDeque::new();
        let mut kept_bytes = 0_u64;
        let mut kept_files = 0;
        for task in tasks {
            if let Some(bytes) = task.transfer_bytes() {
                agenda.pending_files += 1;
                agenda.planned_bytes = agenda.planned_bytes.saturating_add(bytes);
                let total = kept_bytes.saturating_add(bytes);
                if bytes_max.is_some_and(|max| total > max || kept_files == BATCH_FILES_MAX) {
                    agenda.in_flight.insert(task.path.clone());
                    agenda.backlog.push_back(task);
                    continue;
                }
                kept_bytes = total;
                kept_files += 1;
            }
            kept.push_back(task);
        }
        kept
    }

    /// Points each transfer to a file on its target side that has the same content, if there is one.
    fn find_similar(&self, tasks: &mut [FileTask]) {
        let content = |task: &FileTask| {
            let FileAction::Copy(target) = task.action else { return None };
            Some((target, task.state.cid_towards(target)?))
        };
        let ledger = self.ledger.borrow();
        let discarded = self.discarded.borrow();
        let mut found: BTreeMap<(Target, Cid), Option<&String>> =
            tasks.iter().filter_map(content).map(|key| (key, None)).collect();
        if found.is_empty() {
            return;
        }
        let in_trash = discarded.iter().map(|(cid, path)| ((Target::Local, *cid), path));
        let synced = ledger.files.iter().flat_map(|(path, base)| {
            [((Target::Local, base.remote_cid), path), ((Target::Remote, base.local_cid), path)]
        });
        for (key, path) in in_trash.chain(synced) {
            found.entry(key).and_modify(|slot| *slot = Some(path));
        }
        for task in tasks {
            if let Some(path) = content(task).and_then(|key| found[&key]) {
                task.similar = Some(path.clone());
            }
        }
    }

    async fn run_batch(&self, batch: &[FileTask]) -> Result<(), Fault> {
        let Some(phase) = batch.first().map(phase) else { return Ok(()) };
        let result = match phase {
            Phase::Record => {
                let records =
                    batch.iter().map(|it| Record::File(it.path.clone(), it.state.agreement()));
                self.flush_and_commit(
                    batch.iter().map(|it| it.path.clone()).collect(),
                    records.collect(),
                )
                .await
            }
            Phase::SetAside(target) => Box::pin(self.set_aside(batch, target)).await,
            Phase::Move(target)
            | Phase::Relabel(target)
            | Phase::Copy(target)
            | Phase::Delete(target) => match target {
                Target::Local => Box::pin(self.change_files(batch)).await,
                Target::Remote => Box::pin(self.change_objects(batch)).await,
            },
        };
        if matches!(phase, Phase::Copy(_)) {
            let mut agenda = self.agenda.borrow_mut();
            agenda.pending_files = agenda.pending_files.saturating_sub(batch.len() as u64);
        }
        result
    }

    /// Runs `work` on several items at once. Returns those that succeeded, and records the failures.
    pub(super) async fn for_each<'t, T, V>(
        &self,
        items: &'t [T],
        path: fn(&T) -> &str,
        work: impl AsyncFn(&'t T) -> Result<V, Fault>,
    ) -> Result<Vec<(&'t T, V)>, Fault> {
        let work = &work;
        let results = stream::iter(items).map(|item| async move {
            let result = self.unless_outage(Box::pin(work(item)).await).await?;
            let value = result.map_err(|fault| self.agenda.borrow_mut().fail(path(item), fault));
            Ok::<_, Fault>(value.ok().map(|value| (item, value)))
        });
        let results: Vec<_> = results.buffer_unordered(self.settings.jobs).try_collect().await?;
        Ok(results.into_iter().flatten().collect())
    }

    /// Turns the error of one path into that of the round, if every other path would time out too.
    pub(super) async fn unless_outage<V>(
        &self,
        result: Result<V, Fault>,
    ) -> Result<Result<V, Fault>, Fault> {
        match result {
            Err(fault) if is_transient(&fault) && !Box::pin(self.remote.is_available()).await => {
                Err(fault)
            }
            result => Ok(result),
        }
    }

    /// Returns whether anything was changed or has failed.
    async fn change_folders(&self, tasks: &[(String, FolderAction)]) -> Result<bool, Fault> {
        let mut intents = Vec::new();
        for (path, action) in tasks {
            let intent = |is_local, creates| {
                Record::FolderIntent(path.clone(), FolderIntent { is_local, creates })
            };
            match action {
                FolderAction::Create(target) => {
                    intents.push(intent(*target == Target::Local, true))
                }
                FolderAction::RemoveDirectory => intents.push(intent(true, false)),
                FolderAction::RemoveMarker { .. } => {
                    intents.extend(emptying(std::iter::once(format!("{path}/").as_str())))
                }
                FolderAction::Record(_) | FolderAction::Respell { .. } => {}
            }
        }
        let marked =
            tasks.iter().filter(|(_, action)| *action == FolderAction::Create(Target::Remote));
        self.flush_and_commit(marked.map(|(path, _)| path.clone()).collect(), intents).await?;
        let change = async |(path, action): &(String, FolderAction)| {
            Ok(match action {
                FolderAction::Record(exists) => Some(*exists),
                FolderAction::Create(Target::Local) => {
                    self.local.create_folder(path).map(|()| Some(true))?
                }
                FolderAction::Create(Target::Remote) => {
                    self.remote.create_marker(&format!("{path}/")).await.map(|()| Some(true))?
                }
                FolderAction::Respell { from } => {
                    self.local.respell(from, path).map(|()| Some(true))?
                }
                FolderAction::RemoveDirectory => self.local.remove_folder(path)?.then_some(false),
                // The base stays until the objects in the folder are gone too.
                FolderAction::RemoveMarker { version } => {
                    self.remote.delete(&format!("{path}/"), *version).await.map(|()| None)?
                }
            })
        };
        let done = self.for_each(tasks, |(path, _)| path, change).await?;
        let idle = done.iter().filter(|((_, action), base)| {
            matches!(
                (action, base),
                (FolderAction::Record(_), _) | (FolderAction::RemoveDirectory, None)
            )
        });
        let has_acted = idle.count() < tasks.len();
        let recorded = done.into_iter().filter_map(|((path, _), base)| {
            Some((path.clone(), Record::Folder(path.clone(), base?)))
        });
        let (paths, records) = recorded.unzip();
        self.flush_and_commit(paths, records).await?;
        Ok(has_acted)
    }

    async fn set_aside(&self, batch: &[FileTask], target: Target) -> Result<(), Fault> {
        if target == Target::Local {
            // The vacated name must not look like a deletion.
            self.commit(batch.iter().map(|task| Record::File(task.path.clone(), None)).collect())?;
        }
        let rename = async |task: &FileTask| {
            let content = task.state.local_cid.filter(|_| target == Target::Local);
            let copy = self.conflict_path(&task.path, content)?;
            if target == Target::Remote {
                self.remote.rename(&task.path, &copy).await?;
            } else {
                self.check_unchanged(task)?;
                self.local.rename(&task.path, &copy)?;
                // Two edits of one file usually share most of their blocks.
                self.discarded
                    .borrow_mut()
                    .extend(task.state.remote.map(|it| (it.cid, copy.clone())));
            }
            self.report_conflict(&task.path, copy, target);
            Ok(())
        };
        self.for_each(batch, |task| &task.path, rename).await.map(drop)
    }

    /// Returns a free name for a conflict copy, or the name under which another computer has already
    /// saved this content.
    pub(super) fn conflict_path(&self, path: &str, content: Option<Cid>) -> Result<String, Fault> {
        let remote = self.remote.listing();
        let ledger = self.ledger.borrow();
        let label = self.local.conflict_label();
        let bytes_max = KEY_BYTES_MAX.saturating_sub(ledger.location.len());
        let name = |number| conflict::copy_path(path, &label, number, bytes_max);
        let start = conflict::common_start(&name(1)).to_owned();
        let saved = remote.range(start.clone()..).take_while(|(key, _)| key.starts_with(&start));
        let saved =
            saved.filter(|(key, object)| Some(object.cid) == content && conflict::is_copy(key));
        let unused = (1..=COPIES_MAX)
            .map(name)
            .filter(|it| !remote.contains_key(it) && !ledger.folders.contains(it));
        let is_free = |copy: &String| {
            !ledger.files.contains_key(copy)
                && !self.agenda.borrow().in_flight.contains(copy)
                && self.local.exists(copy).is_ok_and(|exists| !exists)
        };
        saved.map(|(key, _)| key.clone()).chain(unused).find(is_free).ok_or_else(|| changed(path))
    }

    pub(super) fn report_conflict(&self, path: &str, copy: String, side: Target) {
        let mut agenda = self.agenda.borrow_mut();
        agenda.revisit(&copy);
        agenda.postponed.insert(copy.clone());
        agenda.events.push(Event::Conflict { path: path.to_owned(), copy, side });
    }

    /// Fails if the local path is not what the round saw.
    pub(super) fn check_unchanged(&self, task: &FileTask) -> Result<(), Fault> {
        let is_unchanged = match task.state.local {
            Some(seen) => self.local.stat(&task.path)?.is_some_and(|file| file.stamp == seen.stamp),
            None => !self.local.has_file(&task.path)?,
        };
        if is_unchanged { Ok(()) } else { Err(changed(&task.path)) }
    }

    /// Returns the record that counts these deletions towards a mass deletion.
    pub(super) fn count_deletions(&self, deleted: usize) -> Option<Record> {
        (deleted > 0).then(|| Record::Deletions(self.ledger.borrow().deletions.after(deleted)))
    }
}

//! Orders the actions of a plan and divides them into batches, which share their disk syncs.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use cli_base::target::parents;
use cli_plan::two_way::groups::{Install, extent};
use cli_plan::two_way::ignore::is_ignore_file;
use cli_plan::two_way::ledger::{FolderIntent, Record};
use cli_plan::two_way::{
    FileAction, FileTask, FolderAction, FolderMove, RoundPlan, Target, subtree,
};
use cli_transfer::is_transient;
use futures::stream::{FuturesUnordered, StreamExt, TryStreamExt};
use protocol_base::limits::KEY_BYTES_MAX;
use protocol_base::{Cid, Fault};

use super::agenda::Batch;
use super::remote_changes::emptying;
use super::{Engine, Event, Round};
use crate::two_way::conflict;
use crate::two_way::sides::{LocalSide, RemoteSide, changed};

const BATCH_FILES_MAX: usize = 256;
const BATCH_BYTES_MAX: u64 = 64 << 20;
/// The most batches of the backlog that run at once, each from another round.
const LANES_MAX: usize = 3;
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
        let RoundPlan { mut files, folders, folder_moves, mut installs, .. } = plan;
        for key in &plan.replaced {
            let ended = Box::pin(self.remote.end_sharing(key)).await;
            if self.unless_failed(key.trim_end_matches('/'), ended).await?.is_none() {
                return Ok(Round::Acted);
            }
        }
        self.commit(plan.folder_ids)?;
        // A group that does not fit would stay incomplete, and so hold up the other computers.
        for task in &files {
            let Some(bytes) = plan.announced_bytes.get(&task.path) else { continue };
            let bytes = bytes.saturating_add(task.transfer_bytes().unwrap_or(0));
            let room = Box::pin(self.remote.check_room(Target::Remote, &task.path, bytes)).await;
            if self.unless_failed(&task.path, room).await?.is_none() {
                self.agenda.borrow_mut().note_room(task);
                return Ok(Round::Acted);
            }
        }
        for folder in &plan.directory_moves {
            // A later move may depend on this one.
            if !Box::pin(self.move_directory(folder)).await? {
                break;
            }
        }
        let mut intents = Vec::new();
        for folder in &folder_moves {
            intents.extend(emptying(std::iter::once(format!("{}/", folder.from).as_str())));
            let arrival = FolderIntent { is_local: false, creates: true };
            intents.push(Record::FolderIntent(folder.to.clone(), arrival));
        }
        self.flush_and_commit(folder_moves.iter().map(|it| it.to.clone()).collect(), intents)
            .await?;
        // The cluster records a rename when the first file reaches a folder that is otherwise empty,
        // so the empty subfolders of a renamed folder come after its files.
        let renamed = BTreeSet::from_iter(folder_moves.iter().map(|it| it.to.as_str()));
        let is_in_renamed = |path: &str| parents(path).any(|it| renamed.contains(it));
        let with_files = BTreeSet::from_iter(files.iter().flat_map(|task| parents(&task.path)));
        let (empty_moves, first_moves): (Vec<_>, Vec<_>) = folder_moves
            .iter()
            .partition(|it| is_in_renamed(&it.to) && !with_files.contains(it.to.as_str()));
        self.begin_folder_moves(&first_moves).await?;
        let mut has_acted = files.iter().any(|task| task.action != FileAction::Record)
            || !installs.is_empty()
            || !plan.directory_moves.is_empty();
        self.find_similar(
            files.iter_mut().chain(installs.iter_mut().flat_map(|it| &mut it.1)).collect(),
        );
        files.sort_by_cached_key(|task| {
            (phase(task), task.state.forced.is_none(), task.transfer_bytes())
        });
        let (mut removals, mut additions): (Vec<_>, Vec<_>) =
            folders.into_iter().partition(|(_, action)| action.is_removal());
        let markers = Vec::from_iter(additions.extract_if(.., |(path, action)| {
            *action == FolderAction::Create(Target::Remote) && is_in_renamed(path)
        }));
        // A folder needs its marker before its last object is deleted.
        has_acted |= self.change_folders(&additions).await?;
        for batch in self.defer_transfers(files, installs, bytes_max) {
            self.run_batch(&batch).await?;
        }
        self.begin_folder_moves(&empty_moves).await?;
        has_acted |= self.change_folders(&markers).await?;
        removals.reverse();
        has_acted |= self.change_folders(&removals).await?;
        self.commit(self.unsaved.take())?;
        Ok(if has_acted { Round::Acted } else { Round::Quiet })
    }

    async fn begin_folder_moves(&self, folder_moves: &[&FolderMove]) -> Result<(), Fault> {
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
        Ok(())
    }

    /// Runs a batch of the transfers that rounds have left, and beside it those of other rounds, so that
    /// a new file passes a long queue. It may overlap with a round. Returns false if there is none.
    pub(crate) async fn transfer_backlog(&self) -> Result<bool, Fault> {
        let _running = self.backlog_lock.lock().await;
        let mut lanes = FuturesUnordered::new();
        let mut rounds = BTreeSet::new();
        let mut outcome = Ok(false);
        loop {
            while rounds.len() < LANES_MAX {
                let backlog = &mut self.agenda.borrow_mut().backlog;
                // The first lane takes the oldest round, and the others the newest.
                let mut free = backlog.iter().map(|it| it.round).filter(|it| !rounds.contains(it));
                let is_oldest_running =
                    rounds.first().zip(backlog.front()).is_some_and(|(it, next)| *it <= next.round);
                let round = if is_oldest_running { free.next_back() } else { free.next() };
                let at = backlog.iter().position(|batch| Some(batch.round) == round);
                let Some(batch) = at.and_then(|at| backlog.remove(at)) else { break };
                rounds.insert(batch.round);
                lanes.push(async move { (self.run_batch(&batch).await, batch) });
            }
            let landed = tokio::select! {
                biased; // a new batch can start after this one too
                landed = lanes.next() => landed,
                () = self.has_new_backlog.notified() => continue,
            };
            if let Some((result, batch)) = landed {
                let mut agenda = self.agenda.borrow_mut();
                rounds.remove(&batch.round);
                agenda.landed.extend(batch.paths());
                outcome = outcome.and(result.map(|()| true).inspect_err(|_| agenda.drop_backlog()));
            }
            if lanes.is_empty() {
                return outcome;
            }
        }
    }

    /// Moves the transfers that would delay the next round to the backlog, and returns the other tasks.
    fn defer_transfers(
        &self,
        tasks: Vec<FileTask>,
        installs: Vec<(Install, Vec<FileTask>)>,
        bytes_max: Option<u64>,
    ) -> Vec<Batch> {
        let mut agenda = self.agenda.borrow_mut();
        let round = agenda.round;
        let mut kept_bytes = 0_u64;
        let mut kept_files = 0;
        let mut is_kept = |tasks: &[FileTask]| {
            let files = tasks.iter().filter_map(FileTask::transfer_bytes).count();
            let bytes =
                tasks.iter().filter_map(FileTask::transfer_bytes).fold(0, u64::saturating_add);
            agenda.pending_files += files as u64;
            agenda.planned_bytes = agenda.planned_bytes.saturating_add(bytes);
            let total = kept_bytes.saturating_add(bytes);
            let fits =
                bytes_max.is_none_or(|max| total <= max && kept_files + files <= BATCH_FILES_MAX);
            if fits {
                kept_bytes = total;
                kept_files += files;
            }
            // The rules must not change while a later round runs.
            fits || tasks.iter().any(|task| is_ignore_file(&task.path))
        };
        let tasks: (VecDeque<_>, _) =
            tasks.into_iter().partition(|it| is_kept(std::slice::from_ref(it)));
        let installs: (Vec<_>, _) = installs.into_iter().partition(|(_, tasks)| is_kept(tasks));
        let [kept, deferred] =
            [(tasks.0, installs.0), (tasks.1, installs.1)].map(|(mut queue, installs)| {
                let single =
                    std::iter::from_fn(|| next_batch(&mut queue)).map(|tasks| (None, tasks));
                let all = single
                    .chain(installs.into_iter().map(|(install, tasks)| (Some(install), tasks)));
                Vec::from_iter(all.map(|(install, tasks)| Batch { tasks, install, round }))
            });
        agenda.in_flight.extend(deferred.iter().flat_map(Batch::paths));
        agenda.backlog.extend(deferred);
        self.has_new_backlog.notify_one();
        kept
    }

    /// Points each transfer to a file on its target side that has the same content, if there is one.
    fn find_similar(&self, tasks: Vec<&mut FileTask>) {
        let content = |task: &FileTask| {
            let FileAction::Copy(target) = task.action else { return None };
            Some((target, task.state.cid_towards(target)?))
        };
        let ledger = self.ledger.borrow();
        let discarded = self.discarded.borrow();
        let mut found: BTreeMap<(Target, Cid), Option<&String>> =
            tasks.iter().filter_map(|task| content(task)).map(|key| (key, None)).collect();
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

    async fn run_batch(&self, batch: &Batch) -> Result<(), Fault> {
        let result = match &batch.install {
            Some(install) => Box::pin(self.install(install, &batch.tasks)).await,
            None => self.run_tasks(&batch.tasks).await,
        };
        let mut agenda = self.agenda.borrow_mut();
        agenda.pending_files = agenda.pending_files.saturating_sub(batch.transfers());
        batch.tasks.iter().for_each(|task| agenda.note_room(task));
        result
    }

    async fn run_tasks(&self, batch: &[FileTask]) -> Result<(), Fault> {
        let Some(phase) = batch.first().map(phase) else { return Ok(()) };
        match phase {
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
        }
    }

    /// Runs `work` on several tasks at once. Returns those that succeeded, and records the failures.
    pub(super) async fn for_each<'t, V>(
        &self,
        tasks: &'t [FileTask],
        work: impl AsyncFn(&'t FileTask) -> Result<V, Fault>,
    ) -> Result<Vec<(&'t FileTask, V)>, Fault> {
        self.for_each_item(tasks, |task| &task.path, FileTask::transfer_bytes, work).await
    }

    async fn for_each_item<'t, T, V>(
        &self,
        items: &'t [T],
        path: fn(&T) -> &str,
        transfer_bytes: fn(&T) -> Option<u64>,
        work: impl AsyncFn(&'t T) -> Result<V, Fault>,
    ) -> Result<Vec<(&'t T, V)>, Fault> {
        let work = &work;
        let run = |item: &'t T| async move {
            let value = self.unless_failed(path(item), Box::pin(work(item)).await).await?;
            Ok::<_, Fault>(value.map(|value| (item, value)))
        };
        let tasks = items.iter().map(|item| (transfer_bytes(item), run(item)));
        let results: Vec<_> = self.settings.jobs.run(tasks).try_collect().await?;
        Ok(results.into_iter().flatten().collect())
    }

    /// Returns the value, or records the failure of this path.
    pub(super) async fn unless_failed<V>(
        &self,
        path: &str,
        result: Result<V, Fault>,
    ) -> Result<Option<V>, Fault> {
        let result = self.unless_outage(result).await?;
        Ok(result.map_err(|fault| self.agenda.borrow_mut().fail(path, fault)).ok())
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
        let done = self.for_each_item(tasks, |(path, _)| path, |_| None, change).await?;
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
        let local = batch.iter().filter(|_| target == Target::Local);
        let open = self.open_files(local.map(|task| task.path.clone()).collect()).await?;
        let rename = async |task: &FileTask| {
            let content = task.state.local_cid.filter(|_| target == Target::Local);
            let copy = self.conflict_path(&task.path, content)?;
            if let Some(object) = task.state.remote.filter(|_| target == Target::Remote) {
                self.remote.rename(&task.path, object.version, &copy, None).await?;
            } else {
                self.check_closed(task, &open)?;
                self.check_unchanged(task)?;
                self.local.rename(&task.path, &copy)?;
                // Two edits of one file usually share most of their blocks.
                self.discarded
                    .borrow_mut()
                    .extend(task.state.remote.map(|it| (it.cid, copy.clone())));
            }
            Ok(copy)
        };
        let copies = self.for_each(batch, rename).await?;
        // A program that has opened a file meanwhile looks for its side files under the old name.
        let open = self.open_files(copies.iter().map(|(_, copy)| copy.clone()).collect()).await?;
        for (task, copy) in copies {
            if !open.contains(&copy) || self.local.rename(&copy, &task.path).is_err() {
                self.report_conflict(&task.path, copy, target);
            }
        }
        Ok(())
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
        let saved = saved.filter(|(key, object)| {
            Some(object.cid) == content && object.seal.is_none() && conflict::is_copy(key)
        });
        let unused = (1..=COPIES_MAX).map(name).filter(|it| {
            extent(it).iter().all(|name| subtree(&remote, name).next().is_none())
                && !ledger.folders.contains(it)
        });
        let is_free = |copy: &String| {
            !ledger.files.contains_key(copy)
                && !self.agenda.borrow().in_flight.contains(copy)
                && self.local.exists(copy).is_ok_and(|exists| !exists)
        };
        saved
            .map(|(key, _)| key.clone())
            .chain(unused)
            .find(|copy| extent(copy).iter().all(is_free))
            .ok_or_else(|| changed(path))
    }

    pub(super) fn report_conflict(&self, path: &str, copy: String, side: Target) {
        let mut agenda = self.agenda.borrow_mut();
        agenda.postpone(copy.clone());
        agenda.events.push(Event::Conflict { path: path.to_owned(), copy, side });
    }

    /// Fails if the local path is not what the round saw.
    pub(super) fn check_unchanged(&self, task: &FileTask) -> Result<(), Fault> {
        let is_unchanged = match task.state.local {
            Some(seen) => self.local.stat(&task.path)?.is_some_and(|file| file.stamp == seen.stamp),
            None => task.state.is_vacated || !self.local.has_file(&task.path)?,
        };
        if is_unchanged { Ok(()) } else { Err(changed(&task.path)) }
    }
}

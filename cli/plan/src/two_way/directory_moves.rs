//! Repeats on this computer the folder renames that the cluster has recorded.
//!
//! A directory moves whole, with its new and ignored files, and its synced files keep their bases. The
//! next round then finds ordinary changes under the new name. Without a record nothing moves: `Jones/`
//! may have the content of the deleted `Smith/` only because both were copied from one template.
//!
//! For example, the office renames `Draft/` to `Final/` while a laptop edits `Draft/a.txt` and adds
//! `Draft/b.txt`. The laptop renames its directory, and the next round uploads both files to `Final/`.
//! If the office first deleted an older `Final/`, the laptop deletes its own `Final/` a round earlier,
//! but only if every file in it is unchanged. One edit in there keeps that directory, and nothing moves.

use std::collections::{BTreeMap, BTreeSet};

use cli_base::target::parents;

use super::base::Base;
use super::following::enters_hidden_folder;
use super::late_edits::Origin;
use super::ledger::{Ledger, Record};
use super::{FileAction, FileState, FileTask, Notice, Target, View, below, subtree};

/// The most files by which to identify one folder. Any of them may have been deleted or moved out.
const MEMBERS_MAX: usize = 16;

/// The rename of a local directory, with the moves that it amounts to.
#[derive(Clone, Debug)]
pub struct DirectoryMove {
    pub from: String,
    pub to: String,
    pub tasks: Vec<FileTask>,
    /// The new paths of the files that the bucket lacks.
    pub unsent: Vec<String>,
}

/// A folder whose synced files have all left their names in the bucket.
#[derive(Debug)]
pub struct DepartedFolder {
    pub path: String,
    /// The path and version of some of those files.
    pub members: Vec<(String, u64)>,
}

fn is_within(path: &str, folder: &str) -> bool {
    path.strip_prefix(folder).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

fn name_of(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or(path)
}

/// Returns the name of a path after the rename of `from` to `to`.
fn renamed(path: &str, from: &str, to: &str) -> String {
    if is_within(path, from) { format!("{to}{}", &path[from.len()..]) } else { path.to_owned() }
}

impl FileState {
    /// Whether the file has moved with its directory, and still has the version of its old name. A
    /// watch may move a subfolder before it learns of the parent's rename.
    fn has_just_moved(&self) -> bool {
        let pair = self.base.zip(self.remote);
        pair.is_some_and(|(base, object)| !base.local.is_conclusive && base.describes(&object))
    }

    /// Whether a later round will read the file, and then probably record its new version. Until then
    /// it only appears to have left its name, so asking the cluster would waste a request per file.
    pub(super) fn is_settling_after_move(&self) -> bool {
        self.is_paused && self.has_just_moved()
    }
}

impl View {
    /// Returns the folders to look up for [`View::renamed_folders`]. A subfolder is among them only if
    /// it holds something that exists only here, because it may have a rename of its own.
    pub fn departed_folders(&self, ledger: &Ledger) -> Vec<DepartedFolder> {
        let has_new_folder = self.folders.values().any(|it| it.is_remote && !it.is_local);
        let unsent = self.files.iter().filter(|(_, file)| self.is_unsent(file));
        let with_work = BTreeSet::from_iter(unsent.flat_map(|(path, _)| parents(path)));
        let arrived = self.files.iter().filter(|(_, it)| it.remote.is_some() && it.base.is_none());
        let arrived_names = BTreeSet::from_iter(arrived.map(|(path, _)| name_of(path)));
        let departed = self.departed_paths(ledger);
        let mut folders = Vec::new();
        for &path in departed.iter().filter(|path| !self.is_in_group(path)) {
            let is_outermost = !parents(path).any(|it| departed.contains(it));
            if (is_outermost && has_new_folder)
                || self.folders[path].is_pinned
                || with_work.contains(path)
            {
                let mut members = Vec::from_iter(ledger.synced_in(path).filter(|(path, base)| {
                    base.version > 0 && !self.files[*path].is_settling_after_move()
                }));
                // A file whose name has turned up elsewhere has probably not been deleted.
                members.sort_by_cached_key(|(path, _)| {
                    (!arrived_names.contains(name_of(path)), parents(path).count())
                });
                let members = members.into_iter().take(MEMBERS_MAX);
                let members = members.map(|(path, base)| (path.clone(), base.version)).collect();
                folders.push(DepartedFolder { path: path.to_owned(), members });
            }
        }
        folders
    }

    /// Returns the folders whose synced files have all left their names in the bucket.
    pub(super) fn departed_paths(&self, ledger: &Ledger) -> BTreeSet<&str> {
        // An edit that stays behind loses its base in the view, so this uses the one in the ledger.
        let has_left = |(path, base): (&String, &Base)| {
            self.files.get(path).is_some_and(|it| !it.remote.is_some_and(|it| base.is_current(&it)))
        };
        let departed = self.folders.keys().map(String::as_str).filter(|folder| {
            let mut synced = ledger.synced_in(folder).peekable();
            synced.peek().is_some() && synced.all(has_left)
        });
        departed.collect()
    }

    /// A repository moves whole or not at all, so no directory enters or leaves one by itself.
    fn is_in_group(&self, folder: &str) -> bool {
        self.root_of(folder).ends_with('/')
    }

    /// Whether a path is in a directory that is about to move, or in its new place.
    pub(super) fn is_moving(&self, path: &str) -> bool {
        !self.moving.is_empty() && parents(path).chain([path]).any(|it| self.moving.contains(it))
    }

    /// Plans the recorded renames, and leaves everything else in those folders for the next round.
    pub(super) fn move_directories(&mut self, ledger: &Ledger) {
        if self.renamed_folders.is_empty() {
            return;
        }
        self.note_rival_renames();
        let mut renames = self.renamed_folders.clone();
        renames.retain(|from, to| self.may_move(from, to));
        if self.clear_new_names(ledger, &renames) {
            // The renames wait, and nothing is downloaded to their new names meanwhile.
            let ends = renames.into_iter().flat_map(<[String; 2]>::from);
            let ends = Vec::from_iter(ends.filter(|path| {
                self.folders[path].is_remote || self.renamed_folders.contains_key(path)
            }));
            return self.set_moving(ends);
        }
        let steps = self.order_renames(renames);
        let ends = Vec::from_iter(steps.iter().flat_map(|it| [it.original.clone(), it.to.clone()]));
        // A file that is in use or in transit makes every step wait, because they may depend on each other.
        let must_wait = ends.iter().any(|path| {
            subtree(&self.files, path).any(|(_, it)| it.is_paused)
                || subtree(&self.folders, path).any(|(_, it)| it.is_paused)
        });
        if !must_wait {
            self.plan_steps(steps);
        }
        self.set_moving(ends);
    }

    fn set_moving(&mut self, paths: impl IntoIterator<Item = String>) {
        for path in paths {
            self.pause_subtree(&path);
            self.moving.insert(path);
        }
    }

    /// Deletes the directories whose folders were deleted to make room for a rename, as after
    /// `rm -r previous; mv current previous`. Returns whether there are any.
    fn clear_new_names(&mut self, ledger: &Ledger, renames: &BTreeMap<String, String>) -> bool {
        let departed = self.departed_paths(ledger);
        let obsolete = renames.values().filter(|to| {
            let mut local =
                self.files.range(below(to)).filter(|(_, it)| it.local.is_some()).peekable();
            departed.contains(to.as_str())
                && !self.folders[*to].is_pinned
                && !self
                    .renamed_folders
                    .keys()
                    .any(|from| is_within(to, from) || is_within(from, to))
                && local.peek().is_some()
                && local.all(|(_, it)| {
                    !it.has_just_moved()
                        && FileState { remote: None, ..**it }.wanted(self.bugs)
                            == Some(FileAction::Delete(Target::Local))
                })
        });
        let obsolete = Vec::from_iter(obsolete.cloned());
        for folder in &obsolete {
            for (_, file) in self.files.range_mut(below(folder)) {
                // A similar download may be waiting for this rename, so the deletion must not wait for it.
                (file.remote, file.refuses_move, file.is_urgent) = (None, true, true);
            }
            for (_, state) in self.folders.iter_mut().filter(|(path, _)| is_within(path, folder)) {
                (state.is_remote, state.marker) = (false, None);
            }
            self.groups.retain(|root, _| !is_within(root, folder));
            self.revisited.insert(folder.clone());
        }
        !obsolete.is_empty()
    }

    /// Tells of the work that stays in a folder which has left the bucket. If another folder has taken
    /// the name after a recorded rename, its shares end first.
    pub(super) fn leave_folders_behind(&mut self, ledger: &Ledger) {
        let departed = self.departed_paths(ledger);
        let stays = |folder: &&&str| {
            let state = self.folders[**folder];
            let is_renamed = self.renamed_folders.contains_key(**folder);
            let is_gone =
                ledger.synced_in(folder).all(|(path, _)| self.files[path].remote.is_none());
            let mut work = self.files.range(below(folder)).filter(|(path, file)| {
                self.is_unsent(file)
                    && !self.followed.contains_key(*path)
                    && !self.groups.contains_key(self.root_of(path))
            });
            state.is_local
                && !state.is_replaced()
                && !self.is_in_group(folder)
                && !self.is_moving(folder)
                && (is_renamed || is_gone)
                && (work.any(|(path, _)| !self.is_moving(path)) || (is_renamed && state.is_pinned))
        };
        let left = BTreeSet::from_iter(departed.iter().filter(stays).map(|it| (*it).to_owned()));
        for folder in left.iter().filter(|folder| !parents(folder).any(|it| left.contains(it))) {
            let to = self.renamed_folders.get(folder).cloned();
            if let Some(to) = to.as_ref().filter(|_| self.folders[folder].is_remote) {
                self.separate_late_changes(ledger, folder, to);
            }
            self.notices.push(Notice::Stayed {
                path: format!("{folder}/"),
                moved_to: to.map(|it| it + "/"),
            });
        }
    }

    fn note_rival_renames(&mut self) {
        let (renames, directories) = (&self.renamed_folders, self.directories_by_id());
        let outermost =
            renames.iter().filter(|(from, _)| !parents(from).any(|it| renames.contains_key(it)));
        let notices = outermost.filter_map(|(from, to)| {
            let here = *directories.get(&self.folders.get(from)?.base_id?)?;
            (here != from && here != to).then(|| Notice::RenamedTwice {
                path: format!("{here}/"),
                old_path: format!("{from}/"),
                moved_to: format!("{to}/"),
            })
        });
        self.notices.extend(Vec::from_iter(notices));
    }

    fn may_move(&self, from: &str, to: &str) -> bool {
        self.folders.get(from).is_some_and(|it| it.is_local && !it.is_replaced())
            && self.folders.get(to).is_some_and(|it| it.is_remote && !it.refuses_move)
            && !self.is_in_group(to)
            && !enters_hidden_folder(&format!("{from}/"), &format!("{to}/"))
            // A question can stay open for days, which must not hold up the rest of the folder.
            && !self.held.range(below(from)).any(|(_, reason)| reason.needs_person())
    }

    /// Orders the renames so that each new name is free, and omits those for which it never is.
    /// After `a` has become `b`, `c` can become `a`, and the former `a/x` can move on from `b/x`.
    fn order_renames(&self, mut pending: BTreeMap<String, String>) -> Vec<Step> {
        // The local directories after the steps so far.
        let local = self.folders.iter().filter(|(_, it)| it.is_local);
        let mut directories = BTreeSet::from_iter(local.map(|(path, _)| path.clone()));
        let mut done: BTreeMap<String, String> = BTreeMap::new();
        let mut steps = Vec::new();
        loop {
            let count = pending.len();
            let targets = BTreeSet::from_iter(pending.values().cloned());
            for (original, to) in pending.clone() {
                let moved_parent =
                    parents(&original).filter_map(|it| done.get_key_value(it)).last();
                let from = moved_parent
                    .map_or(original.clone(), |(old, new)| renamed(&original, old, new));
                let is_vacated = parents(&to).chain([to.as_str()]).any(|it| done.contains_key(it));
                let is_free = !directories.contains(&to)
                    && (is_vacated || self.is_free_locally(&to))
                    && !is_within(&to, &from);
                let is_due = !parents(&original).any(|it| pending.contains_key(it))
                    && !parents(&to).any(|it| targets.contains(it) || pending.contains_key(it));
                if !is_due || (from != to && !is_free) {
                    continue;
                }
                pending.remove(&original);
                done.insert(original.clone(), to.clone());
                if from != to {
                    let inside = Vec::from_iter(directories.extract_if(below(&from), |_| true));
                    directories.remove(&from);
                    directories.extend(inside.iter().map(|path| renamed(path, &from, &to)));
                    directories.extend(parents(&to).chain([to.as_str()]).map(str::to_owned));
                    steps.push(Step { original, from, to });
                }
            }
            if pending.len() == count {
                return steps;
            }
        }
    }

    fn plan_steps(&mut self, steps: Vec<Step>) {
        // The original path of each local file, by its path after the steps so far.
        let local = self.files.iter().filter(|(_, file)| file.local.is_some());
        let mut places = BTreeMap::from_iter(local.map(|(path, _)| (path.clone(), path)));
        let mut records = Vec::new();
        for Step { from, to, .. } in steps {
            let (mut tasks, mut unsent) = (Vec::new(), Vec::new());
            for (old, original) in Vec::from_iter(places.extract_if(below(&from), |_, _| true)) {
                let (path, file) = (renamed(&old, &from, &to), &self.files[original]);
                let origin = self.origin_after_move(original, file);
                unsent.extend(origin.is_some().then(|| path.clone()));
                records.extend(origin.map(|it| Record::Origin(path.clone(), Some(it))));
                let base = file.base_to_move();
                let action =
                    FileAction::Move { target: Target::Local, from: old, version: 0, base };
                places.insert(path.clone(), original);
                tasks.push(FileTask { path, action, state: FileState::default(), similar: None });
            }
            self.directory_moves.push(DirectoryMove { from, to, tasks, unsent });
        }
        self.records.extend(records);
    }

    /// Returns the origin that makes an unsent file a late edit under its new name.
    fn origin_after_move(&self, path: &str, file: &FileState) -> Option<Origin> {
        if !self.is_unsent(file) {
            return None;
        }
        // A new file does not keep the origin of a neighbour that has only moved with the folder.
        let edit = self.late_edits.get(path).filter(|edit| {
            let has_moved_along =
                self.files.get(&edit.origin.path).is_some_and(|it| it.local.is_some())
                    && edit.origin.path != path
                    && edit.current_path.is_some();
            file.base.is_some() || !has_moved_along
        });
        Some(match (edit, file.base.filter(|base| base.is_synced())) {
            (Some(edit), _) => Origin { is_approved: false, ..edit.origin.clone() },
            (None, Some(base)) => Origin { id: file.local?.id, ..Origin::of(path, &base) },
            (None, None) => Origin::new(path, file.local_cid?, file.local?.id),
        })
    }
}

/// One rename of a local directory.
struct Step {
    /// Its path when the round began.
    original: String,
    /// Its path after the earlier steps.
    from: String,
    to: String,
}

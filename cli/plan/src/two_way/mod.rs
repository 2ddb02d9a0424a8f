//! Plans one round of a two-way sync, by comparing each side with the base.
//!
//! The engine fills a [`View`] with what it sees, and [`plan`] turns it into actions without any I/O.
//! `pipeline` lists the stages in their order. An action that needs another one first waits for the
//! next round, which looks at both sides again.

pub mod base;
pub mod burst;
mod deletions;
mod directory_moves;
mod draft;
mod folder_moves;
mod following;
pub mod git_index;
pub mod groups;
pub mod ignore;
pub mod late_edits;
pub mod ledger;
#[cfg(test)]
mod ledger_test;
mod mass_change;
mod notice;
mod path;
mod pipeline;
mod read_only;
mod renames;
mod reused_names;
mod waiting;

use std::collections::{BTreeMap, BTreeSet};

use cli_base::platform::names::Folding;
use protocol_base::fault_injection::Bugs;

pub use self::directory_moves::{DepartedFolder, DirectoryMove};
use self::draft::Draft;
pub use self::folder_moves::FolderMove;
pub use self::following::enters_hidden_folder;
use self::groups::{Group, Install};
use self::late_edits::LateEdit;
use self::ledger::Record;
pub use self::mass_change::{BurstStart, HeldChange, REST_SECONDS};
pub use self::notice::Notice;
pub use self::path::{FileAction, FileState, FolderAction, FolderState};
pub use self::pipeline::{Context, Planned, plan};
pub use self::waiting::{Reason, below, subtree};
pub use crate::direction::Target;

/// The part of both sides that a round looks at. It has no ignored or skipped paths.
///
/// The public fields are the engine's observations. The stages of [`plan`] fill the private ones.
#[derive(Debug, Default)]
pub struct View {
    /// A file that needs nothing may be left out, unless it is in a group or a folder has its name.
    /// The states are boxed, because sorted insertions leave the tree's nodes half empty.
    pub files: BTreeMap<String, Box<FileState>>,
    pub folders: BTreeMap<String, FolderState>,
    pub folding: Folding,
    /// Every path in the local directories of the view, if the file system folds names.
    pub spellings: Vec<String>,
    /// The number of files in the whole base.
    pub synced_files: usize,
    pub max_delete: Option<usize>,
    /// Whether the view has only the ignore files, and so may lack paths that wait.
    pub is_preliminary: bool,
    pub bugs: Bugs,
    /// The groups, by their roots.
    pub groups: BTreeMap<String, Group>,
    /// Those of the [`Self::possible_restores`] that equal one of their earlier versions.
    pub restored: BTreeSet<String>,
    /// The new paths of the [`Self::departed_folders`] whose renames the cluster has recorded.
    pub renamed_folders: BTreeMap<String, String>,
    /// The late edits by their local paths, apart from ordinary conflicts.
    pub late_edits: BTreeMap<String, LateEdit>,
    held: BTreeMap<String, Reason>,
    /// The changed files that follow a move, each with its new path and the side on which it moves.
    followed: BTreeMap<String, (String, Target)>,
    /// The mass changes among the reasons in `held`, each with the prefix of the folder that waits.
    bursts: BTreeMap<Reason, String>,
    /// The paths that the next round must look at again.
    revisited: BTreeSet<String>,
    /// The keys whose shares must end before the round writes anything.
    replaced: Vec<String>,
    directory_moves: Vec<DirectoryMove>,
    /// The old and new paths of those directories, also while their moves wait.
    moving: BTreeSet<String>,
    notices: Vec<Notice>,
    /// What the ledger must have before the round acts.
    records: Vec<Record>,
}

impl View {
    /// Returns the files that need their `local_cid`, or a pause, before the round is planned.
    pub fn unhashed(&self) -> Vec<String> {
        self.paths_that(|state| state.local.is_some() && state.local_cid.is_none())
    }

    /// Returns the hashed files that need `is_equal`, or a pause.
    pub fn uncompared(&self) -> Vec<String> {
        self.paths_that(FileState::needs_comparison)
    }

    /// Returns the changed objects that may make a local file or group a conflict copy. They need
    /// `is_remote_lost`.
    pub fn rivals(&self) -> Vec<String> {
        let changed = |side| {
            let files = self.files.iter().filter(|(_, it)| !it.is_paused);
            files.filter(move |(_, it)| it.exists(side) && it.has_changed(side)).map(|it| it.0)
        };
        let edited: BTreeSet<&str> = changed(Target::Local).map(|it| self.root_of(it)).collect();
        changed(Target::Remote).filter(|it| edited.contains(self.root_of(it))).cloned().collect()
    }

    fn paths_that(&self, needs: fn(&FileState) -> bool) -> Vec<String> {
        let files = self.files.iter().filter(|(_, state)| !state.is_paused && needs(state));
        files.map(|(path, _)| path.clone()).collect()
    }
}

#[derive(Clone, Debug)]
pub struct FileTask {
    pub path: String,
    pub action: FileAction,
    pub state: FileState,
    /// A path on the target side that may have some of the content.
    pub similar: Option<String>,
}

impl FileTask {
    /// Yields the path, and the old name of a move.
    pub fn paths(&self) -> impl Iterator<Item = &str> {
        let from = if let FileAction::Move { from, .. } = &self.action { Some(from) } else { None };
        [&self.path].into_iter().chain(from).map(String::as_str)
    }

    /// Returns the size of a transfer, or `None` for another task.
    pub fn transfer_bytes(&self) -> Option<u64> {
        let FileAction::Copy(target) = self.action else { return None };
        Some(self.state.size_towards(target))
    }
}

#[derive(Debug, Default)]
pub struct RoundPlan {
    pub files: Vec<FileTask>,
    /// Parents come before their children.
    pub folders: Vec<(String, FolderAction)>,
    /// The folders that were renamed locally, in the order of their new paths.
    pub folder_moves: Vec<FolderMove>,
    pub directory_moves: Vec<DirectoryMove>,
    /// The groups to download, each with its changes. The anchor's is first.
    pub installs: Vec<(Install, Vec<FileTask>)>,
    /// For the anchor of each group to upload, the room that the other members need.
    pub announced_bytes: BTreeMap<String, u64>,
    /// The keys whose shares must end first.
    pub replaced: Vec<String>,
    /// The directory identities to record once those shares have ended.
    pub folder_ids: Vec<Record>,
    /// The actions that must wait for another one.
    pub deferred: Vec<FileTask>,
    /// The paths that depend on each other, which the next round must look at together.
    pub waiting: BTreeSet<String>,
    /// Remote paths that cannot be created, each with the local path that counts as the same name.
    pub collisions: Vec<(String, String)>,
    /// The folders whose removal waits for held files.
    pub kept_folders: Vec<(String, Target)>,
}

#[cfg(test)]
mod tests;

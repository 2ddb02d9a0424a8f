//! Runs the stages of the planner, and says why each precedes the next.

use std::collections::{BTreeMap, BTreeSet};

use protocol_base::fault_injection::Bug;
use protocol_base::invariant::BrokenInvariant;

use super::deletions::Leftovers;
use super::groups::Group;
use super::ledger::{Flag, Ledger, Record};
use super::{Draft, FileState, Notice, Reason, RoundPlan, Target, View};

/// What the planner knows besides the [`View`].
#[expect(missing_debug_implementations, reason = "most fields are functions")]
pub struct Context<'a> {
    pub ledger: &'a Ledger,
    /// Whether the round has scanned the whole folder.
    pub is_full_scan: bool,
    /// Whether the round has looked at a path.
    pub is_listed: &'a dyn Fn(&str) -> bool,
    /// Whether the round has listed all of a path, and would also have found any new name of it.
    pub is_seen: &'a dyn Fn(&str) -> bool,
    /// The files that a program has open for writing.
    pub open: &'a BTreeSet<String>,
    /// Whether the user may only read the remote folder.
    pub is_read_only: bool,
    /// The files of the [`View::checkouts`].
    pub tracked: &'a BTreeSet<String>,
    /// Returns when the bucket last changed a path.
    pub stored_at: &'a dyn Fn(&str) -> Option<i64>,
    /// Whether this many related changes should wait, because more of them may be on their way.
    pub awaits_more: &'a dyn Fn(usize) -> bool,
}

/// A round's actions, and what the engine must store and report.
#[derive(Debug)]
pub struct Planned {
    pub plan: RoundPlan,
    /// What the ledger must have before the round acts.
    pub records: Vec<Record>,
    /// The files and groups of the view, as the stages have left them.
    pub files: BTreeMap<String, Box<FileState>>,
    pub groups: BTreeMap<String, Group>,
    pub held: BTreeMap<String, Reason>,
    /// The mass changes among the reasons in `held`, each with the prefix of the folder that waits.
    pub bursts: BTreeMap<Reason, String>,
    pub notices: Vec<Notice>,
    /// The deletions that failed their check.
    pub refused: Vec<(String, BrokenInvariant)>,
    /// The paths that may be the start of a folder's rename or of a mass change.
    pub related: Vec<String>,
    /// Whether those paths wait for more of their kind.
    pub is_gathering: bool,
}

/// Plans a round. Its cost is that of sorting the paths.
pub fn plan(mut view: View, context: &Context<'_>) -> Planned {
    let leftovers = Leftovers::of(&view, context.ledger);
    let related = view.relate_paths(context);
    // This pause is last, because it depends on how many paths the other stages have found related.
    let is_gathering = (context.awaits_more)(related.len());
    if is_gathering {
        related.iter().for_each(|path| view.pause_subtree(path));
        view.pause_whole_groups();
    }
    let mut plan = view.choose_actions();
    let refused = leftovers.refuse_others(&view, context.ledger, &mut plan);
    let View { records, files, folders, groups, held, bursts, mut notices, .. } = view;
    // A folder that waits may yet follow a rename.
    notices.retain(|notice| {
        let Notice::Stayed { path, .. } = notice else { return true };
        !folders.get(path.trim_end_matches('/')).is_some_and(|it| it.is_paused)
    });
    Planned { plan, records, files, groups, held, bursts, notices, refused, related, is_gathering }
}

impl View {
    /// Applies the rules that concern several paths at once. Returns [`Planned::related`].
    fn relate_paths(&mut self, context: &Context<'_>) -> Vec<String> {
        let &Context { ledger, is_listed, is_seen, open, is_read_only, .. } = context;
        // This corrects the bases, from which every later stage learns what has changed.
        self.adapt_to_access(context);
        // These two forget what has ended, so they need every local file. The next stage hides some.
        self.hold_withheld(ledger, is_seen);
        self.record_origins(ledger, is_listed, is_seen);
        // A renamed item must leave its name before a stage takes its successor for an edit of it.
        if !is_read_only && !self.bugs.has(Bug::TrustFolderName) {
            self.separate_reused_names();
        }
        // An open file must be paused before a stage decides to move it.
        self.hold_open_files(open);
        // A directory takes all of its files along, so they must not move by themselves in this round.
        self.move_directories(ledger);
        if !is_read_only && !self.is_preliminary {
            // A file's own recorded move is more exact than the local rename of a folder above it.
            self.follow_files(open);
            self.follow_directories(ledger, is_listed);
        }
        // Only now is it known which work has nothing to follow.
        self.leave_folders_behind(ledger);
        // Guesses apply only to what the records have not explained.
        let mut related = self.suspect_renames(ledger);
        // An edit is judged by the readers of its destination, which the moves have now settled.
        self.hold_late_edits();
        // A group waits whole, so it needs the holds on its members. It then changes their bases.
        self.resolve_groups(ledger);
        self.end_claims(ledger, is_listed);
        // A mass change counts only what would really happen, after the groups have chosen a side.
        related.extend(self.hold_bursts(ledger, context.tracked, context.stored_at));
        self.pause_whole_groups();
        related
    }

    fn adapt_to_access(
        &mut self,
        &Context { ledger, is_read_only, is_full_scan, .. }: &Context<'_>,
    ) {
        let was_read_only = ledger.flags.contains(&Flag::ReadOnly);
        if is_read_only || was_read_only {
            self.forget_local_deletions();
        }
        if is_read_only != was_read_only && (is_read_only || is_full_scan) {
            self.records.push(Record::Flag(Flag::ReadOnly, is_read_only));
        }
    }

    /// Chooses an action for each path. The view no longer changes.
    pub(super) fn choose_actions(&self) -> RoundPlan {
        let mut draft = Draft::new(self);
        // These moves replace copies, which would otherwise count as new names below.
        draft.follow();
        // A blocked name must not become the target of a move.
        draft.find_obstacles();
        if let Some(respelling) = draft.find_collisions() {
            let waiting = self.files.keys().chain(self.folders.keys()).cloned().collect();
            return RoundPlan { folders: vec![respelling], waiting, ..RoundPlan::default() };
        }
        draft.pair_moves(Target::Local);
        // A renamed directory tells apart the hard links of a file, and finds a file that was replaced by a save.
        draft.pair_by_directory(true);
        draft.pair_moves(Target::Remote);
        draft.pair_by_directory(false);
        // Only the deletions that no move has explained wait for a possible new name.
        draft.delay_deletions(Target::Local);
        draft.delay_deletions(Target::Remote);
        // The moves of single files are evidence that their folder was renamed.
        draft.plan.folder_moves = draft.folder_moves();
        let mut plan = draft.finish();
        // The remaining stages regroup finished tasks.
        if !self.groups.is_empty() {
            plan.await_claims(self);
            plan.collect_installs(self);
        }
        plan.folder_ids = plan.new_folder_ids(self);
        plan.waiting.extend(self.revisited.iter().cloned());
        RoundPlan {
            replaced: self.replaced.clone(),
            directory_moves: self.directory_moves.clone(),
            ..plan
        }
    }
}

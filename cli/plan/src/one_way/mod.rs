//! Decides what a one-way sync copies, overwrites and deletes.
//!
//! The caller performs the step that [`plan`] returns, records the results in the state, and calls
//! it again. A run compares, inspects the source, deletes obstacles, transfers, and deletes last.
//!
//! The source wins, unless a rule vetoes the overwrite or deletion.

#[cfg(test)]
mod model_test;
mod state;

use std::collections::BTreeSet;

use protocol_base::Cid;
use protocol_base::fault_injection::Bug;
use protocol_base::invariant::{BrokenInvariant, guard};

pub use self::state::{
    Condition, Difference, Doubt, Inspection, Listed, PathOutcome, PathState, Review, SyncState,
    Uncopyable,
};
use crate::direction::{Direction, Presence, Verdict};

/// What to do next. The numbers are indexes into [`SyncState::paths`].
#[derive(Debug, PartialEq, Eq)]
pub enum Step {
    /// Set the `difference` of these paths, or their `outcome` if that fails.
    Compare(Vec<usize>),
    /// Set the state's `inspection`, after checking which of these source files are lost.
    Inspect(Vec<usize>),
    /// Set the state's `review`.
    Review,
    /// Perform these actions in any order, set each path's `outcome`, and clear the `review`.
    Act(Vec<(usize, Action)>),
    /// Perform these actions, which end the run.
    Finish(Vec<(usize, Action)>),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    Unchanged,
    Copy,
    Relabel,
    Delete,
    /// Leave the destination as it is, although it differs from the source.
    Keep(Veto),
}

/// Why a path is not overwritten or deleted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Veto {
    Uncopyable(Uncopyable),
    Unfinished,
    /// The user did not allow overwriting.
    Exists,
    Doubt(Doubt),
    /// The source has lost a file that may have this content.
    LastCopy,
    /// The file's source directory looks unmounted.
    MissingDirectory,
    SideReplaced,
    /// The run would delete more than `--max-delete` allows.
    Limit,
    /// A source file was not stored, and this may be its old name.
    Unstored,
    /// The same for a file that another pass of a watch has yet to store.
    Premature,
    /// The deletion failed its check.
    Unsafe(BrokenInvariant),
}

/// Returns the next step of a run. Its cost is that of sorting the paths.
pub fn plan(state: &SyncState<'_>) -> Step {
    let open = || state.paths.iter().enumerate().filter(|(_, path)| path.outcome.is_none());
    let uncompared: Vec<usize> =
        open().filter(|(_, path)| needs_comparison(path)).map(|(index, _)| index).collect();
    if !uncompared.is_empty() {
        return Step::Compare(uncompared);
    }
    let (deletions, transfers): (Vec<_>, Vec<_>) = open()
        .filter_map(|(index, path)| Some((index, wanted(state, path)?)))
        .partition(|(index, _)| state.paths[*index].is_extraneous());
    if state.inspection.is_none() {
        return Step::Inspect(sources_to_check(state));
    }
    let obstacles: Vec<_> =
        deletions.iter().copied().filter(|(index, _)| state.paths[*index].is_obstacle).collect();
    match &state.review {
        _ if obstacles.is_empty() && !transfers.is_empty() => {
            Step::Act(check_transfers(state, transfers))
        }
        None => Step::Review,
        Some(review) if transfers.is_empty() => {
            Step::Finish(check_deletions(state, review, deletions))
        }
        Some(review) => Step::Act(check_deletions(state, review, obstacles)),
    }
}

fn needs_comparison(path: &PathState<'_>) -> bool {
    let Some((source, destination)) = path.source.file().zip(path.destination.file()) else {
        return false;
    };
    path.difference.is_none()
        && source.size == destination.size
        && source.condition == Condition::Readable
        && match destination.condition {
            Condition::Readable => true,
            // Comparing a local file needs the object's interior nodes.
            Condition::Lost => source.cid.is_some(),
            Condition::Unfinished | Condition::Uncopyable(_) => false,
        }
}

/// Returns what would make the destination equal to the source, before any check of its safety.
fn wanted(state: &SyncState<'_>, path: &PathState<'_>) -> Option<Action> {
    let (source, destination) = (path.source.condition(), path.destination.condition());
    match (source, destination) {
        (None, _) if !path.is_extraneous() => return None,
        (Some(Condition::Uncopyable(why)), _) | (Some(_), Some(Condition::Uncopyable(why))) => {
            return Some(Action::Keep(Veto::Uncopyable(why)));
        }
        (Some(Condition::Unfinished), _) => return Some(Action::Keep(Veto::Unfinished)),
        _ => {}
    }
    let is_lost = destination == Some(Condition::Lost) && !state.bugs.has(Bug::TrustEqualCid);
    let is_equal = !is_lost && path.difference.is_some_and(|it| it != Difference::Content);
    let presence = |side: Option<Condition>| side.map_or(Presence::Absent, |_| Presence::Changed);
    let direction = Direction::OneWay { delete: state.delete };
    match direction.decide(presence(source), presence(destination), is_equal) {
        Verdict::Copy(_) | Verdict::Conflict => Some(Action::Copy),
        Verdict::Delete(_) => Some(Action::Delete),
        Verdict::Agree if path.difference == Some(Difference::Labels) => Some(Action::Relabel),
        Verdict::Agree => source.map(|_| Action::Unchanged),
    }
}

fn sources_to_check(state: &SyncState<'_>) -> Vec<usize> {
    if !state.destroys_early() {
        return Vec::new();
    }
    (0..state.paths.len()).filter(|index| state.paths[*index].is_unstored()).collect()
}

fn doubt(state: &SyncState<'_>) -> Option<Doubt> {
    let is_trusted = state.trust_source || state.bugs.has(Bug::TrustOlderSource);
    state.inspection.as_ref()?.doubt.filter(|_| !is_trusted)
}

/// The rule for overwrites.
fn check_transfers(
    state: &SyncState<'_>,
    mut actions: Vec<(usize, Action)>,
) -> Vec<(usize, Action)> {
    // Restoring a file from an incomplete copy is still a restore that the user asked for.
    let doubt = doubt(state).filter(|doubt| *doubt != Doubt::IncompleteCopy);
    // A local file has no CID, so it is matched by its size alone.
    let lost: BTreeSet<(u64, Option<&Cid>)> = state
        .inspection
        .iter()
        .flat_map(|inspection| &inspection.lost)
        .flat_map(|(cid, size)| [(*size, Some(cid)), (*size, None)])
        .collect();
    for (index, action) in &mut actions {
        let path = &state.paths[*index];
        let Some(old) = path.destination.file().filter(|_| path.is_at_risk()) else { continue };
        let veto = match (*action, doubt) {
            (Action::Copy, _) if !state.overwrite => Veto::Exists,
            (Action::Copy | Action::Relabel, Some(doubt)) => Veto::Doubt(doubt),
            (Action::Copy, None) if lost.contains(&(old.size, old.cid)) => Veto::LastCopy,
            _ => continue,
        };
        *action = Action::Keep(veto);
    }
    actions
}

/// The rule for deletions. A sync sees a rename as a new file and an extraneous one, and the file may
/// have been edited too. Any file that was not stored therefore keeps all extraneous ones.
fn check_deletions(
    state: &SyncState<'_>,
    review: &Review<'_>,
    mut actions: Vec<(usize, Action)>,
) -> Vec<(usize, Action)> {
    let is_careful = !state.bugs.has(Bug::DeleteUncopied);
    let own_veto = |path: &PathState<'_>| match path.destination.condition() {
        _ if review.missing.contains(path.path) => Some(Veto::MissingDirectory),
        Some(Condition::Uncopyable(why)) if is_careful => Some(Veto::Uncopyable(why)),
        _ => None,
    };
    let count =
        state.paths.iter().filter(|it| it.is_extraneous() && own_veto(it).is_none()).count();
    let unstored = || state.paths.iter().filter(|path| is_careful && path.is_unstored());
    let has_failed = |path: &PathState<'_>| {
        path.outcome == Some(PathOutcome::Failed)
            || matches!(path.source.condition(), Some(Condition::Uncopyable(_)))
    };
    let shared_veto = if review.is_side_replaced {
        Some(Veto::SideReplaced)
    } else if let Some(doubt) = doubt(state) {
        Some(Veto::Doubt(doubt))
    } else if review.deletions_max.is_some_and(|limit| count > limit) {
        Some(Veto::Limit)
    } else {
        (state.has_unlisted_files || unstored().any(has_failed)).then_some(Veto::Unstored)
    };
    let has_unstored =
        state.paths.iter().any(|it| it.is_unstored() && it.outcome != Some(PathOutcome::Postponed));
    for (index, action) in &mut actions {
        let path = &state.paths[*index];
        // An obstacle goes before the transfers, so a lost source file has not failed yet.
        let is_needed = path.is_obstacle && state.inspection.iter().any(|it| !it.lost.is_empty());
        let shared_veto = shared_veto.or(is_needed.then_some(Veto::Unstored));
        let premature = review.premature.contains(path.path).then_some(Veto::Premature);
        if let Some(veto) = own_veto(path).or(shared_veto).or(premature) {
            *action = Action::Keep(veto);
        } else if let Err(broken) = guard_deletion(state, path, has_unstored) {
            *action = Action::Keep(Veto::Unsafe(broken));
        }
    }
    actions
}

/// Asserts what every deletion needs, whichever rule allowed it. An obstacle must go before the transfers.
fn guard_deletion(
    state: &SyncState<'_>,
    path: &PathState<'_>,
    has_unstored: bool,
) -> Result<(), BrokenInvariant> {
    guard(
        state.delete && path.is_extraneous(),
        "a sync deletes only what its source lacks, on request",
    )?;
    let is_uncopyable = matches!(path.destination.condition(), Some(Condition::Uncopyable(_)));
    guard(!is_uncopyable, "a sync deletes no file that it cannot copy")?;
    guard(path.is_obstacle || !has_unstored, "a sync deletes only after it has stored every file")
}

//! Carries the user's answers from `shoal folder confirm` and `merge` to the sync, through a file.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader};
use std::path::Path;

use cli_base::failure::io_fault;
use cli_base::output;
use protocol_base::{Fault, Kind};
use serde::{Deserialize, Serialize};

use super::engine::Hold;
use super::home::HomeRecord;
use super::journal;
use super::status::{self, FolderStatus, Waiting};

const DECISION_FILE: &str = ".shoal/decision.json";
/// What the last decision could not do, in a line for each file. It exists only if there is any.
const SHORTFALL_FILE: &str = ".shoal/shortfall.txt";

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Decision {
    Confirm,
    /// Keep the files that the change would remove.
    Merge,
}

/// The decisions that the sync has not applied yet.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Answer {
    pub(super) remote: String,
    /// The question about the whole folder that `decision` answers.
    pub(super) hold: Option<Hold>,
    pub(super) decision: Option<Decision>,
    /// The decisions by [`Waiting::id`].
    pub(super) groups: BTreeMap<String, Decision>,
}

impl Answer {
    pub(super) fn is_waiting(directory: &Path) -> bool {
        directory.join(DECISION_FILE).exists()
    }

    pub(super) fn read(directory: &Path) -> Self {
        status::read(&directory.join(DECISION_FILE)).unwrap_or_default()
    }

    /// Changes the stored decisions. The file exists only while there are any.
    pub(super) fn update(directory: &Path, change: impl FnOnce(&mut Self)) -> Result<(), Fault> {
        let path = directory.join(DECISION_FILE);
        let mut answer = Self::read(directory);
        change(&mut answer);
        let stored = if answer.hold.is_some() || !answer.groups.is_empty() {
            status::write(&path, &answer)
        } else if path.exists() {
            fs::remove_file(&path)
        } else {
            Ok(())
        };
        stored.map_err(|error| io_fault("cannot record the decision for", directory, &error))
    }

    pub(super) fn clear(directory: &Path) -> Result<(), Fault> {
        Self::update(directory, |answer| *answer = Self::default())
    }
}

impl Waiting {
    pub(super) fn is_deletion(&self) -> bool {
        self.reason.starts_with("deleted")
    }

    /// A decision covers only the paths that the user saw, except that a burst is undone in the
    /// whole folder that the question named.
    pub(super) fn is_answered_by(&self, id: &str, decision: Decision) -> bool {
        let is_burst = self.is_deletion() || self.reason.starts_with("rewritten");
        let [answered, asked] = [id, &self.id].map(|id| id.rsplit_once('-').map(|it| it.0));
        // The bare reason names no folder, so it means the one that waits now.
        let is_same_folder = answered == asked || id == self.reason;
        id == self.id || (is_burst && decision == Decision::Merge && is_same_folder)
    }

    fn effect(&self, decision: Decision) -> Option<String> {
        let effect = if decision == Decision::Confirm { &self.confirm } else { &self.merge };
        Some(format!("{} ({}: {})", effect.as_ref()?, self.reason, self.count))
    }
}

/// Returns the groups that a command means. Without an id, it never uploads a file that was ignored
/// or would gain readers.
fn select<'a>(status: &'a FolderStatus, id: Option<&str>, decision: Decision) -> Vec<&'a Waiting> {
    let questions = status.waiting.iter().filter(|it| it.is_question()).count();
    let is_meant = |group: &&Waiting| match id {
        Some(id) => group.is_answered_by(id, decision),
        None if status.hold.is_some() => group.is_deletion(),
        None => questions == 1 && group.is_question() && group.merge.is_some(),
    };
    status.waiting.iter().filter(is_meant).filter(|it| it.effect(decision).is_some()).collect()
}

/// Records the user's decision for the next round, and returns a line that says what will happen.
/// `given` is the path as the user wrote it, by which `shoal sync` remembers a missing directory.
pub fn decide(
    directory: &Path,
    given: &Path,
    status: &FolderStatus,
    id: Option<&str>,
    decision: Decision,
) -> Result<String, Fault> {
    let shown = directory.display();
    let failed = |error: io::Error| io_fault("cannot record the decision for", directory, &error);
    let mut is_missing = false;
    for path in [given, directory].into_iter().filter(|it| id.is_none() && journal::is_missing(it))
    {
        HomeRecord::forget(path).map_err(failed)?;
        is_missing = true;
    }
    if is_missing {
        return Ok(format!(
            "the next sync downloads the folder into {shown} again, and deletes nothing"
        ));
    }
    let groups = select(status, id, decision);
    let hold = status.hold.filter(|_| id.is_none() && groups.is_empty());
    let moved_to = status.moved_to.as_ref().filter(|_| decision == Decision::Confirm);
    let remote = moved_to.unwrap_or(&status.remote);
    let effect = match (hold, decision) {
        (Some(Hold::OtherBucket), _) => format!("merge {shown} with {remote}, and delete nothing"),
        (Some(Hold::Deletions { .. }), Decision::Confirm) => "delete the files".to_owned(),
        (Some(Hold::Deletions { .. }), Decision::Merge) => "copy the deleted files back".to_owned(),
        (None, _) if groups.is_empty() => return Err(unanswered(directory, status)),
        (None, _) => {
            groups.iter().filter_map(|it| it.effect(decision)).collect::<Vec<_>>().join(", and ")
        }
    };
    record_shortfall(directory, &[])?;
    Answer::update(directory, |answer| {
        // The user's last word about a reason counts.
        let is_replaced = |id: &str| groups.iter().any(|it| id.starts_with(&it.reason));
        answer.groups.retain(|id, _| answer.remote == *remote && !is_replaced(id));
        answer.groups.extend(groups.iter().map(|it| (it.id.clone(), decision)));
        answer.remote.clone_from(remote);
        answer.hold = hold;
        answer.decision = hold.map(|_| decision);
    })?;
    Ok(format!("the {} sync will {effect}", if status.is_running { "running" } else { "next" }))
}

/// Returns whether a decision has yet to be carried out.
pub fn is_pending(directory: &Path) -> bool {
    Answer::is_waiting(directory)
}

pub(super) fn record_shortfall(directory: &Path, lines: &[String]) -> Result<(), Fault> {
    let path = directory.join(SHORTFALL_FILE);
    let text = String::from_iter(lines.iter().map(|line| output::plain(line) + "\n"));
    let written = match lines {
        [] if !path.exists() => Ok(()),
        [] => fs::remove_file(&path),
        _ => fs::write(&path, text),
    };
    written.map_err(|error| io_fault("cannot write", &path, &error))
}

/// Returns a line for each file that the last decision has left damaged or possibly outdated.
pub fn shortfall(directory: &Path) -> Result<Vec<String>, Fault> {
    let path = directory.join(SHORTFALL_FILE);
    match File::open(&path).and_then(|file| BufReader::new(file).lines().collect()) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        lines => lines.map_err(|error| io_fault("cannot read", &path, &error)),
    }
}

fn unanswered(directory: &Path, status: &FolderStatus) -> Fault {
    let detail = match &status.problem {
        Some(problem) => format!(
            "nothing was decided, because the command does not name what waits now: {problem}"
        ),
        None => format!("no sync of {} is waiting for a decision", directory.display()),
    };
    Fault::new(Kind::Conflict, detail)
}

/// Notes that a folder was unregistered, so that its next sync passes on no deletion.
pub fn mark_removed(directory: &Path) -> Result<(), Fault> {
    if !journal::exists(directory) {
        return Ok(());
    }
    let path = directory.join(status::REMOVED_FILE);
    fs::write(&path, "").map_err(|error| io_fault("cannot write", &path, &error))
}

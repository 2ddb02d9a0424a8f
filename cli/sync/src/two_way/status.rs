//! The file through which `shoal folder` sees a sync.

use std::fs::{self, File, TryLockError};
use std::io::{self, BufReader, Read};
use std::path::Path;
use std::time::Duration;

use chrono::{DateTime, Utc};
use cli_base::platform::names::System;
use cli_plan::two_way::Notice;
use protocol_base::{Fault, Kind};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::engine::Hold;
use super::journal::{self, LOCK_FILE};

const STATUS_FILE: &str = ".shoal/status.json";
/// Exists from `shoal folder rm` until the next sync.
pub(super) const REMOVED_FILE: &str = ".shoal/removed";
const FILE_BYTES_MAX: u64 = 4 << 20;
/// The most entries in each list of a status.
pub(super) const LISTED_MAX: usize = 100;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Activity {
    #[default]
    Scanning,
    Syncing,
    UpToDate,
    /// Everything is synced, except for the files that have errors or wait.
    Incomplete,
    Offline,
    /// The sync needs the user, for the whole folder or for some of the waiting paths.
    Stopped,
}

impl Activity {
    pub const fn name(self) -> &'static str {
        match self {
            Self::Scanning => "scanning",
            Self::Syncing => "syncing",
            Self::UpToDate => "up to date",
            Self::Incomplete => "incomplete",
            Self::Offline => "offline",
            Self::Stopped => "stopped",
        }
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct FolderStatus {
    pub is_running: bool,
    pub activity: Activity,
    pub remote: String,
    pub files: u64,
    pub pending_files: u64,
    pub done_bytes: u64,
    pub total_bytes: u64,
    /// When everything but the files with errors was last synced, in RFC 3339.
    pub last_synced: Option<String>,
    pub conflicts: Vec<String>,
    pub conflict_count: u64,
    pub errors: Vec<String>,
    pub error_count: u64,
    pub skipped: Vec<String>,
    /// What the ignore patterns leave out, including the default ones. A folder's path ends in a slash.
    pub excluded: Vec<String>,
    pub excluded_count: u64,
    /// Why the folder is offline or stopped.
    pub problem: Option<String>,
    /// What `shoal folder confirm` would accept without the id of a group.
    pub hold: Option<Hold>,
    /// The new name of the remote folder, if it was renamed.
    pub moved_to: Option<String>,
    /// Paths that are being transferred or are still changing.
    pub pending: Vec<String>,
    pub waiting: Vec<Waiting>,
    /// The recent moves that concerned unsent work, newest first.
    pub moves: Vec<MoveNotice>,
}

/// Unsent work that has followed a move, or could not.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct MoveNotice {
    /// Where the work is now.
    pub path: String,
    /// Where it was before, if it has moved.
    pub old_path: Option<String>,
    /// The name that another computer has given to the item, if the work could not follow.
    pub moved_to: Option<String>,
    pub message: String,
    /// When the sync found it, in RFC 3339.
    pub at: String,
}

impl MoveNotice {
    pub(super) fn new(notice: &Notice, at: String) -> Self {
        let (path, old_path, moved_to) = match notice.clone() {
            Notice::Followed { path, old_path } | Notice::HistoryStayed { path, old_path, .. } => {
                (path, Some(old_path), None)
            }
            Notice::Stayed { path, moved_to } => (path, None, moved_to),
            Notice::RenamedTwice { path, old_path, moved_to } => {
                (path, Some(old_path), Some(moved_to))
            }
        };
        Self { path, old_path, moved_to, message: notice.to_string(), at }
    }

    pub fn is_within(&self, period: Duration) -> bool {
        DateTime::parse_from_rfc3339(&self.at).is_ok_and(|at| Utc::now() < at + period)
    }
}

/// The paths that wait for one reason, while the rest of the folder syncs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Waiting {
    /// The reason, a digest of `folder` unless that is empty, and a digest of all the paths.
    pub id: String,
    pub reason: String,
    /// The prefix to which a mass change and its answer are limited. It is empty for no limit.
    pub folder: String,
    pub message: String,
    pub paths: Vec<String>,
    pub count: usize,
    pub needs_person: bool,
    /// What `shoal folder confirm` would do, if it applies.
    pub confirm: Option<String>,
    /// What `shoal folder merge` would do, if it applies.
    pub merge: Option<String>,
}

impl Waiting {
    pub(super) const fn is_question(&self) -> bool {
        self.needs_person && self.confirm.is_some()
    }
}

impl FolderStatus {
    /// Whether the folder's problem is only that some paths wait for a decision.
    pub fn is_partly_stopped(&self) -> bool {
        let problem = self.problem.as_deref().unwrap_or_default();
        self.waiting.iter().any(|it| problem.starts_with(&it.message))
    }

    pub fn read(directory: &Path) -> Self {
        if journal::is_missing(directory) {
            return Self {
                activity: Activity::Stopped,
                problem: Some(missing(directory).detail),
                ..Self::default()
            };
        }
        let lock = File::open(directory.join(LOCK_FILE));
        let is_running =
            lock.is_ok_and(|file| matches!(file.try_lock_shared(), Err(TryLockError::WouldBlock)));
        Self { is_running, ..read(&directory.join(STATUS_FILE)).unwrap_or_default() }
    }

    pub(super) fn write(&self, directory: &Path) -> io::Result<()> {
        let path = directory.join(STATUS_FILE);
        // On a full disk, an old status would say that all is well. Its own block can be reused.
        write(&path, self).or_else(|_| fs::write(&path, serde_json::to_vec(self)?))
    }
}

/// Returns the remote folder that a directory syncs with, unless it was unregistered.
pub fn synced_remote(directory: &Path) -> Option<String> {
    let status: FolderStatus = read(&directory.join(STATUS_FILE))?;
    (!directory.join(REMOVED_FILE).exists()).then_some(status.remote)
}

/// Returns the error for a directory that looks unmounted.
pub(super) fn missing(directory: &Path) -> Fault {
    stopped(&format!(
        "{} was synced before, and is now missing or not mounted; mount its disk, or run {} to download the folder there again",
        directory.display(),
        command("confirm", directory)
    ))
}

/// Returns the error for a remote folder that is not the one which was synced.
pub(super) fn replaced(directory: &Path, location: &str, moved_to: Option<&str>) -> Fault {
    let shown = directory.display();
    let confirm = command("confirm", directory);
    stopped(&match moved_to {
        Some(new) => format!(
            "{location} was moved to {new}; to follow it, run {confirm}; to upload your files under the old name, run {}",
            command("merge", directory)
        ),
        None => format!(
            "{location} is gone, or is not the folder that {shown} was synced with; check the name and your login, or run {confirm} to merge the two"
        ),
    })
}

fn stopped(reason: &str) -> Fault {
    Fault::new(Kind::Conflict, format!("the sync has stopped: {reason}"))
}

/// Returns a command that can be pasted into a shell.
pub(super) fn command(verb: &str, directory: &Path) -> String {
    format!("`shoal folder {verb} {}`", shell_argument(directory))
}

pub(super) fn command_for(verb: &str, directory: &Path, group: &str) -> String {
    format!("`shoal folder {verb} {} {group}`", shell_argument(directory))
}

fn shell_argument(directory: &Path) -> String {
    let path = std::path::absolute(directory)
        .unwrap_or_else(|_| directory.to_owned())
        .display()
        .to_string();
    if System::CURRENT == System::Windows {
        format!("\"{path}\"")
    } else if path.chars().all(|letter| letter.is_alphanumeric() || "/._-".contains(letter)) {
        path
    } else {
        format!("'{}'", path.replace('\'', r"'\''"))
    }
}

pub(super) fn read<T: DeserializeOwned>(path: &Path) -> Option<T> {
    serde_json::from_reader(BufReader::new(File::open(path).ok()?.take(FILE_BYTES_MAX))).ok()
}

pub(super) fn write(path: &Path, value: &impl Serialize) -> io::Result<()> {
    let new = path.with_extension("new");
    fs::write(&new, serde_json::to_vec(value)?)?;
    fs::rename(new, path)
}

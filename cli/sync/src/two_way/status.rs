//! The files through which `shoal folder` sees a sync and answers its questions.

use std::fs::{self, File, TryLockError};
use std::io::{self, BufReader, Read};
use std::path::Path;

use cli_base::failure::io_fault;
use cli_base::platform::names::System;
use protocol_base::{Fault, Kind};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::engine::Hold;
use super::home::HomeRecord;
use super::journal::{self, LOCK_FILE};

const STATUS_FILE: &str = ".shoal/status.json";
const DECISION_FILE: &str = ".shoal/decision.json";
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
    /// Everything is synced, except for the files with errors.
    Incomplete,
    Offline,
    /// The sync needs the user.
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
    /// Why the folder is offline or stopped.
    pub problem: Option<String>,
    /// What `shoal folder confirm` would accept.
    pub hold: Option<Hold>,
}

impl FolderStatus {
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

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Decision {
    Confirm,
    /// Continue, but copy the deleted files back.
    Merge,
}

/// A decision, and the question that it answers.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Answer {
    pub(super) remote: String,
    pub(super) hold: Hold,
    pub(super) decision: Decision,
}

impl Answer {
    pub(super) fn is_waiting(directory: &Path) -> bool {
        directory.join(DECISION_FILE).exists()
    }

    pub(super) fn take(directory: &Path) -> Option<Self> {
        let path = directory.join(DECISION_FILE);
        let answer = read(&path);
        fs::remove_file(path).ok().and(answer)
    }
}

/// Records the user's decision for the next round, and returns a line that says what will happen.
/// `given` is the path as the user wrote it, by which `shoal sync` remembers a missing directory.
pub fn decide(directory: &Path, given: &Path, decision: Decision) -> Result<String, Fault> {
    let shown = directory.display();
    let failed = |error: io::Error| io_fault("cannot record the decision for", directory, &error);
    let mut is_missing = false;
    for path in [given, directory].into_iter().filter(|path| journal::is_missing(path)) {
        HomeRecord::forget(path).map_err(failed)?;
        is_missing = true;
    }
    if is_missing {
        return Ok(format!(
            "the next sync downloads the folder into {shown} again, and deletes nothing"
        ));
    }
    let FolderStatus { hold, remote, is_running, .. } = FolderStatus::read(directory);
    let hold = hold.ok_or_else(|| {
        Fault::new(Kind::Conflict, format!("no sync of {shown} is waiting for a decision"))
    })?;
    let effect = match (hold, decision) {
        (Hold::OtherBucket, _) => format!("merges {shown} with {remote}, and deletes nothing"),
        (Hold::Deletions { local, remote }, Decision::Confirm) => {
            format!("deletes {}", files(local.saturating_add(remote)))
        }
        (Hold::Deletions { .. }, Decision::Merge) => "copies the deleted files back".to_owned(),
    };
    write(&directory.join(DECISION_FILE), &Answer { remote, hold, decision }).map_err(failed)?;
    Ok(format!("the {} {effect}", if is_running { "running sync now" } else { "next sync" }))
}

/// Returns the error for a directory that looks unmounted.
pub(super) fn missing(directory: &Path) -> Fault {
    stopped(&format!(
        "{} was synced before, and is now missing or not mounted; mount its disk, or run {} to download the folder there again",
        directory.display(),
        command("confirm", directory)
    ))
}

pub(super) fn held(hold: Hold, directory: &Path, location: &str) -> Fault {
    let shown = directory.display();
    let confirm = command("confirm", directory);
    let Hold::Deletions { local, remote } = hold else {
        return stopped(&format!(
            "{location} is gone, or is not the folder that {shown} was synced with; check the name and your login, or run {confirm} to merge the two"
        ));
    };
    let sides = [(local, shown.to_string()), (remote, location.to_owned())];
    let sides = sides
        .iter()
        .filter(|(count, _)| *count > 0)
        .map(|(count, side)| format!("{} from {side}", files(*count)));
    stopped(&format!(
        "it would delete {}, which the other side has deleted (--dry-run lists them); to delete them, run {confirm}; to keep them on both sides, run {}",
        sides.collect::<Vec<_>>().join(" and "),
        command("merge", directory)
    ))
}

fn stopped(reason: &str) -> Fault {
    Fault::new(Kind::Conflict, format!("the sync has stopped: {reason}"))
}

fn files(count: usize) -> String {
    format!("{count} {}", if count == 1 { "file" } else { "files" })
}

/// Returns a command that can be pasted into a shell.
pub(super) fn command(verb: &str, directory: &Path) -> String {
    let path = std::path::absolute(directory)
        .unwrap_or_else(|_| directory.to_owned())
        .display()
        .to_string();
    let argument = if System::CURRENT == System::Windows {
        format!("\"{path}\"")
    } else if path.chars().all(|letter| letter.is_alphanumeric() || "/._-".contains(letter)) {
        path
    } else {
        format!("'{}'", path.replace('\'', r"'\''"))
    };
    format!("`shoal folder {verb} {argument}`")
}

fn read<T: DeserializeOwned>(path: &Path) -> Option<T> {
    serde_json::from_reader(BufReader::new(File::open(path).ok()?.take(FILE_BYTES_MAX))).ok()
}

fn write(path: &Path, value: &impl Serialize) -> io::Result<()> {
    let new = path.with_extension("new");
    fs::write(&new, serde_json::to_vec(value)?)?;
    fs::rename(new, path)
}

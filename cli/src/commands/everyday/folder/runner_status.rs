//! Tells other processes whether the runner is alive, which folders it has, and why any failed.

use std::collections::BTreeMap;
use std::fs::{self, File, TryLockError};
use std::path::PathBuf;

use protocol_base::Fault;
use serde::{Deserialize, Serialize};

use crate::common::folders::files;

const STATUS_FILE: &str = "folder-runner.json";
/// The lock file that the runner holds until it exits.
pub(super) const RUNNER_LOCK: &str = "folder-runner.lock";

#[derive(Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
pub(super) struct RunnerStatus {
    /// Each active folder, with its error while it waits for a restart.
    pub(super) folders: BTreeMap<PathBuf, Option<String>>,
}

impl RunnerStatus {
    /// Returns `None` unless a runner is alive.
    pub(super) fn read() -> Option<Self> {
        let lock = File::open(files::config_path(RUNNER_LOCK).ok()?).ok()?;
        if !matches!(lock.try_lock_shared(), Err(TryLockError::WouldBlock)) {
            return None;
        }
        let bytes = fs::read(files::config_path(STATUS_FILE).ok()?).unwrap_or_default();
        Some(serde_json::from_slice(&bytes).unwrap_or_default())
    }

    pub(super) fn write(&self) -> Result<(), Fault> {
        let text = serde_json::to_string(self).expect("registered paths are UTF-8");
        files::replace(&files::config_path(STATUS_FILE)?, &text)
    }
}

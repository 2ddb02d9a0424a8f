//! Restarts the daemon in place after its block index was found corrupt, so that the rebuild needs
//! no service manager.

use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::SystemTime;

use node_drivers::disk::index_marked_corrupt;

/// The state of the block index when this process started.
pub(crate) struct IndexWatch {
    data_dir: PathBuf,
    marked: Option<SystemTime>,
}

impl IndexWatch {
    pub(crate) fn new(data_dir: &Path) -> Self {
        Self { data_dir: data_dir.to_owned(), marked: index_marked_corrupt(data_dir) }
    }

    /// Replaces this process if it found corruption. A marker that was there before means that the
    /// rebuild itself failed, and restarting would loop.
    pub(crate) fn restart_if_corrupt(&self) {
        if index_marked_corrupt(&self.data_dir).is_none_or(|at| Some(at) == self.marked) {
            return;
        }
        tracing::warn!("restarting to rebuild the block index");
        let err = match std::env::current_exe() {
            Ok(program) => Command::new(program).args(std::env::args_os().skip(1)).exec(),
            Err(error) => error,
        };
        tracing::error!(%err, "cannot restart; start the daemon to rebuild the block index");
    }
}

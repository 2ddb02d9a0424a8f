//! Finds the files that a program may write to, or is about to replace.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::{Duration, SystemTime};

use cli_base::platform;
use cli_base::platform::names::System;

/// An older lock file was left by a crash, or belongs to a document that is open again.
const SAVE_TIME_MAX: Duration = Duration::from_mins(5);

pub(super) fn files_in_use(root: &Path, paths: &[String]) -> BTreeSet<String> {
    let is_marked = |path: &&String| is_being_saved(root, path) || is_active_log(root, path);
    let marked = || paths.iter().filter(is_marked).cloned();
    let mut found: BTreeSet<String> = marked().collect();
    found.extend(platform::open_for_writing(root, paths));
    // A save may have begun during the scan of the processes.
    found.extend(marked());
    found
}

/// LibreOffice closes a document while it saves, and then renames the result over whatever has that
/// name. It recreates its lock file at the start of each save.
#[expect(clippy::disallowed_methods, reason = "file times come from the system clock")]
fn is_being_saved(root: &Path, path: &str) -> bool {
    let (folder, name) = path.rsplit_once('/').unwrap_or(("", path));
    let lock = root.join(folder).join(format!(".~lock.{name}#"));
    lock.symlink_metadata().and_then(|lock| lock.modified()).is_ok_and(|created| {
        let age = SystemTime::now().duration_since(created);
        age.unwrap_or_else(|ahead| ahead.duration()) < SAVE_TIME_MAX
    })
}

/// macOS does not show writers, but a database removes or empties its log when it closes.
fn is_active_log(root: &Path, path: &str) -> bool {
    System::CURRENT == System::MacOs
        && (path.ends_with("-wal") || path.ends_with("-journal"))
        && root.join(path).metadata().is_ok_and(|found| found.len() > 0)
}

//! Finds the files that programs have open for writing.

use std::collections::BTreeSet;
use std::fs::File;
use std::os::windows::fs::OpenOptionsExt;
use std::path::Path;

use super::files::ERROR_SHARING_VIOLATION;

const FILE_SHARE_READ: u32 = 1;
const FILE_SHARE_DELETE: u32 = 4;

/// Opening a file without sharing write access fails while another handle has that access.
pub fn open_for_writing(root: &Path, paths: &[String]) -> BTreeSet<String> {
    let mut options = File::options();
    options.read(true).share_mode(FILE_SHARE_READ | FILE_SHARE_DELETE);
    let is_written = |path: &&String| {
        let opened = options.open(root.join(path));
        opened.is_err_and(|error| error.raw_os_error() == Some(ERROR_SHARING_VIOLATION))
    };
    paths.iter().filter(is_written).cloned().collect()
}

/// Returns nothing, because Windows does not list the open files of other processes.
pub fn written_below(_canonical_root: &Path) -> Vec<String> {
    Vec::new()
}

//! Identifies file systems and finds their mount points.

use std::path::Path;

use winapi_util::Handle;
use winapi_util::file::information;

/// Returns the serial number of the volume.
pub fn file_system_id(path: &Path) -> Option<u64> {
    let file = Handle::from_path_any(path).and_then(information).ok()?;
    Some(file.volume_serial_number()).filter(|id| *id != 0)
}

/// Returns nothing. A volume that is mounted in a folder is a junction, which a scan treats as a
/// symlink.
pub fn mounts_below(_canonical_root: &Path) -> Vec<String> {
    Vec::new()
}

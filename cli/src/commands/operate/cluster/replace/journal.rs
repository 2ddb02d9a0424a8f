//! Saves replacements on this computer, so that a rerun knows which peer a reused name meant.

use std::fs;
use std::io::{self, Write};
use std::path::PathBuf;

use cli_base::failure::io_fault;
use cli_base::platform;
use cli_client::profile;
use protocol_base::{Fault, Kind};

use super::step::Replacement;

const FILE_NAME: &str = "replacements-v1.json";
const ENTRIES_MAX: usize = 64;

/// Returns the saved replacements, oldest first.
pub(super) fn load() -> Result<Vec<Replacement>, Fault> {
    let path = directory()?.join(FILE_NAME);
    let bytes = match fs::read(&path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        read => read.map_err(|error| io_fault("cannot read", &path, &error))?,
    };
    serde_json::from_slice(&bytes).map_err(|error| {
        let path = path.display();
        let detail = format!("cannot read {path}: {error}; remove it, and name the peers by ID");
        Fault::new(Kind::Invalid, detail)
    })
}

pub(super) fn save(plan: &Replacement) -> Result<(), Fault> {
    set_entry(plan, Some(plan.clone()))
}

pub(super) fn forget(plan: &Replacement) -> Result<(), Fault> {
    set_entry(plan, None)
}

fn set_entry(plan: &Replacement, entry: Option<Replacement>) -> Result<(), Fault> {
    let directory = directory()?;
    let path = directory.join(FILE_NAME);
    let failed = |error: io::Error| io_fault("cannot write", &path, &error);
    platform::create_private(&directory).map_err(failed)?;
    let _lock = platform::lock_directory(&directory).map_err(failed)?;
    let mut entries = load()?;
    entries.retain(|it| it.old_id != plan.old_id || it.disk != plan.disk);
    entries.extend(entry);
    let latest = &entries[entries.len().saturating_sub(ENTRIES_MAX)..];
    let bytes = serde_json::to_vec(latest).map_err(io::Error::other).map_err(failed)?;
    let mut file = tempfile::NamedTempFile::new_in(&directory).map_err(failed)?;
    file.write_all(&bytes).and_then(|()| file.as_file().sync_all()).map_err(failed)?;
    file.persist(&path).map_err(|error| failed(error.error))?;
    platform::sync_directory_strictly(&directory).map_err(failed)
}

fn directory() -> Result<PathBuf, Fault> {
    let detail = "cannot save the replacement's progress without a home directory; set HOME";
    profile::directory().ok_or_else(|| Fault::new(Kind::Invalid, detail))
}

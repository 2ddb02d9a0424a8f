//! Records which bucket or share each entry of the copy came from. The record is in the copy itself,
//! because a removable disk moves between computers and mount points.

use std::collections::BTreeMap;
use std::path::Path;
use std::{fs, io};

use cli_base::failure::io_fault;
use cli_base::platform;
use cli_transfer::cache;
use cli_transfer::download::partial::sync_parent;
use cli_transfer::trash::create_state_directory;
use protocol_base::Fault;
use serde::{Deserialize, Serialize};

use super::disk::DiskLimits;

const FILE: &str = ".shoal/sources.v1";

#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Manifest {
    /// Stored for dry runs, which cannot probe the disk.
    pub(super) limits: DiskLimits,
    /// The identity of each source, by its relative path.
    pub(super) sources: BTreeMap<String, String>,
}

impl Manifest {
    /// A corrupt record vouches for no entry.
    pub(super) fn load(root: &Path) -> io::Result<Self> {
        match fs::read(root.join(FILE)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Self::default()),
            bytes => Ok(serde_json::from_slice(&bytes?).unwrap_or_default()),
        }
    }

    /// Creates `root` but not its parent, which may be the mount point of an absent disk.
    pub(super) fn create(root: &Path) -> io::Result<Self> {
        if std::path::absolute(root)?.parent().is_some_and(|parent| !parent.exists()) {
            let reason = "its parent is missing; mount the disk, or create that directory";
            return Err(io::Error::new(io::ErrorKind::NotFound, reason));
        }
        platform::create_private(root)?;
        let limits = DiskLimits::probe(&create_state_directory(root)?)?;
        Ok(Self { limits, ..Self::load(root)? })
    }

    pub(super) fn save(&self, root: &Path) -> Result<(), Fault> {
        let path = root.join(FILE);
        let bytes = serde_json::to_vec(self).expect("the keys are strings");
        cache::write(&path, &bytes).map_err(|error| io_fault("cannot write", &path, &error))?;
        sync_parent(&path)
    }
}

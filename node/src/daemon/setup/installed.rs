//! Applies a `shoald` command to the peer that is installed on this machine.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use anyhow::Context;
use etcetera::BaseStrategy;
use rustix::process::{Gid, Uid, geteuid};
use rustix::thread::{self, CapabilitySet};

use super::machine::Machine;
use super::{config_file, files};
use crate::daemon::format;

/// Returns the installed peer's configuration file, unless another peer is in the default data directory.
pub(crate) fn config_file() -> Option<PathBuf> {
    let machine = Machine::installed()?;
    if let Ok(dirs) = etcetera::choose_base_strategy()
        && let default = dirs.data_dir().join("shoal")
        && format::has_cluster_id(&default).unwrap_or(false)
        && let Ok(Some(settings)) = config_file::read(&machine)
        && let Some(configured) = settings.get("data-dir").and_then(toml::Value::as_str)
        && files::resolve(Path::new(configured)) != files::resolve(&default)
    {
        return None;
    }
    Some(machine.config_file)
}

/// Makes root continue as the peer's user, so that the service can use the files that it writes. It can
/// still read root's keys and backups, and bind port 443. Call this before any thread starts.
pub(crate) fn become_owner(data_dir: &Path) -> anyhow::Result<()> {
    if !geteuid().is_root() {
        return Ok(());
    }
    let owner = data_dir.metadata().with_context(|| {
        format!(
            "mount the disk of {}, or create that directory for the peer's user",
            data_dir.display()
        )
    })?;
    if owner.uid() == 0 {
        return Ok(());
    }
    let switch = || {
        thread::set_keep_capabilities(true)?;
        thread::set_thread_groups(&[])?;
        thread::set_thread_gid(Gid::from_raw(owner.gid()))?;
        thread::set_thread_uid(Uid::from_raw(owner.uid()))?;
        let mut sets = thread::capabilities(None)?;
        sets.permitted &= CapabilitySet::DAC_READ_SEARCH | CapabilitySet::NET_BIND_SERVICE;
        sets.effective = sets.permitted;
        thread::set_capabilities(None, sets)
    };
    switch().with_context(|| format!("cannot switch to the owner of {}", data_dir.display()))
}

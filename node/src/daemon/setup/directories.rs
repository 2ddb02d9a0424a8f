//! Chooses and validates the data directory and the blocks directories, and plans their creation.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use anyhow::{Context, ensure};
use node_api::config::Config;
use rustix::fs::Access;

use super::files::{self, resolve};
use super::machine::Machine;
use super::plan::{Plan, Step};
use super::{account, mounts, units};
use crate::daemon::blocks_dir::{self, MARKER};
use crate::daemon::file_system;

/// Blocks go below a mount point, so that their directory is missing while the disk is not mounted.
const SUBDIRECTORY: &str = "shoal";

/// Returns the blocks directory that the operator means by a path, spelled as in `configured`.
pub(super) fn choose(given: &Path, configured: &[PathBuf]) -> PathBuf {
    let path = resolve(given);
    let below = path.join(SUBDIRECTORY);
    let find = |wanted: &Path| configured.iter().find(|it| resolve(it) == wanted).cloned();
    match find(&path).or_else(|| find(&below)) {
        Some(known) => known,
        None if mounts::is_mount_point(&path) && !path.join(MARKER).exists() => below,
        None => path,
    }
}

pub(super) fn prepare_all(
    machine: &Machine,
    config: &Config,
    plan: &mut Plan,
) -> anyhow::Result<()> {
    let data_dir = &config.settings.data_dir;
    let records = blocks_dir::read_records(data_dir)?;
    if blocks_dir::holds_a_peer(data_dir) || !records.is_empty() {
        blocks_dir::check(config)?;
    }
    prepare(machine, data_dir, plan)?;
    for path in &config.blocks_dirs {
        // A recorded directory that is missing must stay missing, because its disk may return.
        let is_known =
            records.iter().any(|it| it.path == *path || blocks_dir::problem(it, path).is_none());
        let adopts = records.is_empty() && config.settings.join.is_some();
        if adopts && blocks_dir::has_rescue_copy(path) {
            plan.notes.push(format!("the peer adopts the blocks in {}", path.display()));
            prepare(machine, path, plan)?;
        } else if !is_known {
            prepare_for_blocks(machine, config, path, plan)?;
        }
    }
    Ok(())
}

/// Checks that `path` can become a blocks directory, and plans to create it.
pub(super) fn prepare_for_blocks(
    machine: &Machine,
    config: &Config,
    path: &Path,
    plan: &mut Plan,
) -> anyhow::Result<()> {
    let data_dir = &config.settings.data_dir;
    let shown = path.display();
    if path.symlink_metadata().is_ok()
        && let Err(error) = blocks_dir::check_unused(data_dir, path)
    {
        // A daemon that an interrupted run started may have claimed the directory by now.
        let records = blocks_dir::read_records(data_dir)?;
        let is_own = records.iter().any(|record| blocks_dir::problem(record, path).is_none());
        return if is_own { Ok(()) } else { Err(error) };
    }
    ensure!(
        files::parent(path).is_dir(),
        "{} does not exist; check the path, and that its disk is mounted",
        files::parent(path).display()
    );
    let resolved = resolve(path);
    let others = config.blocks_dirs.iter().filter(|other| other.as_path() != path);
    for other in others.chain([data_dir]).map(|other| resolve(other)) {
        ensure!(
            !resolved.starts_with(&other) && !other.starts_with(&resolved),
            "{shown} and {} must not contain each other",
            other.display()
        );
    }
    if mounts::is_same_disk(path, data_dir) {
        plan.notes
            .push(format!("{shown} is on the data directory's disk; check that yours is mounted"));
    }
    prepare(machine, path, plan)
}

fn prepare(machine: &Machine, path: &Path, plan: &mut Plan) -> anyhow::Result<()> {
    let shown = path.display();
    let existing = files::nearest_existing(path);
    ensure!(existing.is_dir(), "{} is not a directory", existing.display());
    rustix::fs::access(existing, Access::WRITE_OK)
        .with_context(|| format!("cannot write to {}", existing.display()))?;
    if let Some(reason) = file_system::weakness(existing) {
        plan.notes.push(format!("the file system of {shown} can lose data: {reason}"));
    }
    // The sandbox mounts a hidden directory below parents of its own.
    if !machine.is_sandboxed() || !units::is_hidden(path) {
        check_reachable(machine, path)?;
    }
    if let Ok(metadata) = path.metadata() {
        if !machine.is_system || machine.account().is_ok_and(|it| it.uid == metadata.uid()) {
            return Ok(());
        }
        ensure!(
            blocks_dir::check_empty(path).is_ok(),
            "{shown} is not empty, and does not belong to the user {}; change its owner, or choose another directory",
            account::NAME
        );
    }
    plan.steps.push(Step::CreateDirectory(path.to_owned()));
    Ok(())
}

/// Checks that the daemon's user can enter the directories above `path`.
pub(super) fn check_reachable(machine: &Machine, path: &Path) -> anyhow::Result<()> {
    let parent = files::nearest_existing(files::parent(path));
    ensure!(
        !machine.is_system || account::has_access("-x", parent),
        "the user {} cannot enter {}; run `chmod o+x` on it and on the directories above it",
        account::NAME,
        parent.display()
    );
    Ok(())
}

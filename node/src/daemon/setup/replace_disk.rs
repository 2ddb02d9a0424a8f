//! Plans `--replace-disk` from `move-blocks`, `drain-dir` and `remove-disk`.
//!
//! The data directory's records show how far an earlier run came. The old directory leaves the
//! configuration only after it has left the records.

use std::ffi::OsString;
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, bail, ensure};
use node_api::config::Config;
use node_parsers::disk_list::Record;
use protocol_base::byte_count;
use toml::Table;

use super::config_file::{self, paths_value};
use super::files::resolve;
use super::machine::Machine;
use super::plan::{Plan, Step};
use super::questions::Confirmation;
use super::request::{DiskReplacement, SetupRequest};
use super::{checks, directories, lost_files, mounts, service, units};
use crate::daemon::blocks_dir::{self, MOUNT_OR_GIVE_UP, SEGMENTS};
use crate::daemon::leftovers;

/// What remains to be done about the old directory.
enum OldDisk<'a> {
    /// It holds all of the peer's segments, which are copied while the peer is stopped.
    Only,
    /// The running peer moves its blocks to the other directories.
    OneOfSeveral,
    Missing(&'a Record),
    /// The peer no longer depends on it.
    Released,
}

struct Planner<'a> {
    machine: &'a Machine,
    file: Table,
    current: Config,
    records: Vec<Record>,
    old: PathBuf,
    new: PathBuf,
}

/// Validates the replacement. Changes nothing.
pub(super) fn plan(
    machine: &Machine,
    request: &SetupRequest,
    replacement: &DiskReplacement,
) -> anyhow::Result<Plan> {
    ensure!(request.settings.is_empty(), "--replace-disk cannot be combined with settings");
    let planner = Planner::new(machine, replacement)?;
    let state = planner.old_disk()?;
    let mut plan = planner.plan(&state)?;
    let old = planner.old.display();
    if let OldDisk::Missing(record) = state {
        blocks_dir::check_gone(record, &planner.old)?;
    }
    match state {
        OldDisk::Missing(_) if !replacement.is_lost => {
            ensure!(
                request.is_interactive || request.is_dry_run,
                "{old} is not available. {MOUNT_OR_GIVE_UP}"
            );
            plan.confirmation = Some(Confirmation::GiveUpBlocks);
        }
        OldDisk::Only | OldDisk::OneOfSeveral => {
            ensure!(
                !replacement.is_lost,
                "the blocks are still in {old}; omit --lost, so that everything readable is saved"
            );
            plan.confirmation = request.is_interactive.then_some(Confirmation::Continue);
        }
        OldDisk::Missing(_) | OldDisk::Released => {}
    }
    Ok(plan)
}

impl<'a> Planner<'a> {
    fn new(machine: &'a Machine, replacement: &DiskReplacement) -> anyhow::Result<Self> {
        let file = config_file::read(machine)?.with_context(|| {
            format!(
                "{} configures no peer; run this command as the user who ran setup",
                machine.config_file.display()
            )
        })?;
        let current = config_file::parse(machine, &file, &Table::new())?;
        let data_dir = &current.settings.data_dir;
        ensure!(
            blocks_dir::holds_a_peer(data_dir),
            "{} holds no peer; if its disk has failed, use `shoal cluster replace`",
            data_dir.display()
        );
        let records = blocks_dir::read_records(data_dir)?;
        let in_use = match current.blocks_dirs.as_slice() {
            [] => std::slice::from_ref(data_dir),
            dirs => dirs,
        };
        let old = match resolve(&replacement.old) == resolve(&data_dir.join(SEGMENTS)) {
            true => data_dir.clone(),
            false => directories::choose(&replacement.old, in_use),
        };
        let new = directories::choose(&replacement.new, &current.blocks_dirs);
        ensure!(
            in_use.contains(&old) || current.blocks_dirs.contains(&new),
            "{} is not a blocks directory of this peer, which uses {}",
            old.display(),
            paths_value(in_use)
        );
        Ok(Self { machine, file, current, records, old, new })
    }

    fn is_in_use(&self, path: &Path) -> bool {
        self.records.iter().any(|record| blocks_dir::problem(record, path).is_none())
    }

    fn old_disk(&self) -> anyhow::Result<OldDisk<'_>> {
        if self.records.is_empty() {
            return Ok(OldDisk::Only);
        }
        if self.is_in_use(&self.old) {
            return Ok(match self.current.blocks_dirs.len() {
                _ if self.old == self.new => OldDisk::Released,
                0 | 1 => OldDisk::Only,
                _ => OldDisk::OneOfSeveral,
            });
        }
        let Some(record) = self.records.iter().find(|record| record.path == self.old) else {
            return Ok(OldDisk::Released);
        };
        let paths: Vec<_> = self.current.blocks_dirs.iter().chain([&self.new]).cloned().collect();
        if let Some(now) = blocks_dir::locate(record, &paths) {
            bail!(
                "the disk that was at {} is now at {}; mount it at its old path, or correct blocks-dir and restart the peer",
                self.old.display(),
                now.display()
            );
        }
        Ok(OldDisk::Missing(record))
    }

    fn plan(&self, state: &OldDisk<'_>) -> anyhow::Result<Plan> {
        let machine = self.machine;
        let changes = self.settings(false);
        let config = config_file::parse(machine, &self.file, &changes)?;
        checks::check_startable(machine, &config, service::is_running(machine))?;
        let mut plan = Plan::new(config.clone());
        if !self.is_in_use(&self.new) {
            ensure!(
                self.old == self.new || self.records.iter().all(|it| it.path != self.new),
                "{} is the path of another missing disk; replace that one first",
                self.new.display()
            );
            directories::prepare_for_blocks(machine, &self.current, &self.new, &mut plan)?;
        }
        plan.steps.extend(units::install(machine, true)?);
        self.release_old(state, &mut plan)?;
        if matches!(state, OldDisk::OneOfSeveral)
            || config.blocks_dirs != self.current.blocks_dirs
            || config.drain_dirs != self.current.drain_dirs
        {
            plan.steps.push(Step::EditConfig(changes));
            plan.steps.extend(units::write_drop_in(machine, &config)?);
        } else {
            plan.steps.extend(units::update_drop_in(machine, &config)?);
        }
        if self.old != self.new {
            let old = self.old.display();
            for path in units::overrides_naming(machine, &self.old) {
                plan.notes.push(format!(
                    "remove {old} from {}, or the service may not start",
                    path.display()
                ));
            }
        }
        // After a disk failure, systemd may be about to restart the peer.
        plan.finish(machine, true);
        let is_given_up = matches!(state, OldDisk::Missing(_));
        plan.steps.push(Step::ReportLostFiles { old: self.old.clone(), is_given_up });
        Ok(plan)
    }

    /// Returns the settings that list the new directory, and either drain or omit the old one.
    fn settings(&self, is_draining: bool) -> Table {
        let mut dirs = self.current.blocks_dirs.clone();
        let mut draining = self.current.drain_dirs.clone();
        dirs.retain(|dir| *dir != self.old || *dir == self.new);
        draining.retain(|dir| *dir != self.old);
        if is_draining {
            dirs.push(self.old.clone());
            draining.push(self.old.clone());
        }
        if !dirs.contains(&self.new) {
            dirs.push(self.new.clone());
        }
        Table::from_iter([
            ("blocks-dir".to_owned(), paths_value(&dirs)),
            ("drain-dir".to_owned(), paths_value(&draining)),
        ])
    }

    /// Adds the steps that take the old directory out of the records.
    fn release_old(&self, state: &OldDisk<'_>, plan: &mut Plan) -> anyhow::Result<()> {
        let data_dir = &self.current.settings.data_dir;
        let old = self.old.display();
        let move_blocks: Vec<OsString> =
            vec!["move-blocks".into(), "--to".into(), self.new.clone().into()];
        let remove_disk: Vec<OsString> = vec!["remove-disk".into(), self.old.clone().into()];
        let (purpose, arguments) = match state {
            OldDisk::Only => {
                self.check_room(&plan.config)?;
                (format!("Move the blocks from {old} to {}", self.new.display()), move_blocks)
            }
            OldDisk::OneOfSeveral => {
                self.check_room(&plan.config)?;
                let changes = self.settings(true);
                let draining = config_file::parse(self.machine, &self.file, &changes)?;
                plan.steps.push(Step::EditConfig(changes));
                plan.steps.extend(units::write_drop_in(self.machine, &draining)?);
                let drain = Step::WaitUntilDrained(self.old.clone());
                plan.steps.extend([Step::Start, Step::WaitUntilReady, drain, Step::Stop]);
                (format!("Remove {old} from the peer"), remove_disk)
            }
            OldDisk::Missing(record) => {
                let losses = lost_files::estimate(self.machine, &self.current);
                plan.notes.push(format!("{old} is not available, so the peer will copy its blocks from other peers. {losses}. If the disk can still be mounted, do that instead, or save its files with `shoald export`"));
                let arguments = match self.records.len() {
                    1 => [move_blocks, vec!["--source-lost".into()]].concat(),
                    _ => vec!["remove-disk".into(), record.id.clone().into(), "--lost".into()],
                };
                (format!("Give up the blocks in {old}"), arguments)
            }
            OldDisk::Released
                if self.old != self.new && leftovers::contains(data_dir, &self.old)? =>
            {
                (format!("Finish emptying {old}"), remove_disk)
            }
            OldDisk::Released => {
                plan.notes.push(format!("no blocks need to leave {old}"));
                return Ok(());
            }
        };
        // Offline commands run outside the sandbox, which has its own way into home directories.
        directories::check_reachable(self.machine, data_dir)?;
        directories::check_reachable(self.machine, &self.new)?;
        if self.is_in_use(&self.old) {
            directories::check_reachable(self.machine, &self.old)?;
        }
        plan.steps.push(Step::Offline { purpose, arguments });
        Ok(())
    }

    fn check_room(&self, config: &Config) -> anyhow::Result<()> {
        let needed = segment_bytes(&self.old);
        let mut free: u64 = config.blocks_dirs.iter().map(|dir| mounts::free_bytes(dir)).sum();
        if !self.is_in_use(&self.new) {
            // An interrupted move starts by deleting its copies.
            free += segment_bytes(&self.new);
        }
        ensure!(
            needed <= free || mounts::is_same_disk(&self.old, &self.new),
            "{} holds {}, but only {} is free to take it; use a larger disk",
            self.old.display(),
            byte_count::format(needed),
            byte_count::format(free)
        );
        Ok(())
    }
}

fn segment_bytes(directory: &Path) -> u64 {
    let entries = fs::read_dir(directory.join(SEGMENTS)).into_iter().flatten().flatten();
    entries.filter_map(|entry| entry.metadata().ok()).map(|it| it.len()).sum()
}

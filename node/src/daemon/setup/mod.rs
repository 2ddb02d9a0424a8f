//! `shoald setup`: configures this machine as a peer and starts it.
//!
//! Setup compares the machine with the request, prints the steps that are missing, and applies them.
//! It keeps no record of its progress, so running it again continues after any interruption.

mod account;
mod checks;
mod config_file;
mod detached;
mod directories;
mod disk_answer;
mod encryption_notes;
mod files;
mod install;
pub(crate) mod installed;
mod local_api;
mod lost_files;
mod machine;
mod mounts;
mod plan;
mod qr;
mod questions;
mod relays;
mod replace_disk;
mod request;
mod service;
mod settings;
pub(crate) mod uninstall;
mod units;
mod wait;
mod welcome;

use anyhow::ensure;
use rustix::fs::Mode;

use super::print_line;
use machine::Machine;

pub(crate) use config_file::InvalidSettings;
pub(super) use config_file::has_written;
pub(crate) use request::{SetupRequest, command};

/// Runs the command.
pub(crate) fn run(request: &SetupRequest) -> anyhow::Result<()> {
    // The service's user must read what root creates here. Private files have explicit modes.
    rustix::process::umask(Mode::from_raw_mode(0o022));
    let machine = Machine::detect(request)?;
    let plan = match &request.replacement {
        Some(replacement) => replace_disk::plan(&machine, request, replacement)?,
        None => install::plan(&machine, request)?,
    };
    print_line(&plan.describe(&machine))?;
    if request.is_dry_run {
        return print_line("This was a dry run. Nothing was changed.");
    }
    if let Some(confirmation) = plan.confirmation {
        ensure!(questions::confirm(confirmation)?, "cancelled. Nothing was changed");
    }
    plan.apply(&machine)?;
    match request.replacement {
        Some(_) => Ok(()),
        None => welcome::print(&machine, &plan.config),
    }
}

/// Setup does one thing at a time, so each network exchange gets a runtime of its own.
fn block_on<T>(future: impl Future<Output = T>) -> std::io::Result<T> {
    Ok(tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(future))
}

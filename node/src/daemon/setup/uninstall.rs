//! `shoald uninstall`: stops the peer and removes its service. It deletes no data and no settings.

use std::io::{self, IsTerminal};

use anyhow::{Context, ensure};
use clap::{Arg, ArgAction, ArgMatches, Command};
use toml::Table;

use super::machine::Machine;
use super::plan::{Plan, Step};
use super::questions::{self, Confirmation};
use super::{config_file, service, units};
use crate::daemon::print_line;

const MEMBER_NOTE: &str = "if the cluster continues without this machine, first run `shoal cluster drain` and `shoal cluster remove` for it";

pub(crate) fn command() -> Command {
    let flag = |name: &'static str| Arg::new(name).long(name).action(ArgAction::SetTrue);
    Command::new("uninstall")
        .about("Stop this machine's peer and remove its service, keeping the data and settings")
        .args([
            flag("yes").help("Ask no questions"),
            flag("dry-run").help("Print the plan and change nothing"),
            flag("user").help("Uninstall only from the home directory, never the system's service"),
        ])
}

pub(crate) fn run(flags: &ArgMatches) -> anyhow::Result<()> {
    let allows_system = rustix::process::geteuid().is_root() && !flags.get_flag("user");
    let machine = Machine::installed().filter(|machine| allows_system || !machine.is_system);
    let mut machine = machine.context(
        "no peer is set up for this user; use sudo for the system's service, and no sudo for your own",
    )?;
    machine.uses_systemd = machine.can_use_systemd();
    let plan = plan(&machine)?;
    print_line(&plan.describe(&machine))?;
    if flags.get_flag("dry-run") {
        return print_line("This was a dry run. Nothing was changed.");
    }
    if io::stdin().is_terminal() && !flags.get_flag("yes") {
        ensure!(questions::confirm(Confirmation::Continue)?, "cancelled. Nothing was changed");
    }
    plan.apply(&machine)?;

    let (config, sudo) = (&plan.config, machine.sudo());
    let scope = if machine.is_system { "" } else { " --user" };
    print_line(&format!(
        "The peer is stopped. These remain, so `{sudo}shoald setup{scope}` brings it back while it is a member:"
    ))?;
    let others = [&config.settings.data_dir, &machine.config_file, &machine.program];
    let log = Some(&machine.log_file).filter(|path| path.exists());
    for path in
        config.blocks_dirs.iter().chain(others).chain(&config.encryption_key_file).chain(log)
    {
        print_line(&format!("  {}", path.display()))?;
    }
    print_line(&format!(
        "Delete them only once your files are copied elsewhere.\n\
         If `{sudo}crontab -l` has a line that starts the peer, remove it.\n\
         If this was the last machine, remove the cluster's root certificate from every device."
    ))
}

fn plan(machine: &Machine) -> anyhow::Result<Plan> {
    let file = config_file::read(machine)?.unwrap_or_default();
    let mut plan = Plan::new(config_file::parse(machine, &file, &Table::new())?);
    ensure!(
        service::is_running(machine) || !service::is_locked(&plan.config.settings.data_dir),
        "the peer was not started by setup or its service; stop it first. Nothing was changed"
    );
    plan.steps.push(Step::Stop);
    if service::has_systemd(machine) && service::is_enabled(machine) {
        plan.steps.push(Step::Disable);
    }
    let [unit, drop_in] = [units::UNIT, units::DROP_IN].map(|name| machine.unit_dir.join(name));
    let files = [unit, drop_in, machine.pid_file.clone()];
    plan.steps.extend(files.into_iter().filter(|path| path.is_file()).map(Step::Remove));
    plan.notes.push(MEMBER_NOTE.to_owned());
    Ok(plan)
}

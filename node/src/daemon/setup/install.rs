//! Plans the set-up of a peer that creates a cluster, joins one or is a member already.

use std::path::{Path, PathBuf};

use anyhow::{bail, ensure};
use node_api::config::Config;
use toml::Table;

use super::machine::Machine;
use super::plan::{Plan, Step};
use super::questions::{self, Confirmation};
use super::request::SetupRequest;
use super::{checks, config_file, directories, encryption_notes, service, settings, units};
use crate::daemon::{blocks_dir, format, now, time_text};

/// Asks the open questions and validates everything. Changes nothing.
pub(super) fn plan(machine: &Machine, request: &SetupRequest) -> anyhow::Result<Plan> {
    let mut flags = request.settings.clone();
    ensure!(request.port.is_none() || !flags.contains_key("http"), "give either --port or --http");
    let existing = config_file::read(machine)?;
    let is_new_file = existing.is_none();
    let file = existing.unwrap_or_else(|| config_file::template(machine));
    let given = config_file::parse(machine, &file, &flags)?;
    let is_new_peer = !blocks_dir::holds_a_peer(&given.settings.data_dir);
    let mut has_asked = false;
    if request.is_interactive && is_new_peer {
        has_asked = questions::ask_missing(machine, &given, is_new_file, &mut flags)?;
    }
    if has_asked && questions::offers_upnp(&given) {
        flags.insert("upnp".into(), questions::ask_upnp()?.into());
    }
    settings::normalise(machine, &file, &mut flags)?;
    let asks_to_found = flags.contains_key("cluster");
    let membership = take_membership(machine, &file, &mut flags)?;

    let (config, config_step) = if is_new_file {
        // The ticket is part of the first write, so an interrupted join cannot create a cluster.
        flags.extend(membership);
        let settings = settings::with_defaults(machine, &flags, request.port)?;
        (config_file::parse(machine, &file, &settings)?, Some(Step::CreateConfig(settings)))
    } else {
        let mut changes = membership;
        let upnp = flags.remove("upnp").filter(|wanted| file.get("upnp") != Some(wanted));
        changes.extend(upnp.map(|wanted| ("upnp".to_owned(), wanted)));
        changes.extend(super::relays::take_changes(machine, &file, &mut flags)?);
        let announce =
            flags.remove("announce").filter(|wanted| file.get("announce") != Some(wanted));
        changes.extend(announce.map(|wanted| ("announce".to_owned(), wanted)));
        settings::check_compatible(machine, &file, &flags, request.port)?;
        let config = config_file::parse(machine, &file, &changes)?;
        (config, (!changes.is_empty()).then_some(Step::EditConfig(changes)))
    };
    // Setup creates the data directory before the file. If it is gone, its disk may not be mounted,
    // and a new one would start a second, empty cluster.
    let data_dir = &config.settings.data_dir;
    ensure!(
        is_new_file || data_dir.exists() || *data_dir == machine.default_data_dir,
        "the data directory {} does not exist; mount its disk, or create it for a new peer",
        data_dir.display()
    );
    let founds = is_new_peer && config.settings.join.is_none();
    if founds && !asks_to_found {
        format::check_founding(data_dir, Some(&machine.config_file))?;
    }
    let is_running = service::is_running(machine);
    checks::check_startable(machine, &config, is_running)?;
    if is_new_file || is_new_peer {
        checks::check_files(machine, &config)?;
    }

    let mut plan = Plan::new(config.clone());
    plan.founds = founds;
    plan.confirmation = has_asked.then_some(Confirmation::Continue);
    if machine.account().is_err() {
        plan.steps.push(Step::CreateUser);
    }
    directories::prepare_all(machine, &config, &mut plan)?;
    plan.steps.extend(config_step);
    plan.steps.extend(units::install(machine, false)?);
    plan.steps.extend(units::update_drop_in(machine, &config)?);
    if is_new_peer {
        plan.notes.extend(checks::check_local_name(&config, request.is_interactive)?);
        encryption_notes::add(&mut plan, request.is_interactive)?;
    }
    plan.notes.extend(notes(machine, &config, is_new_file, is_new_peer));
    plan.finish(machine, is_running);
    Ok(plan)
}

/// Moves `--cluster`, `--join`, `--witness` and `--part-time` from `flags` to the result, if the file needs them.
fn take_membership(machine: &Machine, file: &Table, flags: &mut Table) -> anyhow::Result<Table> {
    let config = config_file::parse(machine, file, flags)?;
    let data_dir = &config.settings.data_dir;
    let shown = data_dir.display();
    let is_member = format::has_cluster_id(data_dir)?;
    let has_started = blocks_dir::holds_a_peer(data_dir);
    let mut changes = Table::new();
    // Only a repeat of the command that made it a member may still have the flag.
    let is_repeat = flags.contains_key("join") || flags.contains_key("cluster");
    if let Some(value) = flags.get("part-time").filter(|_| is_member) {
        ensure!(
            is_repeat && file.get("part-time") == Some(value),
            "this machine is already a member; change it with `shoal cluster set NAME --part-time={}`",
            config.part_time
        );
    }
    if !is_member && config.part_time && !file.contains_key("part-time") {
        changes.extend(flags.remove("part-time").map(|it| ("part-time".to_owned(), it)));
    }
    if let Some(ticket) = &config.settings.join {
        let given = flags.remove("join");
        if flags.contains_key("cluster") {
            ensure!(given.is_none(), "give either --cluster or --join");
            bail!(
                "{} has a ticket, so this peer joins a cluster and cannot create one; omit --cluster",
                machine.config_file.display()
            );
        }
        if is_member {
            let original = config_file::parse(machine, file, &Table::new())?;
            if original.settings.join.as_ref().is_none_or(|it| it.secret != ticket.secret) {
                bail!("{}", unused_ticket_advice(machine, data_dir, &original.blocks_dirs));
            }
        }
        format::check_cluster(data_dir, "ticket", ticket.cluster)?;
        if is_member {
            return Ok(changes);
        }
        ensure!(
            !has_started || file.contains_key("join") || !file.contains_key("cluster"),
            "{shown} has begun to create a cluster; omit --join to finish that"
        );
        ensure!(
            now() < ticket.expires,
            "the ticket expired at {}; get another with `shoal cluster invite`, and give it to --join",
            time_text(ticket.expires)
        );
        let fresh = given.filter(|it| file.get("join") != Some(it));
        changes.extend(fresh.map(|it| ("join".to_owned(), it)));
        // The daemon refuses to start as a witness if it was admitted as a storage peer after all.
        if config.witness && !file.contains_key("witness") {
            changes.extend(flags.remove("witness").map(|it| ("witness".to_owned(), it)));
        }
        return Ok(changes);
    }
    if !has_started {
        format::check_no_cluster(data_dir)?;
        ensure!(!config.witness, "a witness cannot create a cluster; give it --join TICKET");
        ensure!(
            config.settings.cluster.is_some(),
            "give --cluster NAME to create a cluster, or --join TICKET to join one"
        );
    }
    if !file.contains_key("cluster")
        && let Some(name) = flags.remove("cluster")
    {
        ensure!(
            !has_started,
            "{shown} already holds a peer; omit --cluster to keep it, or choose another --data-dir"
        );
        changes.insert("cluster".into(), name);
    }
    Ok(changes)
}

fn unused_ticket_advice(machine: &Machine, data_dir: &Path, blocks_dirs: &[PathBuf]) -> String {
    let mut paths = vec![machine.config_file.display().to_string(), data_dir.display().to_string()];
    paths.extend(blocks_dirs.iter().map(|path| path.display().to_string()));
    format!(
        "the ticket was not used, because this machine has already joined or created a cluster. Nothing was changed.\n\
         If it is still a member, omit --join. If it was removed, join as a new peer:\n  \
         1. Stop the peer if it is running: {}\n  \
         2. Rename each of these, for example by adding .old:\n       {}\n  \
         3. Run setup again with this ticket, and choose the disks and other settings again.",
        service::stop_command(machine),
        paths.join("\n       ")
    )
}

fn notes(machine: &Machine, config: &Config, is_new_file: bool, is_new_peer: bool) -> Vec<String> {
    let mut notes = config.warnings.clone();
    notes.extend(super::relays::notes(config));
    if !config.https.is_automatic && config.tls.is_none() {
        notes.push("this peer serves plain HTTP; set tls = \"auto\" for HTTPS".into());
    }
    if config.settings.http.ip().is_loopback() {
        notes.push("http is a loopback address, so other devices cannot connect".into());
    }
    if is_new_file && questions::offers_upnp(config) {
        notes.push("to let friends connect through your router, run setup with --upnp".into());
    }
    if is_new_file && !is_new_peer {
        notes.push(format!("the peer in {} keeps its data", config.settings.data_dir.display()));
    }
    if is_new_file && !machine.is_system {
        notes.push("the peer runs as your user; `sudo shoald setup` makes a system service".into());
    }
    notes
}

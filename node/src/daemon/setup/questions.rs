//! The questions that setup asks on a terminal: the cluster, the disks, UPnP and a confirmation.

use std::io::{self, Write};

use anyhow::{Context, ensure};
use node_api::config::{Config, redact};
use protocol_base::byte_count;
use toml::Table;

use super::machine::Machine;
use super::{config_file, disk_answer, mounts};
use crate::daemon::print_line;

/// What the operator must agree to after seeing the plan.
#[derive(Clone, Copy, Debug)]
pub(super) enum Confirmation {
    Continue,
    JoinUnencrypted,
    GiveUpBlocks,
}

fn ask(question: &str) -> anyhow::Result<String> {
    write!(io::stdout(), "{question} ")?;
    io::stdout().flush()?;
    let mut answer = String::new();
    let length = io::stdin().read_line(&mut answer).context("cannot read the answer")?;
    ensure!(length > 0, "cancelled. Nothing was changed");
    Ok(answer.trim().to_owned())
}

fn ask_until_valid<T>(
    question: &str,
    parse: impl Fn(&str) -> anyhow::Result<T>,
) -> anyhow::Result<T> {
    loop {
        match parse(&ask(question)?) {
            Ok(value) => return Ok(value),
            Err(error) => print_line(&redact(&error.to_string()))?,
        }
    }
}

pub(super) fn confirm(confirmation: Confirmation) -> anyhow::Result<bool> {
    Ok(match confirmation {
        Confirmation::Continue => {
            matches!(ask("Continue? [Y/n]")?.to_lowercase().as_str(), "" | "y" | "yes")
        }
        Confirmation::JoinUnencrypted => {
            matches!(ask("Join without encryption? [y/N]")?.to_lowercase().as_str(), "y" | "yes")
        }
        Confirmation::GiveUpBlocks => {
            ask("Type yes to give up the old disk's blocks for good:")?.eq_ignore_ascii_case("yes")
        }
    })
}

/// Adds the answers to `flags`, and returns whether there was anything to ask.
pub(super) fn ask_missing(
    machine: &Machine,
    given: &Config,
    offers_disks: bool,
    flags: &mut Table,
) -> anyhow::Result<bool> {
    let lacks_cluster = given.settings.cluster.is_none() && given.settings.join.is_none();
    if lacks_cluster {
        let question = "Name of a new cluster (such as home), or a ticket to join one:";
        flags.extend(ask_until_valid(question, |answer| parse_cluster(machine, answer))?);
    }
    let data_dir = &given.settings.data_dir;
    let lacks_disks = offers_disks && !given.witness && given.blocks_dirs.is_empty();
    let disks = if lacks_disks { mounts::candidates(data_dir) } else { Vec::new() };
    if disks.is_empty() {
        return Ok(lacks_cluster);
    }
    print_line("Shoal can store files in these places. It leaves their other contents alone.")?;
    for (number, path) in [data_dir].into_iter().chain(&disks).enumerate() {
        let free = byte_count::format(mounts::free_bytes(path));
        print_line(&format!("  {number}  {} ({free} free)", path.display()))?;
    }
    let question = "Enter 0, or the numbers of one or more other disks [0]:";
    let chosen = ask_until_valid(question, |answer| disk_answer::parse(answer, &disks))?;
    if !chosen.is_empty() {
        flags.insert("blocks-dir".into(), config_file::paths_value(&chosen));
    }
    Ok(true)
}

/// Returns whether UPnP could help this peer, and the operator has not decided on it.
pub(super) fn offers_upnp(config: &Config) -> bool {
    let is_on_network = |at: &String| at.starts_with("/ip4/") && !at.starts_with("/ip4/127.");
    !config.sources.contains_key("upnp")
        && config.announce.is_empty()
        && config.settings.federate
        && config.settings.listen.iter().any(is_on_network)
}

pub(super) fn ask_upnp() -> anyhow::Result<bool> {
    print_line("Friends link most easily with a peer port that the internet can reach.")?;
    let answer = ask("Ask the router to forward that port, and no other (UPnP)? [y/N]")?;
    Ok(matches!(answer.to_lowercase().as_str(), "y" | "yes"))
}

/// Returns the `cluster` or `join` setting that an answer stands for.
fn parse_cluster(machine: &Machine, answer: &str) -> anyhow::Result<Table> {
    ensure!(!answer.is_empty(), "Type a name or paste a ticket. Ctrl-C cancels.");
    // Even a truncated ticket must not become the name of a cluster.
    let is_ticket = redact(answer) != answer || (answer.starts_with("shoal1") && answer.len() > 12);
    let mut setting = Table::new();
    setting.insert(if is_ticket { "join" } else { "cluster" }.to_owned(), answer.into());
    config_file::parse(machine, &config_file::template(machine), &setting)?;
    Ok(setting)
}

//! Setup's handling of `--relay` and `--relay-for`, which also change an existing peer.

use std::collections::BTreeSet;

use node_api::config::Config;
use toml::{Table, Value};

use super::config_file;
use super::machine::Machine;

/// Moves the two flags from `flags` to the result, if they change the existing file.
pub(super) fn take_changes(
    machine: &Machine,
    file: &Table,
    flags: &mut Table,
) -> anyhow::Result<Table> {
    let current = config_file::parse(machine, file, &Table::new())?;
    let wanted = config_file::parse(machine, file, flags)?;
    let mut changes = Table::new();
    if flags.remove("relay").is_some() && wanted.relays != current.relays {
        changes.insert("relay".into(), wanted.relays.into());
    }
    // Admitting one home must not lock out the others.
    let before = BTreeSet::from_iter(current.relay_for);
    let mut clients = BTreeSet::from_iter(wanted.relay_for);
    if !clients.is_empty() {
        clients.extend(&before);
    }
    if flags.remove("relay-for").is_some() && clients != before {
        let ids = clients.iter().map(|peer| Value::from(peer.to_string()));
        changes.insert("relay-for".into(), Value::Array(ids.collect()));
    }
    Ok(changes)
}

pub(super) fn notes(config: &Config) -> impl Iterator<Item = String> {
    let audience = "while the audience is `everyone`, which is the default, a relay can list and fetch what you publish; run `shoal cluster config --audience friends`";
    let address = "`shoal doctor` shows the address that the users of this relay need";
    let notes = [(config.relays.is_empty(), audience), (config.relay_for.is_empty(), address)];
    notes.into_iter().filter(|(is_unset, _)| !is_unset).map(|(_, note)| note.to_owned())
}

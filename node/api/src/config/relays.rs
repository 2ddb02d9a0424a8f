//! The `relay` and `relay-for` settings.

use std::collections::BTreeSet;

use node_parsers::value;
use protocol_base::PeerId;
use toml::Value;

/// A peer advertises at most three relay addresses, and its cluster may need one of them.
const RELAYS_MAX: usize = 2;

/// Each admitted peer holds a connection.
const CLIENTS_MAX: usize = 256;

pub(super) fn addresses(value: &Value) -> Result<Vec<String>, String> {
    let addresses = list(value, RELAYS_MAX)?;
    let mut relays = BTreeSet::new();
    for address in &addresses {
        node_drivers::net::check_relay(address)
            .map_err(|why| format!("{address:?} is not a relay's address: {why}"))?;
        if !relays.insert(address.rsplit('/').next()) {
            return Err(format!("{address:?} names the same relay again; give one address"));
        }
    }
    Ok(addresses)
}

pub(super) fn clients(value: &Value) -> Result<Vec<PeerId>, String> {
    let parse = |text: &String| {
        text.parse().map_err(|_| {
            format!("{text:?} is not a peer id; `shoal doctor` on the refused machine shows it")
        })
    };
    list(value, CLIENTS_MAX)?.iter().map(parse).collect()
}

/// `none` is the empty list, with which setup can clear the setting.
fn list(value: &Value, count_max: usize) -> Result<Vec<String>, String> {
    let entries = value::texts(value)?;
    if entries.len() > count_max {
        return Err(format!("{} entries were given, but the limit is {count_max}", entries.len()));
    }
    Ok(if entries == ["none"] { Vec::new() } else { entries })
}

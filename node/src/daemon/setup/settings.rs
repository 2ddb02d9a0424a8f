//! Turns the flags into the settings of a new configuration, or compares them with an existing one.

use std::net::SocketAddr;
use std::path::PathBuf;

use anyhow::ensure;
use node_api::config::{Config, S3Address, SETTINGS};
use node_api::tls::{is_private, own_addresses};
use toml::{Table, Value};

use super::config_file::{self, path_value, paths_value};
use super::directories;
use super::machine::Machine;

const HTTPS_PORT: u16 = 443;

/// Validates the flags, and gives them the form that they have in a file.
pub(super) fn normalise(machine: &Machine, file: &Table, flags: &mut Table) -> anyhow::Result<()> {
    let configured = config_file::parse(machine, file, &Table::new())?.blocks_dirs;
    let given = config_file::parse(machine, file, flags)?;
    let choose = |paths: &[PathBuf]| {
        let chosen: Vec<_> = paths.iter().map(|it| directories::choose(it, &configured)).collect();
        paths_value(&chosen)
    };
    for setting in SETTINGS {
        let Some(value) = flags.get_mut(setting.name) else { continue };
        *value = match (setting.name, setting.value_name, value.as_str()) {
            ("blocks-dir", ..) => choose(&given.blocks_dirs),
            ("drain-dir", ..) => choose(&given.drain_dirs),
            // Links stay, because certificate tools renew a file by changing a link.
            (_, "DIR" | "FILE", Some(path)) => {
                path_value(&std::path::absolute(path)?.components().collect::<PathBuf>())
            }
            (_, "BOOL", Some(text @ ("true" | "false"))) => Value::from(text == "true"),
            _ => continue,
        };
    }
    Ok(())
}

/// Adds HTTPS and listeners for the LAN, unless the flags say otherwise.
pub(super) fn with_defaults(
    machine: &Machine,
    flags: &Table,
    port: Option<u16>,
) -> anyhow::Result<Table> {
    let mut settings = config_file::template(machine);
    let given = config_file::parse(machine, &settings, flags)?;
    let mut http = given.settings.http;
    if !flags.contains_key("http") {
        let answers_challenges =
            given.https.acme.as_ref().is_some_and(|it| it.dns_command.is_none());
        let default_port = if answers_challenges { HTTPS_PORT } else { http.port() };
        http = SocketAddr::from(([0, 0, 0, 0], port.unwrap_or(default_port)));
    }
    let s3 = SocketAddr::new(http.ip(), S3Address::DEFAULT.port());
    settings.insert("http".into(), http.to_string().into());
    settings.insert("s3".into(), s3.to_string().into());
    if given.https.is_automatic || (given.tls.is_none() && !flags.contains_key("tls")) {
        settings.insert("tls".into(), "auto".into());
        // Private addresses come first, except those of VPNs and containers.
        if let Some(public) = own_addresses(http.ip()).first().filter(|it| !is_private(**it)) {
            settings.insert("tls-name".into(), vec![public.to_string()].into());
        }
    }
    settings.extend(flags.clone());
    Ok(settings)
}

/// Refuses flags that contradict the existing file. `1GB` and `1000MB` do not differ.
pub(super) fn check_compatible(
    machine: &Machine,
    file: &Table,
    flags: &Table,
    port: Option<u16>,
) -> anyhow::Result<()> {
    let values = |config: &Config| config.describe().parse::<Table>();
    let config = config_file::parse(machine, file, &Table::new())?;
    let current = values(&config)?;
    let wanted = values(&config_file::parse(machine, file, flags)?)?;
    let mut differences = Vec::new();
    for (name, value) in flags {
        if current.get(name) != wanted.get(name) {
            let found = file.get(name).map_or_else(|| "not set".to_owned(), Value::to_string);
            differences.push(format!("{name} is {found}, but you asked for {value}"));
        }
    }
    let http = config.settings.http;
    if let Some(port) = port.filter(|port| *port != http.port()) {
        differences.push(format!("http is \"{http}\", but you asked for port {port}"));
    }
    ensure!(
        differences.is_empty(),
        "{} has other settings:\n  {}\nEdit that file, or omit these flags. Nothing was changed",
        machine.config_file.display(),
        differences.join("\n  ")
    );
    Ok(())
}

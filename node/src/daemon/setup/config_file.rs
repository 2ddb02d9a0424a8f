//! Reads and writes the configuration file. An edit keeps every byte outside the changed settings.

use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::{fmt, fs};

use anyhow::{Context, ensure};
use node_api::config::{self, Config, Layer, Source};
use toml::{Spanned, Table, Value};

use super::account::{self, Account};
use super::files;
use super::machine::Machine;

const HEADER: &str = "# Settings of shoald. Restart the peer after a change. `shoald config` describes every setting.\n\n";

/// The settings that the daemon would refuse, with one message for each.
#[derive(Debug)]
pub(crate) struct InvalidSettings(Vec<String>);

impl fmt::Display for InvalidSettings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0.join("\n"))
    }
}

impl std::error::Error for InvalidSettings {}

/// Returns the file's settings, or `None` if it is missing or sets only what the package's template does.
pub(super) fn read(machine: &Machine) -> anyhow::Result<Option<Table>> {
    if matches!(machine.config_file.try_exists(), Ok(false)) {
        return Ok(None);
    }
    let layer = config::file(&machine.config_file).map_err(|error| InvalidSettings(vec![error]))?;
    let settings: Table = layer.into_iter().map(|(name, (value, _))| (name, value)).collect();
    let template = template(machine);
    let is_edited = settings.iter().any(|(name, value)| template.get(name) != Some(value));
    Ok(is_edited.then_some(settings))
}

/// Returns whether setup has created a configuration file.
pub(in crate::daemon) fn has_written(path: &Path) -> bool {
    fs::read_to_string(path).is_ok_and(|text| text.contains(HEADER.trim_end()))
}

/// Returns the active settings of the package's template.
pub(super) fn template(machine: &Machine) -> Table {
    Table::from_iter([
        ("data-dir".to_owned(), path_value(&machine.default_data_dir)),
        ("print-admin-token".to_owned(), Value::from(false)),
    ])
}

/// Validates settings as the daemon would.
pub(super) fn parse(
    machine: &Machine,
    file: &Table,
    flags: &Table,
) -> Result<Config, InvalidSettings> {
    let layer = |table: &Table, source: Source| -> Layer {
        table.iter().map(|(name, value)| (name.clone(), (value.clone(), source.clone()))).collect()
    };
    let host = rustix::system::uname().nodename().to_string_lossy().into_owned();
    // The system service's own default would not be `default_data_dir`, so its file must name one.
    let data_home = (!machine.is_system).then(|| machine.default_data_dir.clone());
    let layers = vec![layer(file, Source::File), layer(flags, Source::Flag)];
    let config = Config::read(layers, &host, data_home).map_err(InvalidSettings)?;
    crate::daemon::scheme::apply(&config)
        .map_err(|error| InvalidSettings(vec![format!("{error:#}")]))
}

pub(super) fn path_value(path: &Path) -> Value {
    Value::String(path.to_string_lossy().into_owned())
}

pub(super) fn paths_value(paths: &[PathBuf]) -> Value {
    Value::Array(paths.iter().map(|path| path_value(path)).collect())
}

/// Returns where to keep a copy of the template, whose comments the operator may have changed.
pub(super) fn backup_path(machine: &Machine) -> Option<PathBuf> {
    let template = fs::read(&machine.config_file).ok()?;
    let mut path = machine.config_file.with_added_extension("orig");
    while fs::read(&path).is_ok_and(|earlier| earlier != template) {
        path.add_extension("orig");
    }
    Some(path)
}

pub(super) fn create(machine: &Machine, settings: &Table) -> anyhow::Result<()> {
    let path = &machine.config_file;
    ensure!(read(machine)?.is_none(), "{} has just changed; run setup again", path.display());
    let owner = Account { uid: account::current_user().uid, gid: machine.account()?.gid };
    let mode = if machine.is_system { 0o640 } else { 0o600 };
    if let Some(backup) = backup_path(machine) {
        files::write(&backup, &fs::read(path)?, owner, mode)?;
    }
    files::write(path, format!("{HEADER}{settings}").as_bytes(), owner, mode)
}

/// Changes some settings in one atomic write. An empty list removes its setting.
pub(super) fn edit(path: &Path, changes: &Table) -> anyhow::Result<()> {
    let original =
        fs::read_to_string(path).with_context(|| format!("cannot read {}", path.display()))?;
    let byte_order_mark = if original.starts_with('\u{feff}') { "\u{feff}" } else { "" };
    let mut text = original[byte_order_mark.len()..].to_owned();
    for (name, value) in changes {
        // The parser's own error would quote a line, which may contain a ticket.
        set(&mut text, name, value)
            .ok()
            .with_context(|| format!("{} is not valid TOML", path.display()))?;
    }
    text.insert_str(0, byte_order_mark);
    let metadata = fs::metadata(path)?;
    let owner = Account { uid: metadata.uid(), gid: metadata.gid() };
    files::write(path, text.as_bytes(), owner, metadata.mode() & 0o777)
}

fn set(text: &mut String, name: &str, value: &Value) -> Result<(), toml::de::Error> {
    let entries: BTreeMap<String, Spanned<Value>> = toml::from_str(text.as_str())?;
    let is_removal = value.as_array().is_some_and(Vec::is_empty);
    match entries.get(name).map(Spanned::span) {
        Some(span) if is_removal => {
            let start = text[..span.start].rfind('\n').map_or(0, |index| index + 1);
            let end = text[span.end..].find('\n').map_or(text.len(), |index| span.end + index + 1);
            text.replace_range(start..end, "");
        }
        Some(span) => text.replace_range(span, &value.to_string()),
        None if is_removal => {}
        None => {
            let newline = if text.contains("\r\n") { "\r\n" } else { "\n" };
            let separator = if text.ends_with('\n') { "" } else { newline };
            text.push_str(&format!("{separator}{name} = {value}{newline}"));
        }
    }
    Ok(())
}

//! The sources of settings: the configuration file and the environment.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::Read;
use std::path::Path;

use toml::Value;

use super::table::SETTINGS;

/// Known variables that are not settings: the path of the file, and those of the CLI.
const OTHER_VARIABLES: &[&str] = &[
    "SHOAL_CONFIG",
    "SHOAL_ENDPOINT",
    "SHOAL_TOKEN",
    "SHOAL_FENCE",
    "SHOAL_PROFILE",
    "SHOAL_CA_CERT",
];

const FILE_BYTES_MAX: u64 = 1 << 20;

/// Where a value was set, for messages.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Source {
    /// In the configuration file.
    File,
    /// In the environment variable of this name.
    Environment(String),
    /// By a flag.
    Flag,
}

/// Unparsed values, by key.
pub type Layer = BTreeMap<String, (Value, Source)>;

/// Returns the settings in a TOML file.
///
/// # Errors
/// One line: the file is unreadable, too large or not valid TOML.
pub fn file(path: &Path) -> Result<Layer, String> {
    let failed = |why: &str| format!("cannot read configuration file {}: {why}", path.display());
    let mut bytes = Vec::new();
    File::open(path)
        .and_then(|file| file.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes))
        .map_err(|error| failed(&error.to_string()))?;
    if bytes.len() as u64 > FILE_BYTES_MAX {
        return Err(failed("it is larger than 1 MiB"));
    }
    let text = String::from_utf8(bytes).ok().filter(|text| !text.contains('\0'));
    let text = text.ok_or_else(|| failed("unsupported encoding; save it as UTF-8"))?;
    let table: toml::Table = text.parse().map_err(|error| failed(&syntax_error(&text, &error)))?;
    Ok(table.into_iter().map(|(key, value)| (key, (value, Source::File))).collect())
}

/// Describes a TOML error without quoting the line, which may contain a join ticket.
fn syntax_error(text: &str, error: &toml::de::Error) -> String {
    let offset = error.span().map_or(0, |span| span.start);
    let index = text.bytes().take(offset).filter(|byte| *byte == b'\n').count();
    let key = text.lines().nth(index).and_then(|line| line.trim().split(['=', ':', ' ']).next());
    let setting = SETTINGS.iter().find(|setting| Some(setting.name) == key);
    let name = setting.map(|setting| format!(" ({})", setting.name)).unwrap_or_default();
    format!("invalid TOML on line {}{name}: {}", index + 1, error.message().replace('\n', " "))
}

/// Returns the settings in `SHOAL_*` environment variables.
#[must_use]
pub fn environment(variables: impl Iterator<Item = (String, String)>) -> Layer {
    variables
        .filter(|(name, _)| !OTHER_VARIABLES.contains(&name.as_str()))
        .filter_map(|(name, text)| {
            let lower = name.strip_prefix("SHOAL_")?.to_lowercase();
            let known = SETTINGS.iter().find(|setting| setting.name.replace('-', "_") == lower);
            let key = known.map_or(lower, |setting| setting.name.to_owned());
            Some((key, (Value::String(text), Source::Environment(name))))
        })
        .collect()
}

//! Merges the configuration layers and collects errors and warnings, each naming its setting.

use node_parsers::value;
use toml::Value;

use super::layers::{Layer, Source};
use super::table::{SETTINGS, SettingInfo};

/// A byte count below this, written without a unit, has probably lost its unit.
const PLAUSIBLE_BYTES_MIN: u64 = 16 << 10;

/// The merged settings, and the diagnostics so far.
pub(super) struct Reader {
    layer: Layer,
    pub(super) errors: Vec<String>,
    pub(super) warnings: Vec<String>,
}

impl Reader {
    /// Merges the layers. Later ones override earlier ones.
    pub(super) fn new(layers: Vec<Layer>) -> Self {
        let mut reader = Self { layer: Layer::new(), errors: Vec::new(), warnings: Vec::new() };
        let mut unknown_variables = Vec::new();
        for (name, (value, source)) in layers.into_iter().flatten() {
            if SETTINGS.iter().any(|setting| setting.name == name) {
                reader.layer.insert(name, (value, source));
            } else if let Source::Environment(variable) = &source {
                // The environment is shared: Kubernetes sets SHOAL_PORT for a service named shoal.
                let hint = closest(&name).map(|it| format!(" (did you mean {}?)", it.variable()));
                unknown_variables.push(format!("{variable}{}", hint.unwrap_or_default()));
            } else {
                let hint = match closest(&name) {
                    _ if value.is_table() => "the file has no [sections]".to_owned(),
                    Some(setting) => format!("did you mean {}?", setting.name),
                    None => "`shoald config` lists all settings".to_owned(),
                };
                reader.errors.push(format!("{}: unknown setting; {hint}", origin(&name, &source)));
            }
        }
        if !unknown_variables.is_empty() {
            let names = unknown_variables.join(", ");
            reader.warnings.push(format!("ignoring unknown environment variables: {names}"));
        }
        reader
    }

    /// Returns where a setting was given, or `None` if it was not.
    pub(super) fn source(&self, name: &str) -> Option<&Source> {
        self.layer.get(name).map(|(_, source)| source)
    }

    /// Parses a setting. Returns `None` if it is unset, or if it is invalid, which is recorded.
    pub(super) fn take<T>(
        &mut self,
        name: &str,
        parse: impl FnOnce(&Value) -> Result<T, String>,
    ) -> Option<T> {
        let (value, source) = self.layer.get(name)?;
        parse(value)
            .map_err(|why| self.errors.push(redact(&format!("{}: {why}", origin(name, source)))))
            .ok()
    }

    /// Like [`Self::take`], and warns about a value such as `capacity = 500`.
    pub(super) fn take_bytes(
        &mut self,
        name: &str,
        parse: impl FnOnce(&Value) -> Result<u64, String>,
    ) -> Option<u64> {
        let bytes = self.take(name, parse)?;
        let lacks_unit = value::number(&self.layer.get(name)?.0).is_ok();
        if lacks_unit && (1..PLAUSIBLE_BYTES_MIN).contains(&bytes) {
            self.warn(name, &format!("{bytes} means {bytes} bytes; add a unit such as MiB or GB"));
        }
        Some(bytes)
    }

    /// Records a warning about a setting, unless it has its default.
    pub(super) fn warn(&mut self, name: &str, warning: &str) {
        if let Some(source) = self.source(name) {
            self.warnings.push(format!("{}: {warning}", origin(name, source)));
        }
    }
}

fn origin(name: &str, source: &Source) -> String {
    match source {
        Source::File => format!("{} in the configuration file", name.escape_debug()),
        Source::Environment(variable) => variable.clone(),
        Source::Flag => format!("--{name}"),
    }
}

/// Returns the setting that `name` is probably a misspelling of.
fn closest(name: &str) -> Option<&'static SettingInfo> {
    let name = name.to_lowercase().replace('_', "-");
    let scored =
        SETTINGS.iter().map(|setting| (strsim::jaro_winkler(&name, setting.name), setting));
    let (score, setting) = scored.max_by(|a, b| a.0.total_cmp(&b.0))?;
    (score > 0.83).then_some(setting)
}

/// Removes join tickets and API tokens from a message that quotes user input.
#[must_use]
pub fn redact(message: &str) -> String {
    let is_separator = |c: char| !c.is_ascii_alphanumeric() && c != '_';
    let words = message.split(is_separator);
    let secrets = words.filter(|word| word.starts_with("shoal") && word.len() >= 40);
    secrets.fold(message.to_owned(), |message, secret| message.replace(secret, "<redacted>"))
}

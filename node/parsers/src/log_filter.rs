//! Validates the `log` setting.
//!
//! The logging library reads any unknown word as a module name and then logs nothing else, so a
//! mistyped level would turn logging off.

use toml::Value;
use tracing::level_filters::LevelFilter;
use tracing_subscriber::filter::Targets;

use crate::value;

/// Name prefixes of the crates in the daemon that log.
const CRATES: [&str; 20] = [
    "shoal",
    "node",
    "protocol",
    "openraft",
    "libp2p",
    "multistream",
    "quinn",
    "yamux",
    "hickory",
    "netlink",
    "if_watch",
    "tantivy",
    "rustls",
    "hyper",
    "axum",
    "tower",
    "tokio",
    "mio",
    "moka",
    "tracing",
];

const EXPECTED: &str =
    "use error, warn, info, debug, trace, off, or a filter such as info,node::net=debug";

/// Returns the filter in the form that [`Targets`] parses as intended.
pub fn parse(value: &Value) -> Result<String, String> {
    let text = value::text(value)?;
    let parts = text.split(',').map(str::trim).filter(|part| !part.is_empty());
    let directives: Option<Vec<String>> = parts.map(directive).collect();
    directives
        .map(|directives| (directives.len(), directives.join(",")))
        // A filter of only unknown modules would log nothing.
        .filter(|(count, filter)| unknown_modules(filter).count() < *count)
        .map(|(_, filter)| filter)
        .filter(|filter| filter.parse::<Targets>().is_ok())
        .ok_or_else(|| format!("{text:?} is not a log level or filter; {EXPECTED}"))
}

/// Returns the modules in a parsed filter that belong to no known crate.
pub fn unknown_modules(filter: &str) -> impl Iterator<Item = &str> {
    let modules = filter.split(',').filter_map(|directive| directive.split_once('='));
    modules.map(|(module, _)| module).filter(|module| !is_module(module))
}

fn directive(text: &str) -> Option<String> {
    match text.split_once('=') {
        Some((module, name)) => Some(format!("{}={}", module.trim(), level(name.trim())?)),
        None => level(text).or_else(|| is_module(text).then_some(text)).map(ToOwned::to_owned),
    }
}

fn level(name: &str) -> Option<&str> {
    match name.to_ascii_lowercase().as_str() {
        "" => None,
        "warning" => Some("warn"),
        "err" => Some("error"),
        "none" => Some("off"),
        _ => name.parse::<LevelFilter>().is_ok().then_some(name),
    }
}

fn is_module(text: &str) -> bool {
    let path = text.split_once("[{").map_or(text, |(path, _fields)| path);
    CRATES.iter().any(|name| path.starts_with(name))
        && path.split("::").flat_map(str::chars).all(|c| c.is_ascii_alphanumeric() || c == '_')
}

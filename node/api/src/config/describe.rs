//! Renders settings as a configuration file, and the settings table as the reference page.

use std::path::PathBuf;

use protocol_base::duration;
use toml::Value;

use super::settings::{Config, Settings};
use super::table::{KEYS, SETTINGS};

/// Width at which comments wrap.
const COMMENT_COLUMNS: usize = 100;

/// Returns a commented configuration file that reproduces `settings`.
#[must_use]
pub fn describe(settings: &Settings) -> String {
    KEYS.iter().map(|key| entry(key.name, key.help, value_of(settings, key.name))).collect()
}

impl Config {
    /// Returns a commented configuration file that reproduces this configuration.
    #[must_use]
    pub fn describe(&self) -> String {
        let is_set = |name: &str| self.sources.contains_key(name);
        let entries = SETTINGS.iter().map(|setting| {
            let value = match setting.name {
                "tls-cert" => self.tls.as_ref().map(|tls| quoted(&tls.cert.to_string_lossy())),
                "tls-key" => self.tls.as_ref().map(|tls| quoted(&tls.key.to_string_lossy())),
                "s3" => self.s3.address.setting().as_deref().map(quoted),
                "announce" => Some(list(&self.announce)),
                "s3-domain" => Some(list(&self.s3.domains)),
                "print-admin-token" => Some(self.print_admin_token.to_string()),
                "timeouts" => Some(quoted(&self.timeouts.to_string())),
                "stale-reads" => Some(self.stale_reads.to_string()),
                "change-feed-size" => Some(number(self.change_feed_bytes)),
                "snapshot-interval" => Some(quoted(&duration::format(self.snapshot_interval))),
                "memory" => Some(number(self.memory.total_bytes)),
                // Printing the derived size would detach the cache from `memory`.
                "cache" if is_set("memory") && !is_set("cache") => None,
                "blocks-dir" => paths(&self.blocks_dirs),
                "drain-dir" => paths(&self.drain_dirs),
                "compress" => Some(self.compress.to_string()),
                "encryption-key-file" => {
                    self.encryption_key_file.as_ref().map(|path| quoted(&path.to_string_lossy()))
                }
                "website" => {
                    Some(quoted(&self.website.map_or("off".to_owned(), |it| it.to_string())))
                }
                "website-domain" => Some(list(&self.website_domains)),
                "trusted-proxy" => Some(list(&self.trusted_proxies)),
                "health-socket" => {
                    self.health_socket.as_ref().map(|path| quoted(&path.to_string_lossy()))
                }
                "upnp" => Some(self.upnp.to_string()),
                "relay" => Some(list(&self.relays)),
                "relay-for" => Some(list(&self.relay_for)),
                "part-time" => Some(self.part_time.to_string()),
                "catalog-budget" => Some(number(self.catalog_budget)),
                "witness" => Some(self.witness.to_string()),
                "ocr" => Some(quoted(self.ocr.as_deref().unwrap_or("off"))),
                "extract-timeout" => Some(quoted(&duration::format(self.extract_timeout))),
                // The defaults of the HTTPS settings depend on each other, so they stay unset.
                name => match self.https.value_of(name) {
                    Some(value) => is_set(name).then(|| value.to_string()),
                    None => value_of(&self.settings, name),
                },
            };
            entry(setting.name, setting.help, value)
        });
        entries.collect()
    }
}

/// Returns the contents of `docs/operating/configuration.md`.
#[must_use]
pub fn reference() -> String {
    let rows = SETTINGS.iter().map(|setting| {
        let (help, default) = setting.help.rsplit_once(" Default: ").unwrap_or((setting.help, ""));
        let list = if setting.is_list() { " list" } else { "" };
        let default = default.trim_end_matches('.');
        format!("| `{}` | `{}`{list} | {help} | {default} |\n", setting.name, setting.value_name)
    });
    include_str!("reference.md").to_owned() + &rows.collect::<String>()
}

fn entry(name: &str, help: &str, value: Option<String>) -> String {
    let mut lines: Vec<String> = Vec::new();
    for word in help.split(' ') {
        match lines.last_mut() {
            Some(line) if line.len() + word.len() < COMMENT_COLUMNS => line.extend([" ", word]),
            Some(_) | None => lines.push(format!("# {word}")),
        }
    }
    lines.push(value.map_or_else(|| format!("# {name} ="), |value| format!("{name} = {value}")));
    lines.join("\n") + "\n\n"
}

fn value_of(settings: &Settings, name: &str) -> Option<String> {
    match name {
        "data-dir" => Some(quoted(&settings.data_dir.to_string_lossy())),
        "cluster" => settings.cluster.as_deref().map(quoted),
        "join" => settings.join.as_ref().map(|ticket| quoted(&ticket.to_text())),
        "name" => Some(quoted(&settings.name)),
        "zone" => Some(quoted(settings.zone.name())),
        "capacity" => settings.capacity_bytes.map(number),
        "cache" => Some(number(settings.cache_bytes)),
        "replicas" => Some(settings.replicas.get().to_string()),
        "grace" => Some(quoted(&duration::format(settings.grace))),
        "away" => Some(quoted(&duration::format(settings.away))),
        "scrub-within" => Some(quoted(&duration::format(settings.scrub_within))),
        "repair-rate" => Some(number(settings.repair_rate)),
        "steal" => Some(settings.steal.to_string()),
        "federate" => Some(settings.federate.to_string()),
        "catalog-quota" => Some(number(settings.catalog_quota)),
        "catalogs-quota" => Some(number(settings.catalogs_quota)),
        "allow-clusters" => Some(list(&settings.allow_clusters)),
        "block-clusters" => Some(list(&settings.block_clusters)),
        "guest-rate" => Some(number(settings.guest_rate)),
        "listen" => Some(list(&settings.listen)),
        "bootstrap" => Some(list(&settings.bootstrap)),
        "mdns" => Some(settings.mdns.to_string()),
        "http" => Some(quoted(&settings.http.to_string())),
        "private-metrics" => Some(settings.private_metrics.to_string()),
        "log" => Some(quoted(&settings.log)),
        "log-format" => Some(quoted(if settings.log_json { "json" } else { "text" })),
        _ => None,
    }
}

fn quoted(text: &str) -> String {
    Value::from(text).to_string()
}

/// TOML integers are signed, so larger numbers are written as strings.
fn number(number: u64) -> String {
    let text = number.to_string();
    if i64::try_from(number).is_ok() { text } else { quoted(&text) }
}

fn paths(paths: &[PathBuf]) -> Option<String> {
    match paths {
        [] => None,
        [only] => Some(quoted(&only.to_string_lossy())),
        several => Some(list(several.iter().map(|path| path.display()))),
    }
}

fn list(items: impl IntoIterator<Item = impl ToString>) -> String {
    Value::Array(items.into_iter().map(|item| item.to_string().into()).collect()).to_string()
}

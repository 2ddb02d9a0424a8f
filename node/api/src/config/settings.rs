//! Typed settings, with their defaults and valid ranges.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use node_parsers::{log_filter, value};
use node_runtime::env::MemoryBudget;
use protocol_base::ClusterId;
use protocol_base::id::IdError;
use protocol_base::invite::Ticket;
use protocol_base::limits::{
    CATALOG_BUDGET, CATALOG_QUOTA, CATALOGS_QUOTA, EXTRACT_CPU_MAX, GUEST_RATE, NAME_BYTES_MAX,
    REPAIR_AWAY, REPAIR_RATE, REPLICAS_MAX, SCRUB_PASS,
};
use protocol_base::timeouts::TimeoutPreset;
use protocol_base::topology::{ReplicaCount, Zone};
use protocol_metadata::metadata::feed::Ring;
use protocol_metadata::metadata::policy::Network;
use toml::Value;

use super::https::HttpsSettings;
use super::layers::{Layer, Source};
use super::reader::Reader;
use super::s3::S3Settings;
use super::table::SETTINGS;
use super::{extraction, website};

/// The complete configuration of the daemon.
#[derive(Clone, Debug)]
pub struct Config {
    /// Storage, cluster, network and log settings.
    pub settings: Settings,
    /// `tls-cert` and `tls-key`
    pub tls: Option<TlsFiles>,
    /// Automatic certificates, and the addresses that clients learn.
    pub https: HttpsSettings,
    /// `witness`, which also sets the capacity to 0 and turns federation off.
    pub witness: bool,
    /// `part-time`
    pub part_time: bool,
    /// `catalog-budget`, in bytes per day
    pub catalog_budget: u64,
    /// `s3` and `s3-domain`
    pub s3: S3Settings,
    /// `website`; `None` if it is off.
    pub website: Option<SocketAddr>,
    /// `website-domain`, in lower case.
    pub website_domains: Vec<String>,
    /// `trusted-proxy`
    pub trusted_proxies: Vec<Network>,
    /// `announce`
    pub announce: Vec<String>,
    /// `upnp`
    pub upnp: bool,
    /// `relay`
    pub relays: Vec<String>,
    /// `relay-for`
    pub relay_for: Vec<protocol_base::PeerId>,
    /// `print-admin-token`
    pub print_admin_token: bool,
    /// `timeouts`
    pub timeouts: TimeoutPreset,
    /// `stale-reads`
    pub stale_reads: bool,
    /// `change-feed-size`
    pub change_feed_bytes: u64,
    /// `snapshot-interval`
    pub snapshot_interval: Duration,
    /// `memory`. The size of the block cache is in [`Settings::cache_bytes`].
    pub memory: MemoryBudget,
    /// The first entry of `blocks-dir`.
    pub blocks_dir: Option<PathBuf>,
    /// `blocks-dir`
    pub blocks_dirs: Vec<PathBuf>,
    /// `drain-dir`, spelled as in `blocks_dirs`.
    pub drain_dirs: Vec<PathBuf>,
    /// `compress`
    pub compress: bool,
    /// `encryption-key-file`
    pub encryption_key_file: Option<PathBuf>,
    /// `health-socket`
    pub health_socket: Option<PathBuf>,
    /// `ocr`, such as `eng+deu`; `None` if it is off.
    pub ocr: Option<String>,
    /// `extract-timeout`
    pub extract_timeout: Duration,
    /// `--rejoin`, which exists only as a flag. Its ticket is in [`Settings::join`].
    pub rejoin: bool,
    /// `--reset-admin-token`, which exists only as a flag.
    pub reset_admin_token: bool,
    /// Where each explicitly given setting came from.
    pub sources: BTreeMap<&'static str, Source>,
    /// Input that was accepted but is probably a mistake.
    pub warnings: Vec<String>,
}

/// The PEM files for serving HTTPS.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TlsFiles {
    /// The certificate chain, server certificate first.
    pub cert: PathBuf,
    /// The private key.
    pub key: PathBuf,
}

/// Storage, cluster, network and log settings. [`SETTINGS`] documents each of them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Settings {
    /// `data-dir`
    pub data_dir: PathBuf,
    /// `cluster`; `None` generates a name, or keeps that of an existing cluster.
    pub cluster: Option<String>,
    /// `join`
    pub join: Option<Ticket>,
    /// `--moved`, which exists only as a flag.
    pub moved: bool,
    /// `name`
    pub name: String,
    /// `zone`
    pub zone: Zone,
    /// `capacity`, in bytes; `None`: 90 % of the device.
    pub capacity_bytes: Option<u64>,
    /// `cache`, in bytes
    pub cache_bytes: u64,
    /// `replicas`
    pub replicas: ReplicaCount,
    /// `grace`
    pub grace: Duration,
    /// `away`
    pub away: Duration,
    /// `scrub-within`
    pub scrub_within: Duration,
    /// `repair-rate`, in bytes per second
    pub repair_rate: u64,
    /// `steal`
    pub steal: bool,
    /// `federate`
    pub federate: bool,
    /// `catalog-quota`, in entries
    pub catalog_quota: u64,
    /// `catalogs-quota`, in entries
    pub catalogs_quota: u64,
    /// `allow-clusters`
    pub allow_clusters: BTreeSet<ClusterId>,
    /// `block-clusters`
    pub block_clusters: BTreeSet<ClusterId>,
    /// `guest-rate`, in bytes per second
    pub guest_rate: u64,
    /// `listen`
    pub listen: Vec<String>,
    /// `bootstrap`
    pub bootstrap: Vec<String>,
    /// `mdns`
    pub mdns: bool,
    /// `http`
    pub http: SocketAddr,
    /// `private-metrics`
    pub private_metrics: bool,
    /// `log`
    pub log: String,
    /// `log-format`: whether it is JSON.
    pub log_json: bool,
}

impl Config {
    /// Parses the layers, of which later ones override earlier ones. `host` and `data_home` are
    /// the defaults for `name` and `data-dir`.
    ///
    /// # Errors
    /// One line for each invalid setting, with its name and source.
    pub fn read(
        layers: Vec<Layer>,
        host: &str,
        data_home: Option<PathBuf>,
    ) -> Result<Self, Vec<String>> {
        let mut reader = Reader::new(layers);
        let sources: BTreeMap<_, _> = SETTINGS
            .iter()
            .filter_map(|setting| Some((setting.name, reader.source(setting.name)?.clone())))
            .collect();
        if data_home.is_none() && !sources.contains_key("data-dir") {
            reader.errors.push("data-dir is required, because there is no home directory".into());
        }
        if sources.contains_key("tls-cert") != sources.contains_key("tls-key") {
            reader.errors.push("tls-cert and tls-key must be set together".into());
        }
        let witness = reader.take("witness", value::boolean).unwrap_or(false);
        let part_time = reader.take("part-time", value::boolean).unwrap_or(false);
        let memory = reader
            .take("memory", memory)
            .or_else(|| witness.then(MemoryBudget::smallest))
            .unwrap_or_default();
        let mut settings =
            Settings::parse(&mut reader, host, data_home.unwrap_or_default(), &memory);
        if settings.cache_bytes > memory.total_bytes {
            reader.warn("memory", "the cache setting is larger, so the daemon will use more");
        }
        let health_socket = reader.take("health-socket", value::path);
        let blocks_dirs = reader.take("blocks-dir", blocks_dirs).unwrap_or_default();
        let drain_dirs = reader.take("drain-dir", |value| drain_dirs(value, &blocks_dirs));
        let compress = reader.take("compress", value::boolean).unwrap_or(false);
        let encryption_key_file = reader.take("encryption-key-file", value::key_path);
        let tls = reader.take("tls-cert", value::path).zip(reader.take("tls-key", value::path));
        let tls = tls.map(|(cert, key)| TlsFiles { cert, key });
        let mut https = HttpsSettings::parse(&mut reader, &settings);
        let ocr = reader.take("ocr", extraction::languages).flatten();
        let extract_timeout =
            reader.take("extract-timeout", extraction::timeout).unwrap_or(EXTRACT_CPU_MAX);
        if witness {
            if settings.capacity_bytes > Some(0) || !blocks_dirs.is_empty() {
                reader
                    .errors
                    .push("a witness stores no blocks; remove capacity and blocks-dir".into());
            }
            if settings.federate {
                reader.warn("federate", "has no effect on a witness");
            }
            if ocr.is_some() {
                reader.warn("ocr", "has no effect on a witness");
            }
            settings.capacity_bytes = Some(0);
            settings.federate = false;
        }
        let s3 = S3Settings::parse(&mut reader);
        let (website, website_domains) = website::parse(&mut reader);
        let trusted_proxies = reader.take("trusted-proxy", networks).unwrap_or_default();
        https.bucket_domains = [s3.domains.as_slice(), &website_domains].concat();
        https.has_proxy = !trusted_proxies.is_empty();
        let announce = reader.take("announce", announced).unwrap_or_default();
        let upnp = reader.take("upnp", value::boolean).unwrap_or(false);
        let relays = reader.take("relay", super::relays::addresses).unwrap_or_default();
        let relay_for = reader.take("relay-for", super::relays::clients).unwrap_or_default();
        let print_admin_token = reader.take("print-admin-token", value::boolean).unwrap_or(false);
        let timeouts = reader.take("timeouts", timeout_preset).unwrap_or_default();
        let stale_reads = reader.take("stale-reads", value::boolean).unwrap_or(false);
        let change_feed_bytes =
            reader.take_bytes("change-feed-size", value::bytes).unwrap_or(Ring::BYTES_DEFAULT);
        let catalog_budget =
            reader.take_bytes("catalog-budget", value::bytes).unwrap_or(CATALOG_BUDGET);
        let snapshot_interval =
            reader.take("snapshot-interval", seconds).unwrap_or(SNAPSHOT_INTERVAL);
        if !reader.errors.is_empty() {
            return Err(reader.errors);
        }
        Ok(Self {
            settings,
            tls,
            https,
            witness,
            part_time,
            catalog_budget,
            s3,
            website,
            website_domains,
            trusted_proxies,
            announce,
            upnp,
            relays,
            relay_for,
            print_admin_token,
            timeouts,
            stale_reads,
            change_feed_bytes,
            snapshot_interval,
            memory,
            blocks_dir: blocks_dirs.first().cloned(),
            blocks_dirs,
            drain_dirs: drain_dirs.unwrap_or_default(),
            compress,
            encryption_key_file,
            health_socket,
            ocr,
            extract_timeout,
            rejoin: false,
            reset_admin_token: false,
            sources,
            warnings: reader.warnings,
        })
    }
}

impl Settings {
    /// Returns the [`Config::settings`] of [`Config::read`].
    pub fn read(layers: Vec<Layer>, host: &str, data_home: PathBuf) -> Result<Self, Vec<String>> {
        Config::read(layers, host, Some(data_home)).map(|config| config.settings)
    }

    fn parse(reader: &mut Reader, host: &str, data_home: PathBuf, memory: &MemoryBudget) -> Self {
        let listen = reader.take("listen", addresses).unwrap_or_else(|| {
            [
                "/ip4/0.0.0.0/tcp/4779",
                "/ip4/0.0.0.0/udp/4779/quic-v1",
                "/ip6/::/tcp/4779",
                "/ip6/::/udp/4779/quic-v1",
            ]
            .map(ToOwned::to_owned)
            .to_vec()
        });
        let loopback_only = listen
            .iter()
            .all(|address| address.starts_with("/ip4/127.") || address.starts_with("/ip6/::1/"));
        let default_http = SocketAddr::from(([127, 0, 0, 1], 4780));
        let settings = Self {
            data_dir: reader.take("data-dir", value::path).unwrap_or(data_home),
            cluster: reader.take("cluster", |value| name(value, "cluster")),
            join: reader.take("join", ticket),
            moved: false,
            name: reader.take("name", |value| name(value, "peer")).unwrap_or_else(|| {
                let name: String =
                    host.chars().filter(|c| is_name_char(*c)).take(NAME_BYTES_MAX).collect();
                if name.is_empty() { "peer".to_owned() } else { name }
            }),
            zone: reader.take("zone", zone).unwrap_or_default(),
            capacity_bytes: reader.take_bytes("capacity", value::bytes),
            cache_bytes: reader
                .take_bytes("cache", value::bytes)
                .unwrap_or(memory.block_cache_bytes),
            replicas: reader.take("replicas", replicas).unwrap_or(THREE),
            grace: reader.take("grace", value::duration).unwrap_or(GRACE),
            away: reader.take("away", seconds).unwrap_or(REPAIR_AWAY),
            scrub_within: reader.take("scrub-within", seconds).unwrap_or(SCRUB_PASS),
            repair_rate: reader.take_bytes("repair-rate", rate).unwrap_or(REPAIR_RATE),
            steal: reader.take("steal", value::boolean).unwrap_or(true),
            federate: reader.take("federate", value::boolean).unwrap_or(true),
            catalog_quota: reader.take("catalog-quota", value::number).unwrap_or(CATALOG_QUOTA),
            catalogs_quota: reader.take("catalogs-quota", value::number).unwrap_or(CATALOGS_QUOTA),
            allow_clusters: reader.take("allow-clusters", clusters).unwrap_or_default(),
            block_clusters: reader.take("block-clusters", clusters).unwrap_or_default(),
            guest_rate: reader.take_bytes("guest-rate", rate).unwrap_or(GUEST_RATE),
            bootstrap: reader.take("bootstrap", addresses).unwrap_or_default(),
            mdns: reader.take("mdns", value::boolean).unwrap_or(!loopback_only),
            http: reader.take("http", socket_address).unwrap_or(default_http),
            private_metrics: reader.take("private-metrics", value::boolean).unwrap_or(true),
            log: reader.take("log", log_filter::parse).unwrap_or_else(|| "info".to_owned()),
            log_json: reader.take("log-format", log_format).unwrap_or(false),
            listen,
        };
        if settings.listen.is_empty() {
            reader.warn("listen", "the list is empty, so other peers cannot connect to this one");
        }
        if settings.mdns && loopback_only {
            reader.warn("mdns", "has no effect while listening only on loopback");
        }
        for module in log_filter::unknown_modules(&settings.log) {
            reader.warn("log", &format!("{module:?} is not a known module, such as node::net"));
        }
        settings
    }
}

const THREE: ReplicaCount = match ReplicaCount::new(3) {
    Some(count) => count,
    None => unreachable!(),
};

/// An hour: long enough to notice a mistake, short enough that space comes back the same day.
const GRACE: Duration = Duration::from_secs(3600);

/// Equal to the default grace period, so that the blocks of the newest snapshot normally still
/// exist.
const SNAPSHOT_INTERVAL: Duration = GRACE;

/// The minimum of every interval setting. A shorter `away` would react to brief disconnections, and
/// no scrub finishes faster.
const SECONDS_MIN: Duration = Duration::from_secs(1);

/// Parses a rate in bytes per second.
fn rate(value: &Value) -> Result<u64, String> {
    let size = value.as_str().and_then(|text| text.trim().strip_suffix("/s")).map(Value::from);
    match value::bytes(size.as_ref().unwrap_or(value))? {
        0 => Err("the rate must be greater than 0".to_owned()),
        bytes => Ok(bytes),
    }
}

/// The most entries in `blocks-dir`. Each has five threads.
const BLOCKS_DIRS_MAX: usize = 32;

fn is_same_path(a: &Path, b: &Path) -> bool {
    let resolve = |path: &Path| path.canonicalize().or_else(|_| std::path::absolute(path)).ok();
    resolve(a) == resolve(b)
}

fn blocks_dirs(value: &Value) -> Result<Vec<PathBuf>, String> {
    let dirs = value::paths(value)?;
    if dirs.len() > BLOCKS_DIRS_MAX {
        let count = dirs.len();
        return Err(format!("{count} directories were given, but the limit is {BLOCKS_DIRS_MAX}"));
    }
    for (index, dir) in dirs.iter().enumerate() {
        if dirs[..index].iter().any(|earlier| is_same_path(earlier, dir)) {
            return Err(format!("{dir:?} is listed twice"));
        }
    }
    Ok(dirs)
}

fn drain_dirs(value: &Value, blocks_dirs: &[PathBuf]) -> Result<Vec<PathBuf>, String> {
    let listed = value::paths(value)?.into_iter().map(|dir| {
        let found = blocks_dirs.iter().find(|listed| is_same_path(listed, &dir));
        found.cloned().ok_or_else(|| format!("{dir:?} is not listed in blocks-dir"))
    });
    let dirs = listed.collect::<Result<Vec<_>, _>>()?;
    if !dirs.is_empty() && blocks_dirs.iter().all(|dir| dirs.contains(dir)) {
        return Err("blocks-dir needs another directory to take the blocks".to_owned());
    }
    Ok(dirs)
}

fn memory(value: &Value) -> Result<MemoryBudget, String> {
    MemoryBudget::new(value::bytes(value)?).ok_or_else(|| {
        let minimum = MemoryBudget::TOTAL_BYTES_MIN >> 20;
        format!("{} is below the minimum of {minimum}MiB", value::shown(value))
    })
}

fn seconds(value: &Value) -> Result<Duration, String> {
    let time = value::duration(value)?;
    let shown = protocol_base::duration::format(time);
    if time < SECONDS_MIN { Err(format!("{shown} is below the minimum of 1s")) } else { Ok(time) }
}

fn ticket(value: &Value) -> Result<Ticket, String> {
    // The error must not quote the ticket, because even part of it is secret.
    Ticket::from_text(&value::text(value)?).map_err(|error| error.to_string())
}

fn is_name_char(c: char) -> bool {
    c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-')
}

fn name(value: &Value, what: &str) -> Result<String, String> {
    let name = value::text(value)?;
    if name.is_empty() || name.len() > NAME_BYTES_MAX || !name.chars().all(is_name_char) {
        return Err(format!(
            "{name:?} is not a valid {what} name (1 to {NAME_BYTES_MAX} letters, digits, '.', '_' or '-')"
        ));
    }
    Ok(name)
}

fn zone(value: &Value) -> Result<Zone, String> {
    let name = value::text(value)?;
    Zone::new(&name).ok_or_else(|| {
        format!("{name:?} is not a valid zone name (at most {NAME_BYTES_MAX} letters, digits, '.', '_' or '-')")
    })
}

fn replicas(value: &Value) -> Result<ReplicaCount, String> {
    let count = value::number(value).ok().and_then(|count| u8::try_from(count).ok());
    count
        .and_then(ReplicaCount::new)
        .ok_or_else(|| format!("{} is not a number from 1 to {REPLICAS_MAX}", value::shown(value)))
}

fn clusters(value: &Value) -> Result<BTreeSet<ClusterId>, String> {
    let texts = value::texts(value)?;
    texts.iter().map(|text| text.parse().map_err(|error: IdError| error.to_string())).collect()
}

fn networks(value: &Value) -> Result<Vec<Network>, String> {
    let parse = |text: &String| {
        text.parse()
            .map_err(|_| format!("{text:?} is not an IP address or a range such as 10.0.0.0/8"))
    };
    value::texts(value)?.iter().map(parse).collect()
}

fn addresses(value: &Value) -> Result<Vec<String>, String> {
    let addresses = value::texts(value)?;
    for address in &addresses {
        node_drivers::net::check_address(address).map_err(|why| {
            format!(
                "{address:?} is not a multiaddress ({why}); use the form /ip4/192.0.2.1/tcp/4779"
            )
        })?;
        if address.contains("/udp/") && !address.contains("/quic-v1") {
            return Err(format!("{address:?} needs /quic-v1 after the UDP port"));
        }
    }
    Ok(addresses)
}

/// The most addresses in `announce`. This leaves room for two others in the list that a peer
/// advertises.
const ANNOUNCED_MAX: usize = 4;

fn announced(value: &Value) -> Result<Vec<String>, String> {
    let mut complete = value::texts(value)?;
    complete.retain(|address| address.starts_with('/'));
    addresses(&complete.into())?;
    let addresses = value::texts(value)?;
    if addresses.len() > ANNOUNCED_MAX {
        let count = addresses.len();
        return Err(format!("{count} addresses were given, but the limit is {ANNOUNCED_MAX}"));
    }
    for address in &addresses {
        node_drivers::net::check_announced(address)
            .map_err(|why| format!("cannot announce {address:?}: {why}"))?;
    }
    Ok(addresses)
}

pub(super) fn socket_address(value: &Value) -> Result<SocketAddr, String> {
    let text = value.as_str().unwrap_or_default().trim();
    let local = text.strip_prefix("localhost:").map(|port| format!("127.0.0.1:{port}"));
    local.as_deref().unwrap_or(text).parse().map_err(|_| {
        format!("{} is not an IP address and port, such as 127.0.0.1:4780", value::shown(value))
    })
}

fn timeout_preset(value: &Value) -> Result<TimeoutPreset, String> {
    let unknown = |_| format!("{} is not a timeout preset; use lan or wan", value::shown(value));
    value::text(value)?.parse().map_err(unknown)
}

fn log_format(value: &Value) -> Result<bool, String> {
    match value::text(value)?.trim().to_ascii_lowercase().as_str() {
        "text" => Ok(false),
        "json" => Ok(true),
        _ => Err(format!("{} is not a log format; use text or json", value::shown(value))),
    }
}

#[cfg(test)]
mod tests;

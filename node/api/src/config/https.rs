//! The settings for automatic certificates, and for the addresses that clients learn.

use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use node_parsers::value;
use protocol_base::duration;
use protocol_metadata::metadata::address::{is_domain, parse_base_url};
use toml::Value;

use super::reader::Reader;
use super::settings::Settings;

const LIFETIME: Duration = Duration::from_hours(90 * 24);
const LIFETIME_MIN: Duration = Duration::from_secs(10);
/// Some clients refuse a server certificate that lasts much over a year.
const LIFETIME_MAX: Duration = Duration::from_hours(365 * 24);

const NAMES_MAX: usize = 16;

const LETS_ENCRYPT: &str = "https://acme-v02.api.letsencrypt.org/directory";

/// How a peer gets its certificates, and how clients find it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HttpsSettings {
    /// Whether `tls` is `auto`.
    pub is_automatic: bool,
    /// Whether the peer listens on a network, and no setting says whether it uses HTTPS there.
    pub is_unchosen: bool,
    /// What `serves_local_name` is with automatic HTTPS.
    wants_local_name: bool,
    /// `tls-name`, in lower case.
    pub names: Vec<String>,
    /// `s3-domain` and `website-domain`, whose subdomains name buckets.
    pub bucket_domains: Vec<String>,
    /// Whether `trusted-proxy` is set. A proxy may have its own certificates for other names.
    pub has_proxy: bool,
    /// `tls-lifetime`
    pub lifetime: Duration,
    /// `acme-domain` and the settings that go with it.
    pub acme: Option<AcmeSettings>,
    /// `client-url`
    pub endpoint: Option<String>,
    /// `local-name`
    pub serves_local_name: bool,
}

/// How to order a certificate from an ACME server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AcmeSettings {
    /// `acme-domain`, in lower case.
    pub domain: String,
    /// `acme-directory`
    pub directory: String,
    /// `acme-ca-cert`
    pub ca_cert: Option<PathBuf>,
    /// `acme-dns-command`
    pub dns_command: Option<PathBuf>,
}

impl HttpsSettings {
    pub(super) fn parse(reader: &mut Reader, settings: &Settings) -> Self {
        let acme = AcmeSettings::parse(reader);
        let is_automatic = reader.take("tls", mode).unwrap_or(acme.is_some());
        let is_reachable = !settings.http.ip().is_loopback();
        let choices = ["tls", "tls-cert", "acme-domain", "trusted-proxy"];
        let is_unchosen = is_reachable && choices.iter().all(|name| reader.source(name).is_none());
        if acme.is_some() && !is_automatic {
            reader.errors.push("acme-domain needs tls = auto".into());
        }
        if is_automatic && reader.source("tls-cert").is_some() {
            reader.errors.push("tls-cert cannot be combined with tls = auto or acme-domain".into());
        }
        let names = reader.take("tls-name", names).unwrap_or_default();
        if !is_automatic && !is_unchosen {
            for name in ["tls-name", "tls-lifetime"] {
                reader.warn(name, "has no effect without tls = auto");
            }
        }
        let local_name = reader.take("local-name", value::boolean);
        if local_name == Some(true) && !is_reachable {
            reader.warn("local-name", "has no effect while http is a loopback address");
        }
        Self {
            is_automatic,
            is_unchosen,
            wants_local_name: local_name.unwrap_or(settings.mdns),
            names,
            bucket_domains: Vec::new(),
            has_proxy: false,
            lifetime: reader.take("tls-lifetime", lifetime).unwrap_or(LIFETIME),
            acme,
            endpoint: reader.take("client-url", |value| parse_base_url(&value::text(value)?)),
            serves_local_name: is_reachable && local_name.unwrap_or(is_automatic && settings.mdns),
        }
    }

    /// Turns on automatic HTTPS, where no setting has chosen.
    pub fn choose_automatic(&mut self) {
        (self.is_automatic, self.serves_local_name) = (true, self.wants_local_name);
    }

    /// Returns the value of one of these settings.
    pub(super) fn value_of(&self, name: &str) -> Option<Value> {
        let path = |path: &Path| Value::from(path.to_string_lossy().into_owned());
        let acme = self.acme.as_ref();
        match name {
            "tls" | "local-name" if self.is_unchosen => None,
            "tls" => Some(if self.is_automatic { "auto" } else { "manual" }.into()),
            "tls-name" => Some(self.names.clone().into()),
            "tls-lifetime" => Some(duration::format(self.lifetime).into()),
            "acme-domain" => Some(acme?.domain.clone().into()),
            "acme-directory" => Some(acme?.directory.clone().into()),
            "acme-ca-cert" => acme?.ca_cert.as_deref().map(path),
            "acme-dns-command" => acme?.dns_command.as_deref().map(path),
            "client-url" => self.endpoint.clone().map(Value::from),
            "local-name" => Some(self.serves_local_name.into()),
            _ => None,
        }
    }
}

impl AcmeSettings {
    fn parse(reader: &mut Reader) -> Option<Self> {
        let directory = reader.take("acme-directory", directory);
        let ca_cert = reader.take("acme-ca-cert", value::path);
        let dns_command = reader.take("acme-dns-command", value::path);
        if reader.source("acme-domain").is_none() {
            for name in ["acme-directory", "acme-ca-cert", "acme-dns-command"] {
                reader.warn(name, "has no effect without acme-domain");
            }
        }
        Some(Self {
            domain: reader.take("acme-domain", public_domain)?,
            directory: directory.unwrap_or_else(|| LETS_ENCRYPT.to_owned()),
            ca_cert,
            dns_command,
        })
    }
}

fn mode(value: &Value) -> Result<bool, String> {
    match value.as_str().unwrap_or_default().trim().to_ascii_lowercase().as_str() {
        "auto" => Ok(true),
        "manual" => Ok(false),
        _ => Err(format!("{} is not a TLS mode; use auto or manual", value::shown(value))),
    }
}

fn fold(name: &str) -> String {
    name.trim().trim_end_matches('.').to_ascii_lowercase()
}

fn names(value: &Value) -> Result<Vec<String>, String> {
    let names = value::texts(value)?;
    if names.len() > NAMES_MAX {
        return Err(format!("{} names were given, but the limit is {NAMES_MAX}", names.len()));
    }
    // The root covers subdomains, so a single label such as `cloud` would give it a top-level domain.
    let is_qualified = |name: &str| is_domain(name) && name.contains('.');
    let parse = |text: &String| match (text.parse::<IpAddr>(), fold(text)) {
        (Ok(address), _) => Ok(address.to_string()),
        (Err(_), name) if is_qualified(name.strip_prefix("*.").unwrap_or(&name)) => Ok(name),
        (Err(_), _) => Err(format!(
            "{text:?} is not an IP address or a full host name, such as nas.example.net"
        )),
    };
    names.iter().map(parse).collect()
}

fn public_domain(value: &Value) -> Result<String, String> {
    let name = fold(&value::text(value)?);
    let is_public =
        name.contains('.') && !name.ends_with(".local") && name.parse::<IpAddr>().is_err();
    if is_public && is_domain(&name) {
        return Ok(name);
    }
    Err(format!("{} is not one public domain name, such as files.example.net", value::shown(value)))
}

fn directory(value: &Value) -> Result<String, String> {
    let url = reqwest::Url::parse(&value::text(value)?).ok().filter(|url| url.scheme() == "https");
    url.map(String::from).ok_or_else(|| format!("{} is not an https:// URL", value::shown(value)))
}

fn lifetime(value: &Value) -> Result<Duration, String> {
    Some(value::duration(value)?)
        .filter(|time| (LIFETIME_MIN..=LIFETIME_MAX).contains(time))
        .ok_or_else(|| format!("{} is not between 10s and 365d", value::shown(value)))
}

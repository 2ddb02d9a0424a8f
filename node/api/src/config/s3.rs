//! The settings of the S3 listener.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use node_parsers::value;
use toml::Value;

use super::reader::Reader;
use super::settings::socket_address;

/// Where the S3 API listens.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum S3Address {
    /// [`S3Address::DEFAULT`], if that port is free.
    Default,
    /// An address that the operator chose. The daemon does not start without it.
    Explicit(SocketAddr),
    /// The S3 API is disabled.
    Off,
}

impl S3Address {
    /// The address that is tried if none is configured.
    pub const DEFAULT: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 4781);

    /// Returns the value of the `s3` setting. The default has none, because a configured address
    /// must be free.
    pub(super) fn setting(self) -> Option<String> {
        match self {
            Self::Default => None,
            Self::Explicit(address) => Some(address.to_string()),
            Self::Off => Some("off".to_owned()),
        }
    }
}

/// The settings of the S3 listener.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct S3Settings {
    /// `s3`
    pub address: S3Address,
    /// `s3-domain`, in lower case.
    pub domains: Vec<String>,
}

impl S3Settings {
    pub(super) fn parse(reader: &mut Reader) -> Self {
        let address = reader.take("s3", address).unwrap_or(S3Address::Default);
        let domains = reader.take("s3-domain", domains).unwrap_or_default();
        if address == S3Address::Off && !domains.is_empty() {
            reader.warn("s3-domain", "has no effect while the S3 API is off");
        }
        Self { address, domains }
    }
}

fn address(value: &Value) -> Result<S3Address, String> {
    if value::boolean(value) == Ok(false) {
        return Ok(S3Address::Off);
    }
    socket_address(value).map(S3Address::Explicit).map_err(|_| {
        let shown = value::shown(value);
        format!("{shown} is neither off nor an IP address and port, such as 127.0.0.1:4781")
    })
}

pub(super) fn domains(value: &Value) -> Result<Vec<String>, String> {
    let is_label = |label: &str| {
        !label.is_empty() && label.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
    };
    let parse = |domain: String| {
        if domain.split('.').all(is_label) && domain.parse::<IpAddr>().is_err() {
            return Ok(domain.to_ascii_lowercase());
        }
        Err(format!("{domain:?} is not a domain name without a port, such as s3.example.net"))
    };
    value::texts(value)?.into_iter().map(parse).collect()
}

//! HTTP API types for a peer's S3 and website listeners.

use std::net::SocketAddr;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Where the responding peer listens. Response to `GET listeners`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Listeners {
    /// The S3 API; null if it is off.
    pub s3: Option<Listener>,
    /// Websites; null if they are off.
    pub website: Option<Listener>,
}

/// One listener. A proxy or a port mapping may give clients another address.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Listener {
    /// `http` or `https`.
    pub scheme: String,
    /// The IP address that it is bound to. `0.0.0.0` and `::` stand for all.
    pub address: String,
    /// Its TCP port.
    pub port: u16,
    /// The configured domains, whose subdomains name buckets.
    pub domains: Vec<String>,
}

impl Listener {
    /// Describes a listener that is bound to `address`.
    #[must_use]
    pub fn new(address: SocketAddr, is_tls: bool, domains: &[String]) -> Self {
        Self {
            scheme: if is_tls { "https" } else { "http" }.to_owned(),
            address: address.ip().to_string(),
            port: address.port(),
            domains: domains.to_vec(),
        }
    }
}

//! A client for the daemon on this machine.
//!
//! A certificate cannot identify that daemon: its root is not known yet, and an operator's own
//! certificate does not cover a local address. Before each request, the client instead asks the kernel
//! whether the daemon's user owns the listening socket. That user can read the admin token anyway.

use std::fs::{self, File};
use std::io::{self, Read};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, ensure};
use bytes::Bytes;
use node_api::config::Config;
use protocol_api::certificate_fingerprint;
use reqwest::redirect::Policy;
use reqwest::{Client, Method, RequestBuilder, StatusCode};
use rustix::fs::{Mode, OFlags};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::block_on;
use super::machine::Machine;
use crate::daemon::data_dir::ADMIN_TOKEN;

/// A joining daemon has bound its port, but does not answer yet.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
const TOKEN_BYTES_MAX: u64 = 1024;

/// The state of a listening socket in /proc/net/tcp.
const TCP_LISTEN: &str = "0A";

pub(super) struct LocalApi {
    client: Client,
    base_url: String,
    listener: SocketAddr,
    daemon_uid: u32,
    /// Only the founding peer has an admin token.
    token: Option<String>,
}

pub(super) struct ApiResponse {
    pub(super) status: StatusCode,
    body: Bytes,
}

impl LocalApi {
    pub(super) fn new(machine: &Machine, config: &Config) -> anyhow::Result<Self> {
        let listener = config.settings.http;
        let ip = match listener.ip() {
            ip if !ip.is_unspecified() => ip,
            IpAddr::V4(_) => Ipv4Addr::LOCALHOST.into(),
            IpAddr::V6(_) => Ipv6Addr::LOCALHOST.into(),
        };
        let client = Client::builder()
            .danger_accept_invalid_certs(true)
            .no_proxy()
            .redirect(Policy::none())
            .pool_max_idle_per_host(0)
            .build()?;
        Ok(Self {
            client,
            base_url: format!(
                "{}://{}",
                scheme(&crate::daemon::scheme::apply(config)?),
                SocketAddr::new(ip, listener.port())
            ),
            listener,
            daemon_uid: machine.account()?.uid,
            token: read_token(&config.settings.data_dir).ok(),
        })
    }

    pub(super) fn check_ready(&self) -> anyhow::Result<()> {
        let request = self.client.get(format!("{}/readyz", self.base_url));
        self.send(request.timeout(PROBE_TIMEOUT))?.check()
    }

    /// Returns the fingerprint of the cluster's root certificate. This needs no token.
    pub(super) fn root_fingerprint(&self) -> anyhow::Result<String> {
        let request = self.client.get(format!("{}/ca.crt", self.base_url));
        let response = self.send(request.timeout(REQUEST_TIMEOUT))?;
        response.check()?;
        let root = CertificateDer::from_pem_slice(&response.body).ok();
        Ok(certificate_fingerprint(&root.context("the peer's root certificate is invalid")?))
    }

    /// Returns how many zones store data, if this peer has the admin token.
    pub(super) fn zone_count(&self) -> Option<u64> {
        let request = self.client.get(format!("{}/metrics", self.base_url));
        let request = request.bearer_auth(self.token.as_ref()?);
        let response = self.send(request.timeout(REQUEST_TIMEOUT)).ok()?;
        let mut lines = std::str::from_utf8(&response.body).ok()?.lines();
        lines.find_map(|line| line.strip_prefix("shoal_cluster_zones ")?.parse().ok())
    }

    pub(super) fn has_token(&self) -> bool {
        self.token.is_some()
    }

    /// Sends a request for a path below `/api/v1/`, as the administrator.
    pub(super) fn call(
        &self,
        method: Method,
        path: &str,
        body: Option<Value>,
    ) -> anyhow::Result<ApiResponse> {
        let token = self.token.as_ref().context("this peer has no admin token")?;
        let mut request = self.client.request(method, format!("{}/api/v1/{path}", self.base_url));
        if let Some(body) = body {
            request = request.json(&body);
        }
        self.send(request.bearer_auth(token).timeout(REQUEST_TIMEOUT))
    }

    fn send(&self, request: RequestBuilder) -> anyhow::Result<ApiResponse> {
        let address = self.listener;
        let owner =
            listener_uid(address)?.with_context(|| format!("nothing listens on {address}"))?;
        ensure!(owner == self.daemon_uid, "another user's program listens on {address}");
        block_on(async {
            let response = request.send().await?;
            let status = response.status();
            anyhow::Ok(ApiResponse { status, body: response.bytes().await? })
        })?
    }
}

impl ApiResponse {
    pub(super) fn check(&self) -> anyhow::Result<()> {
        let problem: Value = serde_json::from_slice(&self.body).unwrap_or_default();
        let detail = problem["detail"].as_str().unwrap_or("no details");
        ensure!(self.status.is_success(), "the peer answered {}: {detail}", self.status);
        Ok(())
    }

    pub(super) fn json<T: DeserializeOwned>(&self) -> anyhow::Result<T> {
        self.check()?;
        serde_json::from_slice(&self.body).context("the peer's response is invalid")
    }
}

pub(super) fn scheme(config: &Config) -> &'static str {
    if config.https.is_automatic || config.tls.is_some() { "https" } else { "http" }
}

/// Follows no link, because root reads here from a directory that the daemon can write.
fn read_token(data_dir: &Path) -> io::Result<String> {
    let flags = OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    let file = File::from(rustix::fs::open(data_dir.join(ADMIN_TOKEN), flags, Mode::empty())?);
    Ok(io::read_to_string(file.take(TOKEN_BYTES_MAX))?.trim().to_owned())
}

/// Returns the owner of the socket that listens on exactly this address.
fn listener_uid(address: SocketAddr) -> anyhow::Result<Option<u32>> {
    let (path, octets) = match address.ip() {
        IpAddr::V4(ip) => ("/proc/net/tcp", ip.octets().to_vec()),
        IpAddr::V6(ip) => ("/proc/net/tcp6", ip.octets().to_vec()),
    };
    // The kernel prints an address as 32-bit words in the machine's byte order.
    let (words, _) = octets.as_chunks::<4>();
    let ip: String =
        words.iter().map(|word| format!("{:08X}", u32::from_ne_bytes(*word))).collect();
    let wanted = format!("{ip}:{:04X}", address.port());
    let table = fs::read_to_string(path).with_context(|| format!("cannot read {path}"))?;
    Ok(table.lines().find_map(|line| {
        let fields: Vec<&str> = line.split_whitespace().collect();
        let [_, local, _, TCP_LISTEN, _, _, _, uid, ..] = fields[..] else { return None };
        if local == wanted { uid.parse().ok() } else { None }
    }))
}

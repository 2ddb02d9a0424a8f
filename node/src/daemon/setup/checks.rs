//! Finds the reasons why a daemon would not start, before setup changes anything.

use std::fs::{self, File};
use std::io::ErrorKind;
use std::net::{SocketAddr, TcpListener, UdpSocket};

use anyhow::{Context, bail, ensure};
use node_api::config::{Config, S3Address};
use node_api::http::ServerCertificate;
use node_drivers::local_name;
use protocol_api::LocalNames;

use super::machine::Machine;
use super::{account, block_on, service, units};
use crate::daemon::encryption::Encryption;
use crate::daemon::format;

/// Lower ports need `CAP_NET_BIND_SERVICE`, unless the kernel is configured otherwise.
pub(super) const FIRST_UNPRIVILEGED_PORT: u16 = 1024;

/// A socket that the daemon binds.
#[derive(Debug)]
pub(super) struct Listener {
    setting: &'static str,
    pub(super) address: SocketAddr,
    is_udp: bool,
}

/// Returns the listeners that have a fixed port.
pub(super) fn listeners(config: &Config) -> Vec<Listener> {
    let tcp = |setting, address| Listener { setting, address, is_udp: false };
    let mut listeners = vec![tcp("http", config.settings.http)];
    if let S3Address::Explicit(address) = config.s3.address {
        listeners.push(tcp("s3", address));
    }
    listeners.extend(config.website.map(|address| tcp("website", address)));
    listeners.extend(config.settings.listen.iter().filter_map(|multiaddress| {
        let parts: Vec<&str> = multiaddress.split('/').collect();
        let [_, _, ip, transport, port, ..] = parts[..] else { return None };
        let address = SocketAddr::new(ip.parse().ok()?, port.parse().ok()?);
        Some(Listener { setting: "listen", address, is_udp: transport == "udp" })
    }));
    listeners.retain(|it| it.address.port() != 0);
    listeners
}

pub(super) fn check_startable(
    machine: &Machine,
    config: &Config,
    is_running: bool,
) -> anyhow::Result<()> {
    let data_dir = &config.settings.data_dir;
    let shown = data_dir.display();
    for path in config.blocks_dirs.iter().chain([data_dir]).chain(&config.encryption_key_file) {
        ensure!(path.is_absolute(), "the configuration needs an absolute path for {path:?}");
    }
    ensure!(config.settings.http.port() != 0, "setup needs a fixed port in http");
    format::check(data_dir)?;
    if is_running {
        return Ok(());
    }
    ensure!(!service::is_locked(data_dir), "another daemon uses {shown}; stop it first");
    check_ports(machine, config)
}

fn check_ports(machine: &Machine, config: &Config) -> anyhow::Result<()> {
    let first_allowed = fs::read_to_string("/proc/sys/net/ipv4/ip_unprivileged_port_start")
        .ok()
        .and_then(|text| text.trim().parse().ok())
        .unwrap_or(FIRST_UNPRIVILEGED_PORT);
    // Client ports stay bound, which reveals two settings with the same port.
    let mut bound = Vec::new();
    for Listener { setting, address, is_udp } in listeners(config) {
        let is_for_peers = setting == "listen";
        let outcome =
            if machine.is_system && !machine.uses_systemd && address.port() < first_allowed {
                Err(ErrorKind::PermissionDenied.into())
            } else if is_udp {
                UdpSocket::bind(address).map(drop)
            } else {
                TcpListener::bind(address).map(|it| bound.extend((!is_for_peers).then_some(it)))
            };
        // The default addresses for peers include IPv6, which a machine may lack.
        if let Err(error) = outcome
            && (!is_for_peers || address.is_ipv4() || error.kind() == ErrorKind::AddrInUse)
        {
            let flag = if setting == "http" { "port" } else { setting };
            bail!(
                "cannot listen on {address} ({setting}): {error}; choose another port with --{flag}"
            );
        }
    }
    Ok(())
}

/// Checks the keys, certificates and programs that the settings name.
pub(super) fn check_files(machine: &Machine, config: &Config) -> anyhow::Result<()> {
    Encryption::check(config)?;
    let mut paths = Vec::new();
    if let Some(tls) = &config.tls {
        block_on(ServerCertificate::watch(tls.clone()))?.map_err(anyhow::Error::msg)?;
        paths.extend([&tls.cert, &tls.key]);
    }
    if let Some(acme) = &config.https.acme {
        paths.extend(acme.ca_cert.iter().chain(&acme.dns_command));
    }
    // The system service receives the key as a credential.
    paths.extend(config.encryption_key_file.as_ref().filter(|_| !machine.is_sandboxed()));
    for path in paths {
        let shown = path.display();
        File::open(path).with_context(|| format!("cannot read {shown}"))?;
        ensure!(
            !machine.is_sandboxed() || !units::is_hidden(path),
            "the service cannot see {shown}; move it to /etc/shoal"
        );
        ensure!(
            !machine.is_system || account::has_access("-r", path),
            "the user {0} cannot read {shown}; give the group {0} access to it",
            account::NAME
        );
    }
    Ok(())
}

/// Looks for a new cluster's name on the LAN. A person who finds it taken probably meant to join, so
/// they get an error. A script gets a note, and the cluster uses its unique name.
pub(super) fn check_local_name(
    config: &Config,
    is_interactive: bool,
) -> anyhow::Result<Option<String>> {
    let settings = &config.settings;
    let is_announced = config.https.serves_local_name && settings.mdns && settings.join.is_none();
    let Some(cluster) = settings.cluster.as_ref().filter(|_| is_announced) else { return Ok(None) };
    let LocalNames { preferred, unique } = LocalNames::new(cluster, "ID");
    match block_on(local_name::is_taken(&preferred))? {
        Ok(false) => Ok(None),
        Ok(true) if is_interactive => bail!(
            "{preferred} is taken on this network. If that is your cluster, use --join TICKET. Otherwise choose another name, or accept {unique} with --cluster {cluster} --yes"
        ),
        Ok(true) => Ok(Some(format!("{preferred} is taken, so the new cluster will be {unique}"))),
        Err(error) => Ok(Some(format!("cannot check whether {preferred} is taken: {error}"))),
    }
}

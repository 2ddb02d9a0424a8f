//! Finishes a set-up: gives the cluster its URL, and shows the administrator how to sign in.

use std::thread::sleep;
use std::time::{Duration, Instant};

use anyhow::Context;
use node_api::config::Config;
use node_api::tls::own_endpoint;
use protocol_api::{Account, Endpoints, InvitationLink};
use protocol_metadata::metadata::address::parse_base_url;
use reqwest::{Method, StatusCode, Url};
use serde_json::json;

use super::local_api::{LocalApi, scheme};
use super::machine::Machine;
use super::wait::POLL_INTERVAL;
use super::{detached, qr};
use crate::daemon::data_dir::ADMIN_TOKEN;
use crate::daemon::print_line;

/// How long a ready peer may take to claim its `.local` name.
const LOCAL_NAME_TIMEOUT: Duration = Duration::from_secs(20);

const ZONES_ADVICE: &str = "By default, an upload waits until two zones have it, so a slow link between them slows uploads.\n\
    For faster uploads that can be at one site only for a while, run:\n  \
    shoal cluster config --wait-for-zones false\n";

/// The base URLs at which a device reaches the cluster.
struct Addresses {
    cluster: String,
    /// The `.local` name, or else the same as `peer`.
    local: String,
    peer: String,
    /// The fingerprint of the cluster's root, if this peer uses it.
    fingerprint: Option<String>,
    /// Whether `cluster` has a certificate from an ACME server.
    is_public: bool,
}

pub(super) fn print(machine: &Machine, config: &Config) -> anyhow::Result<()> {
    if !machine.uses_systemd {
        print_line(&detached::instructions(machine))?;
    }
    let http = config.settings.http;
    let peer = own_endpoint(&config.https, http, scheme(config) == "https")
        .unwrap_or_else(|| format!("{}://{http}", scheme(config)));
    print_line(&format!("This machine is a member of the cluster, at {peer}\n"))?;
    let api = LocalApi::new(machine, config)?;
    let sudo = machine.sudo();
    print_line(&format!(
        "Here, commands such as `{sudo}shoal doctor` need no login.\n\
         If the password is lost, `{sudo}shoal user invite admin` prints a link to choose a new one.\n"
    ))?;
    let has_zone = !config.settings.zone.name().is_empty();
    if api.zone_count().map_or(has_zone, |zones| zones > 1) {
        print_line(ZONES_ADVICE)?;
    }
    let Some(admin) = administrator(&api)? else {
        // Reading the cluster's URL needs a token, so this link leads to the peer itself.
        let root = config.https.is_automatic.then(|| api.root_fingerprint()).transpose()?;
        return print_login(&peer, root.as_deref());
    };
    let token_file = config.settings.data_dir.join(ADMIN_TOKEN);
    print_line(&format!(
        "Keep {} private: it is an administrator's token.\n",
        token_file.display()
    ))?;
    let addresses = settle_addresses(&api, config, peer)?;
    if admin.password_changed.is_some() {
        print_line(&format!("Sign in at {}", addresses.cluster))?;
    } else if prints_to_journal() {
        print_line("Run this command in a terminal to get the administrator's one-time link.")?;
    } else {
        let response = api.call(Method::POST, "users/admin/invitation", Some(json!({})))?;
        let link: InvitationLink = response.json().context("cannot invite the administrator")?;
        print_invitation(&addresses, &link.path.0)?;
    }
    let root = addresses.fingerprint.as_deref().filter(|_| !addresses.is_public);
    print_login(&addresses.cluster, root)?;
    print_line("For the next machine, choose \"Add a machine\" on the console's cluster page.")
}

fn print_login(url: &str, fingerprint: Option<&str>) -> anyhow::Result<()> {
    let fragment = fingerprint.map(|it| format!("/#ca={it}")).unwrap_or_default();
    print_line(&format!("On the command line: shoal login '{url}{fragment}' --user admin"))
}

/// Returns `None` unless this peer has a working token.
fn administrator(api: &LocalApi) -> anyhow::Result<Option<Account>> {
    if !api.has_token() {
        return Ok(None);
    }
    let response = api.call(Method::GET, "users/admin", None)?;
    match response.status {
        StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN | StatusCode::NOT_FOUND => Ok(None),
        _ => response.json().map(Some),
    }
}

/// Finds the cluster's addresses, and sets its URL if it has none.
fn settle_addresses(api: &LocalApi, config: &Config, peer: String) -> anyhow::Result<Addresses> {
    let endpoints = wait_for_local_name(api, config)?;
    let port = config.settings.http.port();
    let url_of = |host: &str| {
        parse_base_url(&format!("{}://{host}:{port}", scheme(config))).map_err(anyhow::Error::msg)
    };
    let local = endpoints.local_name.as_deref().map_or_else(|| Ok(peer.clone()), url_of)?;
    let acme = config.https.acme.as_ref();
    let cluster = match (&endpoints.url, acme) {
        (Some(url), _) => url.clone(),
        // The challenge needs port 443 of the domain to lead here, whatever this peer's port is.
        (None, Some(acme)) if acme.dns_command.is_none() => format!("https://{}", acme.domain),
        (None, Some(acme)) => url_of(&acme.domain)?,
        (None, None) => local.clone(),
    };
    // With a proxy or the operator's own certificate, setup does not know the name that clients use.
    if endpoints.url.is_none() && config.https.is_automatic {
        let response =
            api.call(Method::PATCH, "cluster/options", Some(json!({ "url": cluster })))?;
        response.check().context("cannot set the cluster's URL")?;
    }
    let url = Url::parse(&cluster)?;
    let is_public = acme.is_some_and(|acme| url.host_str() == Some(acme.domain.as_str()));
    let fingerprint = endpoints.ca_fingerprint.filter(|_| config.https.is_automatic);
    Ok(Addresses { cluster, local, peer, fingerprint, is_public })
}

fn wait_for_local_name(api: &LocalApi, config: &Config) -> anyhow::Result<Endpoints> {
    let start = Instant::now();
    loop {
        let endpoints: Endpoints = api.call(Method::GET, "endpoints", None)?.json()?;
        let is_pending = config.https.serves_local_name && endpoints.local_name.is_none();
        if !is_pending || start.elapsed() >= LOCAL_NAME_TIMEOUT {
            return Ok(endpoints);
        }
        sleep(POLL_INTERVAL);
    }
}

fn print_invitation(addresses: &Addresses, path: &str) -> anyhow::Result<()> {
    let Addresses { cluster, local, peer, fingerprint, is_public } = addresses;
    let mut fallbacks = Vec::new();
    let mut step = 1;
    if let Some(fingerprint) = fingerprint {
        let page = trust_page(local)?;
        let when = if *is_public { "To use local addresses" } else { "On each phone or computer" };
        print_line(&format!(
            "1. {when}, trust the cluster's certificate:\n   {page}\n   \
             Check that its SHA-256 fingerprint is\n   {fingerprint}\n\n{}",
            qr::draw(&page)?
        ))?;
        fallbacks.push(trust_page(peer)?);
        step += 1;
    }
    let link = format!("{cluster}{path}");
    print_line(&format!(
        "{step}. Choose a password for the user admin. Keep this one-time link private:\n   {link}\n\n{}",
        qr::draw(&link)?
    ))?;
    if *is_public {
        print_line(
            "The link works once the public certificate is issued; `shoal doctor` shows any problem.",
        )?;
    }
    if cluster != peer {
        fallbacks.push(format!("{peer}{path}"));
        let links = fallbacks.join("\n   ");
        print_line(&format!(
            "If a device cannot find that name, use this machine's address:\n   {links}\n"
        ))?;
    }
    Ok(())
}

/// The page is plain HTTP on the HTTPS port, so its URL must spell out even port 443.
fn trust_page(base_url: &str) -> anyhow::Result<String> {
    let url = Url::parse(base_url)?;
    let (host, port) =
        url.host_str().zip(url.port_or_known_default()).context("the peer's URL has no host")?;
    Ok(format!("http://{host}:{port}/trust"))
}

/// Whether systemd logs this process's output, as it does for a provisioning unit.
fn prints_to_journal() -> bool {
    let Ok(stream) = std::env::var("JOURNAL_STREAM") else { return false };
    let output = rustix::fs::fstat(std::io::stdout());
    output.is_ok_and(|output| stream == format!("{}:{}", output.st_dev, output.st_ino))
}

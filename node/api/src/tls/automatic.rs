//! Keeps this peer's certificates current, and chooses one for each connection.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::sync::Arc;
use std::time::Duration;

use node_drivers::env::real::RealEnv;
use node_peer::node::Node;
use node_runtime::env::Env;
use node_services::meta::Freshness;
use protocol_api::LocalNames;
use protocol_base::{Fault, Kind, WallTime};
use protocol_metadata::metadata::https::{self, AcmeRecord, Authority, HttpsOp};
use protocol_metadata::metadata::{Actor, Op, Refusal, SettingOp, Source, query};
use rustls::ServerConfig;
use rustls::server::Acceptor;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio_rustls::LazyConfigAcceptor;
use tokio_rustls::server::TlsStream;
use tracing::{debug, info, warn};

use super::addresses::own_addresses;
use super::authority::{self, BACKDATING_MS};
use super::issuer::{Identity, Issuer};
use super::validity::Validity;
use super::{CHECK_INTERVAL, COMMIT_TIMEOUT, acme};
use crate::config::HttpsSettings;

/// A certificate that is ready to be served.
#[derive(Clone, Debug)]
pub(super) struct LoadedCertificate {
    pub(super) config: Arc<ServerConfig>,
    pub(super) validity: Validity,
}

/// The certificates in use, and what they were made from.
#[derive(Clone, Debug)]
struct CertificateSet {
    own: Arc<Issuer>,
    acme_records: Vec<AcmeRecord>,
    by_domain: BTreeMap<String, LoadedCertificate>,
}

/// The certificates of a peer that has `tls = auto`.
#[derive(Clone, Debug)]
pub struct AutomaticTls {
    node: Arc<Node<RealEnv>>,
    current: watch::Receiver<CertificateSet>,
}

impl AutomaticTls {
    /// Issues this peer's certificate and starts the renewal tasks. If the cluster has no CA yet,
    /// this waits for a quorum and creates it.
    ///
    /// # Errors
    /// A file that the ACME settings name is unusable.
    pub async fn start(
        node: &Node<RealEnv>,
        settings: &HttpsSettings,
        bound: IpAddr,
    ) -> Result<Self, Fault> {
        let renewer = Renewer { node: node.clone(), settings: settings.clone(), bound };
        let orderer = settings.acme.as_ref().map(|it| acme::Orderer::new(node, it)).transpose()?;
        renewer.wait_for_authority().await?;
        let (sender, current) = watch::channel(renewer.refresh(None).await?);
        tokio::spawn(renewer.run(sender));
        if let Some(orderer) = orderer {
            tokio::spawn(orderer.run());
        }
        Ok(Self { node: Arc::new(node.clone()), current })
    }

    /// Returns the cluster's multicast DNS names.
    ///
    /// # Errors
    /// This peer has not received the cluster's settings yet.
    pub async fn local_names(node: &Node<RealEnv>) -> Result<LocalNames, Fault> {
        let settings = node.meta().read(Freshness::Local, query::settings).await?;
        let settings = settings.ok_or(Refusal::NotFounded)?;
        Ok(LocalNames::new(settings.name.as_str(), &settings.cluster.to_string()))
    }

    /// Performs the handshake. A connection that only validates an ACME challenge ends with an error.
    pub(crate) async fn accept(&self, stream: TcpStream) -> io::Result<TlsStream<TcpStream>> {
        let handshake = LazyConfigAcceptor::new(Acceptor::default(), stream).await?;
        let hello = handshake.client_hello();
        let domain = hello.server_name().unwrap_or_default().to_ascii_lowercase();
        if hello.alpn().is_some_and(|mut offered| offered.any(|it| it == acme::ALPN_PROTOCOL)) {
            let config =
                acme::challenge_config(&self.node, domain).await.map_err(io::Error::other)?;
            handshake.into_stream(config).await?.shutdown().await?;
            return Err(io::Error::other("the connection was an ACME challenge"));
        }
        handshake.into_stream(self.config_for(&domain).map_err(io::Error::other)?).await
    }

    fn config_for(&self, domain: &str) -> Result<Arc<ServerConfig>, Fault> {
        let current = self.current.borrow();
        match current.by_domain.get(domain) {
            Some(public) => Ok(Arc::clone(&public.config)),
            None => current.own.config_for(domain),
        }
    }
}

struct Renewer {
    node: Node<RealEnv>,
    settings: HttpsSettings,
    /// The address of the HTTP listener.
    bound: IpAddr,
}

impl Renewer {
    async fn wait_for_authority(&self) -> Result<(), Fault> {
        while self.node.meta().read(Freshness::Local, https::authority).await?.is_none() {
            match self.create_authority().await {
                Ok(()) => {}
                Err(fault) if fault.kind == Kind::Invalid => return Err(fault),
                Err(err) => {
                    warn!(%err, "cannot create the cluster's CA yet, so HTTPS has not started");
                    tokio::time::sleep(CHECK_INTERVAL).await;
                }
            }
        }
        Ok(())
    }

    async fn create_authority(&self) -> Result<(), Fault> {
        let meta = self.node.meta();
        if meta.read(Freshness::Latest, https::authority).await?.is_none() {
            let local = AutomaticTls::local_names(&self.node).await?;
            let root = authority::create(&local, &self.settings.names, 1, self.node.env().wall())?;
            let op = Op::Setting(SettingOp::Https(HttpsOp::SetAuthority(Box::new(root))));
            meta.propose(op, Actor::System, COMMIT_TIMEOUT).await?;
            info!("created the cluster's CA");
        }
        Ok(())
    }

    async fn run(self, sender: watch::Sender<CertificateSet>) {
        while !sender.is_closed() {
            tokio::time::sleep(CHECK_INTERVAL.min(self.settings.lifetime / 20)).await;
            let previous = sender.borrow().clone();
            match self.refresh(Some(&previous)).await {
                Ok(current) => drop(sender.send_replace(current)),
                // A lasting failure shows as an overdue certificate.
                Err(err) => debug!(%err, "cannot check the TLS certificates"),
            }
        }
    }

    async fn refresh(&self, previous: Option<&CertificateSet>) -> Result<CertificateSet, Fault> {
        let meta = self.node.meta();
        let now_ms = self.node.env().wall().as_unix_millis();
        let read =
            |state: &dyn Source| Ok((https::authority(state)?, https::cross_certificates(state)?));
        let (authority, mut cross_certificates) = meta.read(Freshness::Local, read).await?;
        let authority = authority.ok_or(Refusal::NotFounded)?;
        cross_certificates.retain(|der| Validity::of(der).is_some_and(|it| now_ms < it.end_ms));
        let acme_records = meta.read(Freshness::Local, https::acme_records).await?;
        let url = meta.read(Freshness::Local, query::cluster_url).await?;
        let hosts: Vec<String> =
            url.iter().chain(&self.settings.endpoint).filter_map(|url| https_host(url)).collect();
        let names = self.own_names(&authority, &hosts);
        let bucket_domains = self.settings.bucket_domains.clone();
        let identity = Identity { authority, cross_certificates, names, bucket_domains };
        let own = match previous.map(|it| &it.own) {
            Some(own) if own.identity == identity && self.is_fresh(own.validity) => Arc::clone(own),
            Some(_) | None => {
                let end_ms = now_ms + millis(self.settings.lifetime);
                Arc::new(Issuer::new(identity, Validity { start_ms: now_ms, end_ms })?)
            }
        };
        let mut by_domain = match previous.filter(|it| it.acme_records == acme_records) {
            Some(previous) => previous.by_domain.clone(),
            None => {
                let load = |record: &AcmeRecord| {
                    Some((record.domain.clone(), acme::load(record.certificate.as_ref()?).ok()?))
                };
                acme_records.iter().filter_map(load).collect()
            }
        };
        // Once its ACME certificate has expired, a domain can move to the cluster's own CA.
        let own_names = &own.identity.names;
        by_domain.retain(|domain, it| now_ms < it.validity.end_ms || !own_names.contains(domain));
        let current = CertificateSet { own, acme_records, by_domain };
        self.report(&current, &hosts).await?;
        Ok(current)
    }

    /// A certificate is also stale if the clock was far ahead when it was issued.
    fn is_fresh(&self, validity: Validity) -> bool {
        let now = self.node.env().wall();
        !validity.is_due(now) && validity.start_ms < now.as_unix_millis() + BACKDATING_MS / 2
    }

    /// Any peer may serve the cluster's names, so its certificate has all those of the root.
    fn own_names(&self, authority: &Authority, hosts: &[String]) -> BTreeSet<String> {
        let addresses = own_addresses(IpAddr::V6(Ipv6Addr::UNSPECIFIED));
        let addresses = addresses.into_iter().chain([IpAddr::V4(Ipv4Addr::LOCALHOST), self.bound]);
        let names = authority.names.iter().chain(&self.settings.names).chain(hosts).cloned();
        let all = names.chain(addresses.map(|address| address.to_string()));
        all.filter(|name| authority::permits(authority, name)).collect()
    }

    /// Reports the bucket domains and the `hosts` of URLs for which no certificate can be issued.
    fn uncovered_names(&self, current: &CertificateSet, hosts: &[String]) -> Vec<String> {
        if self.settings.has_proxy {
            return Vec::new();
        }
        let is_public = |host: &String| current.acme_records.iter().any(|it| it.domain == *host);
        let names =
            hosts.iter().filter(|host| !is_public(host)).chain(&self.settings.bucket_domains);
        names
            .filter(|name| !authority::permits(&current.own.identity.authority, name))
            .filter(|name| !self.settings.names.contains(name))
            .map(|name| format!(
                "the cluster's CA does not cover {name}; add it to tls-name and run `shoal cluster ca --replace`, or set trusted-proxy if a proxy serves it"
            ))
            .collect()
    }

    /// Publishes expiry times and problems for the status, `shoal doctor` and the metrics.
    async fn report(&self, current: &CertificateSet, hosts: &[String]) -> Result<(), Fault> {
        let read =
            |state: &dyn Source| Ok((https::last_removal(state)?, https::retired_acme(state)?));
        let (removal, retired) = self.node.meta().read(Freshness::Local, read).await?;
        let Identity { authority, names, .. } = &current.own.identity;
        let exposed = removal.filter(|time| authority::existed_at(authority, *time));
        let now_ms = self.node.env().wall().as_unix_millis();
        let own_domain = self.settings.acme.as_ref().map(|acme| &acme.domain);
        let mut certificates = vec![current.own.validity.status("peer")];
        certificates.extend(Validity::of(&authority.certificate).map(|it| it.status("root")));
        for (domain, loaded) in &current.by_domain {
            // The warning about a domain that was given up ends when its certificate expires.
            if own_domain == Some(domain) || now_ms < loaded.validity.end_ms {
                let mut status = loaded.validity.status("acme");
                status.domain.clone_from(domain);
                certificates.push(status);
            }
        }
        let refused = self.settings.names.iter().filter(|name| !names.contains(*name));
        let mut problems: Vec<String> = refused
            .map(|name| {
                format!("the cluster's CA does not cover {name}; run `shoal cluster ca --replace`")
            })
            .collect();
        problems.extend(self.uncovered_names(current, hosts));
        for keys in retired.iter().filter(|it| acme::is_unexpired(it, now_ms)) {
            problems.push(format!(
                "the previous certificate for {} is not revoked yet; a peer with that acme-domain does so once it has a new one",
                keys.domain
            ));
        }
        let advertised = own_addresses(self.bound).first().map(ToString::to_string);
        if let Some(address) = advertised.filter(|it| !names.contains(it))
            && self.settings.endpoint.is_none()
            && !self.settings.names.contains(&address)
        {
            problems.push(format!("the certificate lacks the public address {address}; add it to tls-name, or set client-url"));
        }
        let record = current.acme_records.iter().find(|record| own_domain == Some(&record.domain));
        if let Some(AcmeRecord { domain, error: Some(error), .. }) = record {
            problems.push(match error.starts_with(acme::REVOCATION_FAILED) {
                true => format!("{domain}: {error}"),
                false => format!("cannot get a certificate for {domain}: {error}"),
            });
        }
        self.node.peers().stats().update_details(|details| {
            for problem in problems.iter().filter(|it| !details.tls_problems.contains(it)) {
                warn!("{problem}");
            }
            details.certificates = certificates;
            details.tls_problems = problems;
            details.tls_names.clone_from(&self.settings.names);
            details.acme_domain = own_domain.cloned();
            details.root_exposed_ms = exposed.map(WallTime::as_unix_millis);
        });
        Ok(())
    }
}

fn millis(time: Duration) -> u64 {
    time.as_secs() * 1000
}

fn https_host(url: &str) -> Option<String> {
    let url = reqwest::Url::parse(url).ok().filter(|url| url.scheme() == "https")?;
    Some(url.host_str()?.trim_matches(['[', ']']).to_owned())
}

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
use protocol_base::{Fault, Kind};
use protocol_metadata::metadata::https::{self, AcmeRecord, Authority, HttpsOp};
use protocol_metadata::metadata::{Actor, FeatureLevel, Op, Refusal, SettingOp, Source, query};
use rustls::ServerConfig;
use rustls::server::Acceptor;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio_rustls::LazyConfigAcceptor;
use tokio_rustls::server::TlsStream;
use tracing::{debug, info, warn};

use super::addresses::own_addresses;
use super::authority::{self, BACKDATING_MS, signing_fault};
use super::validity::Validity;
use super::{CHECK_INTERVAL, COMMIT_TIMEOUT, acme, server_config};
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
    authority: Authority,
    own_names: BTreeSet<String>,
    own: LoadedCertificate,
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
    /// The feature level is too low, or a file that the ACME settings name is unusable.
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
        handshake.into_stream(self.config_for(&domain)).await
    }

    fn config_for(&self, domain: &str) -> Arc<ServerConfig> {
        let current = self.current.borrow();
        Arc::clone(&current.by_domain.get(domain).unwrap_or(&current.own).config)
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
        let read = |state: &dyn Source| Ok((query::level(state)?, https::authority(state)?));
        let (level, existing) = meta.read(Freshness::Latest, read).await?;
        if level < FeatureLevel::FILES {
            let detail = "tls = auto needs feature level 4; start this peer without it, upgrade \
                          every peer, and run `shoal cluster upgrade` first";
            return Err(Fault::new(Kind::Invalid, detail));
        }
        if existing.is_none() {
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
        let read = |state: &dyn Source| Ok((https::authority(state)?, https::acme_records(state)?));
        let (authority, acme_records) = self.node.meta().read(Freshness::Local, read).await?;
        let authority = authority.ok_or(Refusal::NotFounded)?;
        let own_names = self.own_names(&authority);
        let own = match previous.filter(|it| it.authority == authority && it.own_names == own_names)
        {
            Some(previous) if self.is_fresh(previous.own.validity) => previous.own.clone(),
            Some(_) | None => self.issue(&authority, &own_names)?,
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
        let now_ms = self.node.env().wall().as_unix_millis();
        by_domain.retain(|domain, it| now_ms < it.validity.end_ms || !own_names.contains(domain));
        let current = CertificateSet { authority, own_names, own, acme_records, by_domain };
        self.report(&current);
        Ok(current)
    }

    /// A certificate is also stale if the clock was far ahead when it was issued.
    fn is_fresh(&self, validity: Validity) -> bool {
        let now = self.node.env().wall();
        !validity.is_due(now) && validity.start_ms < now.as_unix_millis() + BACKDATING_MS / 2
    }

    /// Any peer may serve the cluster's names, so its certificate has all those of the root.
    fn own_names(&self, authority: &Authority) -> BTreeSet<String> {
        let addresses = own_addresses(IpAddr::V6(Ipv6Addr::UNSPECIFIED));
        let addresses = addresses.into_iter().chain([IpAddr::V4(Ipv4Addr::LOCALHOST), self.bound]);
        let names = authority.names.iter().chain(&self.settings.names).cloned();
        let all = names.chain(addresses.map(|address| address.to_string()));
        all.filter(|name| authority::permits(authority, name)).collect()
    }

    fn issue(
        &self,
        root: &Authority,
        names: &BTreeSet<String>,
    ) -> Result<LoadedCertificate, Fault> {
        let start_ms = self.node.env().wall().as_unix_millis();
        let validity = Validity { start_ms, end_ms: start_ms + millis(self.settings.lifetime) };
        let names: Vec<String> = names.iter().cloned().collect();
        info!(names = %names.join(","), "issuing this peer's TLS certificate");
        let (certificate, key) = authority::issue(root, names, validity)?;
        // The chain includes the root, for clients that know only its fingerprint.
        let chain = vec![certificate, root.certificate.clone().into()];
        Ok(LoadedCertificate {
            config: server_config(chain, key).map_err(signing_fault)?,
            validity,
        })
    }

    /// Publishes expiry times and problems for the status, `shoal doctor` and the metrics.
    fn report(&self, current: &CertificateSet) {
        let now_ms = self.node.env().wall().as_unix_millis();
        let own_domain = self.settings.acme.as_ref().map(|acme| &acme.domain);
        let mut certificates = vec![current.own.validity.status("peer")];
        certificates
            .extend(Validity::of(&current.authority.certificate).map(|it| it.status("root")));
        for (domain, loaded) in &current.by_domain {
            // The warning about a domain that was given up ends when its certificate expires.
            if own_domain == Some(domain) || now_ms < loaded.validity.end_ms {
                let mut status = loaded.validity.status("acme");
                status.domain.clone_from(domain);
                certificates.push(status);
            }
        }
        let refused = self.settings.names.iter().filter(|name| !current.own_names.contains(*name));
        let mut problems: Vec<String> = refused
            .map(|name| {
                format!("the cluster's CA does not cover {name}; run `shoal cluster ca --replace`")
            })
            .collect();
        let advertised = own_addresses(self.bound).first().map(ToString::to_string);
        if let Some(address) = advertised.filter(|it| !current.own_names.contains(it))
            && self.settings.endpoint.is_none()
            && !self.settings.names.contains(&address)
        {
            problems.push(format!("the certificate lacks the public address {address}; add it to tls-name, or set client-url"));
        }
        let record = current.acme_records.iter().find(|record| own_domain == Some(&record.domain));
        if let Some(AcmeRecord { domain, error: Some(error), .. }) = record {
            problems.push(format!("cannot get a certificate for {domain}: {error}"));
        }
        self.node.peers().stats().update_details(|details| {
            for problem in problems.iter().filter(|it| !details.tls_problems.contains(it)) {
                warn!("{problem}");
            }
            details.certificates = certificates;
            details.tls_problems = problems;
            details.tls_names.clone_from(&self.settings.names);
            details.acme_domain = own_domain.cloned();
        });
    }
}

fn millis(time: Duration) -> u64 {
    time.as_secs() * 1000
}

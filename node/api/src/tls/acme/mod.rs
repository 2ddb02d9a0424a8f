//! Gets one certificate for all peers from an ACME server (RFC 8555).
//!
//! One peer orders. The metadata carries the account, the pending challenge and the result, because
//! the server's validation can reach any peer. It also counts attempts, so that a new leader does not
//! start the backoff again and exceed the server's rate limits.

mod challenge;
mod client;
mod order;

use std::time::Duration;

use futures::future::join_all;
use node_drivers::env::real::RealEnv;
use node_peer::node::Node;
use node_runtime::env::Env;
use node_services::meta::Freshness;
use node_services::peers::fetch_stats;
use protocol_base::{Fault, Kind, PeerId};
use protocol_metadata::metadata::https::{self, AcmeCertificate, AcmeRecord, HttpsOp};
use protocol_metadata::metadata::{Actor, Op, SettingOp, Source};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use tokio::time::{sleep, timeout};
use tracing::{debug, info};

use super::automatic::LoadedCertificate;
use super::validity::Validity;
use super::{CHECK_INTERVAL, COMMIT_TIMEOUT, pkcs8_key, server_config};
use crate::config::AcmeSettings;
pub(super) use challenge::{ALPN_PROTOCOL, challenge_config};
use client::AcmeClient;

/// Seconds to wait after each number of unsuccessful orders. Let's Encrypt allows five failed
/// validations an hour.
const BACKOFF_S: [u64; 6] = [0, 10, 120, 600, 1200, 3600];

/// The time limit of one order, including the DNS command.
const ORDER_TIMEOUT: Duration = Duration::from_mins(20);

const PEER_TIMEOUT: Duration = Duration::from_secs(2);

/// The most characters of an error that are stored.
const ERROR_CHARS_MAX: usize = 400;

/// Checks that a chain matches its key, and prepares it for serving.
pub(super) fn load(certificate: &AcmeCertificate) -> Result<LoadedCertificate, String> {
    let chain: Result<Vec<_>, _> =
        CertificateDer::pem_slice_iter(certificate.chain.as_bytes()).collect();
    let chain = chain.unwrap_or_default();
    let validity = chain.first().and_then(|leaf| Validity::of(leaf));
    let validity = validity.ok_or("the server's response is not a certificate chain")?;
    let config = server_config(chain, pkcs8_key(&certificate.key.0));
    Ok(LoadedCertificate { config: config.map_err(|error| error.to_string())?, validity })
}

/// Orders and renews the certificate of this peer's `acme-domain`.
pub(super) struct Orderer {
    node: Node<RealEnv>,
    settings: AcmeSettings,
    client: AcmeClient,
    /// Until its first order, a peer waits only briefly, because the operator may have just
    /// corrected its settings.
    has_ordered: bool,
}

impl Orderer {
    pub(super) fn new(node: &Node<RealEnv>, settings: &AcmeSettings) -> Result<Self, Fault> {
        let client = AcmeClient::new(settings.ca_cert.as_deref());
        let client = client.map_err(|error| Fault::new(Kind::Invalid, error))?;
        Ok(Self { node: node.clone(), settings: settings.clone(), client, has_ordered: false })
    }

    pub(super) async fn run(mut self) {
        loop {
            if let Err(err) = self.order_if_due().await {
                debug!(%err, "cannot start an ACME order; will retry");
            }
            sleep(CHECK_INTERVAL).await;
        }
    }

    async fn order_if_due(&mut self) -> Result<(), Fault> {
        let mut record = self.read(Freshness::Local).await?;
        let now = self.node.env().wall();
        let steps_max = if self.has_ordered { BACKOFF_S.len() - 1 } else { 1 };
        let backoff_ms = 1000 * BACKOFF_S[steps_max.min(record.attempts as usize)];
        // Another peer's clock may be ahead, so the order of the two times does not matter.
        let is_waiting =
            now.as_unix_millis().abs_diff(record.ordered_at.as_unix_millis()) < backoff_ms;
        let is_current = record.certificate.as_ref().is_some_and(|it| self.is_current(it));
        if is_current || is_waiting || !self.is_responsible().await {
            return Ok(());
        }
        record.ordered_at = now;
        record.attempts = record.attempts.saturating_add(1);
        // A stale record fails here, before the server is contacted.
        self.store(record.clone()).await?;
        self.has_ordered = true;
        info!(domain = %record.domain, attempt = record.attempts, "ordering an ACME certificate");
        let outcome = timeout(ORDER_TIMEOUT, Box::pin(self.order(record.account))).await;
        let saved = match outcome.unwrap_or_else(|_| Err("the order timed out".into())) {
            Ok(certificate) => self.save(certificate).await.map_err(|fault| fault.detail),
            Err(error) => Err(error.to_string()),
        };
        let Err(error) = saved else { return Ok(()) };
        let error: String =
            error.replace(char::is_control, " ").chars().take(ERROR_CHARS_MAX).collect();
        // A later order by another peer owns the challenge and the error.
        self.update(|record| {
            if record.ordered_at == now {
                record.challenge = None;
                record.error = Some(error.clone());
            }
        })
        .await
    }

    async fn save(&self, certificate: AcmeCertificate) -> Result<(), Fault> {
        // Under a wrong clock every new certificate looks due, so the backoff must continue.
        let is_current = self.is_current(&certificate);
        self.update(|record| {
            record.certificate = Some(certificate.clone());
            record.challenge = None;
            record.attempts = if is_current { 0 } else { record.attempts };
            record.error = (!is_current)
                .then(|| "the new certificate is already due; check the clock".to_owned());
        })
        .await?;
        info!(domain = %self.settings.domain, "stored a new ACME certificate");
        Ok(())
    }

    fn is_current(&self, certificate: &AcmeCertificate) -> bool {
        let leaf = CertificateDer::from_pem_slice(certificate.chain.as_bytes());
        let validity = leaf.ok().and_then(|leaf| Validity::of(&leaf));
        certificate.directory == self.settings.directory
            && validity.is_some_and(|validity| !validity.is_due(self.node.env().wall()))
    }

    /// Among the online peers that have this domain, the leader orders, or else the lowest peer id.
    async fn is_responsible(&self) -> bool {
        let Some((_, Some(leader))) = self.node.meta().status().leader else { return false };
        let view = self.node.peers().view();
        let rank = |peer: PeerId| (peer != leader, peer);
        let mut ahead: Vec<PeerId> = view.peers().keys().copied().collect();
        ahead.retain(|peer| rank(*peer) < rank(view.own()) && view.is_online(*peer));
        let rpc = &self.node.objects().rpc;
        let reports =
            join_all(ahead.into_iter().map(|peer| fetch_stats(rpc, peer, PEER_TIMEOUT))).await;
        let mut domains =
            reports.into_iter().filter_map(|report| report.ok()??.details.acme_domain);
        !domains.any(|domain| domain == self.settings.domain)
    }

    async fn read(&self, freshness: Freshness) -> Result<AcmeRecord, Fault> {
        let domain = self.settings.domain.clone();
        let read = move |state: &dyn Source| https::acme_record(state, &domain);
        self.node.meta().read(freshness, read).await
    }

    async fn store(&self, mut record: AcmeRecord) -> Result<(), Fault> {
        record.revision += 1;
        let op = Op::Setting(SettingOp::Https(HttpsOp::SetAcme(Box::new(record))));
        self.node.meta().propose(op, Actor::System, COMMIT_TIMEOUT).await.map(drop)
    }

    /// Changes the record, and retries through conflicts and outages.
    async fn update(&self, change: impl Fn(&mut AcmeRecord)) -> Result<(), Fault> {
        loop {
            let attempt = async {
                let mut record = self.read(Freshness::Latest).await?;
                change(&mut record);
                self.store(record).await
            };
            match attempt.await {
                Err(fault) if fault.kind != Kind::Invalid => sleep(CHECK_INTERVAL).await,
                outcome => return outcome,
            }
        }
    }
}

//! Gets one certificate for all peers from an ACME server (RFC 8555).
//!
//! One peer orders. The metadata carries the account, the pending challenge and the result, because
//! the server's validation can reach any peer. It also counts attempts, so that a new leader does not
//! start the backoff again and exceed the server's rate limits.

mod challenge;
mod client;
mod order;
mod renewal_info;
mod revoke;

use std::time::Duration;

use futures::future::join_all;
use node_drivers::env::real::RealEnv;
use node_peer::node::Node;
use node_runtime::env::Env;
use node_services::calls::GetStats;
use node_services::meta::Freshness;
use protocol_base::date::extended_format;
use protocol_base::wire::Class;
use protocol_base::{Fault, Kind, PeerId, WallTime};
use protocol_metadata::metadata::https::{
    self, AcmeCertificate, AcmePause, AcmeRecord, HttpsOp, RetiredAcme,
};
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
use client::{AcmeClient, AcmeError, PAUSE_MS_MAX};
use renewal_info::RenewalInfo;
pub(super) use revoke::is_unexpired;

/// How the stored error of a revocation begins.
pub(super) const REVOCATION_FAILED: &str = "cannot revoke the previous keys";

/// The least time between orders, if the server asks to renew every certificate at once.
const EARLY_RENEWAL_GAP_MS: u64 = 3_600_000;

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

fn leaf_of(chain: &str) -> Option<CertificateDer<'static>> {
    CertificateDer::from_pem_slice(chain.as_bytes()).ok()
}

/// Orders and renews the certificate of this peer's `acme-domain`.
pub(super) struct Orderer {
    node: Node<RealEnv>,
    settings: AcmeSettings,
    client: AcmeClient,
    renewal_info: RenewalInfo,
    /// Until its first order, a peer waits only briefly, because the operator may have just
    /// corrected its settings.
    has_ordered: bool,
}

impl Orderer {
    pub(super) fn new(node: &Node<RealEnv>, settings: &AcmeSettings) -> Result<Self, Fault> {
        let client = AcmeClient::new(node.env().clone(), settings.ca_cert.as_deref());
        let client = client.map_err(|error| Fault::new(Kind::Invalid, error))?;
        Ok(Self {
            node: node.clone(),
            settings: settings.clone(),
            client,
            renewal_info: RenewalInfo::default(),
            has_ordered: false,
        })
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
        let domain = self.settings.domain.clone();
        let read = move |state: &dyn Source| {
            let record = https::acme_record(state, &domain)?;
            Ok((record, https::acme_pause(state, &domain)?, https::retired_acme(state)?))
        };
        let (mut record, pause, mut retired) =
            self.node.meta().read(Freshness::Local, read).await?;
        retired.retain(|it| it.domain == record.domain);
        let pause = pause.filter(|it| it.directory == self.settings.directory).unwrap_or_default();
        let now = self.node.env().wall();
        let steps_max = if self.has_ordered { BACKOFF_S.len() - 1 } else { 1 };
        let backoff_ms = 1000 * BACKOFF_S[steps_max.min(record.attempts as usize)];
        // Another peer's clock may be ahead, so the order of the two times does not matter.
        let elapsed_ms = now.as_unix_millis().abs_diff(record.ordered_at.as_unix_millis());
        if elapsed_ms < backoff_ms || self.is_paused(pause.until.max(self.client.paused_until())) {
            return Ok(());
        }
        let needs_order = self.needs_order(&record, &retired, elapsed_ms).await;
        if (!needs_order && retired.is_empty()) || !self.is_responsible().await {
            return Ok(());
        }
        record.ordered_at = now;
        record.attempts = record.attempts.saturating_add(1);
        // A stale record fails here, before the server is contacted.
        self.store(record.clone()).await?;
        self.has_ordered = true;
        // Revoking before the new certificate is stored would lock every client out.
        let outcome = match needs_order {
            true => self.renew(record).await,
            false => Box::pin(self.revoke_all(&retired, record)).await,
        };
        let Err(error) = outcome else { return Ok(()) };
        let error = error.to_string();
        let mut error: String =
            error.replace(char::is_control, " ").chars().take(ERROR_CHARS_MAX).collect();
        let until = self.client.paused_until();
        if self.is_paused(until) {
            error += &format!("; the server asks to wait until {}", extended_format(until));
            let pause = AcmePause { directory: self.settings.directory.clone(), until };
            let op = HttpsOp::PauseAcme { domain: self.settings.domain.clone(), pause };
            if let Err(err) = self.commit(op).await {
                debug!(%err, "only this peer knows of the ACME server's delay");
            }
        }
        // A later order by another peer owns the challenge and the error.
        self.update(|record| {
            if record.ordered_at == now {
                record.challenge = None;
                record.error = Some(error.clone());
            }
        })
        .await
    }

    /// A time far beyond the longest pause came from a wrong clock.
    fn is_paused(&self, until: WallTime) -> bool {
        let now_ms = self.node.env().wall().as_unix_millis();
        (1..=2 * PAUSE_MS_MAX).contains(&until.as_unix_millis().saturating_sub(now_ms))
    }

    async fn needs_order(
        &mut self,
        record: &AcmeRecord,
        retired: &[RetiredAcme],
        elapsed_ms: u64,
    ) -> bool {
        let Some(certificate) = &record.certificate else { return true };
        let is_retired = retired.iter().any(|it| it.chain.as_ref() == Some(&certificate.chain));
        if is_retired || record.account.is_none() || !self.is_current(certificate) {
            return true;
        }
        let now_ms = self.node.env().wall().as_unix_millis();
        (!self.has_ordered || record.attempts > 0 || elapsed_ms >= EARLY_RENEWAL_GAP_MS)
            && self.renewal_info.is_due(&self.client, certificate, now_ms).await
    }

    async fn renew(&self, record: AcmeRecord) -> Result<(), AcmeError> {
        info!(domain = %record.domain, attempt = record.attempts, "ordering an ACME certificate");
        let outcome = timeout(ORDER_TIMEOUT, Box::pin(self.order(record.account))).await;
        let certificate = outcome.map_err(|_| "the order timed out")??;
        self.save(certificate).await.map_err(|fault| fault.detail.into())
    }

    /// Tries all retired keys, so that one which the server refuses does not keep the others valid.
    async fn revoke_all(
        &self,
        retired: &[RetiredAcme],
        record: AcmeRecord,
    ) -> Result<(), AcmeError> {
        let mut outcome = Ok(());
        for keys in retired.iter().rev() {
            let revoked = self.revoke(keys, record.account.clone()).await;
            outcome = outcome.and(revoked);
        }
        outcome.map_err(|error| format!("{REVOCATION_FAILED}: {error}"))?;
        let reset = |record: &mut AcmeRecord| {
            record.attempts = 0;
            record.error = None;
        };
        Ok(self.update(reset).await?)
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
        let validity = leaf_of(&certificate.chain).and_then(|leaf| Validity::of(&leaf));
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
        let reports = join_all(
            ahead.into_iter().map(|peer| rpc.call(peer, Class::Control, GetStats, PEER_TIMEOUT)),
        )
        .await;
        let mut domains = reports.into_iter().filter_map(|report| report.ok()?.details.acme_domain);
        !domains.any(|domain| domain == self.settings.domain)
    }

    async fn read(&self, freshness: Freshness) -> Result<AcmeRecord, Fault> {
        let domain = self.settings.domain.clone();
        let read = move |state: &dyn Source| https::acme_record(state, &domain);
        self.node.meta().read(freshness, read).await
    }

    async fn store(&self, mut record: AcmeRecord) -> Result<(), Fault> {
        record.revision += 1;
        self.commit(HttpsOp::SetAcme(Box::new(record))).await
    }

    async fn commit(&self, op: HttpsOp) -> Result<(), Fault> {
        let op = Op::Setting(SettingOp::Https(op));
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

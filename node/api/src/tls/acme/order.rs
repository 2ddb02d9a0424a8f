//! The steps of one ACME order.

use std::time::Duration;

use instant_acme::{
    Account, AuthorizationStatus, ChallengeType, Error, Identifier, NewAccount, NewOrder, Order,
    OrderStatus, RetryPolicy,
};
use protocol_metadata::metadata::https::{AcmeAccount, AcmeCertificate, SecretBytes};
use rcgen::{CertificateParams, DistinguishedName, KeyPair};
use tracing::warn;

use super::challenge::DnsChallenge;
use super::client::AcmeError;
use super::{Orderer, load};

const POLLING: RetryPolicy = RetryPolicy::new().backoff(1.5).timeout(Duration::from_mins(3));

pub(super) fn problem_kind(error: &Error) -> Option<&str> {
    let Error::Api(problem) = error else { return None };
    problem.r#type.as_deref()?.rsplit(':').next()
}

/// Returns whether the server has forgotten or deactivated the account.
pub(super) fn is_account_gone(error: &Error) -> bool {
    matches!(problem_kind(error), Some("accountDoesNotExist" | "unauthorized"))
}

impl Orderer {
    pub(super) async fn open(&self, stored: AcmeAccount) -> Result<Account, Error> {
        let builder = Account::builder_with_http(Box::new(self.client.clone()));
        builder.from_parts(stored.url, stored.key.0.into(), stored.directory).await
    }

    pub(super) async fn order(
        &self,
        stored: Option<AcmeAccount>,
    ) -> Result<AcmeCertificate, AcmeError> {
        let mut order = self.begin(stored).await?;
        let mut published = None;
        let validated = self.validate(&mut order, &mut published).await;
        if let Some(record) = published
            && let Err(err) = record.run("cleanup").await
        {
            warn!(%err, "cannot remove the ACME challenge from DNS");
        }
        validated?;

        let key = KeyPair::generate()?;
        let mut params = CertificateParams::new([self.settings.domain.clone()])?;
        params.distinguished_name = DistinguishedName::new();
        order.finalize_csr(params.serialize_request(&key)?.der()).await?;
        let certificate = AcmeCertificate {
            directory: self.settings.directory.clone(),
            chain: order.poll_certificate(&POLLING).await?,
            key: SecretBytes(key.serialize_der()),
        };
        // An unusable response must not replace the certificate that the peers serve.
        load(&certificate)?;
        Ok(certificate)
    }

    /// Places the order with the stored account, or else with a new one.
    async fn begin(&self, stored: Option<AcmeAccount>) -> Result<Order, AcmeError> {
        let identifiers = [Identifier::Dns(self.settings.domain.clone())];
        let request = NewOrder::new(&identifiers);
        let builder = Account::builder_with_http(Box::new(self.client.clone()));
        let directory = self.settings.directory.clone();
        if let Some(stored) = stored.filter(|stored| stored.directory == directory) {
            let account = self.open(stored).await?;
            if let Some(id) = self.renewal_info.replaces() {
                match account.new_order(&NewOrder::new(&identifiers).replaces(id)).await {
                    // An interrupted order may already have claimed the replacement.
                    Err(_) if !self.is_paused(self.client.paused_until()) => {}
                    order => return Ok(order?),
                }
            }
            match account.new_order(&request).await {
                Err(error) if is_account_gone(&error) => {}
                order => return Ok(order?),
            }
        }
        let terms =
            NewAccount { contact: &[], terms_of_service_agreed: true, only_return_existing: false };
        let (account, credentials) = builder.create(&terms, directory.clone(), None).await?;
        let key = SecretBytes(credentials.private_key().secret_pkcs8_der().to_vec());
        let stored = AcmeAccount { directory, url: account.id().to_owned(), key };
        self.update(|record| record.account = Some(stored.clone())).await?;
        Ok(account.new_order(&request).await?)
    }

    /// Completes the domain's challenge. `published` receives the DNS record that needs removing.
    async fn validate<'a>(
        &'a self,
        order: &mut Order,
        published: &mut Option<DnsChallenge<'a>>,
    ) -> Result<(), AcmeError> {
        let mut authorizations = order.authorizations();
        let mut authorization =
            authorizations.next().await.ok_or("the order has no authorization")??;
        if authorization.status == AuthorizationStatus::Pending {
            let command = self.settings.dns_command.as_deref();
            let kind = command.map_or(ChallengeType::TlsAlpn01, |_| ChallengeType::Dns01);
            let missing = format!("the server does not offer the challenge {kind:?}");
            let mut challenge = authorization.challenge(kind).ok_or(missing)?;
            let proof = challenge.key_authorization();
            if let Some(command) = command {
                let domain = &self.settings.domain;
                let record = DnsChallenge { command, domain, value: proof.dns_value() };
                published.insert(record).run("present").await?;
            } else {
                let digest: [u8; 32] = proof.digest().as_ref().try_into()?;
                self.update(|record| record.challenge = Some(digest)).await?;
            }
            challenge.set_ready().await?;
        }
        if order.poll_ready(&POLLING).await? == OrderStatus::Ready {
            return Ok(());
        }
        // The reason is in the challenge, not in the order.
        let mut authorizations = order.authorizations();
        let mut authorization =
            authorizations.next().await.ok_or("the order has no authorization")??;
        let challenges = &authorization.refresh().await?.challenges;
        let reason = challenges.iter().find_map(|it| it.error.as_ref()?.detail.as_deref());
        Err(format!("validation failed: {}", reason.unwrap_or("the server gave no reason")).into())
    }
}

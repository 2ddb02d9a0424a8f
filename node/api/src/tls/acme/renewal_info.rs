//! Asks the server when to renew (RFC 9773). This is also how a peer learns of a revocation.

use instant_acme::CertificateIdentifier;
use protocol_base::date::parse_date;
use protocol_metadata::metadata::https::AcmeCertificate;
use x509_parser::extensions::ParsedExtension;

use super::client::{AcmeClient, AcmeError};
use super::leaf_of;
use crate::tls::validity::DAY_MS;

/// The time between requests, unless the server names one.
const INTERVAL_MS: u64 = DAY_MS / 4;
const INTERVAL_MS_MIN: u64 = 60_000;

/// What the server last said about a certificate. Times are in Unix milliseconds.
#[derive(Default)]
pub(super) struct RenewalInfo {
    id: Option<CertificateIdentifier<'static>>,
    renew_at_ms: Option<u64>,
    asked_at_ms: u64,
    interval_ms: u64,
}

impl RenewalInfo {
    /// Returns whether the server wants `certificate` renewed. After an error, its last answer holds.
    pub(super) async fn is_due(
        &mut self,
        client: &AcmeClient,
        certificate: &AcmeCertificate,
        now_ms: u64,
    ) -> bool {
        let id = identifier(certificate);
        if self.id != id {
            *self = Self { id, ..Self::default() };
        }
        if now_ms.abs_diff(self.asked_at_ms) >= self.interval_ms {
            self.asked_at_ms = now_ms;
            self.interval_ms = INTERVAL_MS;
            if let Err(err) = self.ask(client, &certificate.directory).await {
                tracing::warn!(%err, "cannot read the ACME server's renewal information");
            }
        }
        self.renew_at_ms.is_some_and(|time| time <= now_ms)
    }

    /// Returns the certificate that an order can name as replaced, to be exempt from rate limits.
    pub(super) fn replaces(&self) -> Option<CertificateIdentifier<'static>> {
        self.id.clone().filter(|_| self.renew_at_ms.is_some())
    }

    async fn ask(&mut self, client: &AcmeClient, directory: &str) -> Result<(), AcmeError> {
        let (directory, _) = client.get(directory).await?;
        let Some((url, id)) = directory["renewalInfo"].as_str().zip(self.id.as_ref()) else {
            return Ok(());
        };
        let (info, retry_after_ms) =
            client.get(&format!("{}/{id}", url.trim_end_matches('/'))).await?;
        self.interval_ms = retry_after_ms.unwrap_or(INTERVAL_MS).clamp(INTERVAL_MS_MIN, DAY_MS);
        let time = |name: &str| {
            Some(parse_date(info["suggestedWindow"][name].as_str()?)?.as_unix_millis())
        };
        let window = time("start").zip(time("end")).filter(|(start, end)| start <= end);
        let (start, end) = window.ok_or("the response has no valid window")?;
        // Serial numbers are random, so clusters spread over the window while their peers agree.
        let offset = u64::from(crc32fast::hash(id.serial.as_bytes())) % (end - start + 1);
        self.renew_at_ms = Some(start + offset);
        Ok(())
    }
}

fn identifier(certificate: &AcmeCertificate) -> Option<CertificateIdentifier<'static>> {
    let leaf = leaf_of(&certificate.chain)?;
    let (_, parsed) = x509_parser::parse_x509_certificate(&leaf).ok()?;
    let issuer_key = parsed.iter_extensions().find_map(|extension| {
        let ParsedExtension::AuthorityKeyIdentifier(id) = extension.parsed_extension() else {
            return None;
        };
        id.key_identifier.as_ref()
    })?;
    Some(CertificateIdentifier::new(issuer_key.0.into(), parsed.raw_serial().into()))
}

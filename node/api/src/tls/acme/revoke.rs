//! Revokes retired certificates and deactivates their accounts. Every step can be repeated.

use instant_acme::{Error, RevocationReason, RevocationRequest};
use node_runtime::env::Env;
use protocol_metadata::metadata::https::{AcmeAccount, HttpsOp, RetiredAcme};

use super::client::AcmeError;
use super::order::{is_account_gone, problem_kind};
use super::{Orderer, leaf_of};
use crate::tls::validity::Validity;

/// Returns whether retired keys include a certificate that clients still accept.
pub(in crate::tls) fn is_unexpired(retired: &RetiredAcme, now_ms: u64) -> bool {
    let leaf = retired.chain.as_deref().and_then(leaf_of);
    leaf.and_then(|leaf| Validity::of(&leaf)).is_some_and(|validity| now_ms < validity.end_ms)
}

impl Orderer {
    pub(super) async fn revoke(
        &self,
        retired: &RetiredAcme,
        current: Option<AcmeAccount>,
    ) -> Result<(), AcmeError> {
        let account = self.open(retired.account.clone()).await?;
        if is_unexpired(retired, self.node.env().wall().as_unix_millis())
            && let Some(certificate) = &retired.chain.as_deref().and_then(leaf_of)
        {
            let reason = Some(RevocationReason::KeyCompromise);
            let mut outcome = account.revoke(&RevocationRequest { certificate, reason }).await;
            // A thief can close the old account. The new one has proved control of the domain.
            if outcome.as_ref().is_err_and(is_account_gone)
                && let Some(current) = current
            {
                let request = RevocationRequest { certificate, reason: None };
                outcome = self.open(current).await?.revoke(&request).await;
            }
            let is_failure = |error: &Error| problem_kind(error) != Some("alreadyRevoked");
            outcome.err().filter(is_failure).map_or(Ok(()), Err)?;
        }
        account.clone().deactivate().await?;
        // The library ignores the response to a deactivation, so check that it took effect.
        if !account.update_contacts(&[]).await.is_err_and(|error| is_account_gone(&error)) {
            return Err("the server did not deactivate the account".into());
        }
        let domain = retired.domain.clone();
        tracing::info!(%domain, "revoked the previous ACME certificate and account");
        Ok(self.commit(HttpsOp::ForgetRetired { revision: retired.revision, domain }).await?)
    }
}

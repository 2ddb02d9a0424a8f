//! Applies [`HttpsOp`].

use serde::Serialize;

use crate::metadata::address::is_domain;
use crate::metadata::apply::step::{Step, Stop, invalid};
use crate::metadata::command::Op;
use crate::metadata::https::{
    self, ACME_DOMAINS_MAX, AcmeRecord, Authority, HttpsOp, RECORD_BYTES_MAX, RetiredAcme,
};
use crate::metadata::setting::{SettingOp, SettingRefusal};
use crate::metadata::{keys, table};

fn check_revision(stored: u64, new: u64) -> Result<(), Stop> {
    match stored.checked_add(1) == Some(new) {
        true => Ok(()),
        false => Err(SettingRefusal::StaleRevision.into()),
    }
}

impl Step<'_> {
    pub(super) fn https(&mut self, op: &HttpsOp) -> Result<(), Stop> {
        self.require_level(op.rules().0)?;
        match op {
            HttpsOp::SetAuthority(authority) => self.set_authority(authority),
            HttpsOp::ReplaceAuthority { authority, cross_certificates } => {
                self.set_authority(authority)?;
                self.set_https_record(keys::CROSS_CERTIFICATES.to_vec(), cross_certificates)?;
                self.retire_acme_keys(authority.revision)
            }
            _ if self.user().is_some() => Err(invalid("only a peer can order a certificate")),
            HttpsOp::SetAcme(record) => self.set_acme(record),
            HttpsOp::ForgetRetired { revision, domain } => {
                self.delete(keys::retired_acme(*revision, domain));
                Ok(())
            }
            HttpsOp::PauseAcme { domain, pause } => match self.draft_has(&keys::acme(domain))? {
                true => self.set_https_record(keys::acme_pause(domain), pause),
                false => Err(invalid("the ACME domain has no record")),
            },
        }
    }

    /// Each certificate stays in its record, so that peers serve it until they have a new one.
    fn retire_acme_keys(&mut self, revision: u64) -> Result<(), Stop> {
        for mut record in https::acme_records(&self.draft)? {
            let Some(account) = record.account.take() else { continue };
            let chain = record.certificate.as_ref().map(|it| it.chain.clone());
            let retired = RetiredAcme { revision, domain: record.domain.clone(), account, chain };
            self.set(keys::retired_acme(revision, &record.domain), &retired)?;
            record.revision += 1;
            record.attempts = 0;
            self.set(keys::acme(&record.domain), &record)?;
        }
        Ok(())
    }

    fn set_authority(&mut self, authority: &Authority) -> Result<(), Stop> {
        let stored = https::authority(&self.draft)?.map_or(0, |stored| stored.revision);
        check_revision(stored, authority.revision)?;
        self.set_https_record(keys::AUTHORITY.to_vec(), authority)?;
        let without_key = Authority { revision: authority.revision, ..Authority::default() };
        self.audit(Op::Setting(SettingOp::Https(HttpsOp::SetAuthority(Box::new(without_key)))))
    }

    fn set_acme(&mut self, record: &AcmeRecord) -> Result<(), Stop> {
        if !is_domain(&record.domain) {
            return Err(invalid("the ACME domain is not a lower-case host name"));
        }
        let records = https::acme_records(&self.draft)?;
        let stored = records.iter().find(|stored| stored.domain == record.domain);
        check_revision(stored.map_or(0, |stored| stored.revision), record.revision)?;
        // Failed orders for misspelled domains must not push out a certificate that is in use.
        let oldest = records.iter().min_by_key(|it| (it.certificate.is_some(), it.ordered_at));
        if let Some(oldest) = oldest
            && stored.is_none()
            && records.len() >= ACME_DOMAINS_MAX
        {
            self.delete(keys::acme(&oldest.domain));
            if self.draft_has(&keys::acme_pause(&oldest.domain))? {
                self.delete(keys::acme_pause(&oldest.domain));
            }
        }
        self.set_https_record(keys::acme(&record.domain), record)
    }

    fn set_https_record(&mut self, key: Vec<u8>, record: &impl Serialize) -> Result<(), Stop> {
        if table::bytes(&key, record)?.len() > RECORD_BYTES_MAX {
            return Err(invalid(format!("a certificate record exceeds {RECORD_BYTES_MAX} bytes")));
        }
        Ok(self.set(key, record)?)
    }
}

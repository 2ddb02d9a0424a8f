//! Applies [`HttpsOp`].

use serde::Serialize;

use super::step::{Step, Stop, invalid};
use crate::metadata::address::is_domain;
use crate::metadata::command::Op;
use crate::metadata::https::{
    self, ACME_DOMAINS_MAX, AcmeRecord, Authority, HttpsOp, RECORD_BYTES_MAX,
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
        match op {
            HttpsOp::SetAuthority(authority) => self.set_authority(authority),
            HttpsOp::SetAcme(record) => self.set_acme(record),
        }
    }

    fn set_authority(&mut self, authority: &Authority) -> Result<(), Stop> {
        let stored = https::authority(&self.draft)?.map_or(0, |stored| stored.revision);
        check_revision(stored, authority.revision)?;
        self.set_https_record(keys::AUTHORITY.to_vec(), authority)?;
        let without_key = Authority { revision: authority.revision, ..Authority::default() };
        self.audit(Op::Setting(SettingOp::Https(HttpsOp::SetAuthority(Box::new(without_key)))))
    }

    fn set_acme(&mut self, record: &AcmeRecord) -> Result<(), Stop> {
        if self.user().is_some() {
            return Err(invalid("only a peer can order a certificate"));
        }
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

//! The cluster's own certificate authority (CA) and its ACME certificates, from feature level 4.
//!
//! Certificates and keys are opaque here. Each record has a revision, and a command must store the
//! next one, so of two peers that act at once only one succeeds.

use core::fmt;

use protocol_base::WallTime;
use serde::{Deserialize, Serialize};

use super::source::{Source, SourceError};
use super::{keys, table};

/// The maximum encoded size of a record. A certificate chain has a few KiB.
pub const RECORD_BYTES_MAX: usize = 32 << 10;

/// The most domains that have an ACME record. A further one replaces the least recently ordered.
pub const ACME_DOMAINS_MAX: usize = 8;

/// The most removed members that [`last_removal`] reads.
const REMOVALS_MAX: usize = 1024;

/// A private key or account credential. `Debug` hides it.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SecretBytes(pub Vec<u8>);

impl fmt::Debug for SecretBytes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SecretBytes(..)")
    }
}

/// The root with which every peer signs its own certificate.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Authority {
    /// 1 for the cluster's first root.
    pub revision: u64,
    /// The root's common name.
    pub subject: String,
    /// The domains and addresses that its name constraints permit, besides private addresses.
    pub names: Vec<String>,
    /// The root certificate, in DER.
    pub certificate: Vec<u8>,
    /// Its key, in PKCS #8.
    pub key: SecretBytes,
}

/// A certificate from an ACME server.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AcmeCertificate {
    /// The directory URL of the server that issued it.
    pub directory: String,
    /// The chain, in PEM.
    pub chain: String,
    /// Its key, in PKCS #8.
    pub key: SecretBytes,
}

/// An account on an ACME server.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AcmeAccount {
    /// The server's directory URL.
    pub directory: String,
    /// The account's URL.
    pub url: String,
    /// The account's key, in PKCS #8.
    pub key: SecretBytes,
}

/// What the peers share about one ACME domain.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AcmeRecord {
    /// 1 for the domain's first record.
    pub revision: u64,
    pub domain: String,
    pub account: Option<AcmeAccount>,
    pub certificate: Option<AcmeCertificate>,
    /// The digest of the key authorization, while a TLS-ALPN-01 challenge is pending.
    pub challenge: Option<[u8; 32]>,
    /// When the last order began.
    pub ordered_at: WallTime,
    /// The number of orders that began after the last successful one.
    pub attempts: u32,
    /// Why the last order failed.
    pub error: Option<String>,
}

/// The ACME keys that were in use when the CA was replaced, until the server has invalidated them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RetiredAcme {
    /// The revision of the new root.
    pub revision: u64,
    pub domain: String,
    pub account: AcmeAccount,
    /// The certificate's chain, in PEM.
    pub chain: Option<String>,
}

/// An ACME server's `Retry-After`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AcmePause {
    /// The server's directory URL.
    pub directory: String,
    pub until: WallTime,
}

/// A command that changes the CA or the ACME state. Variants are only appended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum HttpsOp {
    /// For peers and administrators.
    SetAuthority(Box<Authority>),
    /// For peers.
    SetAcme(Box<AcmeRecord>),
    /// Like [`Self::SetAuthority`], and retires all ACME keys, which leak together with the root's.
    ReplaceAuthority { authority: Box<Authority>, cross_certificates: Vec<Vec<u8>> },
    /// Deletes a [`RetiredAcme`]. For peers.
    ForgetRetired { revision: u64, domain: String },
    /// For peers.
    PauseAcme { domain: String, pause: AcmePause },
}

/// Returns the cluster's CA.
pub fn authority(source: &dyn Source) -> Result<Option<Authority>, SourceError> {
    Ok(table::get(source, keys::AUTHORITY)?)
}

/// Returns a domain's ACME record, or an empty one with revision 0.
pub fn acme_record(source: &dyn Source, domain: &str) -> Result<AcmeRecord, SourceError> {
    let stored = table::get(source, &keys::acme(domain))?;
    Ok(stored.unwrap_or_else(|| AcmeRecord { domain: domain.to_owned(), ..AcmeRecord::default() }))
}

/// Returns all ACME records, by domain.
pub fn acme_records(source: &dyn Source) -> Result<Vec<AcmeRecord>, SourceError> {
    Ok(table::values(source, &keys::acme(""), None, ACME_DOMAINS_MAX)?)
}

/// Returns the DER certificates with which earlier roots vouch for their successors, newest first.
pub fn cross_certificates(source: &dyn Source) -> Result<Vec<Vec<u8>>, SourceError> {
    Ok(table::get(source, keys::CROSS_CERTIFICATES)?.unwrap_or_default())
}

/// Returns the newest ACME keys that await revocation. Older ones appear as these are deleted.
pub fn retired_acme(source: &dyn Source) -> Result<Vec<RetiredAcme>, SourceError> {
    Ok(table::values(source, keys::RETIRED_ACME, None, 2 * ACME_DOMAINS_MAX)?)
}

/// Returns the last delay that a domain's ACME server asked for.
pub fn acme_pause(source: &dyn Source, domain: &str) -> Result<Option<AcmePause>, SourceError> {
    Ok(table::get(source, &keys::acme_pause(domain))?)
}

/// Returns when a member last left the cluster, with the keys of that time on its disk.
pub fn last_removal(source: &dyn Source) -> Result<Option<WallTime>, SourceError> {
    let times: Vec<WallTime> = table::values(source, &[keys::table::REMOVED], None, REMOVALS_MAX)?;
    Ok(times.into_iter().max())
}

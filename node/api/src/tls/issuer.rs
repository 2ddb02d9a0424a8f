//! Issues this peer's certificates under one root: a main one, and others as clients ask for names.
//!
//! No wildcard can cover `BUCKET.localhost` or a bucket name with dots, so such a name gets its own
//! certificate.

use std::collections::BTreeSet;
use std::num::NonZeroUsize;
use std::sync::Arc;

use lru::LruCache;
use parking_lot::Mutex;
use protocol_base::Fault;
use protocol_metadata::metadata::https::Authority;
use rustls::ServerConfig;

use super::authority::{self, is_within, signing_fault};
use super::server_config;
use super::validity::Validity;

/// The most cached certificates for single names. Issuing one again costs two signatures.
const CACHED_NAMES_MAX: NonZeroUsize = NonZeroUsize::new(256).unwrap();

/// What the certificates are made from.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Identity {
    pub(super) authority: Authority,
    pub(super) cross_certificates: Vec<Vec<u8>>,
    /// The names in the main certificate.
    pub(super) names: BTreeSet<String>,
    pub(super) bucket_domains: Vec<String>,
}

impl Identity {
    fn issue(&self, names: Vec<String>, validity: Validity) -> Result<Arc<ServerConfig>, Fault> {
        let (certificate, key) = authority::issue(&self.authority, names, validity)?;
        // The chain ends with the root, for clients that know only its fingerprint or predecessor.
        let issuers = self.cross_certificates.iter().chain([&self.authority.certificate]);
        let chain = [certificate].into_iter().chain(issuers.map(|der| der.clone().into()));
        server_config(chain.collect(), key).map_err(signing_fault)
    }

    fn needs_own_certificate(&self, name: &str) -> bool {
        let wildcard = name.split_once('.').map(|(_, parent)| format!("*.{parent}"));
        if self.names.contains(name) || wildcard.is_some_and(|it| self.names.contains(&it)) {
            // One name that an earlier root does not permit makes its clients reject all of them.
            return !self.cross_certificates.is_empty();
        }
        let mut domains = self.bucket_domains.iter().map(String::as_str).chain(["localhost"]);
        domains.any(|domain| is_within(name, domain)) && authority::permits(&self.authority, name)
    }
}

/// The certificates of one period.
#[derive(Debug)]
pub(super) struct Issuer {
    pub(super) identity: Identity,
    pub(super) validity: Validity,
    main: Arc<ServerConfig>,
    by_name: Mutex<LruCache<String, Arc<ServerConfig>>>,
}

impl Issuer {
    pub(super) fn new(identity: Identity, validity: Validity) -> Result<Self, Fault> {
        let names: Vec<String> = identity.names.iter().cloned().collect();
        tracing::info!(names = %names.join(","), "issuing this peer's TLS certificate");
        let main = identity.issue(names, validity)?;
        Ok(Self { identity, validity, main, by_name: Mutex::new(LruCache::new(CACHED_NAMES_MAX)) })
    }

    pub(super) fn config_for(&self, name: &str) -> Result<Arc<ServerConfig>, Fault> {
        if !self.identity.needs_own_certificate(name) {
            return Ok(Arc::clone(&self.main));
        }
        let mut cache = self.by_name.lock();
        let issue = || self.identity.issue(vec![name.to_owned()], self.validity);
        cache.try_get_or_insert(name.to_owned(), issue).cloned()
    }
}

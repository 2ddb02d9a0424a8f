//! The certificates that the client trusts, and the login links that name a cluster's root.

use std::net::IpAddr;
use std::path::PathBuf;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use protocol_base::{Fault, Kind};
use rustls::RootCertStore;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use serde::{Deserialize, Serialize};

/// The bytes that one line of PEM encodes.
const PEM_LINE_BYTES: usize = 48;
const FINGERPRINT_DIGITS: usize = 64;

/// The roots for HTTPS endpoints. The default is the system's.
#[derive(Clone, Debug, Default)]
pub struct Trust {
    /// A file whose certificates replace the system's roots.
    pub ca_cert: Option<PathBuf>,
    /// With this root, the system's roots count only for [public names](is_public_name).
    pub cluster_ca: Option<ClusterRoot>,
}

/// The root certificate of a cluster's own CA. A profile stores it as PEM.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(try_from = "String", into = "String")]
pub struct ClusterRoot(pub CertificateDer<'static>);

impl ClusterRoot {
    /// Takes only the first certificate, because a fingerprint vouches for no other.
    pub fn from_pem(pem: &[u8]) -> Option<Self> {
        let certificate = CertificateDer::from_pem_slice(pem).ok()?;
        RootCertStore::empty().add(certificate.clone()).ok()?;
        Some(Self(certificate))
    }

    pub fn fingerprint(&self) -> String {
        protocol_api::certificate_fingerprint(&self.0)
    }

    pub fn pem(&self) -> String {
        let lines: String =
            self.0.chunks(PEM_LINE_BYTES).map(|bytes| STANDARD.encode(bytes) + "\n").collect();
        format!("-----BEGIN CERTIFICATE-----\n{lines}-----END CERTIFICATE-----\n")
    }
}

impl TryFrom<String> for ClusterRoot {
    type Error = &'static str;

    fn try_from(pem: String) -> Result<Self, Self::Error> {
        Self::from_pem(pem.as_bytes()).ok_or("expected a PEM certificate")
    }
}

impl From<ClusterRoot> for String {
    fn from(root: ClusterRoot) -> Self {
        root.pem()
    }
}

/// Returns whether `host` is a domain that means the same on every network.
pub fn is_public_name(host: &str) -> bool {
    let host = host.trim_end_matches('.');
    host.parse::<IpAddr>().is_err()
        && host.rsplit_once('.').is_some_and(|(_, last)| !matches!(last, "local" | "localhost"))
}

/// Returns the fingerprint of the login links among `urls`, in lower case.
pub fn link_fingerprint(urls: &[String]) -> Result<Option<String>, Fault> {
    let invalid = |reason: &str| {
        let detail = format!("invalid login link: {reason}; `shoal cluster ca --link` prints one");
        Fault::new(Kind::Invalid, detail)
    };
    let urls: Vec<String> = urls.iter().map(|url| url.trim().to_ascii_lowercase()).collect();
    let mut fingerprints = urls.iter().filter_map(|url| Some(url.split_once("#ca=")?.1));
    let Some(first) = fingerprints.next() else { return Ok(None) };
    if first.len() != FINGERPRINT_DIGITS || !first.bytes().all(|byte| byte.is_ascii_hexdigit()) {
        return Err(invalid("expected 64 hexadecimal digits after #ca="));
    }
    if fingerprints.any(|other| other != first) {
        return Err(invalid("the links have different fingerprints"));
    }
    if !urls.iter().all(|url| url.is_empty() || url.starts_with("https://")) {
        return Err(invalid("every URL must start with https://"));
    }
    Ok(Some(first.to_owned()))
}

#[cfg(test)]
mod tests {
    use super::{is_public_name, link_fingerprint};

    #[test]
    fn a_link_needs_https_and_one_whole_fingerprint() {
        let digits = "aB".repeat(32);
        let parse = |line: &str| {
            let urls: Vec<_> = line.split(' ').map(|url| url.replace('*', &digits)).collect();
            link_fingerprint(&urls)
        };
        assert_eq!(parse("https://a/#/files"), Ok(None));
        assert_eq!(parse("https://a https://b/#ca=*"), Ok(Some("ab".repeat(32))));
        for line in [
            "https://a/#ca=",
            "https://a/#ca=*0",
            "a:4780/#ca=*",
            "https://a/#ca=* http://b",
            "https://a/#ca=* https://b/#ca=0",
        ] {
            assert!(parse(line).is_err(), "{line}");
        }
    }

    #[test]
    fn addresses_and_local_names_are_not_public() {
        assert!(is_public_name("files.example.net"));
        for host in ["reef.local", "reef.local.", "localhost", "10.0.0.1", "[fd00::1]"] {
            assert!(!is_public_name(host), "{host}");
        }
    }
}

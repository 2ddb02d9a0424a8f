//! TLS for `https://` endpoints: trust roots, certificate verification and error messages.

use std::error::Error;
use std::net::IpAddr;
use std::path::Path;
use std::sync::{Arc, OnceLock};
use std::{fs, io};

use parking_lot::{Mutex, MutexGuard};
use protocol_base::{Fault, Kind};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{WebPkiServerVerifier, verify_server_name};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, RootCertStore, SignatureScheme,
};
use x509_parser::extensions::GeneralName;

use crate::trust::{ClusterRoot, Trust, is_public_name};

/// Builds a configuration that verifies servers with `verifier`.
pub(crate) fn config(verifier: Arc<Verifier>) -> Result<ClientConfig, Fault> {
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    Ok(ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .map_err(|error| setup_failed(&error))?
        .dangerous()
        .with_custom_certificate_verifier(verifier)
        .with_no_client_auth())
}

fn webpki_verifier(
    trusted: &[CertificateDer<'static>],
    has_name_constraints: bool,
) -> Result<Arc<WebPkiServerVerifier>, Fault> {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(trusted.iter().cloned());
    for root in &mut roots.roots {
        root.name_constraints.take_if(|_| !has_name_constraints);
    }
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let builder = WebPkiServerVerifier::builder_with_provider(roots.into(), provider);
    builder.build().map_err(|error| setup_failed(&error))
}

/// Returns whether `name` is an address that the constraints of `root` explicitly permit.
fn permits_address(root: &CertificateDer<'_>, name: &ServerName<'_>) -> bool {
    let address = match name.to_str().parse::<IpAddr>() {
        Ok(IpAddr::V4(ip)) => ip.octets().to_vec(),
        Ok(IpAddr::V6(ip)) => ip.octets().to_vec(),
        Err(_) => return false,
    };
    let Ok((_, root)) = x509_parser::parse_x509_certificate(root) else { return false };
    let Ok(Some(constraints)) = root.name_constraints() else { return false };
    constraints.value.excluded_subtrees.is_none()
        && constraints.value.permitted_subtrees.iter().flatten().any(|subtree| {
            let GeneralName::IPAddress(bytes) = subtree.base else { return false };
            let (network, mask) = bytes.split_at(bytes.len() / 2);
            bytes.len() == 2 * address.len()
                && address.iter().zip(network).zip(mask).all(|((a, b), mask)| a & mask == b & mask)
        })
}

fn setup_failed(error: &dyn Error) -> Fault {
    Fault::new(Kind::Invalid, format!("cannot set up TLS: {error}"))
}

fn file_roots(path: &Path) -> Result<Vec<CertificateDer<'static>>, Fault> {
    let invalid = |reason: &str| {
        Fault::new(Kind::Invalid, format!("cannot load --ca-cert {}: {reason}", path.display()))
    };
    let pem = fs::read(path).map_err(|error| invalid(&error.to_string()))?;
    let pem = pem.strip_prefix("\u{feff}".as_bytes()).unwrap_or(&pem);
    let certificates: Vec<_> = CertificateDer::pem_slice_iter(pem)
        .collect::<Result<_, _>>()
        .map_err(|_| invalid("the PEM data is truncated or malformed"))?;
    let (valid, _) = RootCertStore::empty().add_parsable_certificates(certificates.clone());
    if valid == 0 {
        return Err(invalid("no certificate found; expected a PEM file with BEGIN CERTIFICATE"));
    }
    Ok(certificates)
}

fn system_roots() -> Result<Vec<CertificateDer<'static>>, Fault> {
    let loaded = rustls_native_certs::load_native_certs();
    if !loaded.certs.is_empty() {
        return Ok(loaded.certs);
    }
    let reason = loaded.errors.first().map_or("none found".to_owned(), ToString::to_string);
    let detail = format!(
        "cannot load root certificates: {reason}; check SSL_CERT_FILE and SSL_CERT_DIR, or pass --ca-cert"
    );
    Err(Fault::new(Kind::Invalid, detail))
}

/// WebPKI verification that also accepts a server certificate that is itself a trusted root.
///
/// `openssl req -x509` marks self-signed certificates as CAs, and WebPKI alone rejects those.
#[derive(Debug)]
pub(crate) struct Verifier {
    roots: Mutex<Roots>,
    /// The roots besides that of the cluster.
    trusted: Vec<CertificateDer<'static>>,
    /// The system's roots as a supplement to a cluster's root, loaded on first use.
    public: Option<OnceLock<Option<Arc<WebPkiServerVerifier>>>>,
}

/// The part of a [`Verifier`] that changes when the cluster replaces its CA.
#[derive(Debug)]
struct Roots {
    webpki: Arc<WebPkiServerVerifier>,
    cluster: Option<ClusterRoot>,
    /// Another root that ended a chain from `cluster`. Anyone can append one, so it is only a hint.
    announced: Option<ClusterRoot>,
}

impl Roots {
    fn new(
        others: &[CertificateDer<'static>],
        cluster: Option<ClusterRoot>,
    ) -> Result<Self, Fault> {
        let all: Vec<_> = others.iter().chain(cluster.iter().map(|it| &it.0)).cloned().collect();
        Ok(Self { webpki: webpki_verifier(&all, true)?, cluster, announced: None })
    }
}

impl Verifier {
    pub(crate) fn new(trust: &Trust) -> Result<Self, Fault> {
        let trusted = match &trust.ca_cert {
            Some(path) => file_roots(path)?,
            None if trust.cluster_ca.is_some() => Vec::new(),
            None => system_roots()?,
        };
        let public = (trust.ca_cert.is_none() && trust.cluster_ca.is_some()).then(OnceLock::new);
        let roots = Mutex::new(Roots::new(&trusted, trust.cluster_ca.clone())?);
        Ok(Self { roots, trusted, public })
    }

    fn roots(&self) -> MutexGuard<'_, Roots> {
        self.roots.lock()
    }

    /// Returns the cluster's trusted root and its claimed successor, once for each announcement.
    pub(crate) fn take_announcement(&self) -> Option<(ClusterRoot, ClusterRoot)> {
        let mut roots = self.roots();
        let announced = roots.announced.take()?;
        Some((roots.cluster.clone()?, announced))
    }

    /// Makes later connections trust `root` instead of the cluster's previous one.
    pub(crate) fn switch_to(&self, root: ClusterRoot) -> Result<(), Fault> {
        *self.roots() = Roots::new(&self.trusted, Some(root))?;
        Ok(())
    }

    /// Verifies a chain in which the cluster's trusted root vouches for a successor.
    fn verify_successor(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        now: UnixTime,
    ) -> Option<ServerCertVerified> {
        let [_, .., last] = intermediates else { return None };
        let mut roots = self.roots();
        let old = roots.cluster.clone().filter(|root| root.0.as_ref() != last.as_ref())?;
        // A connection to an address gets all of the peer's names, and the successor may have added some.
        // The constraints then apply to that address alone, since the client relies on no other name.
        let checks_all_names = !permits_address(&old.0, name);
        let webpki = webpki_verifier(&[old.0], checks_all_names).ok()?;
        let verified =
            webpki.verify_server_cert(certificate, intermediates, name, &[], now).ok()?;
        roots.announced = Some(ClusterRoot(last.clone().into_owned()));
        Some(verified)
    }

    /// Returns the system's roots if they may vouch for `name`. They can include the root of another
    /// cluster, which covers the same private addresses.
    fn public_roots(&self, name: &ServerName<'_>) -> Option<&WebPkiServerVerifier> {
        let public = self.public.as_ref().filter(|_| is_public_name(&name.to_str()))?;
        public.get_or_init(|| webpki_verifier(&system_roots().ok()?, true).ok()).as_deref()
    }
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        if let Some(verified) = self.verify_successor(certificate, intermediates, name, now) {
            return Ok(verified);
        }
        let roots = self.roots();
        match roots.webpki.verify_server_cert(certificate, intermediates, name, ocsp, now) {
            // WebPKI reports this only after the validity period has passed its check.
            Err(rustls::Error::InvalidCertificate(CertificateError::Other(error)))
                if format!("{error:?}").contains("CaUsedAsEndEntity") =>
            {
                let mut trusted = self.trusted.iter().chain(roots.cluster.iter().map(|it| &it.0));
                if !trusted.any(|root| root.as_ref() == certificate.as_ref()) {
                    return Err(CertificateError::UnknownIssuer.into());
                }
                verify_server_name(&ParsedCertificate::try_from(certificate)?, name)?;
                Ok(ServerCertVerified::assertion())
            }
            Err(error @ rustls::Error::InvalidCertificate(CertificateError::UnknownIssuer)) => {
                let public = self.public_roots(name).ok_or(error)?;
                public.verify_server_cert(certificate, intermediates, name, ocsp, now)
            }
            verdict => verdict,
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.roots().webpki.verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.roots().webpki.verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.roots().webpki.supported_verify_schemes()
    }
}

/// Explains a failed TLS handshake, with a remedy. Returns `None` for any other error.
pub(crate) fn handshake_failure(error: &reqwest::Error) -> Option<String> {
    let mut cause: &(dyn Error + 'static) = error.is_connect().then_some(error)?;
    loop {
        if let Some(error) = cause.downcast_ref() {
            return Some(explain(error));
        }
        // `io::Error::source` skips the error that it wraps.
        cause = match cause.downcast_ref::<io::Error>() {
            Some(error) => error.get_ref()?,
            None => cause.source()?,
        };
    }
}

#[expect(clippy::wildcard_enum_match_arm, reason = "only the common errors have a remedy")]
fn explain(error: &rustls::Error) -> String {
    use CertificateError as Cause;
    use rustls::Error::{InvalidCertificate, InvalidMessage};
    match error {
        InvalidCertificate(Cause::UnknownIssuer | Cause::BadSignature) => {
            "the TLS certificate is not signed by a trusted authority; if the cluster has its own CA or has replaced it, run `shoal login` with the link from `shoal cluster ca --link` or its /trust page, or else pass the CA certificate with --ca-cert or SSL_CERT_FILE".to_owned()
        }
        InvalidCertificate(Cause::Expired | Cause::ExpiredContext { .. }) => {
            "the TLS certificate has expired; renew it, or check this machine's clock".to_owned()
        }
        InvalidCertificate(Cause::NotValidYet | Cause::NotValidYetContext { .. }) => {
            "the TLS certificate is not valid yet; check this machine's clock".to_owned()
        }
        InvalidCertificate(cause @ Cause::NotValidForNameContext { .. }) => {
            format!("TLS {cause}; use a host name listed in its subjectAltName, or reissue it")
        }
        InvalidMessage(_) => {
            "the server does not use TLS; use http://, or start shoald with --tls auto, or --tls-cert and --tls-key".to_owned()
        }
        _ => format!("the TLS handshake failed: {error}"),
    }
}

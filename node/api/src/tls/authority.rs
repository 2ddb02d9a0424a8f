//! Creates the cluster's root certificate, and signs peers' certificates with it.
//!
//! A device that trusts the root must not trust it for other sites, so the root has name constraints
//! (RFC 5280, section 4.2.1.10) and is limited to TLS servers.

use std::collections::BTreeSet;
use std::net::IpAddr;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use protocol_api::LocalNames;
use protocol_base::{Fault, Kind, WallTime};
use protocol_metadata::metadata::https::{Authority, SecretBytes};
use rcgen::{
    BasicConstraints, CertificateParams, CidrSubnet, DistinguishedName, DnType,
    ExtendedKeyUsagePurpose, GeneralSubtree, IsCa, KeyPair, KeyUsagePurpose, NameConstraints,
};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use time::OffsetDateTime;

use super::addresses::{PRIVATE_NETWORKS, is_private};
use super::pkcs8_key;
use super::validity::{DAY_MS, Validity};

/// 1 January 2026. Every root is valid from then, so a wrong clock cannot make it start in the future.
const ROOT_START_MS: u64 = 1_767_225_600_000;

const ROOT_LIFETIME_MS: u64 = 20 * 365 * DAY_MS;

/// How long a replaced root vouches for its successor.
const OVERLAP_MS: u64 = 90 * DAY_MS;

/// The most replacements that a client can miss. WebPKI accepts six intermediate certificates.
const CROSS_CERTIFICATES_MAX: usize = 4;

/// How far a client's clock may be behind the peer's.
pub(super) const BACKDATING_MS: u64 = DAY_MS;

/// Bytes in one line of PEM.
const PEM_LINE_BYTES: usize = 48;

/// Creates a root that permits the cluster's local names, `extra_names` and private addresses.
pub(crate) fn create(
    local: &LocalNames,
    extra_names: &[String],
    revision: u64,
    now: WallTime,
) -> Result<Authority, Fault> {
    let own = [local.preferred.as_str(), local.unique.as_str(), "localhost"];
    let extra = extra_names.iter().map(|name| name.trim_start_matches("*."));
    let names: BTreeSet<&str> = own.into_iter().chain(extra).collect();
    let label = local.unique.trim_end_matches(".local");
    let subject = format!("Shoal {label:.44} root {revision}");
    let mut params = root_params(&subject);
    params.not_before = date(ROOT_START_MS);
    params.not_after = date(now.as_unix_millis().max(ROOT_START_MS) + ROOT_LIFETIME_MS);
    let networks = PRIVATE_NETWORKS.map(|(address, bits)| network(address, bits));
    let mut permitted_subtrees: Vec<_> =
        names.iter().copied().map(subtree).chain(networks).collect();
    // A kind of name that the constraints do not list is unrestricted.
    permitted_subtrees.push(GeneralSubtree::Rfc822Name("invalid".to_owned()));
    params.name_constraints =
        Some(NameConstraints { permitted_subtrees, excluded_subtrees: Vec::new() });
    let key = KeyPair::generate().map_err(signing_fault)?;
    Ok(Authority {
        revision,
        subject,
        names: names.into_iter().map(str::to_owned).collect(),
        certificate: params.self_signed(&key).map_err(signing_fault)?.der().to_vec(),
        key: SecretBytes(key.serialize_der()),
    })
}

/// Returns whether the root existed at `time`, judged to the second from its expiry.
pub(super) fn existed_at(authority: &Authority, time: WallTime) -> bool {
    Validity::of(&authority.certificate)
        .is_some_and(|it| it.end_ms / 1000 < (time.as_unix_millis() + ROOT_LIFETIME_MS) / 1000)
}

/// Signs the key of `new` with that of `old`, and puts the result before the `earlier` ones.
///
/// This gives a thief of the old key nothing, because it convinces only clients that trust that key.
pub(crate) fn cross_sign(
    old: &Authority,
    new: &Authority,
    earlier: Vec<Vec<u8>>,
    now: WallTime,
) -> Result<Vec<Vec<u8>>, Fault> {
    let mut params = root_params(&new.subject);
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.not_before = date(ROOT_START_MS);
    params.not_after = date(now.as_unix_millis() + OVERLAP_MS);
    let key = KeyPair::try_from(new.key.0.as_slice()).map_err(signing_fault)?;
    let signed = sign(old, params, &key).map_err(signing_fault)?;
    Ok([signed.to_vec()].into_iter().chain(earlier).take(CROSS_CERTIFICATES_MAX).collect())
}

fn sign(
    authority: &Authority,
    mut params: CertificateParams,
    key: &KeyPair,
) -> Result<CertificateDer<'static>, rcgen::Error> {
    let root_key = KeyPair::try_from(authority.key.0.as_slice())?;
    // Signing takes only the subject and the key identifier from this copy of the root.
    let root = root_params(&authority.subject).self_signed(&root_key)?;
    params.use_authority_key_identifier_extension = true;
    Ok(params.signed_by(key, &root, &root_key)?.der().clone())
}

/// Returns whether `name` is `domain` or a subdomain of it.
pub(super) fn is_within(name: &str, domain: &str) -> bool {
    name.strip_suffix(domain).is_some_and(|prefix| prefix.is_empty() || prefix.ends_with('.'))
}

/// Returns whether the root's constraints permit a name. One that they do not would make clients
/// reject the whole certificate.
pub(super) fn permits(authority: &Authority, name: &str) -> bool {
    if let Ok(address) = name.parse::<IpAddr>() {
        return is_private(address) || authority.names.iter().any(|it| it == name);
    }
    authority.names.iter().any(|it| it.parse::<IpAddr>().is_err() && is_within(name, it))
}

/// Signs a server certificate for a new key.
pub(super) fn issue(
    authority: &Authority,
    names: Vec<String>,
    validity: Validity,
) -> Result<(CertificateDer<'static>, PrivateKeyDer<'static>), Fault> {
    let create = || -> Result<_, rcgen::Error> {
        let mut params = CertificateParams::new(names)?;
        // Some clients check a common name against the constraints, so the subject has none.
        params.distinguished_name = DistinguishedName::new();
        params.distinguished_name.push(DnType::OrganizationName, "Shoal");
        params.not_before = date(validity.start_ms.saturating_sub(BACKDATING_MS));
        params.not_after = date(validity.end_ms);
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
        let key = KeyPair::generate()?;
        Ok((sign(authority, params, &key)?, pkcs8_key(key.serialized_der())))
    };
    create().map_err(signing_fault)
}

/// Returns the root certificate in PEM.
pub(crate) fn pem(authority: &Authority) -> String {
    let lines = authority.certificate.chunks(PEM_LINE_BYTES);
    let body: String = lines.map(|line| BASE64_STANDARD.encode(line) + "\n").collect();
    format!("-----BEGIN CERTIFICATE-----\n{body}-----END CERTIFICATE-----\n")
}

fn root_params(subject: &str) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, subject);
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
    params
}

fn subtree(name: &str) -> GeneralSubtree {
    match name.parse::<IpAddr>() {
        Ok(address) => network(address, if address.is_ipv4() { 32 } else { 128 }),
        Err(_) => GeneralSubtree::DnsName(name.to_owned()),
    }
}

fn network(address: IpAddr, prefix_bits: u8) -> GeneralSubtree {
    GeneralSubtree::IpAddress(CidrSubnet::from_addr_prefix(address, prefix_bits))
}

fn date(unix_ms: u64) -> OffsetDateTime {
    let seconds = i64::try_from(unix_ms / 1000).unwrap_or(i64::MAX);
    OffsetDateTime::from_unix_timestamp(seconds).unwrap_or(OffsetDateTime::UNIX_EPOCH)
}

pub(super) fn signing_fault(error: impl std::fmt::Display) -> Fault {
    Fault::new(Kind::Invalid, format!("cannot create a certificate: {error}"))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::time::Duration;

    use rustls::RootCertStore;
    use rustls::client::WebPkiServerVerifier;
    use rustls::client::danger::ServerCertVerifier;
    use rustls::pki_types::pem::PemObject;
    use rustls::pki_types::{ServerName, UnixTime};

    use super::*;

    const NOW_MS: u64 = ROOT_START_MS + 400 * DAY_MS;

    fn root(created_ms: u64) -> Authority {
        let extra = ["*.s3.example.net".to_owned(), "192.0.2.7".to_owned()];
        let local = LocalNames::new("My_Home", "0123456789");
        create(&local, &extra, 1, WallTime::from_unix_millis(created_ms)).unwrap()
    }

    /// Signs a certificate for any name, as someone with the key could, and verifies it as a client.
    fn vouches_for(authority: &Authority, name: &str) -> bool {
        let validity = Validity { start_ms: NOW_MS, end_ms: NOW_MS + DAY_MS };
        let (certificate, _) = issue(authority, vec![name.to_owned()], validity).unwrap();
        let mut roots = RootCertStore::empty();
        roots.add(CertificateDer::from_pem_slice(pem(authority).as_bytes()).unwrap()).unwrap();
        let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
        let verifier =
            WebPkiServerVerifier::builder_with_provider(roots.into(), provider).build().unwrap();
        let now = UnixTime::since_unix_epoch(Duration::from_millis(NOW_MS));
        let name = ServerName::try_from(name).unwrap();
        verifier.verify_server_cert(&certificate, &[], &name, &[], now).is_ok()
    }

    #[test]
    fn the_root_vouches_only_for_the_cluster() {
        let authority = root(NOW_MS);
        let own = "my-home.local my-home-012345.local localhost box.s3.example.net 192.0.2.7 \
                   192.168.1.9 172.31.0.1 100.127.0.1 127.0.0.1 fd00::1 ::1";
        let unrelated = "example.com example.net xs3.example.net printer.local not-my-home.local \
                         my-home.local.example.com 192.0.2.8 172.32.0.1 100.128.0.1 2001:db8::1";
        for (names, expected) in [(own, true), (unrelated, false)] {
            for name in names.split_whitespace() {
                assert_eq!(vouches_for(&authority, name), expected, "{name}");
                assert_eq!(permits(&authority, name), expected, "{name}");
            }
        }
    }

    #[test]
    fn a_root_from_a_wrong_clock_is_valid_today() {
        for created_ms in [0, 2 * NOW_MS] {
            let validity = Validity::of(&root(created_ms).certificate).unwrap();
            assert!(validity.start_ms < NOW_MS && NOW_MS < validity.status("root").overdue_ms);
        }
    }
}

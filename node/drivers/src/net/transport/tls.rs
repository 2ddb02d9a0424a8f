//! libp2p's TLS 1.3 handshake (`/tls/1.0.0`), with AES-GCM preferred over ChaCha20.
//!
//! Each side presents one self-signed certificate whose extension binds it to the peer id. libp2p
//! generates and verifies the certificates. Only the cipher suite order differs, because hardware
//! AES costs a third as much per byte as ChaCha20. There is no TLS 1.2, no session resumption and
//! no root of trust other than the peer's key. See `tls/tls.md` in the libp2p specs.

use std::fmt;
use std::io;
use std::net::Ipv4Addr;
use std::sync::Arc;

use futures::io::BufReader;
use futures::{AsyncRead, AsyncWrite};
use futures_rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use futures_rustls::rustls::client::danger::{
    HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier,
};
use futures_rustls::rustls::crypto::CryptoProvider;
use futures_rustls::rustls::crypto::aws_lc_rs::{self, cipher_suite};
use futures_rustls::rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use futures_rustls::rustls::sign::{CertifiedKey, SingleCertAndKey};
use futures_rustls::rustls::version::TLS13;
use futures_rustls::rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, DistinguishedName, Error, ServerConfig,
    SignatureScheme,
};
use futures_rustls::{TlsAcceptor, TlsConnector, TlsStream};
use libp2p::PeerId;
use libp2p::identity::Keypair;
use libp2p::tls::certificate;

/// The ALPN protocol that the specification requires.
const ALPN: &[u8] = b"libp2p";

/// Read buffer size: four TLS records. rustls alone reads 4 KiB at a time, which takes five system
/// calls per record.
const READ_BYTES: usize = 64 << 10;

/// The signature schemes that libp2p can verify.
const SCHEMES: [SignatureScheme; 9] = [
    SignatureScheme::ECDSA_NISTP256_SHA256,
    SignatureScheme::ECDSA_NISTP384_SHA384,
    SignatureScheme::ED25519,
    SignatureScheme::RSA_PSS_SHA256,
    SignatureScheme::RSA_PSS_SHA384,
    SignatureScheme::RSA_PSS_SHA512,
    SignatureScheme::RSA_PKCS1_SHA256,
    SignatureScheme::RSA_PKCS1_SHA384,
    SignatureScheme::RSA_PKCS1_SHA512,
];

/// An encrypted socket.
pub(super) type TlsSocket<C> = TlsStream<BufReader<C>>;

/// The client and server sides of the handshake.
#[derive(Clone)]
pub(super) struct Tls {
    acceptor: TlsAcceptor,
    connector: TlsConnector,
}

/// An error in setting up TLS.
#[derive(Debug, thiserror::Error)]
pub(super) enum TlsError {
    #[error("cannot generate the peer TLS certificate")]
    Certificate(#[from] certificate::GenError),
    /// rustls rejected the key or the configuration.
    #[error("cannot use the peer TLS certificate")]
    Crypto(#[from] Error),
}

impl Tls {
    /// Generates a certificate for `key` and configures both sides.
    pub(super) fn new(key: &Keypair) -> Result<Self, TlsError> {
        let provider = Arc::new(CryptoProvider {
            cipher_suites: vec![
                cipher_suite::TLS13_AES_128_GCM_SHA256,
                cipher_suite::TLS13_AES_256_GCM_SHA384,
                cipher_suite::TLS13_CHACHA20_POLY1305_SHA256,
            ],
            ..aws_lc_rs::default_provider()
        });
        let (certificate, secret) = certificate::generate(key)?;
        let secret = aws_lc_rs::sign::any_ecdsa_type(&secret)?;
        let resolver =
            Arc::new(SingleCertAndKey::from(CertifiedKey::new(vec![certificate], secret)));
        let mut server = ServerConfig::builder_with_provider(Arc::clone(&provider))
            .with_protocol_versions(&[&TLS13])?
            .with_client_cert_verifier(Arc::new(PeerCertVerifier))
            .with_cert_resolver(Arc::clone(&resolver) as _);
        server.alpn_protocols = vec![ALPN.to_vec()];
        // Connections between peers are long-lived, so resumption tickets are not needed.
        server.send_tls13_tickets = 0;
        let mut client = ClientConfig::builder_with_provider(provider)
            .with_protocol_versions(&[&TLS13])?
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(PeerCertVerifier))
            .with_client_cert_resolver(resolver);
        client.alpn_protocols = vec![ALPN.to_vec()];
        // Peers are identified by key, not by host name.
        client.enable_sni = false;
        Ok(Self { acceptor: Arc::new(server).into(), connector: Arc::new(client).into() })
    }

    /// Performs the server handshake, and returns the remote peer and the encrypted socket.
    ///
    /// # Errors
    /// If the handshake fails, or the remote's certificate is not bound to a peer id.
    pub(super) async fn accept<C>(self, socket: C) -> io::Result<(PeerId, TlsSocket<C>)>
    where
        C: AsyncRead + AsyncWrite + Unpin,
    {
        identified(self.acceptor.accept(buffered(socket)).await?.into())
    }

    /// Performs the client handshake, and returns the remote peer and the encrypted socket.
    ///
    /// # Errors
    /// As for [`Self::accept`].
    pub(super) async fn connect<C>(self, socket: C) -> io::Result<(PeerId, TlsSocket<C>)>
    where
        C: AsyncRead + AsyncWrite + Unpin,
    {
        let unspecified = ServerName::IpAddress(Ipv4Addr::UNSPECIFIED.into());
        identified(self.connector.connect(unspecified, buffered(socket)).await?.into())
    }
}

fn buffered<C: AsyncRead>(socket: C) -> BufReader<C> {
    BufReader::with_capacity(READ_BYTES, socket)
}

/// Pairs a socket with the peer that its handshake authenticated.
fn identified<C>(stream: TlsSocket<C>) -> io::Result<(PeerId, TlsSocket<C>)> {
    let peer = peer_of(stream.get_ref().1.peer_certificates())?;
    Ok((peer, stream))
}

impl fmt::Debug for Tls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Tls(..)")
    }
}

/// Returns the peer that a finished handshake's certificate is bound to.
fn peer_of(certificates: Option<&[CertificateDer<'_>]>) -> io::Result<PeerId> {
    match certificates {
        Some([certificate]) => {
            Ok(certificate::parse(certificate).map_err(io::Error::other)?.peer_id())
        }
        Some(_) | None => Err(io::Error::other("a peer must present exactly one certificate")),
    }
}

/// Accepts any valid self-signed certificate that is bound to a peer's key. After the handshake,
/// libp2p compares that peer with the expected one.
#[derive(Debug)]
struct PeerCertVerifier;

impl PeerCertVerifier {
    fn verify(
        certificate: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
    ) -> Result<(), Error> {
        if !others.is_empty() {
            return Err(Error::InvalidCertificate(CertificateError::BadEncoding));
        }
        certificate::parse(certificate)?;
        Ok(())
    }
}

/// The methods that the client and server verifier traits have in common.
macro_rules! signatures {
    () => {
        /// Unreachable because TLS 1.2 is disabled, but fails safely.
        fn verify_tls12_signature(
            &self,
            _: &[u8],
            _: &CertificateDer<'_>,
            _: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            Err(Error::General("TLS 1.2 is not supported".to_owned()))
        }

        fn verify_tls13_signature(
            &self,
            message: &[u8],
            certificate: &CertificateDer<'_>,
            signed: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            let certificate = certificate::parse(certificate)?;
            certificate.verify_signature(signed.scheme, message, signed.signature())?;
            Ok(HandshakeSignatureValid::assertion())
        }

        /// The specification leaves the choice of key to each side.
        fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
            SCHEMES.to_vec()
        }
    };
}

impl ServerCertVerifier for PeerCertVerifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        Self::verify(certificate, others)?;
        Ok(ServerCertVerified::assertion())
    }

    signatures!();
}

impl ClientCertVerifier for PeerCertVerifier {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        certificate: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
        _: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        Self::verify(certificate, others)?;
        Ok(ClientCertVerified::assertion())
    }

    signatures!();
}

#[cfg(test)]
mod tests {
    use super::Tls;
    use crate::net::identity::{generate, keypair};
    use futures::{AsyncReadExt as _, AsyncWriteExt as _};
    use libp2p::core::upgrade::{InboundConnectionUpgrade as _, OutboundConnectionUpgrade as _};
    use tokio_util::compat::TokioAsyncReadCompatExt as _;

    /// The protocol name to pass to libp2p's own implementation.
    const NAME: &str = "/tls/1.0.0";

    #[tokio::test]
    async fn interoperates_with_libp2p_as_client_and_server() {
        let ours = keypair(&generate());
        let theirs = keypair(&generate());
        for we_dial in [true, false] {
            let tls = Tls::new(&ours).unwrap();
            let other = libp2p::tls::Config::new(&theirs).unwrap();
            let (a, b) = tokio::io::duplex(1 << 16);
            let a = a.compat();
            let b = b.compat();
            let ((they, mut our_end), (we, mut their_end)) = if we_dial {
                let ends = futures::join!(tls.connect(a), other.upgrade_inbound(b, NAME));
                (ends.0.unwrap(), ends.1.unwrap())
            } else {
                let ends = futures::join!(tls.accept(a), other.upgrade_outbound(b, NAME));
                (ends.0.unwrap(), ends.1.unwrap())
            };
            assert_eq!((we, they), (ours.public().to_peer_id(), theirs.public().to_peer_id()));
            our_end.write_all(b"hello").await.unwrap();
            our_end.flush().await.unwrap();
            let mut received = [0; 5];
            their_end.read_exact(&mut received).await.unwrap();
            assert_eq!(&received, b"hello");
        }
    }
}

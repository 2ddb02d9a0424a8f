//! Posts events to webhooks over HTTP.

use std::collections::BTreeMap;
use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use node_runtime::env::WebhookClient;
use parking_lot::{Mutex, MutexGuard};
use protocol_metadata::metadata::notification::{SignedRequest, WEBHOOKS_MAX, Webhook};
use reqwest::{Client, Response, Url};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use rustls::{ClientConfig, RootCertStore};
use tokio::task::JoinSet;

/// How much of a response is read, so that its connection can be reused.
const RESPONSE_BYTES_MAX: usize = 64 << 10;

/// How long the body of a response may take.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(30);

/// Response bodies that are read at once. Each holds a connection.
const DRAINING_MAX: usize = WEBHOOKS_MAX;

/// The certificates that a client trusts.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Trust {
    /// For `http://`, which must work on a machine that has no root certificates.
    Nothing,
    System,
    Pem(String),
}

/// The daemon's client. It connects only to the URL's host: it follows no redirect and uses no proxy.
#[derive(Debug, Default)]
pub(super) struct HttpWebhooks {
    clients: Mutex<BTreeMap<Trust, Client>>,
    draining: Mutex<JoinSet<()>>,
}

impl HttpWebhooks {
    fn clients(&self) -> MutexGuard<'_, BTreeMap<Trust, Client>> {
        self.clients.lock()
    }

    #[expect(clippy::disallowed_methods, reason = "a driver; loading the roots reads files")]
    async fn client(&self, webhook: &Webhook) -> Result<Client, String> {
        let trust = match &webhook.ca_cert {
            Some(pem) => Trust::Pem(pem.clone()),
            None if webhook.url.starts_with("https://") => Trust::System,
            None => Trust::Nothing,
        };
        let cached = self.clients().get(&trust).cloned();
        if let Some(client) = cached {
            return Ok(client);
        }
        let key = trust.clone();
        let built = tokio::task::spawn_blocking(move || build(&trust)).await;
        let client = built.map_err(|error| error.to_string())??;
        let mut clients = self.clients();
        // Some cached clients belong to certificates that were replaced.
        if clients.len() >= WEBHOOKS_MAX {
            clients.clear();
        }
        clients.insert(key, client.clone());
        Ok(client)
    }

    async fn send(&self, webhook: &Webhook, request: SignedRequest) -> Result<u16, String> {
        let mut builder = self.client(webhook).await?.post(webhook.url.as_str());
        for (name, value) in request.headers {
            builder = builder.header(name, value);
        }
        let response = builder.body(request.body).send().await.map_err(root_cause)?;
        let status = response.status().as_u16();
        self.drain(response);
        Ok(status)
    }

    /// Reads a body in the background, because only the status decides about a delivery. Closing the
    /// connection instead could interrupt a receiver that responds before it does its work.
    #[expect(clippy::disallowed_methods, reason = "a driver, which is not simulated")]
    fn drain(&self, mut response: Response) {
        let mut draining = self.draining.lock();
        while draining.try_join_next().is_some() {}
        if draining.len() >= DRAINING_MAX {
            return;
        }
        let read = async move {
            let mut bytes = 0;
            while bytes < RESPONSE_BYTES_MAX {
                let Ok(Some(chunk)) = response.chunk().await else { break };
                bytes += chunk.len();
            }
        };
        draining.spawn(async { tokio::time::timeout(DRAIN_TIMEOUT, read).await.unwrap_or(()) });
    }
}

impl WebhookClient for HttpWebhooks {
    fn post<'a>(
        &'a self,
        webhook: &'a Webhook,
        request: SignedRequest,
    ) -> BoxFuture<'a, Result<u16, String>> {
        Box::pin(self.send(webhook, request))
    }
}

/// Checks what only the HTTP and TLS libraries can: that they accept a URL and a CA certificate.
pub fn check_webhook(url: Option<&str>, ca_cert: Option<&str>) -> Result<(), String> {
    url.map(Url::parse)
        .transpose()
        .map_err(|error| format!("the URL is invalid ({error}); write it as https://HOST/PATH"))?;
    ca_cert.map(pem_roots).transpose().map(drop)
}

fn pem_roots(pem: &str) -> Result<RootCertStore, String> {
    if pem.contains("PRIVATE KEY") {
        return Err("the CA certificate contains a private key; give only the certificate".into());
    }
    let invalid = || "the CA certificate is not valid PEM with BEGIN CERTIFICATE".to_owned();
    let mut roots = RootCertStore::empty();
    for certificate in CertificateDer::pem_slice_iter(pem.trim_start_matches('\u{feff}').as_bytes())
    {
        roots.add(certificate.map_err(|_| invalid())?).map_err(|_| invalid())?;
    }
    if roots.is_empty() { Err(invalid()) } else { Ok(roots) }
}

fn system_roots() -> Result<RootCertStore, String> {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
    if roots.is_empty() {
        return Err("the peer has no root certificates; install them, or set a CA".into());
    }
    Ok(roots)
}

/// Returns a client that trusts the PEM certificates in `ca_cert`, or else the system's.
pub fn https_client(ca_cert: Option<String>) -> Result<Client, String> {
    build(&ca_cert.map_or(Trust::System, Trust::Pem))
}

/// Returns a client for `http://` URLs, which needs no root certificates.
pub fn http_client() -> Result<Client, String> {
    build(&Trust::Nothing)
}

fn build(trust: &Trust) -> Result<Client, String> {
    let roots = match trust {
        Trust::Nothing => RootCertStore::empty(),
        Trust::System => system_roots()?,
        Trust::Pem(pem) => pem_roots(pem)?,
    };
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let tls = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .map_err(|error| error.to_string())?
        .with_root_certificates(roots)
        .with_no_client_auth();
    Client::builder()
        .use_preconfigured_tls(tls)
        .no_proxy()
        .redirect(reqwest::redirect::Policy::none())
        .pool_max_idle_per_host(WEBHOOKS_MAX)
        .tcp_nodelay(true)
        .user_agent(concat!("shoald/", env!("CARGO_PKG_VERSION")))
        .build()
        .map_err(root_cause)
}

/// Returns the innermost reason for a failed request, without its URL.
#[must_use]
pub fn root_cause(error: reqwest::Error) -> String {
    let error = error.without_url();
    let mut cause: &(dyn Error + 'static) = &error;
    while let Some(source) = cause.source() {
        cause = source;
    }
    cause.to_string()
}

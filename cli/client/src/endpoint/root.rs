//! Downloads a cluster's root certificate. These requests carry no credentials.

use std::pin::Pin;

use protocol_base::{Fault, Kind};
use reqwest::Url;

use super::{Endpoint, Endpoints, REQUEST_TIMEOUT, Routing, TLS_CONNECT_TIMEOUT, http_client};
use crate::error::EndpointError;
use crate::profile;
use crate::response::{body, send_request};
use crate::token::Token;
use crate::trust::ClusterRoot;

const PEM_BYTES_MAX: usize = 64 << 10;
const OPERATION: &str = "read the cluster's root certificate";

impl Endpoints {
    /// Returns the root that the cluster has now.
    pub async fn root(&self) -> Result<ClusterRoot, Fault> {
        self.with_failover(Routing::InOrder, async |peer| download(&self.http, peer).await).await
    }

    /// If a handshake announced a new root, confirms it over a verified connection and saves it.
    /// After a failure, the next handshake announces it again. Every request has this future, so
    /// it is boxed.
    pub(super) fn follow_new_root<'a>(
        &'a self,
        peer: &'a Endpoint,
    ) -> Option<Pin<Box<dyn Future<Output = ()> + Send + 'a>>> {
        let verifier = self.verifier.as_ref().filter(|_| peer.is_https())?;
        let (old, new) = verifier.take_announcement()?;
        Some(Box::pin(async move {
            let is_confirmed = download(&self.http, peer).await.is_ok_and(|root| root == new);
            if is_confirmed && verifier.switch_to(new.clone()).is_ok() {
                profile::update_used(self, |saved| {
                    if saved.cluster_ca == Some(old) {
                        saved.cluster_ca = Some(new);
                    }
                });
            }
        }))
    }
}

/// Returns the root that has the fingerprint of a login link, from the first URL that serves it.
pub async fn linked_root(urls: &[Url], fingerprint: &str) -> Result<ClusterRoot, Fault> {
    // The fingerprint authenticates the download. Nothing else may use this client.
    let unverified = reqwest::Client::builder().danger_accept_invalid_certs(true);
    let http = http_client(unverified.connect_timeout(TLS_CONNECT_TIMEOUT))?;
    let mut fault = Fault::new(Kind::Invalid, "the login link has no address");
    for url in urls {
        let peer = Endpoint::new(url.clone(), &Token::None);
        fault = match download(&http, &peer).await {
            Ok(root) if root.fingerprint() == fingerprint => return Ok(root),
            Ok(_) => Fault::new(
                Kind::Denied,
                format!(
                    "the root certificate of {peer} does not match the link, so no credentials were sent; check the address, or get a new link with `shoal cluster ca --link` if the CA was replaced"
                ),
            ),
            Err(failure) => failure.into_fault(),
        };
    }
    Err(fault)
}

async fn download(http: &reqwest::Client, peer: &Endpoint) -> Result<ClusterRoot, EndpointError> {
    let request = http.get(peer.url_of("ca.crt"));
    let response = send_request(peer, OPERATION, request, REQUEST_TIMEOUT).await?;
    ClusterRoot::from_pem(&body(peer, response, PEM_BYTES_MAX).await?).ok_or_else(|| {
        let detail = format!(
            "cannot {OPERATION}: {peer} sent no certificate; check that it is a Shoal peer"
        );
        EndpointError::Response(Fault::new(Kind::Internal, detail))
    })
}

//! The HTTP client for the provider, with limits on time and size. It follows no redirect.

use std::time::Duration;

use axum::http::header;
use node_drivers::env::{https_client, root_cause};
use node_runtime::env::Env;
use protocol_api::SecretText;
use protocol_api::oidc::{
    Discovery, ProviderTokens, RESPONSE_BYTES_MAX, TokenError, TokenRequest, VerifiedClaims,
};
use protocol_base::{Fault, Kind};
use protocol_metadata::metadata::accounts::oidc::OidcProvider;
use reqwest::{Client, RequestBuilder};

use crate::common::Api;

/// The time for one request, including the response's body.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Clone)]
pub(super) struct ProviderClient(Client);

impl ProviderClient {
    pub(super) async fn new(api: &Api, provider: &OidcProvider) -> Result<Self, Fault> {
        let ca_cert = provider.ca_cert.clone();
        // Loading the system's roots reads files, which must not block a worker.
        let client = api.node.env().compute(move || https_client(ca_cert)).await;
        client.map(Self).map_err(|reason| failed("certificate", &reason))
    }

    pub(super) async fn discover(&self, issuer: &str) -> Result<Discovery, Fault> {
        let document = fetch("discovery document", self.0.get(Discovery::url_of(issuer))).await?;
        Discovery::parse(&document, issuer)
    }

    pub(super) async fn key_set(&self, discovery: &Discovery) -> Result<Vec<u8>, Fault> {
        fetch("keys", self.0.get(discovery.jwks_uri.as_str())).await
    }

    /// Asks the UserInfo endpoint for the configured claims that are missing.
    pub(super) async fn complete(
        &self,
        claims: &mut VerifiedClaims<'_>,
        discovery: &Discovery,
        tokens: &ProviderTokens,
    ) -> Result<(), Fault> {
        if claims.is_incomplete()
            && let Some(url) = &discovery.userinfo_endpoint
            && let Some(SecretText(token)) = &tokens.access_token
        {
            let request = self.0.get(url.as_str()).bearer_auth(token);
            claims.add_user_info(&fetch("UserInfo endpoint", request).await?)?;
        }
        Ok(())
    }

    pub(super) async fn request_tokens(
        &self,
        api: &Api,
        discovery: &Discovery,
        exchange: TokenRequest,
    ) -> Result<ProviderTokens, TokenError> {
        let mut request = self
            .0
            .post(discovery.token_endpoint.as_str())
            .header(header::CONTENT_TYPE, "application/x-www-form-urlencoded")
            .body(exchange.body.0);
        if let Some(SecretText(value)) = exchange.authorization {
            request = request.header(header::AUTHORIZATION, value);
        }
        let sent = api.node.env().wall();
        let (status, body) = send(request)
            .await
            .map_err(|reason| TokenError::Unanswered(failed("token endpoint", &reason)))?;
        ProviderTokens::parse(status, &body, sent)
    }
}

async fn fetch(what: &str, request: RequestBuilder) -> Result<Vec<u8>, Fault> {
    match send(request).await {
        Ok((200, body)) => Ok(body),
        Ok((status, _)) => Err(failed(what, &format!("it responded with HTTP {status}"))),
        Err(reason) => Err(failed(what, &reason)),
    }
}

/// Returns the response's status and body.
async fn send(request: RequestBuilder) -> Result<(u16, Vec<u8>), String> {
    let request = request.header(header::ACCEPT, "application/json").timeout(REQUEST_TIMEOUT);
    let mut response = request.send().await.map_err(root_cause)?;
    let mut body = Vec::new();
    while let Some(chunk) = response.chunk().await.map_err(root_cause)? {
        if body.len() + chunk.len() > RESPONSE_BYTES_MAX {
            return Err(format!("the response is larger than {RESPONSE_BYTES_MAX} bytes"));
        }
        body.extend_from_slice(&chunk);
    }
    Ok((response.status().as_u16(), body))
}

fn failed(what: &str, reason: &str) -> Fault {
    Fault::new(Kind::Unavailable, format!("cannot use the provider's {what}: {reason}"))
}

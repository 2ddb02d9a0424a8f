//! The HTTP client for the provider, with limits on time and size. It follows no redirect.

use std::time::{Duration, UNIX_EPOCH};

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

/// How far this peer's clock may be behind the provider's for a refusal to count.
const CLOCK_LAG_MAX: Duration = Duration::from_mins(5);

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
        let (status, date, body) = send(request)
            .await
            .map_err(|reason| TokenError::Unanswered(failed("token endpoint", &reason)))?;
        let now = Duration::from_millis(sent.as_unix_millis());
        let is_behind = date.is_some_and(|date| date > now + CLOCK_LAG_MAX);
        match ProviderTokens::parse(status, &body, sent) {
            // A machine without a clock battery resumes at the time at which it lost power, so it
            // would take a token that expired meanwhile for a departure.
            Err(TokenError::Refused | TokenError::Unexplained) if is_behind => {
                let reason = "it refused the request, and this peer's clock is behind its clock";
                Err(TokenError::Failed(failed("token endpoint", reason)))
            }
            parsed => parsed,
        }
    }
}

async fn fetch(what: &str, request: RequestBuilder) -> Result<Vec<u8>, Fault> {
    match send(request).await {
        Ok((200, _, body)) => Ok(body),
        Ok((status, ..)) => Err(failed(what, &format!("it responded with HTTP {status}"))),
        Err(reason) => Err(failed(what, &reason)),
    }
}

/// Returns the response's status, its date as the time since the Unix epoch, and its body.
async fn send(request: RequestBuilder) -> Result<(u16, Option<Duration>, Vec<u8>), String> {
    let request = request.header(header::ACCEPT, "application/json").timeout(REQUEST_TIMEOUT);
    let mut response = request.send().await.map_err(root_cause)?;
    let mut body = Vec::new();
    while let Some(chunk) = response.chunk().await.map_err(root_cause)? {
        if body.len() + chunk.len() > RESPONSE_BYTES_MAX {
            return Err(format!("the response is larger than {RESPONSE_BYTES_MAX} bytes"));
        }
        body.extend_from_slice(&chunk);
    }
    let date = response.headers().get(header::DATE).and_then(|date| {
        httpdate::parse_http_date(date.to_str().ok()?).ok()?.duration_since(UNIX_EPOCH).ok()
    });
    Ok((response.status().as_u16(), date, body))
}

fn failed(what: &str, reason: &str) -> Fault {
    Fault::new(Kind::Unavailable, format!("cannot use the provider's {what}: {reason}"))
}

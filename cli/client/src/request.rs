//! Builds API requests independently of the endpoint that will serve them.
//!
//! A write carries a request id that stays the same across retries and endpoints. If its response
//! is lost, the retry gets the original result.

use std::hash::{BuildHasher, RandomState};
use std::time::Duration;

use bytes::Bytes;
use cli_base::target::Name;
use cli_base::value::Match;
use protocol_api::ObjectOp;
use protocol_base::{Fault, Kind};
use reqwest::{Method, RequestBuilder, Response, StatusCode};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::endpoint::{Endpoint, Endpoints, REQUEST_TIMEOUT, Routing, UNAVAILABLE_TIMEOUT};
use crate::error::EndpointError;
use crate::late_edits::EditBase;
use crate::response::{json_body, send_request};

/// Extra time for the local peer to say why a write timed out. There is no other peer to try.
const SOCKET_GRACE: Duration = Duration::from_secs(10);

/// The idempotency key of a write.
const REQUEST_HEADER: &str = "x-shoal-request";

/// What must be true of the object that is written to.
#[derive(Clone, Debug, Default)]
pub struct Preconditions {
    pub if_match: Option<Match>,
    pub if_none_match: Option<Match>,
    /// The write fails if this edit would gain readers.
    pub edit_of: Option<EditBase>,
}

impl Preconditions {
    pub const fn is_empty(&self) -> bool {
        self.if_match.is_none() && self.if_none_match.is_none()
    }

    /// Requires that the object does not exist.
    pub fn absent() -> Self {
        Self { if_none_match: "*".parse().ok(), ..Self::default() }
    }

    /// Whether a version or CID is named, which cannot hold for several objects.
    pub fn names_one_version(&self) -> bool {
        self.if_match.iter().chain(&self.if_none_match).any(Match::is_specific)
    }
}

/// A request below `/api/v1/`.
#[derive(Clone, Debug)]
pub struct ApiRequest {
    method: Method,
    path: String,
    query: Vec<(&'static str, Option<String>)>,
    headers: Vec<(&'static str, String)>,
    body: Bytes,
    timeout: Duration,
    /// How long to retry `Unavailable` errors without a `Retry-After`.
    unavailable_timeout: Duration,
    has_password: bool,
    /// The operation, for error messages: `read photos/oslo.jpg`.
    pub operation: String,
}

impl ApiRequest {
    /// Builds a `GET` request. `path` must be percent-encoded.
    pub fn get(path: impl Into<String>, operation: impl Into<String>) -> Self {
        Self {
            method: Method::GET,
            path: path.into(),
            query: Vec::new(),
            headers: Vec::new(),
            body: Bytes::new(),
            timeout: REQUEST_TIMEOUT,
            unavailable_timeout: UNAVAILABLE_TIMEOUT,
            has_password: false,
            operation: operation.into(),
        }
    }

    /// Builds a write request with a new request id.
    pub fn write(method: Method, path: impl Into<String>, operation: impl Into<String>) -> Self {
        let request = Self { method, ..Self::get(path, operation) };
        request.header(REQUEST_HEADER, random_hex())
    }

    /// Builds a request for an object's metadata.
    pub fn object_metadata(name: &Name, version: Option<&str>) -> Self {
        let operation = match version {
            Some(version) => format!("read version {version} of {name}"),
            None => format!("read {name}"),
        };
        Self::get(name.path("objects"), operation)
            .flag("meta")
            .parameter_if("version", version.map(str::to_owned))
    }

    /// Builds a request that applies `op` to an object.
    pub fn on_object(name: &Name, op: &ObjectOp, operation: impl Into<String>) -> Self {
        Self::write(Method::POST, name.path("objects"), operation).json(op)
    }

    pub fn parameter(mut self, name: &'static str, value: impl ToString) -> Self {
        self.query.push((name, Some(value.to_string())));
        self
    }

    pub fn parameter_if(self, name: &'static str, value: Option<impl ToString>) -> Self {
        match value {
            Some(value) => self.parameter(name, value),
            None => self,
        }
    }

    /// Adds a parameter that has no value.
    pub fn flag(mut self, name: &'static str) -> Self {
        self.query.push((name, None));
        self
    }

    pub fn header(mut self, name: &'static str, value: impl Into<String>) -> Self {
        self.headers.push((name, value.into()));
        self
    }

    pub fn conditions(self, conditions: &Preconditions) -> Self {
        let edit_of = conditions.edit_of.as_ref().map(|it| format!("{}/{}", it.version, it.key));
        let request = self.parameter_if("edit_of", edit_of).if_match(conditions.if_match.as_ref());
        match &conditions.if_none_match {
            Some(value) => request.header("if-none-match", value.header()),
            None => request,
        }
    }

    pub fn if_match(self, value: Option<&Match>) -> Self {
        match value {
            Some(value) => self.header("if-match", value.header()),
            None => self,
        }
    }

    pub fn json<T: Serialize>(self, value: &T) -> Self {
        let text = serde_json::to_vec(value).expect("keys are strings, numbers are finite");
        self.bytes(text.into()).header("content-type", "application/json")
    }

    pub fn bytes(mut self, body: Bytes) -> Self {
        self.body = body;
        self
    }

    /// Sets the timeout for each endpoint.
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout = timeout;
        self
    }

    /// Leaves the retrying of `Unavailable` errors without a `Retry-After` to the caller.
    pub const fn no_unavailable_retries(mut self) -> Self {
        self.unavailable_timeout = Duration::ZERO;
        self
    }

    /// Reports throttling at once. After wrong passwords it lasts longer than a user would wait.
    pub const fn with_password(mut self) -> Self {
        self.has_password = true;
        self
    }

    /// Returns the request to `peer`, without a body.
    pub fn build(&self, endpoints: &Endpoints, peer: &Endpoint) -> RequestBuilder {
        let mut url = peer.url_of(&format!("api/v1/{}", self.path));
        if !self.query.is_empty() {
            let mut pairs = url.query_pairs_mut();
            for (name, value) in &self.query {
                match value {
                    Some(value) => pairs.append_pair(name, value),
                    None => pairs.append_key_only(name),
                };
            }
        }
        let mut builder = endpoints.request(peer, self.method.clone(), url);
        for (name, value) in &self.headers {
            builder = builder.header(*name, value);
        }
        builder
    }

    /// Sends the request to one endpoint, without retries.
    pub async fn send_to(
        &self,
        endpoints: &Endpoints,
        peer: &Endpoint,
    ) -> Result<Response, EndpointError> {
        let mut request = self.build(endpoints, peer);
        if self.method != Method::GET {
            request = request.body(self.body.clone());
        }
        let grace = if endpoints.uses_socket() { SOCKET_GRACE } else { Duration::ZERO };
        match send_request(peer, &self.operation, request, self.timeout.saturating_add(grace)).await
        {
            Err(EndpointError::Response(fault))
                if self.has_password && fault.kind == Kind::Busy =>
            {
                Err(EndpointError::Final(fault))
            }
            result => result,
        }
    }

    /// Sends the request with failover, and returns the status and the JSON body.
    pub async fn send_with_status<T: DeserializeOwned>(
        &self,
        endpoints: &Endpoints,
    ) -> Result<(StatusCode, T), Fault> {
        endpoints
            .with_failover_within(Routing::InOrder, self.unavailable_timeout, async |peer| {
                let response = self.send_to(endpoints, peer).await?;
                let status = response.status();
                Ok((status, json_body(peer, &self.operation, response).await?))
            })
            .await
    }

    /// Sends the request with failover, and returns the JSON body.
    pub async fn send<T: DeserializeOwned>(&self, endpoints: &Endpoints) -> Result<T, Fault> {
        self.send_with_status(endpoints).await.map(|(_, response)| response)
    }

    /// Sends the request with failover, and ignores the response body.
    pub async fn execute(&self, endpoints: &Endpoints) -> Result<(), Fault> {
        endpoints
            .with_failover_within(Routing::InOrder, self.unavailable_timeout, async |peer| {
                self.send_to(endpoints, peer).await.map(drop)
            })
            .await
    }

    /// Like [`Self::execute`], but uses only the endpoint that last succeeded.
    pub async fn execute_on_last_used(&self, endpoints: &Endpoints) -> Result<(), Fault> {
        endpoints
            .with_failover(Routing::LastUsed, async |peer| {
                self.send_to(endpoints, peer).await.map(drop)
            })
            .await
    }
}

/// Converts a duration to the milliseconds that the API expects.
pub fn millis(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

/// Returns 32 random hexadecimal digits. The operating system seeds `RandomState`.
pub fn random_hex() -> String {
    let random = RandomState::new();
    format!("{:016x}{:016x}", random.hash_one(0_u8), random.hash_one(1_u8))
}

#[cfg(test)]
mod tests {
    use reqwest::Method;

    use super::ApiRequest;
    use crate::endpoint::Endpoints;
    use crate::token::Token;

    fn built(request: &ApiRequest) -> reqwest::Request {
        let endpoints = Endpoints::new(&["http://h/below".to_owned()], &Token::default()).unwrap();
        request.build(&endpoints, &endpoints.all()[0]).build().unwrap()
    }

    #[test]
    fn parameters_and_headers_reach_the_request() {
        let request = ApiRequest::write(Method::PATCH, "objects/b/a%20b", "x")
            .flag("append")
            .parameter("tag", "a=b&c d")
            .if_match(Some(&"7".parse().unwrap()));
        let http = built(&request);
        let expected = "http://h/below/api/v1/objects/b/a%20b?append&tag=a%3Db%26c+d";
        assert_eq!(http.url().as_str(), expected);
        assert_eq!(http.headers()["if-match"], "\"7\"");
    }

    #[test]
    fn each_write_has_a_stable_unique_request_id() {
        let id = |request: &ApiRequest| built(request).headers()["x-shoal-request"].clone();
        let one = ApiRequest::write(Method::POST, "x", "x");
        let other = ApiRequest::write(Method::POST, "x", "x");
        assert_eq!(id(&one), id(&one));
        assert_ne!(id(&one), id(&other));
        let digits = id(&one);
        let is_hex = digits.as_bytes().iter().all(u8::is_ascii_hexdigit);
        assert!(is_hex && digits.len() == 32, "{digits:?}");
        assert!(!built(&ApiRequest::get("x", "x")).headers().contains_key("x-shoal-request"));
    }
}

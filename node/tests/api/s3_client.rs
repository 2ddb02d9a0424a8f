//! A small S3 client that signs requests with Signature Version 4.

use std::collections::BTreeMap;

use protocol_api::s3::encode_query;
use reqwest::{Client, RequestBuilder};
use serde_json::json;
use sha2::{Digest, Sha256};
use time::format_description::well_known::Rfc3339;
use time::{Duration, OffsetDateTime};

use super::daemon::{Daemon, Expect, Reply};

#[derive(Clone)]
pub(crate) struct S3 {
    pub(crate) client: Client,
    pub(crate) scheme: &'static str,
    pub(crate) address: String,
    pub(crate) access_key: String,
    pub(crate) secret_key: String,
    /// How far this client's clock is ahead.
    pub(crate) skew: Duration,
}

impl S3 {
    /// Creates a key with all the rights of `user`, and a client of `daemon` that uses it.
    pub(crate) async fn new(daemon: &Daemon, user: &str) -> Self {
        Self::for_key(daemon, &json!({ "user": user, "admin": user == "admin" })).await
    }

    /// Like [`Self::new`], with the administrator's request for the key.
    pub(crate) async fn for_key(daemon: &Daemon, request: &serde_json::Value) -> Self {
        let key = daemon.admin("POST /api/v1/s3-keys").json(request).expect(201).await;
        Self {
            client: Client::builder().no_proxy().danger_accept_invalid_certs(true).build().unwrap(),
            scheme: daemon.scheme,
            address: daemon.address("listening for S3", "s3").await,
            access_key: key.text("access_key"),
            secret_key: key.text("secret_key"),
            skew: Duration::ZERO,
        }
    }

    /// Returns a client that connects from `address`, and sends the headers of a proxy with every
    /// request.
    pub(crate) fn sending_from(&self, address: &str, headers: &[(&'static str, &str)]) -> Self {
        let headers =
            headers.iter().map(|(name, value)| (name.parse().unwrap(), value.parse().unwrap()));
        let client = Client::builder().no_proxy().default_headers(headers.collect());
        Self { client: client.local_address(address.parse().ok()).build().unwrap(), ..self.clone() }
    }

    /// Builds an unsigned request from "METHOD /path?query".
    pub(crate) fn anonymous(&self, line: &str) -> RequestBuilder {
        let (method, target) = line.split_once(' ').unwrap();
        self.client
            .request(method.parse().unwrap(), format!("{}://{}{target}", self.scheme, self.address))
    }

    pub(crate) fn request(&self, line: &str) -> RequestBuilder {
        self.with(line, &[])
    }

    /// Builds a request whose signature covers `headers`. The query must be sorted and encoded, and
    /// have `=` after every name.
    pub(crate) fn with(&self, line: &str, headers: &[(&str, &str)]) -> RequestBuilder {
        let (method, target) = line.split_once(' ').unwrap();
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        let (date, scope) = self.date_and_scope();
        let mut signed = BTreeMap::from([
            ("host", self.address.as_str()),
            ("x-amz-content-sha256", "UNSIGNED-PAYLOAD"),
            ("x-amz-date", &date),
        ]);
        signed.extend(headers.iter().copied());
        let (names, lines) = names_and_lines(&signed);
        let payload = signed["x-amz-content-sha256"];
        let canonical = format!("{method}\n{path}\n{query}\n{lines}\n{names}\n{payload}");
        let text = format!(
            "AWS4-HMAC-SHA256\n{date}\n{scope}\n{}",
            hex::encode(Sha256::digest(canonical))
        );
        let authorization = format!(
            "AWS4-HMAC-SHA256 Credential={}/{scope}, SignedHeaders={names}, Signature={}",
            self.access_key,
            self.sign(&scope, &text)
        );
        let request = self.anonymous(line).header("authorization", authorization);
        signed.into_iter().fold(request, |request, (name, value)| request.header(name, value))
    }

    /// Builds a request with a presigned URL from "METHOD /path".
    pub(crate) fn presigned(&self, line: &str) -> RequestBuilder {
        self.presigned_with(line, &[], &[])
    }

    /// Like [`Self::presigned`], with `params` in the query. The signature also covers `headers`, but
    /// the request does not send them.
    pub(crate) fn presigned_with(
        &self,
        line: &str,
        params: &[(&str, &str)],
        headers: &[(&str, &str)],
    ) -> RequestBuilder {
        let (date, scope) = self.date_and_scope();
        let credential = format!("{}/{scope}", self.access_key);
        let mut signed = BTreeMap::from([("host", self.address.as_str())]);
        signed.extend(headers.iter().copied());
        let (names, lines) = names_and_lines(&signed);
        let own = [
            ("X-Amz-Algorithm", "AWS4-HMAC-SHA256"),
            ("X-Amz-Credential", &credential),
            ("X-Amz-Date", &date),
            ("X-Amz-Expires", "86400"),
            ("X-Amz-SignedHeaders", &names),
        ];
        let query = encode_query(own.into_iter().chain(params.iter().copied()));
        let start = line.replace(' ', "\n");
        let canonical = format!("{start}\n{query}\n{lines}\n{names}\nUNSIGNED-PAYLOAD");
        let text = format!(
            "AWS4-HMAC-SHA256\n{date}\n{scope}\n{}",
            hex::encode(Sha256::digest(canonical))
        );
        self.anonymous(&format!("{line}?{query}&X-Amz-Signature={}", self.sign(&scope, &text)))
    }

    /// Builds a browser upload of `file` whose policy allows exactly `fields`.
    pub(crate) fn form(&self, bucket: &str, fields: &[(&str, &str)], file: &str) -> RequestBuilder {
        use base64::Engine as _;
        let (date, scope) = self.date_and_scope();
        let credential = format!("{}/{scope}", self.access_key);
        let mut fields = fields.to_vec();
        fields.extend([
            ("bucket", bucket),
            ("x-amz-algorithm", "AWS4-HMAC-SHA256"),
            ("x-amz-credential", &credential),
            ("x-amz-date", &date),
        ]);
        let conditions: Vec<_> =
            fields.iter().map(|(name, value)| json!({ *name: value })).collect();
        let policy = json!({ "expiration": "2100-01-01T00:00:00Z", "conditions": conditions });
        let policy = base64::engine::general_purpose::STANDARD.encode(policy.to_string());
        let signature = self.sign(&scope, &policy);
        fields.extend([("policy", policy.as_str()), ("x-amz-signature", &signature)]);
        let head = "--edge\r\nContent-Disposition: form-data; name=";
        let mut body: Vec<_> = fields
            .iter()
            .map(|(name, value)| format!("{head}\"{name}\"\r\n\r\n{value}\r\n"))
            .collect();
        body.push(format!("{head}\"file\"; filename=\"note.txt\"\r\n\r\n{file}\r\n--edge--\r\n"));
        self.anonymous(&format!("POST /{bucket}"))
            .header("content-type", "multipart/form-data; boundary=edge")
            .body(body.concat())
    }

    pub(crate) async fn put(&self, name: &str, body: &str) -> Reply {
        self.request(&format!("PUT /{name}")).body(body.to_owned()).expect(200).await
    }

    pub(crate) async fn get(&self, name: &str) -> String {
        self.request(&format!("GET /{name}")).expect(200).await.body
    }

    fn date_and_scope(&self) -> (String, String) {
        let now = (OffsetDateTime::now_utc() + self.skew).replace_nanosecond(0).unwrap();
        let date = now.format(&Rfc3339).unwrap().replace(['-', ':'], "");
        let scope = format!("{}/us-east-1/s3/aws4_request", &date[..8]);
        (date, scope)
    }

    pub(crate) fn sign(&self, scope: &str, text: &str) -> String {
        let key = format!("AWS4{}", self.secret_key).into_bytes();
        hex::encode(scope.split('/').chain([text]).fold(key, |key, text| hmac(&key, text)))
    }
}

/// Returns the list of signed headers, and their canonical form.
fn names_and_lines(signed: &BTreeMap<&str, &str>) -> (String, String) {
    let lines: Vec<_> = signed.iter().map(|(name, value)| format!("{name}:{value}\n")).collect();
    (signed.keys().copied().collect::<Vec<_>>().join(";"), lines.concat())
}

/// HMAC-SHA256 with a key of at most one block.
fn hmac(key: &[u8], text: &str) -> Vec<u8> {
    let pad =
        |byte: u8| (0..64).map(|index| key.get(index).unwrap_or(&0) ^ byte).collect::<Vec<_>>();
    let inner = Sha256::new().chain_update(pad(0x36)).chain_update(text).finalize();
    Sha256::new().chain_update(pad(0x5c)).chain_update(inner).finalize().to_vec()
}

impl Reply {
    /// Returns the text of each XML element with this name.
    pub(crate) fn elements(&self, name: &str) -> Vec<&str> {
        let open = format!("<{name}>");
        self.body.split(&open).skip(1).filter_map(|rest| rest.split('<').next()).collect()
    }
}

//! The HTTP, WebDAV and S3 requests that are most expensive to parse.

use std::time::UNIX_EPOCH;

use anyhow::{Context, ensure};
use bytes::Bytes;
use protocol_base::{Cid, Codec};
use reqwest::Method;

use super::{WorstCase, numbered};
use crate::bench::s3::{self, Signer};
use crate::bench::scratch::Scratch;
use crate::harness::{Testnet, UpOptions};
use crate::http::Http;

/// A request. A target below `/box` goes to the S3 listener.
struct CostlyRequest {
    name: &'static str,
    /// The method and the target.
    line: String,
    headers: Vec<(&'static str, String)>,
    body: Bytes,
}

fn request(name: &'static str, line: impl Into<String>) -> CostlyRequest {
    CostlyRequest { name, line: line.into(), headers: Vec::new(), body: Bytes::new() }
}

impl CostlyRequest {
    fn header(mut self, name: &'static str, value: impl Into<String>) -> Self {
        self.headers.push((name, value.into()));
        self
    }

    fn body(self, body: String) -> Self {
        Self { body: body.into(), ..self }
    }

    fn json(self, body: String) -> Self {
        self.header("content-type", "application/json").body(body)
    }

    /// Sets an XML body in which `content` lies inside the elements of `path`.
    fn xml(self, path: &[&str], content: String) -> Self {
        self.body(path.iter().rfold(content, |inner, name| format!("<{name}>{inner}</{name}>")))
    }
}

fn webdav() -> Vec<CostlyRequest> {
    let propfind = |name, attributes: String, properties: String| {
        let body =
            format!("<propfind xmlns='DAV:'{attributes}><prop>{properties}</prop></propfind>");
        request(name, "PROPFIND /dav/box/k").header("depth", "0").body(body)
    };
    let prefixes = |count| numbered(" xmlns:p#='u'", count);
    let children = "<a xmlns:q='u'/>".repeat(2000);
    let padding = " ".repeat(30_000);
    vec![
        propfind("PROPFIND, 2,000 prefixes", prefixes(2000), children.clone()),
        propfind("PROPFIND, most prefixes accepted", prefixes(40), children + &padding),
        propfind(
            "PROPFIND, most attributes accepted",
            numbered(" a#=''", 1950),
            " ".repeat(47_000),
        ),
        propfind("PROPFIND, CDATA sections", String::new(), "a<![CDATA[b]]>".repeat(4600)),
        request("If header, 256 lists", "PUT /dav/box/k")
            .header("if", format!("</dav/box/{}>{}", "%61/".repeat(500), "(<t>)".repeat(256))),
    ]
}

fn native() -> Vec<CostlyRequest> {
    let cid = Cid::of(Codec::Raw, b"k");
    let quoted_cids = |count| vec![format!("\"{cid}\""); count].join(",");
    let actions = "\"s3:*t*\",".repeat(2200);
    let word = "abcdefghijklmnopqrstuvwxyzabcdefghijk#+";
    let read = "GET /api/v1/objects/box/k";
    vec![
        request("Query string", format!("{read}?{}", "version&".repeat(8000))),
        request("If-None-Match", read).header("if-none-match", quoted_cids(1000)),
        request("Range", read).header("range", format!("bytes={}", "0-0,".repeat(16_000))),
        request("Digest", "PUT /api/v1/objects/box/k").header("digest", "a,".repeat(32_000)),
        request("Gateway Accept", format!("GET /ipfs/{cid}"))
            .header("accept", "a;q=1,".repeat(10_000)),
        request("Search, 16 fuzzy words", format!("GET /api/v1/search?q={}", numbered(word, 16))),
        request(
            "Search, phrase of 510 words",
            format!("GET /api/v1/search?q={}", "a.".repeat(510)),
        ),
        request("JSON, 2 MiB of strings", "POST /api/v1/block-lookup")
            .json(format!("{{\"cids\":[{}\"\"]}}", "\"a\",".repeat(520_000))),
        request("JSON, 2 MiB of CIDs", "POST /api/v1/block-lookup")
            .json(format!("{{\"cids\":[{}]}}", quoted_cids(33_000))),
        request("Bucket document, 1 MiB of objects", "PUT /api/v1/buckets/box/lifecycle")
            .json(format!("{{\"Rules\":[{}0]}}", "{\"\":0},".repeat(149_000))),
        request("Policy, 20 KiB of action patterns", "PUT /api/v1/buckets/box/policy").json(
            format!(
                r#"{{"Statement":{{"Effect":"Deny","Principal":"*","Action":[{actions}"*"],
            "Resource":"arn:aws:s3:::box/other"}}}}"#
            ),
        ),
        request("ZIP selection, 10,000 names", "POST /api/v1/zip/box")
            .header("content-type", "application/x-www-form-urlencoded")
            .body(numbered(&format!("name={}#&", "%61".repeat(135)), 9999)),
    ]
}

fn s3_requests() -> Vec<CostlyRequest> {
    let preflight = |name, origin: String, headers: String| {
        request(name, "OPTIONS /box/k")
            .header("origin", origin)
            .header("access-control-request-method", "GET")
            .header("access-control-request-headers", headers)
    };
    let part = "<Part><PartNumber>1#</PartNumber><ETag>e</ETag></Part>";
    let grantee = format!("<Grantee{}/><Permission/>", numbered(" xsi:a#=''", 270_000));
    vec![
        request("S3 XML, most elements", "PUT /box?cors=")
            .xml(&["CORSConfiguration", "CORSRule"], "<AllowedOrigin/>".repeat(169_000)),
        request("S3 XML, most parts", "POST /box/k?uploadId=1")
            .xml(&["CompleteMultipartUpload"], numbered(part, 28_000)),
        request("S3 XML, 4 MiB of references", "POST /box?delete=")
            .xml(&["Delete", "Object", "Key"], "&#9;".repeat(1_040_000)),
        request("S3 XML, 4 MiB of attributes", "PUT /box?acl=")
            .xml(&["AccessControlPolicy", "AccessControlList", "Grant"], grantee),
        request("S3 query string", format!("GET /box/k?{}", numbered("#&", 12_000))),
        request("S3 trailers", "PUT /box/k")
            .header("x-amz-content-sha256", "STREAMING-UNSIGNED-PAYLOAD-TRAILER")
            .header("x-amz-decoded-content-length", "0")
            .header("x-amz-trailer", "a,".repeat(25_000) + &numbered("#,", 2400))
            .body(format!("0\r\n{}\r\n", numbered("#:\n", 2400))),
        request("S3 form, 64 KiB of lines", "POST /box")
            .header("content-type", "multipart/form-data; boundary=b")
            .body("\r\n".repeat(32_000)),
        preflight("CORS, 100 headers and 20,000 patterns", "o".to_owned(), "b,".repeat(100)),
        preflight("CORS, 30,000 headers", "o".to_owned(), "b,".repeat(30_000)),
        preflight("CORS, one long header", "o".to_owned(), "b".repeat(60_000)),
    ]
}

/// Returns the requests that create the bucket, the object and the CORS rule that the cases use.
fn setup() -> [CostlyRequest; 2] {
    let patterns = "\"*a\",".repeat(20_000);
    [
        request("object", "PUT /api/v1/objects/box/k").body("k".to_owned()),
        request("CORS rule", "PUT /api/v1/buckets/box/cors").json(format!(
            r#"{{"CORSRules":[{{"AllowedOrigins":["*"],"AllowedMethods":["GET"],
            "AllowedHeaders":[{patterns}"*"]}}]}}"#
        )),
    ]
}

struct RequestSender {
    http: Http,
    api_url: String,
    s3_address: String,
    signer: Signer,
}

impl RequestSender {
    /// Sends a request as the administrator and returns the response's status.
    async fn send(&self, request: &CostlyRequest) -> anyhow::Result<reqwest::StatusCode> {
        let (verb, target) = request.line.split_once(' ').context("the request has no target")?;
        let method = Method::from_bytes(verb.as_bytes())?;
        let mut headers: std::collections::BTreeMap<&str, &str> =
            request.headers.iter().map(|(name, value)| (*name, value.as_str())).collect();
        let builder = if target.starts_with("/box") {
            headers.extend([
                ("host", self.s3_address.as_str()),
                ("x-amz-date", self.signer.timestamp()),
            ]);
            let payload = *headers.entry("x-amz-content-sha256").or_insert("UNSIGNED-PAYLOAD");
            let signed = Vec::from_iter(headers.clone());
            self.http
                .request_with(method, &format!("http://{}{target}", self.s3_address), None)
                .header("authorization", self.signer.authorization(verb, target, &signed, payload))
        } else {
            self.http.request(method, &format!("{}{target}", self.api_url))
        };
        let builder = headers.into_iter().fold(builder, |it, (name, value)| it.header(name, value));
        let response =
            builder.body(request.body.clone()).send().await.map_err(reqwest::Error::without_url)?;
        let status = response.status();
        response.bytes().await?;
        Ok(status)
    }
}

pub(super) async fn run(scratch: &Scratch) -> anyhow::Result<Vec<WorstCase>> {
    let options = UpOptions::peers(1).replicas(1);
    scratch.with_network(&options, async |net| measure(net).await).await
}

async fn measure(net: &mut Testnet) -> anyhow::Result<Vec<WorstCase>> {
    let (credentials, mut endpoints) = s3::enable(net).await?;
    let cluster = net.state().clusters.first().context("no cluster")?;
    let peer = cluster.nodes.first().context("no peer")?;
    let sender = RequestSender {
        http: Http::new()?,
        api_url: peer.http.clone(),
        s3_address: endpoints.pop().context("no S3 listener")?,
        signer: Signer::new(&credentials, UNIX_EPOCH.elapsed()?.as_secs())?,
    };
    for request in setup() {
        let status = sender.send(&request).await?;
        ensure!(status.is_success(), "cannot store the {}: {status}", request.name);
    }
    let mut cases = Vec::new();
    for request in [webdav(), native(), s3_requests()].into_iter().flatten() {
        let send = async || Ok(sender.send(&request).await?.as_u16().to_string());
        cases.push(WorstCase::measure(request.name, peer.pid, send).await?);
    }
    Ok(cases)
}

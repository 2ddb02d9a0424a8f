//! S3 signatures, headers, errors and the limits on anonymous requests.

use futures::future::join_all;
use reqwest::RequestBuilder;

use super::daemon::{Expect, Reply};
use super::s3::start;

/// Expects an error that has a message, and returns that message.
pub(super) async fn fails(request: RequestBuilder, status: u16, code: &str) -> String {
    let reply = request.expect(status).await;
    assert_eq!(reply.elements("Code"), [code], "{}", reply.body);
    let message = reply.elements("Message").concat();
    assert!(!message.is_empty(), "{}", reply.body);
    message
}

/// Replaces text in one header of a request that is already signed.
fn altered(request: RequestBuilder, name: &'static str, from: &str, to: &str) -> RequestBuilder {
    let (client, request) = request.build_split();
    let mut request = request.unwrap();
    let value = request.headers()[name].to_str().unwrap().replace(from, to);
    request.headers_mut().insert(name, value.parse().unwrap());
    RequestBuilder::from_parts(client, request)
}

fn raw<'a>(reply: &'a Reply, name: &str) -> &'a str {
    std::str::from_utf8(reply.headers[name].as_bytes()).unwrap()
}

#[tokio::test]
async fn a_signed_upload_cannot_become_a_public_copy() {
    let (_daemon, s3) = start(&[]).await;
    s3.put("box/secret", "secret").await;
    let put = || s3.request("PUT /box/a");
    let widened = |request: RequestBuilder| {
        request.header("x-amz-copy-source", "box/secret").header("x-amz-acl", "public-read")
    };
    let names = "SignedHeaders=x-amz-copy-source;x-amz-acl,";
    let request = altered(put(), "authorization", "AWS4-HMAC-SHA256", names);
    fails(widened(request), 403, "AccessDenied").await;
    fails(widened(put()), 403, "AccessDenied").await;
    fails(put().header("host", "other.localhost"), 400, "InvalidArgument").await;
    let repeated = s3.request("DELETE /box/secret?versionId=1&versionId=2");
    fails(repeated, 400, "InvalidArgument").await;
    fails(s3.request("GET /box/a"), 404, "NoSuchKey").await;
}

#[tokio::test]
async fn metadata_that_only_resembles_encoded_words_is_stored_whole() {
    let (daemon, s3) = start(&[]).await;
    for (sent, stored) in [
        ("=?UTF-8?Q?a?= =?UTF-8?Q?b?=", Some("ab")),
        ("=?=\u{202f}?B?x?= =?UTF-8?B?YQ==?=", None),
        ("=?UTF-8?Q?a\u{202f}b?= =?UTF-8?Q?c?= =?UTF-8?Q?d?=", None),
    ] {
        s3.with("PUT /box/a", &[("x-amz-meta-note", sent)]).expect(200).await;
        let object = daemon.admin("GET /api/v1/objects/box/a?meta").expect(200).await.json();
        assert_eq!(object["metadata"]["note"], stored.unwrap_or(sent));
    }
}

#[tokio::test]
async fn content_headers_are_stored_as_sent_and_unusable_read_headers_are_ignored() {
    let (_daemon, s3) = start(&[]).await;
    let headers = [
        ("expires", "0"),
        ("content-disposition", "attachment; filename=\"größe 9.41\u{202f}AM.png\""),
        ("cache-control", "no-cache, no-store"),
        ("content-type", "multipart/form-data; boundary=b"),
        ("x-amz-meta-face", "=?="),
    ];
    s3.with("PUT /box/a", &headers).body("content").expect(200).await;
    s3.with("POST /box/b?uploads=", &headers).expect(200).await;
    let get = |name: &str, value: &str| s3.request("GET /box/a").header(name, value);
    for (name, value) in [
        ("if-modified-since", "0"),
        ("if-unmodified-since", "yesterday"),
        ("if-none-match", "a, b"),
        ("range", "bytes=0-1,3-4"),
        ("range", "bytes=5-1"),
        ("range", "lines=1-2"),
    ] {
        let reply = get(name, value).expect(200).await;
        assert_eq!(reply.body, "content");
        for (name, value) in headers {
            assert_eq!(raw(&reply, name), value);
        }
    }
    assert_eq!(get("range", "Bytes=1-2").expect(206).await.body, "on");
    get("if-modified-since", "Sun Nov  6 08:49:37 2101").expect(304).await;
    get("if-unmodified-since", "Sunday, 06-Nov-94 08:49:37 GMT").expect(412).await;
    let reply = s3.request("GET /box/a?response-expires=-1").expect(200).await;
    assert_eq!(reply.header("expires"), "-1");

    let copy = [("x-amz-copy-source", "box/a"), ("x-amz-copy-source-if-unmodified-since", "0")];
    fails(s3.with("PUT /box/c", &copy), 400, "InvalidArgument").await;
    s3.with("PUT /box/%F0%9F%90%9F%01", &copy[..1]).expect(200).await;
    s3.with("PUT /box/%C3%A4", &copy[..1]).expect(200).await;
    s3.with("PUT /box/c", &[("x-amz-copy-source", "box/ä")]).expect(200).await;
    let delete = "<Delete><Object><Key>&#x1F41F;&#1;</Key></Object></Delete>";
    s3.request("POST /box?delete=").body(delete).expect(200).await;
    s3.request("HEAD /box/%F0%9F%90%9F%01").expect(404).await;
}

#[tokio::test]
async fn errors_have_messages_and_a_wrong_signature_is_logged() {
    let (daemon, s3) = start(&[]).await;
    let proxied = altered(s3.request("GET /box"), "host", "127.0.0.1", "upstream");
    let message = fails(proxied, 403, "SignatureDoesNotMatch").await;
    assert!(message.contains("GET /box with Host upstream:") && message.contains("proxy"));
    let line = daemon.log_line("wrong signature").await;
    assert!(line.contains("WARN") && line.contains(&s3.access_key) && line.contains("upstream"));

    fails(s3.request("GET /No_Bucket"), 400, "InvalidBucketName").await;
    fails(s3.request(&format!("GET /box/{}", "k".repeat(1025))), 400, "KeyTooLongError").await;
    fails(s3.request("GET /box/%FF"), 400, "InvalidURI").await;
    fails(s3.request("PUT /box?tagging=").body("<Other/>"), 400, "MalformedXML").await;
    fails(s3.request("PUT /box?tagging="), 400, "MissingRequestBodyError").await;
    fails(s3.request("PATCH /box"), 501, "NotImplemented").await;
}

#[tokio::test]
async fn anonymous_reads_share_the_download_slots_of_public_links() {
    let (daemon, s3) = start(&["--guest-rate", "1MiB"]).await;
    let content = "a".repeat(16 << 20);
    s3.with("PUT /box/a", &[("x-amz-acl", "public-read")]).body(content).expect(200).await;
    // At this rate, each of these downloads keeps its slot for minutes.
    let downloads = join_all((0..32).map(|_| s3.anonymous("GET /box/a").send())).await;
    assert!(downloads.iter().all(|response| response.as_ref().unwrap().status() == 200));
    fails(s3.anonymous("GET /box/a"), 429, "SlowDown").await;
    daemon.guest("GET /public/box/a").expect(429).await;
    s3.request("GET /box/a").header("range", "bytes=0-0").expect(206).await;
}

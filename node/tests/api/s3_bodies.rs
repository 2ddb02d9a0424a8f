//! S3 request bodies: forms and `aws-chunked` uploads stream, and nothing unverified is committed.

use reqwest::RequestBuilder;
use sha2::{Digest, Sha256};
use time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use super::daemon::Expect;
use super::s3::start;
use super::s3_client::S3;
use super::s3_requests::fails;

/// Replaces text in the body of a request that is already signed.
fn altered(request: RequestBuilder, from: &str, to: &str) -> RequestBuilder {
    let built = request.try_clone().unwrap().build().unwrap();
    let body = std::str::from_utf8(built.body().unwrap().as_bytes().unwrap()).unwrap();
    assert!(body.contains(from), "{from}");
    request.body(body.replacen(from, to, 1))
}

/// Builds a request that sends `content` as one signed chunk.
fn signed_chunk(s3: &S3, line: &str, content: &str) -> RequestBuilder {
    let length = content.len().to_string();
    let mode = ("x-amz-content-sha256", "STREAMING-AWS4-HMAC-SHA256-PAYLOAD");
    let request = s3.with(line, &[mode, ("x-amz-decoded-content-length", &length)]);
    let built = request.try_clone().unwrap().build().unwrap();
    let header = |name: &str| built.headers()[name].to_str().unwrap();
    let mut signature = header("authorization").rsplit('=').next().unwrap().to_owned();
    let date = header("x-amz-date");
    let scope = format!("{}/us-east-1/s3/aws4_request", &date[..8]);
    let chunks = [content, ""].map(|data| {
        let [empty, hash] = ["", data].map(|text| hex::encode(Sha256::digest(text)));
        let text =
            format!("AWS4-HMAC-SHA256-PAYLOAD\n{date}\n{scope}\n{signature}\n{empty}\n{hash}");
        signature = s3.sign(&scope, &text);
        format!("{:x};chunk-signature={signature}\r\n{data}\r\n", data.len())
    });
    request.body(chunks.concat())
}

#[tokio::test]
async fn a_rejected_form_or_chunk_leaves_the_previous_object() {
    let (_daemon, s3) = start(&[]).await;
    s3.put("box/a", "old").await;
    let content = "new ".repeat(1 << 20) + "end";
    let form = |field: (&str, &str)| s3.form("box", &[("key", "a"), field], &content);
    let private = || form(("acl", "private"));
    fails(altered(private(), "\r\nprivate", "\r\npublic-read"), 403, "AccessDenied").await;
    fails(altered(private(), "x-amz-signature", "x-ignore-it"), 403, "AccessDenied").await;
    fails(altered(private(), "\r\n--edge--\r\n", ""), 400, "MalformedPOSTRequest").await;
    fails(form(("content-md5", "AAAAAAAAAAAAAAAAAAAAAA==")), 400, "BadDigest").await;
    fails(form(("x-amz-checksum-crc32", "AAAAAA==")), 400, "BadDigest").await;
    fails(form(("success_action_redirect", "nowhere")), 400, "InvalidArgument").await;
    let wrong_key = S3 { secret_key: "wrong".to_owned(), ..s3.clone() };
    fails(wrong_key.form("box", &[("key", "a")], ""), 403, "SignatureDoesNotMatch").await;
    let chunk = || signed_chunk(&s3, "PUT /box/a", &content);
    fails(altered(chunk(), "new end", "new END"), 403, "SignatureDoesNotMatch").await;
    assert_eq!(s3.get("box/a").await, "old");

    chunk().expect(200).await;
    assert!(s3.get("box/a").await == content);
    let tagging = "<Tagging><TagSet><Tag><Key>k</Key><Value>v</Value></Tag></TagSet></Tagging>";
    signed_chunk(&s3, "PUT /box/a?tagging=", tagging).expect(200).await;
    assert!(s3.get("box/a?tagging=").await.contains("<Value>v</Value>"));
}

#[tokio::test]
async fn a_large_form_is_accepted_until_its_policy_expires() {
    let (_daemon, s3) = start(&[]).await;
    let (content, earlier) = ("a".repeat(22 << 20), S3 { skew: Duration::hours(-1), ..s3.clone() });
    let fields = [("key", "up/${filename}"), ("success_action_status", "201"), ("expires", "0")];
    let reply = earlier.form("box", &fields, &content).expect(201).await;
    assert_eq!(reply.elements("Key"), ["up/note.txt"]);
    let url = format!("http://{}/box/up/note.txt", s3.address);
    assert_eq!((reply.header("location"), reply.elements("Location")), (&*url, vec![&*url]));
    assert!(s3.get("box/up/note.txt").await == content);

    let client = reqwest::Client::builder().no_proxy().redirect(reqwest::redirect::Policy::none());
    let browser = S3 { client: client.build().unwrap(), ..s3.clone() };
    let page = format!("http://{}/done?id=1", s3.address);
    let fields = [("key", "a b"), ("success_action_redirect", &page)];
    let reply = browser.form("box", &fields, "abc").expect(303).await;
    let query = "bucket=box&key=a%20b&etag=%22900150983cd24fb0d6963f7d28e17f72%22";
    assert_eq!(reply.header("location"), format!("{page}&{query}"));
}

#[tokio::test]
async fn a_request_without_credentials_is_refused_before_its_body_arrives() {
    let (_daemon, s3) = start(&[]).await;
    let file = "--b\r\ncontent-disposition: form-data; name=\"file\"\r\n\r\ndata";
    for (line, header, beginning) in [
        ("POST /box", "content-type: multipart/form-data; boundary=b", file),
        ("POST /box?delete", "content-type: application/xml", "<Delete>"),
        ("PUT /box?tagging", "authorization: AWS4-HMAC-SHA256", "<Tagging>"),
    ] {
        let mut stream = TcpStream::connect(&s3.address).await.unwrap();
        let request = format!(
            "{line} HTTP/1.1\r\nhost: localhost\r\n{header}\r\ncontent-length: 4000000\r\n\r\n{beginning}"
        );
        stream.write_all(request.as_bytes()).await.unwrap();
        // A server that waits for the body responds with 400 when it stalls.
        let mut status = [0; 12];
        stream.read_exact(&mut status).await.unwrap();
        assert_eq!(&status, b"HTTP/1.1 403", "{line}");
    }
}

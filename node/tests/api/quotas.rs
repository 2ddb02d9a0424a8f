//! User quotas on every path that stores data.

use protocol_base::dag::FileBuilder;
use protocol_base::{Cid, Codec};
use reqwest::RequestBuilder;
use serde_json::{Value, json};

use super::daemon::{Daemon, Expect, User};
use super::s3_client::S3;

async fn set_quota(daemon: &Daemon, body: Value) -> Value {
    daemon.admin("PATCH /api/v1/users/ann/quota").json(&body).expect(200).await.json()
}

async fn usage(ann: &User<'_>) -> Value {
    ann.request("GET users/ann/quota").expect(200).await.json()
}

async fn begin(user: &User<'_>) -> String {
    user.request("POST uploads").expect(201).await.text("upload")
}

fn put_block(user: &User<'_>, upload: &str, bytes: &str) -> RequestBuilder {
    let cid = Cid::of(Codec::Raw, bytes.as_bytes());
    user.request(&format!("PUT blocks/{cid}?upload={upload}")).body(bytes.to_owned())
}

#[tokio::test]
async fn a_full_user_cannot_store_another_byte_or_bucket_by_any_route() {
    let daemon = Daemon::start(&[]).await;
    let (ann, s3) = (daemon.restricted("ann").await, S3::new(&daemon, "ann").await);
    ann.request("PUT objects/mine/a").body("a".repeat(40)).expect(201).await;
    set_quota(&daemon, json!({ "quota_bytes": 100 })).await;
    set_quota(&daemon, json!({ "quota_buckets": 1 })).await;
    let created = s3.request("POST /mine/big?uploads=").expect(200).await;
    let id = created.elements("UploadId")[0];
    s3.put(&format!("mine/big?partNumber=1&uploadId={id}"), &"b".repeat(30)).await;
    ann.request("POST content").body("c".repeat(20)).expect(201).await;
    let upload = begin(&ann).await;
    for _retry in 0..2 {
        put_block(&ann, &upload, "1234").expect(201).await;
    }
    ann.request(&format!("POST content?upload={upload}")).body("123456").expect(201).await;

    let copy = json!({ "op": "copy", "from": { "bucket": "mine", "key": "a" } });
    for request in [
        ann.request("PUT objects/mine/b").body("x"),
        ann.request("PATCH objects/mine/a?append=true").body("x"),
        ann.request("POST objects/mine/b").json(&copy),
        ann.request("POST content").body("x"),
        ann.request(&format!("POST content?upload={upload}")).body("x"),
        put_block(&ann, &upload, "x"),
        ann.request("PUT buckets/second"),
        ann.request("PUT objects/second/empty"),
    ] {
        assert!(request.expect(507).await.text("detail").contains("user ann"));
    }
    for request in [
        s3.request("PUT /mine/b").body("x"),
        s3.request(&format!("PUT /mine/big?partNumber=2&uploadId={id}")).body("x"),
        s3.with("PUT /mine/b", &[("x-amz-copy-source", "mine/a")]),
    ] {
        assert_eq!(request.expect(403).await.elements("Code"), ["QuotaExceeded"]);
    }
    assert_eq!(s3.request("PUT /second").expect(400).await.elements("Code"), ["TooManyBuckets"]);
    for (settings, status) in [
        (json!({ "owner": "ann" }), 507),
        (json!({ "owner": "nobody" }), 404),
        (json!({ "keep_versions": 101 }), 400),
    ] {
        daemon.admin("PUT /api/v1/buckets/second").json(&settings).expect(status).await;
        daemon.admin("GET /api/v1/buckets/second").expect(404).await;
    }
    let expected = json!({
        "user": "ann", "quota_bytes": 100, "quota_buckets": 1, "buckets": 1, "bytes": 100,
        "object_bytes": 40, "part_bytes": 30, "pin_bytes": 20, "upload_bytes": 10, "counting": false,
    });
    assert_eq!(usage(&ann).await, expected);

    let lifted = set_quota(&daemon, json!({ "quota_bytes": null })).await;
    assert_eq!((&lifted["quota_bytes"], &lifted["quota_buckets"]), (&json!(null), &json!(1)));
    set_quota(&daemon, json!({ "quota_bytes": 101 })).await;
    put_block(&ann, &upload, "x").expect(201).await;
    ann.request(&format!("DELETE uploads/{upload}")).expect(204).await;
    assert_eq!(usage(&ann).await["bytes"], 90);
}

#[tokio::test]
async fn an_upload_is_charged_for_the_blocks_that_it_takes_from_another() {
    let daemon = Daemon::start(&[]).await;
    let ann = daemon.restricted("ann").await;
    set_quota(&daemon, json!({ "quota_bytes": 1500 })).await;
    let (source, target, text) = (begin(&ann).await, begin(&ann).await, "t".repeat(1000));
    put_block(&ann, &source, &text).expect(201).await;
    let leaf = Cid::of(Codec::Raw, text.as_bytes());

    // This pin is rejected only after the target has referenced the block.
    ann.request(&format!("PUT content/{leaf}?upload={target}&size=1")).expect(400).await;
    ann.request(&format!("DELETE uploads/{source}")).expect(204).await;
    assert_eq!(usage(&ann).await["upload_bytes"], 1000);

    // A file that fits once can be committed from two uploads, as a resumed one is.
    let last = begin(&ann).await;
    put_block(&ann, &last, "end").expect(201).await;
    let (mut builder, mut nodes) = (FileBuilder::new(), Vec::new());
    builder.leaf(leaf, 1000, &mut nodes);
    builder.leaf(Cid::of(Codec::Raw, b"end"), 3, &mut nodes);
    let (root, node) = (builder.finish(&mut nodes).cid, nodes.remove(0).bytes);
    ann.request(&format!("PUT blocks/{root}?upload={last}")).body(node.clone()).expect(201).await;
    ann.request(&format!("PUT content/{root}?upload={last}&size=1003")).expect(201).await;
    for upload in [target, last] {
        ann.request(&format!("DELETE uploads/{upload}")).expect(204).await;
    }
    let usage = usage(&ann).await;
    assert_eq!((&usage["pin_bytes"], &usage["upload_bytes"]), (&json!(1003), &json!(node.len())));
}

#[tokio::test]
async fn an_oversized_body_is_rejected_before_it_ends() {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

    let daemon = Daemon::start(&[]).await;
    let ann = daemon.restricted("ann").await;
    set_quota(&daemon, json!({ "quota_bytes": 1000 })).await;
    let url = daemon.guest("GET /").build().unwrap().url().clone();
    for line in ["PUT /api/v1/objects/mine/a", "POST /api/v1/content"] {
        let mut socket = tokio::net::TcpStream::connect(url.authority()).await.unwrap();
        let head = format!(
            "{line} HTTP/1.1\r\nhost: localhost\r\nauthorization: Bearer {}\r\n\
             content-length: 1000000000000\r\n\r\n",
            ann.token
        );
        socket.write_all(head.as_bytes()).await.unwrap();
        socket.write_all(&vec![0; 17 << 20]).await.unwrap();
        let mut status = [0; 12];
        socket.read_exact(&mut status).await.unwrap();
        assert_eq!(String::from_utf8_lossy(&status), "HTTP/1.1 507");
    }
}

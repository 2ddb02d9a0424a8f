//! The S3 API: atomic writes, rejected bodies, space, forms and the shared object model.

use futures::future::join_all;
use reqwest::RequestBuilder;
use serde_json::json;
use time::Duration;

use super::daemon::{Daemon, Expect, eventually};
use super::s3_client::S3;

pub(super) const ENABLE_VERSIONING: &str =
    "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>";

pub(super) async fn start(flags: &[&str]) -> (Daemon, S3) {
    let daemon = Daemon::start(flags).await;
    let s3 = S3::new(&daemon, "admin").await;
    s3.put("box", "").await;
    (daemon, s3)
}

pub(super) async fn fails(request: RequestBuilder, status: u16, code: &str) {
    assert_eq!(request.expect(status).await.elements("Code"), [code]);
}

/// Returns text in which every mebibyte is different.
pub(super) fn text(seed: char, bytes: usize) -> String {
    let lines: Vec<String> = (0..bytes / 16).map(|line| format!("{seed}{line:014}\n")).collect();
    lines.concat()
}

pub(super) async fn start_upload(s3: &S3, name: &str) -> String {
    let reply = s3.request(&format!("POST /{name}?uploads=")).expect(200).await;
    reply.elements("UploadId")[0].to_owned()
}

/// Uploads a part and returns its element for the list of parts.
pub(super) async fn part(s3: &S3, name: &str, id: &str, number: u32, body: &str) -> String {
    let reply = s3.put(&format!("{name}?partNumber={number}&uploadId={id}"), body).await;
    format!("<Part><PartNumber>{number}</PartNumber><ETag>{}</ETag></Part>", reply.header("etag"))
}

pub(super) fn complete(s3: &S3, name: &str, id: &str, parts: &str) -> RequestBuilder {
    let body = format!("<CompleteMultipartUpload>{parts}</CompleteMultipartUpload>");
    s3.request(&format!("POST /{name}?uploadId={id}")).body(body)
}

async fn wait_for_blocks(daemon: &Daemon, count: u32) {
    let line = format!("\nshoal_store_blocks {count}\n");
    let has_line =
        async || daemon.admin("GET /metrics").expect(200).await.body.contains(&line).then_some(());
    eventually(&line, has_line).await;
}

#[tokio::test]
#[ignore = "long"]
async fn five_peers_elect_one_conditional_writer_and_share_a_multipart_upload() {
    let (first, s3) = start(&[]).await;
    let (mut daemons, mut clients) = (Vec::new(), vec![s3]);
    for name in ["b", "c", "d", "e"] {
        let daemon = first.add_peer(name).await;
        clients.push(S3::new(&daemon, "admin").await);
        daemons.push(daemon);
    }
    let writers = (0..50).map(|writer| {
        let request = clients[writer % 5].with("PUT /box/once", &[("if-none-match", "*")]);
        request.body(writer.to_string()).send()
    });
    let responses = join_all(writers).await.into_iter();
    let statuses: Vec<u16> =
        responses.map(|response| response.unwrap().status().as_u16()).collect();
    assert_eq!(statuses.iter().filter(|status| **status == 412).count(), 49, "{statuses:?}");
    let winner = statuses.iter().position(|status| *status == 200).unwrap();
    for client in &clients {
        assert_eq!(client.get("box/once").await, winner.to_string());
    }

    let (head, tail) = (text('a', 5 << 20), text('b', 4096));
    let id = start_upload(&clients[0], "box/big").await;
    let second = part(&clients[1], "box/big", &id, 2, &tail).await;
    part(&clients[2], "box/big", &id, 1, "replaced").await;
    let parts = part(&clients[3], "box/big", &id, 1, &head).await + &second;
    let done = complete(&clients[4], "box/big", &id, &parts).expect(200).await;
    let repeated = complete(&clients[0], "box/big", &id, &parts).expect(200).await;
    assert_eq!(done.elements("ETag"), repeated.elements("ETag"));
    let last = clients[1].request("GET /box/big?partNumber=2").expect(206).await;
    assert_eq!(last.body, tail);
    assert!(clients[2].get("box/big").await == head.clone() + &tail);
    assert_eq!(last.header("x-shoal-cid"), first.put("box/whole", &(head + &tail)).await);
}

#[tokio::test]
async fn a_rejected_write_leaves_the_previous_object() {
    let (daemon, s3) = start(&[]).await;
    s3.put("box/a", "old").await;
    let put = |headers: &[(&str, &str)]| s3.with("PUT /box/a", headers).body("new");
    let wrong_key = S3 { secret_key: "wrong".to_owned(), ..s3.clone() };
    fails(wrong_key.request("PUT /box/a").body("new"), 403, "SignatureDoesNotMatch").await;
    let late = S3 { skew: Duration::minutes(-16), ..s3.clone() };
    fails(late.request("PUT /box/a").body("new"), 403, "RequestTimeTooSkewed").await;
    fails(put(&[]).header("x-amz-acl", "public-read"), 403, "AccessDenied").await;
    fails(put(&[("x-amz-content-sha256", &"0".repeat(64))]), 400, "XAmzContentSHA256Mismatch")
        .await;
    fails(put(&[("content-md5", "AAAAAAAAAAAAAAAAAAAAAA==")]), 400, "BadDigest").await;
    for algorithm in ["crc32", "crc32c", "crc64nvme", "sha1", "sha256"] {
        fails(put(&[(&format!("x-amz-checksum-{algorithm}"), "AAAAAA==")]), 400, "BadDigest").await;
    }
    for header in [
        ("x-amz-server-side-encryption", "aws:kms"),
        ("x-amz-acl", "log-delivery-write"),
        ("x-amz-grant-read", "id=ann"),
        ("x-amz-storage-class", "GLACIER"),
        ("if-unmodified-since", "Wed, 01 Jan 2020 00:00:00 GMT"),
    ] {
        fails(put(&[header]), 501, "NotImplemented").await;
    }
    fails(put(&[("x-amz-object-lock-legal-hold", "ON")]), 400, "InvalidRequest").await;
    fails(s3.request("PUT /box/a?renameObject=").body("new"), 501, "NotImplemented").await;

    let chunked = |length, body: &'static str| {
        let headers = [
            ("x-amz-content-sha256", "STREAMING-UNSIGNED-PAYLOAD-TRAILER"),
            ("x-amz-decoded-content-length", length),
            ("x-amz-trailer", "x-amz-checksum-crc32"),
        ];
        s3.with("PUT /box/a", &headers).body(body)
    };
    let whole = "9\r\n123456789\r\n0\r\nx-amz-checksum-crc32:y/Q5Jg==\r\n\r\n";
    let altered = "9\r\n123456780\r\n0\r\nx-amz-checksum-crc32:y/Q5Jg==\r\n\r\n";
    fails(chunked("9", altered), 400, "BadDigest").await;
    fails(chunked("9", "3\r\n123\r\n"), 400, "IncompleteBody").await;
    fails(chunked("9", "9\r\n123"), 400, "IncompleteBody").await;
    daemon.admin("PATCH /api/v1/buckets/box").json(&json!({ "quota_bytes": 9 })).expect(200).await;
    fails(s3.request("PUT /box/a").body("0123456789"), 403, "QuotaExceeded").await;

    assert_eq!(s3.get("box/a").await, "old");
    wait_for_blocks(&daemon, 1).await;
    chunked("9", whole).expect(200).await;
    assert_eq!(s3.get("box/a").await, "123456789");
}

#[tokio::test]
async fn space_is_reclaimed_but_older_versions_are_kept() {
    let (daemon, s3) = start(&["--grace", "1s"]).await;
    s3.put("kept", "").await;
    s3.put("kept?versioning=", ENABLE_VERSIONING).await;
    let mut versions = Vec::new();
    for key in ["s3", "native"] {
        let id = s3.put(&format!("kept/{key}"), key).await.header("x-amz-version-id").to_owned();
        versions.push((key, id));
    }
    s3.request("DELETE /kept/s3").expect(204).await;
    daemon.admin("DELETE /api/v1/objects/kept/native").expect(200).await;

    let id = start_upload(&s3, "box/a").await;
    part(&s3, "box/a", &id, 1, &text('a', 2 << 20)).await;
    wait_for_blocks(&daemon, 5).await;
    s3.request(&format!("DELETE /box/a?uploadId={id}")).expect(204).await;
    wait_for_blocks(&daemon, 2).await;

    let id = start_upload(&s3, "box/a").await;
    part(&s3, "box/a", &id, 1, "never listed").await;
    let listed = part(&s3, "box/a", &id, 2, &text('b', 2 << 20)).await;
    complete(&s3, "box/a", &id, &listed).expect(200).await;
    s3.put("box/a", "small").await;
    wait_for_blocks(&daemon, 3).await;
    s3.request("DELETE /box/a").expect(204).await;
    s3.request("DELETE /box").expect(204).await;
    wait_for_blocks(&daemon, 2).await;
    for (key, id) in versions {
        assert_eq!(s3.get(&format!("kept/{key}?versionId={id}")).await, key);
    }
}

#[tokio::test]
async fn one_object_is_reachable_through_s3_the_native_api_its_cid_and_search() {
    let (daemon, s3) = start(&[]).await;
    let reply = s3.put("box/report", "abc").await;
    assert_eq!(reply.header("etag"), "\"900150983cd24fb0d6963f7d28e17f72\"");
    let tagging =
        "<Tagging><TagSet><Tag><Key>topic</Key><Value>plankton</Value></Tag></TagSet></Tagging>";
    s3.put("box/report?tagging=", tagging).await;
    let head = s3.request("HEAD /box/report").expect(200).await;
    for path in ["objects/box/report".to_owned(), format!("content/{}", head.header("x-shoal-cid"))]
    {
        assert_eq!(daemon.admin(&format!("GET /api/v1/{path}")).expect(200).await.body, "abc");
    }
    eventually("a search hit", async || {
        let found = daemon.admin("GET /api/v1/search?q=plankton").expect(200).await;
        found.body.contains("report").then_some(())
    })
    .await;
    let cid = daemon.put("native/a", "written natively").await;
    let read = s3.request("GET /native/a").header("range", "bytes=-8").expect(206).await;
    assert_eq!((read.body.as_str(), read.header("etag")), ("natively", &*format!("\"{cid}-1\"")));
}

#[tokio::test]
async fn a_form_sets_the_key_and_acl_of_its_object() {
    let (_daemon, s3) = start(&[]).await;
    let fields = [("key", "up/${filename}"), ("acl", "public-read")];
    s3.form("box", &fields, "posted").expect(204).await;
    let encrypted = [("key", "a"), ("x-amz-server-side-encryption", "aws:kms")];
    fails(s3.form("box", &encrypted, ""), 501, "NotImplemented").await;

    assert_eq!(s3.anonymous("GET /box/up/note.txt").expect(200).await.body, "posted");
}

#[tokio::test]
async fn lifecycle_rules_run_and_xml_bodies_are_limited() {
    let (_daemon, s3) = start(&[]).await;
    s3.put("box/tmp/a", "").await;
    s3.put("box/kept", "").await;
    let rules = |prefix: &str| {
        s3.request("PUT /box?lifecycle=").body(format!(
            "<LifecycleConfiguration><Rule><Filter><Prefix>{prefix}</Prefix></Filter><Status>Enabled</Status>\
             <Expiration><Date>2020-01-01T00:00:00Z</Date></Expiration></Rule></LifecycleConfiguration>"
        ))
    };
    fails(rules("<![CDATA[tmp/]]>"), 400, "MalformedXML").await;
    fails(rules(&"<a>".repeat(20)), 400, "MalformedXML").await;
    fails(rules(&"a".repeat(4 << 20)), 400, "MaxMessageLengthExceeded").await;
    rules("tmp/").expect(200).await;
    eventually("expiry", async || {
        (s3.request("GET /box").expect(200).await.elements("Key") == ["kept"]).then_some(())
    })
    .await;
}

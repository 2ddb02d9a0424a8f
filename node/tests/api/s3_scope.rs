//! A parameter or header that narrows an S3 request is either applied or refused.

use super::daemon::Expect;
use super::s3::{ENABLE_VERSIONING, fails, start};

#[tokio::test]
async fn a_misspelt_or_empty_selector_does_not_address_the_current_version() {
    let (_daemon, s3) = start(&[]).await;
    s3.put("box?versioning=", ENABLE_VERSIONING).await;
    let old = s3.put("box/a", "old").await.header("x-amz-version-id").to_owned();
    s3.with("PUT /box/a", &[("x-amz-tagging", "k=v")]).body("new").expect(200).await;
    let before = s3.get("box?versions=").await;

    for line in [
        format!("GET /box/a?versionid={old}"),
        format!("DELETE /box/a?tagging=&version-id={old}"),
        "DELETE /box/a?tagging=&versionId=".to_owned(),
        "DELETE /box/a?versionId=".to_owned(),
        "GET /box?Prefix=logs&list-type=2".to_owned(),
    ] {
        fails(s3.request(&line), 400, "InvalidArgument").await;
    }
    for line in [
        "DELETE /box/a?tagging=&version=1",
        "DELETE /box/a?prefix=a",
        "DELETE /box?cors=&lifecycle=",
        "GET /box/a?annotation=",
    ] {
        fails(s3.request(line), 501, "NotImplemented").await;
    }
    let public = s3.with("PUT /box/a?acl=&version=1", &[("x-amz-acl", "public-read")]);
    fails(public, 501, "NotImplemented").await;
    let by_header = s3.with("DELETE /box/a", &[("x-amz-version-id", &old)]);
    fails(by_header, 501, "NotImplemented").await;

    assert_eq!(s3.get("box?versions=").await, before);
    let read = s3.request("GET /box/a?cache=1").expect(200).await;
    assert_eq!((read.body.as_str(), read.header("x-amz-tagging-count")), ("new", "1"));
    s3.anonymous("GET /box/a").expect(403).await;
}

#[tokio::test]
async fn an_incomplete_request_does_not_replace_or_delete_the_object() {
    let (_daemon, s3) = start(&[]).await;
    s3.request("PUT /box/a?x-id=PutObject").body("old").expect(200).await;
    for line in [
        "DELETE /box/a?x-id=AbortMultipartUpload",
        "DELETE /box/a?x-id=DeleteObjectTagging",
        "PUT /box/a?x-id=CopyObject",
        "PUT /box/a?x-id=UploadPart",
    ] {
        fails(s3.request(line), 400, "InvalidArgument").await;
    }
    assert_eq!(s3.get("box/a").await, "old");
    s3.request("DELETE /box/a?x-id=DeleteObject").expect(204).await;
}

#[tokio::test]
async fn a_write_is_refused_if_a_header_would_be_ignored() {
    let (_daemon, s3) = start(&[]).await;
    s3.put("box/a", "old").await;
    s3.put("box/b", "source").await;
    let source = ("x-amz-copy-source", "box/b");
    let modified = "x-amz-if-match-last-modified-time";
    let (invalid, unsupported) = ((400, "InvalidArgument"), (501, "NotImplemented"));
    for (line, headers, (status, code)) in [
        ("PUT /box/a", &[("if-match", "")][..], invalid),
        ("PUT /box/a", &[("if-none-match", "")], invalid),
        ("PUT /box/a", &[("if-none-match", "\"*\"")], (412, "PreconditionFailed")),
        ("PUT /box/a", &[("content-range", "bytes 1-2/3")], unsupported),
        ("PUT /box/a", &[("x-amz-if-match-size", "1")], unsupported),
        ("PUT /box/a", &[("x-amz-copy-src", "box/b")], unsupported),
        ("PUT /box/a", &[("x-amz-object-lock-event-hold", "ON")], unsupported),
        ("PUT /box/a", &[source, ("x-amz-copy-source-range", "bytes=0-1")], unsupported),
        ("PUT /box/a", &[source, ("x-amz-copy-source-if-match", "")], invalid),
        ("DELETE /box/a", &[("if-match", "")], invalid),
        ("DELETE /box/a", &[(modified, "yesterday")], invalid),
        (
            "DELETE /box/a",
            &[(modified, "Wed, 01 Jan 2020 00:00:00 +0000")],
            (412, "PreconditionFailed"),
        ),
        ("DELETE /box/a", &[("x-amz-if-match-size", "3MB")], invalid),
        ("PUT /new", &[("x-amz-bucket-namespace", "account-regional")], unsupported),
    ] {
        fails(s3.with(line, headers), status, code).await;
    }
    assert_eq!(s3.get("box/a").await, "old");
    s3.with("PUT /box/a", &[("content-range", "bytes 0-2/3")]).body("new").expect(200).await;
}

#[tokio::test]
async fn headers_that_a_presigner_moves_into_the_query_take_effect() {
    let (_daemon, s3) = start(&[]).await;
    s3.put("box/a", "old").await;
    fails(s3.request("DELETE /box/a?x-amz-if-match-size=4"), 412, "PreconditionFailed").await;
    let put = |query: &str| s3.request(&format!("PUT /box/a?{query}")).body("123456789");
    fails(put("x-amz-checksum-crc32=AAAAAQ%3D%3D"), 400, "BadDigest").await;
    fails(put("x-amz-acl=private&x-amz-acl=public-read"), 400, "InvalidArgument").await;
    assert_eq!(s3.get("box/a").await, "old");

    let verified = put("x-amz-checksum-crc32=y%2FQ5Jg%3D%3D").expect(200).await;
    assert_eq!(verified.header("x-amz-checksum-crc32"), "y/Q5Jg==");
    // An SDK that presigns without the body adds the checksum of an empty one.
    put("x-amz-checksum-crc32=AAAAAA%3D%3D").expect(200).await;
    s3.put("safe?x-amz-bucket-object-lock-enabled=true", "").await;
    assert!(s3.get("safe?object-lock=").await.contains("Enabled"));
}

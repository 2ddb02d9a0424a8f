//! A parameter or header that narrows an S3 request is either applied or refused.

use super::daemon::Expect;
use super::policy_documents::{deny, when};
use super::s3::{ENABLE_VERSIONING, complete, fails, part, start};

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
    for (name, empty) in [
        ("x-amz-checksum-crc32", "AAAAAA=="),
        ("x-amz-checksum-crc32c", "AAAAAA=="),
        ("x-amz-checksum-crc64nvme", "AAAAAAAAAAA="),
        ("x-amz-checksum-sha1", "2jmj7l5rSw0yVb/vlWAYkK/YBwk="),
        ("x-amz-checksum-sha256", "47DEQpj8HBSa+/TImW+5JCeuQeRkm5NMpJWZG3hSuFU="),
    ] {
        let checksum = [(name, empty)];
        s3.with("PUT /box/a", &checksum).expect(200).await;
        s3.presigned_with("PUT /box/a", &checksum, &[]).body("abc").expect(200).await;
        // A signer that lists the header means it.
        let signed = s3.presigned_with("PUT /box/a", &checksum, &checksum);
        fails(signed.body("abc"), 400, "BadDigest").await;
    }
    s3.put("safe?x-amz-bucket-object-lock-enabled=true", "").await;
    assert!(s3.get("safe?object-lock=").await.contains("Enabled"));
}

#[tokio::test]
async fn a_presigned_upload_takes_its_content_headers_from_the_query() {
    let (_daemon, s3) = start(&[]).await;
    let stored = [
        ("Cache-Control", "no-cache"),
        ("Content-Disposition", "attachment; filename=\"a b\""),
        ("Content-Encoding", "identity"),
        ("Content-Language", "nb"),
        ("Content-Type", "image/png"),
        ("x-amz-meta-place", "Oslo"),
    ];
    let md5 = ("content-md5", "kAFQmDzST7DWlj99KOF/cg==");
    let mut params = Vec::from(stored);
    params.extend([("Content-Length", "3"), ("Content-MD5", md5.1), ("X-Amz-Acl", "public-read")]);
    let listed = [("cache-control", "no-cache"), md5, ("x-amz-acl", "public-read")];
    for (name, signed) in [("unlisted", &[][..]), ("listed", &listed)] {
        let put = || s3.presigned_with(&format!("PUT /box/{name}"), &params, signed);
        fails(put().body("abd"), 400, "BadDigest").await;
        fails(put().body("abcd"), 400, "InvalidArgument").await;
        fails(put().header("content-type", "text/html").body("abc"), 400, "InvalidArgument").await;
        fails(s3.request(&format!("GET /box/{name}")), 404, "NoSuchKey").await;

        put().body("abc").expect(200).await;
        let read = s3.anonymous(&format!("GET /box/{name}")).expect(200).await;
        for (name, value) in stored {
            assert_eq!(read.header(&name.to_ascii_lowercase()), value);
        }
        put().header("content-type", "image/png").body("abc").expect(200).await;
    }
    let typed = [("uploads", ""), ("Content-Type", "image/png")];
    let created = s3.presigned_with("POST /box/parts", &typed, &[]).expect(200).await;
    let id = created.elements("UploadId")[0];
    let parts = part(&s3, "box/parts", id, 1, "abc").await;
    complete(&s3, "box/parts", id, &parts).expect(200).await;
    assert_eq!(s3.request("GET /box/parts").expect(200).await.header("content-type"), "image/png");
}

#[tokio::test]
async fn a_header_from_the_query_is_checked_like_one_that_was_sent() {
    let (_daemon, s3) = start(&[]).await;
    s3.put("box/secret", "secret").await;
    let public = when(deny("*", "*", "box/*"), "StringEquals", "s3:x-amz-acl", "public-read");
    s3.put_policy("box", &[public]).expect(204).await;
    let key = "x-amz-server-side-encryption-customer-key";
    for (name, value, status, code) in [
        ("x-amz-acl", "public-read", 403, "AccessDenied"),
        ("x-amz-grant-read", "id=ann", 501, "NotImplemented"),
        ("x-amz-copy-source", "box/secret", 403, "SignatureDoesNotMatch"),
        ("if-none-match", "*", 403, "SignatureDoesNotMatch"),
        (key, "a2tra2tra2tra2tra2tra2tra2tra2tra2tra2tra2s=", 400, "InvalidArgument"),
    ] {
        let header = [(name, value)];
        fails(s3.presigned_with("PUT /box/a", &header, &header).body("abc"), status, code).await;
    }
    let broken = s3.presigned_with("PUT /box/a", &[("Cache-Control", "a\r\nb: c")], &[]);
    fails(broken.body("abc"), 400, "InvalidArgument").await;
    fails(s3.request("GET /box/a"), 404, "NoSuchKey").await;
    let private = [("x-amz-acl", "private")];
    s3.presigned_with("PUT /box/a", &private, &private).body("abc").expect(200).await;
}

//! Response headers and error details that the S3 reference specifies.

use super::daemon::Expect;
use super::s3::{ENABLE_VERSIONING, complete, fails, part, start, start_upload};
use super::s3_documents::set_rule;

#[tokio::test]
async fn an_error_names_what_it_is_about() {
    let (_daemon, s3) = start(&[]).await;
    s3.put("box/a", "abc").await;
    let id = start_upload(&s3, "box/b").await;
    let parts = part(&s3, "box/b", &id, 1, "small").await + &part(&s3, "box/b", &id, 2, "").await;
    let get = |header| s3.with("GET /box/a", &[header]);
    for (request, status, name, text) in [
        (s3.request("GET /none/a"), 404, "BucketName", "none"),
        (s3.request("GET /box/%3C%26"), 404, "Key", "&lt;&amp;"),
        (s3.request("GET /box/b"), 404, "Resource", "/box/b"),
        (s3.with("PUT /box/b", &[("x-amz-copy-source", "box/source")]), 404, "Key", "source"),
        (s3.request("GET /box/a?versionId=99"), 404, "VersionId", "99"),
        (s3.request("DELETE /box/a?uploadId=99"), 404, "UploadId", "99"),
        (s3.request("GET /box?tagging="), 404, "BucketName", "box"),
        (s3.request("DELETE /box"), 409, "BucketName", "box"),
        (get(("range", "bytes=5-")), 416, "RangeRequested", "bytes=5-"),
        (get(("range", "bytes=5-")), 416, "ActualObjectSize", "3"),
        (get(("if-match", "\"other\"")), 412, "Condition", "If-Match"),
        (complete(&s3, "box/b", &id, &parts), 400, "PartNumber", "1"),
    ] {
        assert_eq!(request.expect(status).await.elements(name), [text]);
    }
    // s3fs reports a file that changed during a read only if it finds this word.
    let changed = get(("if-match", "\"other\"")).expect(412).await;
    assert!(changed.elements("Message")[0].contains("pre-conditions"), "{}", changed.body);
}

#[tokio::test]
async fn responses_say_when_an_object_expires() {
    let (_daemon, s3) = start(&[]).await;
    let rule = |id: &str, prefix: &str, year: u32| {
        format!(
            "<ID>{id}</ID><Prefix>{prefix}</Prefix>\
             <Expiration><Date>{year}-01-01T00:00:00Z</Date></Expiration>"
        )
    };
    let rules = [rule("late", "t", 2200), rule("early", "tmp/", 2100)];
    set_rule(&s3, &rules.join("</Rule><Rule><Status>Enabled</Status>")).expect(200).await;
    assert_eq!(s3.put("box/kept", "").await.header("x-amz-expiration"), "");
    let id = start_upload(&s3, "box/tmp/b").await;
    let parts = part(&s3, "box/tmp/b", &id, 1, "content").await;
    for request in [
        s3.request("PUT /box/tmp/a"),
        s3.request("GET /box/tmp/a"),
        s3.request("HEAD /box/tmp/a"),
        s3.with("PUT /box/tmp/c", &[("x-amz-copy-source", "box/kept")]),
        complete(&s3, "box/tmp/b", &id, &parts),
    ] {
        assert_eq!(
            request.expect(200).await.header("x-amz-expiration"),
            "expiry-date=\"Fri, 01 Jan 2100 00:00:00 GMT\", rule-id=\"early\""
        );
    }
}

#[tokio::test]
async fn reads_check_their_arguments_and_conditions() {
    let (_daemon, s3) = start(&[]).await;
    let etag = s3.put("box/a", "abc").await.header("etag").to_owned();
    let attributes = |names, condition| {
        s3.with("GET /box/a?attributes=", &[("x-amz-object-attributes", names), condition])
    };
    attributes("ObjectSize", ("if-match", &etag)).expect(200).await;
    attributes("ObjectSize", ("if-none-match", &etag)).expect(304).await;
    attributes("ObjectSize", ("if-match", "\"other\"")).expect(412).await;
    attributes("ObjectSize", ("if-unmodified-since", "Wed, 01 Jan 2020 00:00:00 GMT"))
        .expect(412)
        .await;
    fails(attributes("Size", ("if-match", &etag)), 400, "InvalidArgument").await;
    fails(s3.request("GET /box/a?partNumber=0"), 400, "InvalidArgument").await;
    fails(s3.with("GET /box/a", &[("x-amz-checksum-mode", "on")]), 400, "InvalidArgument").await;

    s3.put("box?versioning=", ENABLE_VERSIONING).await;
    let deleted = s3.request("DELETE /box/a").expect(204).await;
    let line = format!("HEAD /box/a?versionId={}", deleted.header("x-amz-version-id"));
    let marker = s3.request(&line).expect(405).await;
    assert_eq!((marker.header("allow"), marker.header("x-amz-delete-marker")), ("DELETE", "true"));
    assert!(marker.header("last-modified").ends_with("GMT"));
}

#[tokio::test]
async fn an_anonymous_read_does_not_show_tags_or_locks() {
    let (_daemon, s3) = start(&[]).await;
    s3.with("PUT /safe", &[("x-amz-bucket-object-lock-enabled", "true")]).expect(200).await;
    let (hold, count) = ("x-amz-object-lock-legal-hold", "x-amz-tagging-count");
    let headers = [("x-amz-acl", "public-read"), ("x-amz-tagging", "k=v"), (hold, "ON")];
    s3.with("PUT /safe/a", &headers).expect(200).await;
    let signed = s3.request("GET /safe/a").expect(200).await;
    assert_eq!((signed.header(hold), signed.header(count)), ("ON", "1"));
    let anonymous = s3.anonymous("GET /safe/a").expect(200).await;
    assert_eq!((anonymous.header(hold), anonymous.header(count)), ("", ""));
}

//! Preconditions give the same result on every interface.

use serde_json::json;

use super::daemon::Expect;
use super::s3::{ENABLE_VERSIONING, fails, start};

const LONG_AGO: &str = "Sun, 06 Nov 1994 08:49:37 GMT";

#[tokio::test]
async fn only_a_current_strong_etag_resumes_a_download() {
    let (daemon, s3) = start(&[]).await;
    daemon.put("box/a?public", "0123456789").await;
    let link = daemon.admin("POST /api/v1/shares").json(&json!({ "bucket": "box", "key": "a" }));
    let link = link.expect(201).await.text("path");
    for request in [
        daemon.admin("GET /api/v1/objects/box/a"),
        daemon.guest("GET /public/box/a"),
        daemon.guest(&format!("GET {link}?download")),
        daemon.guest("GET /dav/box/a").basic_auth("admin", Some(&daemon.token)),
        s3.request("GET /box/a"),
    ] {
        let whole = request.try_clone().unwrap().expect(200).await;
        let etag = whole.header("etag");
        let date = whole.header("last-modified");
        let weak = format!("W/{etag}");
        for (name, value, status) in [
            ("if-range", etag, 206),
            ("if-range", date, 200),
            ("if-range", &weak, 200),
            ("if-range", "\"other\"", 200),
            ("if-match", etag, 206),
            ("if-match", &weak, 412),
            ("if-none-match", &weak, 304),
            ("if-modified-since", date, 304),
            ("if-modified-since", LONG_AGO, 206),
            ("if-unmodified-since", date, 206),
            ("if-unmodified-since", LONG_AGO, 412),
            ("if-unmodified-since", "Sunday, 06-Nov-94 08:49:37 GMT", 412),
            ("if-unmodified-since", "Sun Nov  6 08:49:37 1994", 412),
        ] {
            let resumed = request.try_clone().unwrap().header("range", "bytes=7-");
            resumed.header(name, value).expect(status).await;
        }
    }
}

#[tokio::test]
async fn a_delete_marker_does_not_satisfy_if_match() {
    let (daemon, s3) = start(&[]).await;
    s3.put("box?versioning=", ENABLE_VERSIONING).await;
    s3.put("box/a", "a").await;
    let delete = || s3.with("DELETE /box/a", &[("if-match", "*")]);
    delete().expect(204).await;
    fails(delete(), 412, "PreconditionFailed").await;
    let batch = "<Delete><Object><Key>a</Key><ETag>*</ETag></Object></Delete>";
    fails(s3.request("POST /box?delete=").body(batch), 200, "PreconditionFailed").await;
    daemon.admin("DELETE /api/v1/objects/box/a").header("if-match", "*").expect(412).await;
    assert_eq!(s3.get("box?versions=").await.matches("<DeleteMarker>").count(), 1);
}

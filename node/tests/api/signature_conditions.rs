//! Policy conditions on how an S3 request was signed.

use sha2::{Digest as _, Sha256};
use time::Duration;

use super::daemon::Expect;
use super::policy_documents::{deny, when};
use super::s3::start;
use super::s3_client::S3;

#[tokio::test]
async fn a_deny_selects_requests_by_their_signature() {
    let (_daemon, s3) = start(&[]).await;
    s3.put("box/a", "").await;
    let earlier = S3 { skew: Duration::hours(-1), ..s3.clone() };
    let hash = hex::encode(Sha256::digest(""));
    for (operator, key, value, denied) in [
        ("NumericGreaterThan", "s3:signatureAge", "600000", "old-url old-delete old-form"),
        ("StringEquals", "s3:authType", "REST-QUERY-STRING", "url old-url old-delete"),
        ("StringEquals", "s3:authType", "POST", "old-form"),
        ("StringNotEquals", "s3:signatureversion", "AWS4-HMAC-SHA256", ""),
        ("StringNotEquals", "s3:x-amz-content-sha256", "UNSIGNED-PAYLOAD", "header"),
    ] {
        let statement = when(deny("*", "*", "box/*"), operator, key, value);
        s3.put_policy("box", &[statement]).expect(204).await;
        for (name, request, success) in [
            ("header", s3.with("PUT /box/b", &[("x-amz-content-sha256", &hash)]).body(""), 200),
            ("url", s3.presigned("GET /box/a"), 200),
            ("old-url", earlier.presigned("GET /box/a"), 200),
            // Only the state machine checks a signed delete.
            ("old-delete", earlier.presigned("DELETE /box/b"), 204),
            ("old-form", earlier.form("box", &[("key", "b")], "x"), 204),
        ] {
            let expected = if denied.split(' ').any(|it| it == name) { 403 } else { success };
            assert_eq!(request.send().await.unwrap().status(), expected, "{key} {value}: {name}");
        }
    }
}

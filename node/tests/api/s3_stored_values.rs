//! Nothing that one request stores can make a later S3 request fail.

use protocol_metadata::metadata::s3::is_xml_char;

use super::daemon::Expect;
use super::s3::{complete, fails, part, start, start_upload};
use super::s3_documents::set_rule;

#[tokio::test]
async fn a_date_after_the_year_9999_is_refused() {
    let (_daemon, s3) = start(&[]).await;
    s3.with("PUT /safe", &[("x-amz-bucket-object-lock-enabled", "true")]).expect(200).await;
    s3.put("safe/a", "content").await;
    let retain = |date: &str| {
        s3.request("PUT /safe/a?retention=").body(format!(
            "<Retention><Mode>COMPLIANCE</Mode><RetainUntilDate>{date}</RetainUntilDate></Retention>"
        ))
    };
    let late = "9999-12-31T23:00:00-01:00";
    fails(retain(late), 400, "InvalidArgument").await;
    let lock =
        [("x-amz-object-lock-mode", "COMPLIANCE"), ("x-amz-object-lock-retain-until-date", late)];
    for line in ["PUT /safe/a", "POST /safe/a?uploads="] {
        fails(s3.with(line, &lock), 400, "InvalidArgument").await;
    }
    let rule = format!("<Filter/><Expiration><Date>{late}</Date></Expiration>");
    fails(set_rule(&s3, &rule), 400, "InvalidArgument").await;

    let last = "9999-12-31T23:59:59.999Z";
    retain(last).expect(200).await;
    let read = s3.request("GET /safe/a").expect(200).await;
    assert_eq!(read.header("x-amz-object-lock-retain-until-date"), last);
}

#[tokio::test]
async fn any_lifecycle_rule_gives_valid_response_headers() {
    let (_daemon, s3) = start(&[]).await;
    let rule = "<ID>\"é\"&#xA;</ID><Filter/><Expiration><Days>2147483647</Days></Expiration>\
                <AbortIncompleteMultipartUpload><DaysAfterInitiation>2147483647</DaysAfterInitiation>\
                </AbortIncompleteMultipartUpload>";
    set_rule(&s3, rule).expect(200).await;
    let (date, id) = ("Fri, 31 Dec 9999 23:59:59 GMT", "%22%C3%A9%22%0A");
    s3.put("box/a", "").await;
    let read = s3.request("GET /box/a").expect(200).await;
    assert_eq!(
        read.header("x-amz-expiration"),
        format!("expiry-date=\"{date}\", rule-id=\"{id}\"")
    );
    let upload = s3.request("POST /box/b?uploads=").expect(200).await;
    assert_eq!(
        (upload.header("x-amz-abort-date"), upload.header("x-amz-abort-rule-id")),
        (date, id)
    );
}

#[tokio::test]
async fn text_that_a_response_cannot_repeat_is_refused() {
    let (_daemon, s3) = start(&[]).await;
    let rule = "<ID>\u{1}</ID><Filter/><Expiration><Days>1</Days></Expiration>";
    fails(set_rule(&s3, rule), 400, "MalformedXML").await;
    fails(s3.with("PUT /box/a", &[("x-amz-tagging", "k=%EF%BF%BF")]), 400, "InvalidTag").await;
    let location = "<CreateBucketConfiguration><LocationConstraint>a/b c</LocationConstraint>\
                    </CreateBucketConfiguration>";
    fails(s3.request("PUT /new").body(location), 400, "InvalidLocationConstraint").await;
}

#[tokio::test]
async fn responses_about_an_unusual_object_are_valid_xml() {
    let (daemon, s3) = start(&[]).await;
    daemon.put("box/tagged?tag=k=%EF%BF%BF", "").await;
    let tags = s3.request("GET /box/tagged?tagging=").expect(200).await;
    assert_eq!(tags.elements("Value"), ["\u{fffd}"]);

    let name = "box/a%01%20b";
    let missing = s3.request(&format!("GET /{name}")).expect(404).await;
    let id = start_upload(&s3, name).await;
    let parts = part(&s3, name, &id, 1, "content").await;
    let listed = s3.get(&format!("{name}?uploadId={id}")).await;
    let done = complete(&s3, name, &id, &parts).expect(200).await;
    assert_eq!(done.elements("Location"), [format!("http://{}/{name}", s3.address)]);
    for body in [missing.body, listed, done.body] {
        assert!(body.chars().all(is_xml_char) && !body.contains("&#x1;"), "{body:?}");
    }

    let document = "<a>\r\n\u{1}</a>";
    s3.with("PUT /box/xml", &[("content-type", "application/xml")])
        .body(document)
        .expect(200)
        .await;
    assert_eq!(s3.get("box/xml").await, document);
}

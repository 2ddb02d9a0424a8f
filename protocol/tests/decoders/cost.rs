//! Tests that parsers refuse small inputs whose cost would grow faster than their size, and still
//! accept the largest inputs that clients send.

use protocol_api::dav::{IfHeader, PropertyQuery};
use protocol_api::s3::{Policy, Signature};
use protocol_checks::s3_request::{CHUNKED_PUT, NOW, form_with_policy, parse};
use protocol_metadata::metadata::BucketName;
use protocol_metadata::metadata::s3::{CorsRule, check_schema};

/// Repeats `pattern`, with each `#` replaced by the number of the repetition.
fn numbered(pattern: &str, count: usize) -> String {
    (0..count).map(|number| pattern.replace('#', &number.to_string())).collect()
}

fn propfind(attributes: &str, properties: &str) -> Result<usize, String> {
    let body = format!("<propfind xmlns='DAV:'{attributes}><prop>{properties}</prop></propfind>");
    let query = PropertyQuery::parse(body.as_bytes());
    query.map(|query| query.names.len()).map_err(|fault| fault.detail)
}

#[test]
fn webdav_refuses_quadratic_numbers_of_prefixes_and_attributes() {
    let children = "<a xmlns:q='u'/>".repeat(1000);
    for (attributes, properties) in [
        (numbered(" xmlns:p#='u'", 2000), children.clone()),
        (numbered(" xmlns:p#='u'", 100), children.clone()),
        (numbered(" a#=''", 6000), String::new()),
        // End tags in a comment or a CDATA section do not end the scope.
        (numbered(" xmlns:p#='u'", 100), format!("<!--</a></a>--><![CDATA[</a></a>]]>{children}")),
    ] {
        let reason = propfind(&attributes, &properties).unwrap_err();
        assert!(reason.contains("too many attributes or namespace prefixes"), "{reason}");
    }
    assert!(propfind(&format!(" xmlns:{}='u'", "p".repeat(2000)), "<a/>").is_err());
}

#[test]
fn webdav_accepts_a_prefix_for_every_property() {
    assert_eq!(propfind(&numbered(" xmlns:p#='u#'", 128), &numbered("<p#:a/>", 128)), Ok(128));
    assert_eq!(propfind("", &numbered("<p#:a xmlns:p#='u#'></p#:a>", 128)), Ok(128));
}

#[test]
fn an_if_header_cannot_repeat_a_huge_url_for_each_list() {
    let header = |key: String| format!("<https://a.example/dav/box/{key}>{}", "(<t>)".repeat(256));
    assert!(IfHeader::parse(&header("%20".repeat(1024))).is_ok());
    assert!(IfHeader::parse(&header("k".repeat(60_000))).is_err());
}

#[test]
fn a_preflight_names_no_more_headers_than_a_request_can_have() {
    let rule = CorsRule {
        origins: vec!["*".to_owned()],
        methods: vec!["PUT".to_owned()],
        headers: vec!["a*A".to_owned()],
        ..CorsRule::default()
    };
    assert!(rule.allows("o", "PUT", &["Aa"; 100]).is_some());
    assert!(rule.allows("o", "PUT", &["Aa"; 101]).is_none());
    assert!(rule.allows("o", "PUT", &["a"]).is_none(), "the two ends of a pattern cannot overlap");
}

#[test]
fn the_region_that_every_chunk_signature_covers_is_short() {
    for (bytes, is_accepted) in [(128, true), (60_000, false)] {
        let head = parse(&CHUNKED_PUT.replace("us-east-1", &"r".repeat(bytes))).unwrap();
        assert_eq!(Signature::of_request(&head, NOW).is_ok(), is_accepted);
    }
}

#[test]
fn a_form_policy_is_not_compared_with_a_huge_list_of_types() {
    let json = br#"{"expiration":"2030-01-01T00:00:00Z",
        "conditions":[{"bucket":"box"},{"key":"k"},["starts-with","$content-type",""]]}"#;
    for (bytes, is_accepted) in [(255, true), (30_000, false)] {
        let form = form_with_policy(json, &[("key", "k"), ("content-type", &",".repeat(bytes))]);
        let sizes =
            Policy::of_form(&form).unwrap().check(&form, &BucketName::new("box").unwrap(), NOW);
        assert_eq!(sizes.is_ok(), is_accepted);
    }
}

#[test]
fn an_s3_document_has_no_more_markup_than_the_longest_part_list() {
    let checksums = ["CRC32", "CRC32C", "CRC64NVME", "SHA1", "SHA256"]
        .map(|name| format!("<Checksum{name}></Checksum{name}>"))
        .concat();
    let parts = numbered(
        &format!("<Part><PartNumber>#</PartNumber><ETag>e</ETag>{checksums}</Part>"),
        10_000,
    );
    let document =
        |parts: &str| format!("<CompleteMultipartUpload>{parts}</CompleteMultipartUpload>");
    assert_eq!(check_schema(document(&parts).as_bytes()), Ok(()));
    assert!(check_schema(document(&"<?a?>".repeat(500_000)).as_bytes()).is_err());
}

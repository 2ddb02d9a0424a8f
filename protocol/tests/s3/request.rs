//! Tests of S3 request parsing and authentication, using the S3 reference's example signatures.

use protocol_api::s3::{BodyDecoder, Head, Policy, Rejection, Signature, parse_date};
use protocol_base::WallTime;
use protocol_checks::s3_request::{
    CHUNKED_PUT, NOW, decode, decode_form, form_with_policy, parse, verify,
};
use protocol_metadata::metadata::BucketName;

const GET: &str = "GET /test.txt
host: examplebucket.s3.amazonaws.com
range: bytes=0-9
x-amz-content-sha256: e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855
x-amz-date: 20130524T000000Z
authorization: AWS4-HMAC-SHA256 Credential=KEY/20130524/us-east-1/s3/aws4_request, \
SignedHeaders=host;range;x-amz-content-sha256;x-amz-date, \
Signature=f0e8bdb87c964420e857bd35b5d6ed310bd44f0170aba48dd91039c6036bdb41";

const PRESIGNED: &str = "GET /test.txt?X-Amz-Algorithm=AWS4-HMAC-SHA256\
&X-Amz-Credential=AKIAIOSFODNN7EXAMPLE%2F20130524%2Fus-east-1%2Fs3%2Faws4_request\
&X-Amz-Date=20130524T000000Z&X-Amz-Expires=86400&X-Amz-SignedHeaders=host\
&X-Amz-Signature=aeeed9bbccd4d02ee5c0109b86d86835f995330da4c265957d157751f604d404
host: examplebucket.s3.amazonaws.com";

/// From `getSignedUrl` in version 2 of the AWS SDK for JavaScript. It lists headers as signed that
/// only the query has.
const PRESIGNED_PUT: &str = "PUT /box/a?Cache-Control=no-cache\
&Content-MD5=kAFQmDzST7DWlj99KOF%2Fcg%3D%3D&Content-Type=image%2Fpng\
&X-Amz-Algorithm=AWS4-HMAC-SHA256&X-Amz-Credential=KEY%2F20270105%2Fus-east-1%2Fs3%2Faws4_request\
&X-Amz-Date=20270105T131701Z&X-Amz-Expires=900\
&X-Amz-Signature=ade94a67fdbb98e95fbe6a5bcb1f48778cea879b9df2ad2af79e21fff77e6a92\
&X-Amz-SignedHeaders=cache-control%3Bcontent-md5%3Bhost%3Bx-amz-acl%3Bx-amz-meta-place\
&x-amz-acl=public-read&x-amz-meta-place=Oslo
host: localhost";

const V2: &str = "GET /photos/puppy.jpg
host: awsexamplebucket1.s3.amazonaws.com
date: Tue, 27 Mar 2007 19:36:42 +0000
authorization: AWS KEY:qgk2+6Sv9/oM7G3qLEjTH1a1l1g=";

const V2_PRESIGNED: &str = "GET /photos/puppy.jpg?AWSAccessKeyId=KEY&Expires=1175139620\
&Signature=1No4mq5ETf02z8aet9voy6gui6E%3D
host: awsexamplebucket1.s3.amazonaws.com";

const V2_NOW: WallTime = WallTime::from_unix_millis(1_175_024_202_000);

fn code<T>(result: Result<T, Rejection>) -> &'static str {
    result.map_or_else(|rejection| rejection.code, |_| "ok")
}

fn verdict(text: &str, now: WallTime) -> &'static str {
    code(parse(text).and_then(|head| verify(&head, now)))
}

/// Replaces `from` with `to` in a valid request and checks the error code.
fn check_edits(valid: &str, now: WallTime, edits: &[(&str, &str, &str)]) {
    assert_eq!(verdict(valid, now), "ok");
    for (from, to, expected) in edits {
        assert!(valid.contains(from), "{from}");
        assert_eq!(verdict(&valid.replacen(from, to, 1), now), *expected, "{to}");
    }
}

#[test]
fn an_altered_header_signature_is_refused() {
    let (denied, malformed) = ("AccessDenied", "AuthorizationHeaderMalformed");
    check_edits(
        GET,
        NOW,
        &[
            ("AWS4-HMAC-SHA256 ", "SignedHeaders=x-amz-copy-source;x-amz-acl, ", denied),
            ("Credential=", "SignedHeaders=x-amz-acl,Credential=", malformed),
            ("/s3/", "/sts/", malformed),
            ("/20130524/", "/20130525/", malformed),
            ("=host;", "=", denied),
            ("range:", "x-amz-acl: public-read\nrange:", denied),
            ("=host;", "=host;x-amz-acl;", "SignatureDoesNotMatch"),
            ("range:", "range: bytes=10-\nrange:", "SignatureDoesNotMatch"),
            ("examplebucket", "another", "SignatureDoesNotMatch"),
            ("test.txt", "test.txt?versionId=1", "SignatureDoesNotMatch"),
            ("range:", "host: another.localhost\nrange:", "InvalidArgument"),
            ("range:", "authorization: Basic\nrange:", "InvalidArgument"),
            ("range:", "x-amz-date: 20130524T000001Z\nrange:", "InvalidArgument"),
            ("test.txt", "test.txt?Signature=a", "InvalidArgument"),
            ("test.txt", "test.txt?X-Amz-Signature=a", "InvalidArgument"),
            ("test.txt", "test%FF", "InvalidURI"),
            ("test.txt", "test.txt?prefix=%FF", "InvalidURI"),
            ("test.txt", "%74est.txt", "ok"),
        ],
    );
    assert_eq!(verdict(GET, NOW.after_millis(900_000)), "ok");
    assert_eq!(verdict(GET, NOW.after_millis(901_000)), "RequestTimeTooSkewed");
}

#[test]
fn an_altered_presigned_url_is_refused() {
    check_edits(
        PRESIGNED,
        NOW,
        &[
            ("?", "?X-Amz-SignedHeaders=x-amz-acl&", "InvalidArgument"),
            ("?", "?x-amz-signedheaders=x-amz-acl&", "InvalidArgument"),
            ("?", "?X-Amz-Signature=a&", "InvalidArgument"),
            ("?", "?Signature=a&", "InvalidArgument"),
            ("?", "?acl&", "SignatureDoesNotMatch"),
            ("=86400", "=604801", "AccessDenied"),
            ("\nhost", "\nx-amz-copy-source: a/b\nhost", "AccessDenied"),
            ("\nhost", "\nauthorization: AWS a:b\nhost", "InvalidArgument"),
            ("\nhost", "\nauthorization: Basic YTpi\nhost", "ok"),
        ],
    );
    assert_eq!(verdict(PRESIGNED, NOW.after_millis(86_400_000)), "ok");
    assert_eq!(verdict(PRESIGNED, NOW.after_millis(86_401_000)), "AccessDenied");
    assert_eq!(verdict(PRESIGNED, V2_NOW), "RequestTimeTooSkewed");
}

#[test]
fn a_header_in_the_query_is_signed_and_cannot_be_contradicted() {
    let (invalid, mismatch) = ("InvalidArgument", "SignatureDoesNotMatch");
    check_edits(
        PRESIGNED_PUT,
        parse_date("20270105T131701Z").unwrap(),
        &[
            ("\nhost", "\ncontent-type: image/png\nx-amz-acl: public-read\nhost", "ok"),
            ("\nhost", "\ncontent-type: text/html\nhost", invalid),
            ("\nhost", "\ncontent-type:\nhost", invalid),
            ("\nhost", "\ncache-control: no-cache\ncache-control: public\nhost", invalid),
            ("\nhost", "\nx-amz-acl: private\nhost", invalid),
            ("?", "?content-type=text%2Fhtml&", invalid),
            ("?", "?Content-Length=3&", "MissingContentLength"),
            ("?", "?Content-Language=nb&", mismatch),
            ("image%2Fpng", "text%2Fhtml", mismatch),
            ("&Content-Type=image%2Fpng", "", mismatch),
            ("=public-read", "=private", mismatch),
            ("%3Bx-amz-acl", "", mismatch),
        ],
    );
}

#[test]
fn only_a_version_4_upload_takes_content_headers_from_the_query() {
    let content_type = |text: &str, now| {
        let mut head = parse(text).unwrap();
        let signature = Signature::of_request(&head, now).unwrap();
        head.adopt_query_headers(signature.as_ref()).unwrap();
        head.headers.remove("content-type")
    };
    let typed = |text: &str| text.replacen('?', "?content-type=a%2Fb&", 1);
    let put = |text: &str| typed(text).replacen("GET", "PUT", 1);
    assert_eq!(content_type(&put(PRESIGNED), NOW).as_deref(), Some("a/b"));
    assert_eq!(content_type(&typed(PRESIGNED), NOW), None);
    assert_eq!(content_type(&put(V2_PRESIGNED), V2_NOW), None);
    assert_eq!(content_type(&put("GET /box/a?"), NOW), None);
}

#[test]
fn an_altered_version_2_request_is_refused() {
    check_edits(
        V2,
        V2_NOW,
        &[
            ("date:", "x-amz-acl: public-read\ndate:", "SignatureDoesNotMatch"),
            ("date:", "content-type: a/b\ncontent-type: a/b\ndate:", "InvalidArgument"),
            (".jpg", ".jpg?acl", "SignatureDoesNotMatch"),
            (".jpg", ".jpg?acl&acl", "InvalidArgument"),
            (".jpg", ".jpg?retention", "AccessDenied"),
            (".jpg", ".jpg?x-amz-acl=public-read", "AccessDenied"),
            (".jpg", ".jpg?response-expires=0%26versionId%3D1", "AccessDenied"),
        ],
    );
    check_edits(V2_PRESIGNED, V2_NOW, &[("=1175139620", "=1175139621", "SignatureDoesNotMatch")]);
    assert_eq!(verdict(V2, NOW), "RequestTimeTooSkewed");
    assert_eq!(verdict(V2_PRESIGNED, NOW), "AccessDenied");
}

#[test]
fn a_mismatch_describes_the_request_but_not_its_other_headers() {
    let text =
        GET.replace("range: bytes=0-9", "cookie: private").replace("=host;", "=cookie;host;");
    let message = verify(&parse(&text).unwrap(), NOW).unwrap_err().message;
    for part in ["GET /test.txt", "Host examplebucket.s3.amazonaws.com", "did not arrive: range"] {
        assert!(message.contains(part), "{message}");
    }
    assert!(!message.contains("private") && !message.contains("f0e8"), "{message}");
}

#[test]
fn the_host_and_path_give_one_bucket_and_key() {
    for (request, target) in [
        ("GET /", "/?"),
        ("GET /box", "/box/?"),
        ("GET /box%2Fa+b//../c?b=1+%2B&a", "/box/a%2Bb//../c?a=&b=1%20%2B"),
        ("GET //a\nhost: BOX.localhost.:1", "/box//a?"),
        ("GET /box/a\nhost: box.example.org", "/box/a?"),
    ] {
        assert_eq!(parse(request).unwrap().canonical_target(&[]), target);
    }
    for request in ["GET //a", "GET /a\nhost: box/key.localhost", "GET /a\nhost: .localhost"] {
        assert_eq!(code(parse(request)), "InvalidBucketName", "{request}");
    }
    let headers = [("x-amz-meta-a", &b"\xff"[..])];
    let domains = protocol_api::s3::Domains::new(&[]);
    assert_eq!(code(Head::parse("PUT", "/box/a", headers, &domains)), "InvalidArgument");
    assert_eq!(Signature::of_request(&parse("GET /").unwrap(), NOW).map(|s| s.is_none()), Ok(true));
}

#[test]
fn signed_chunks_verify_only_when_whole_and_unchanged() {
    let chunk = |size: usize, signature: &str| {
        format!("{size:x};chunk-signature={signature}\r\n{}", "a".repeat(size))
    };
    let first = chunk(65_536, "b474d8862b1487a5145d686f57f013e54db672cee1c953b3010fb58501ef5aa2");
    let second = chunk(1024, "1c1344b170168f8e65b41376b44b20fe354e373826ccbbe2c1d40a8cae51e5c7");
    let last = chunk(0, "2ca2aba2005185cf7159c6277faf83795951dd77a3a99e6e65d5c9f85863f992");
    let chunks = format!("{first}\r\n{second}\r\n{last}");
    let body = format!(
        "{chunks}x-amz-checksum-crc32c:sOO8/Q==\r\nx-amz-trailer-signature:\
         d81f82fc3505edab99d459891051a732e8730629a2e4a59689829ca17fe2e435\r\n\r\n"
    );
    let head = parse(CHUNKED_PUT).unwrap();
    let read = |body: &str, piece_bytes| {
        let decoder = BodyDecoder::of_request(&head, verify(&head, NOW).unwrap()).unwrap();
        decode(decoder, body.as_bytes(), piece_bytes)
    };
    for piece_bytes in [1, 1000, usize::MAX] {
        let (content, trailers) = read(&body, piece_bytes).unwrap();
        assert!(content == vec![b'a'; 66_560]);
        assert_eq!(trailers, [("x-amz-checksum-crc32c".to_owned(), "sOO8/Q==".to_owned())].into());
    }
    // minio-go separates the trailer lines differently.
    assert_eq!(code(read(&body.replace("==\r\n", "==\n\r\n"), 1000)), "ok");
    for (altered, expected) in [
        (body.replacen("aaaa", "aaab", 1), "SignatureDoesNotMatch"),
        (body.replace("sOO8", "AAAA"), "SignatureDoesNotMatch"),
        (format!("{second}\r\n{first}\r\n{last}"), "SignatureDoesNotMatch"),
        (chunks, "SignatureDoesNotMatch"),
        (format!("{first}\r\n{second}\r\n"), "IncompleteBody"),
        (format!("{first}\r\n400\r\n"), "IncompleteBody"),
        (format!("{body}more"), "IncompleteBody"),
    ] {
        assert_eq!(code(read(&altered, 1000)), expected);
    }
}

#[test]
fn a_chunk_of_five_gibibytes_yields_content_at_once() {
    let head = parse(
        "PUT /box/a\nx-amz-content-sha256: STREAMING-UNSIGNED-PAYLOAD-TRAILER\n\
         x-amz-decoded-content-length: 5368709120",
    );
    let mut decoder = BodyDecoder::of_request(&head.unwrap(), None).unwrap();
    assert_eq!(decoder.decode(&mut "140000000\r\nabc".into()), Ok(Some("abc".into())));
    assert_eq!(code(decoder.finish()), "IncompleteBody");
}

#[test]
fn a_form_keeps_content_that_resembles_its_boundary() {
    let head = "--b\r\nContent-Disposition: form-data; name=file; filename=a.txt\r\n\r\n";
    let content = "\r\r\n\r\n-\r\n--\r\n--c--b\r";
    let submit = "\r\nContent-Disposition: form-data; name=\"submit\"\r\n\r\nSend\r\n--b--\r\n";
    for piece_bytes in 1..100 {
        for tail in ["--", submit] {
            let body = format!("{head}{content}\r\n--b{tail}");
            let (form, file) = decode_form(body.as_bytes(), piece_bytes).unwrap();
            assert_eq!((form.filename.as_str(), &file[..]), ("a.txt", content.as_bytes()));
        }
    }
    let second_file = format!("\r\n--b{}", submit.replace("submit", "file"));
    for end in ["", "\r\n--b", "\r\n--b\r\n", "\r\n--bx\r\n--b--", &second_file] {
        let body = format!("{head}{content}{end}");
        assert_eq!(code(decode_form(body.as_bytes(), 7)), "MalformedPOSTRequest", "{end:?}");
    }
}

#[test]
fn a_policy_must_allow_the_bucket_and_every_field() {
    let check = |conditions: &str, field: (&str, &str), now| {
        let json =
            format!(r#"{{"expiration":"2013-05-24T01:00:00Z","conditions":[{conditions}]}}"#);
        let form = form_with_policy(json.as_bytes(), &[("key", "up/${filename}"), field]);
        Policy::of_form(&form)?.check(&form, &BucketName::new("box").unwrap(), now)
    };
    let (base, ignored) = (r#"{"bucket":"box"},["starts-with","$key","up/"]"#, ("x-ignore-a", "1"));
    let image = format!(r#"{base},["starts-with","$Content-Type","image/"]"#);
    for (conditions, field, expected) in [
        (r#"{"bucket":"box"},{"key":"up/cat.png"}"#, ignored, "ok"),
        (r#"{"bucket":"box"},{"key":"up/dog.png"}"#, ignored, "AccessDenied"),
        (r#"{"bucket":"other"},{"key":"up/cat.png"}"#, ignored, "AccessDenied"),
        (r#"{"key":"up/cat.png"}"#, ignored, "AccessDenied"),
        (base, ("acl", "public-read"), "AccessDenied"),
        (base, ("bucket", "other"), "AccessDenied"),
        (&image, ("content-type", "image/png"), "ok"),
        (&image, ("content-type", "image/png,text/html"), "AccessDenied"),
        (r#"["ends-with","$key","g"]"#, ignored, "InvalidPolicyDocument"),
    ] {
        assert_eq!(code(check(conditions, field, NOW)), expected, "{conditions} {field:?}");
    }
    let sized = format!(r#"{base},["content-length-range",1,9],["content-length-range","0","5"]"#);
    assert_eq!(check(&sized, ignored, NOW.after_millis(3_599_000)), Ok(1..=5));
    assert_eq!(code(check(base, ignored, NOW.after_millis(3_601_000))), "AccessDenied");
}

#[test]
fn dates_parse_in_every_format_that_clients_use() {
    for text in [
        "Sun, 06 Nov 1994 08:49:37 GMT",
        "Sun, 6 Nov 1994 09:49:37 +0100",
        "Mon, 06 Nov 1994 08:49:37 UTC",
        "Sunday, 06-Nov-94 08:49:37 GMT",
        "Sun Nov  6 08:49:37 1994",
        "19941106T084937Z",
        "1994-11-06T03:19:37.250-05:30",
    ] {
        assert_eq!(parse_date(text), Some(WallTime::from_unix_millis(784_111_777_000)), "{text}");
    }
    assert_eq!(parse_date("20240229T000000Z").unwrap().as_unix_millis(), 1_709_164_800_000);
    for text in ["", "0", "20230229T000000Z", "20231301T000000Z", "20230101T240000Z", "2023-01-01"]
    {
        assert_eq!(parse_date(text), None, "{text}");
    }
}

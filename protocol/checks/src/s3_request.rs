//! Checks of the S3 request parsers.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use protocol_api::s3::{
    BodyDecoder, ChunkSigner, Domains, Form, FormReader, Head, Policy, Rejection, Signature,
    Trailers, expand_references, parse_date,
};
use protocol_base::WallTime;
use protocol_metadata::metadata::BucketName;

/// The secret key and the time of the examples in the S3 reference.
pub const SECRET: &str = "wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY";
pub const NOW: WallTime = WallTime::from_unix_millis(1_369_353_600_000);

/// The reference's example of signed chunks with a trailer.
pub const CHUNKED_PUT: &str = "PUT /examplebucket/chunkObject.txt
host: s3.amazonaws.com
content-encoding: aws-chunked
x-amz-content-sha256: STREAMING-AWS4-HMAC-SHA256-PAYLOAD-TRAILER
x-amz-date: 20130524T000000Z
x-amz-decoded-content-length: 66560
x-amz-storage-class: REDUCED_REDUNDANCY
x-amz-trailer: x-amz-checksum-crc32c
authorization: AWS4-HMAC-SHA256 Credential=KEY/20130524/us-east-1/s3/aws4_request,\
SignedHeaders=content-encoding;host;x-amz-content-sha256;x-amz-date;x-amz-decoded-content-length;\
x-amz-storage-class;x-amz-trailer,\
Signature=106e2a8a18243abcf37539882f36619c00e2dfc72633413f02d3b74544bfeb8e";

/// Parses `METHOD TARGET`, followed by one `name: value` per line.
pub fn parse(text: &str) -> Result<Head, Rejection> {
    let mut lines = text.split('\n');
    let (method, target) = lines.next().and_then(|line| line.split_once(' ')).unwrap_or_default();
    let headers = lines.filter_map(|line| line.split_once(':'));
    let headers = headers.map(|(name, value)| (name, value.as_bytes()));
    Head::parse(method, target, headers, &Domains::new(&["s3.amazonaws.com".to_owned()]))
}

/// Verifies a request that claims a signature.
pub fn verify(head: &Head, now: WallTime) -> Result<Option<ChunkSigner>, Rejection> {
    Signature::of_request(head, now)?.expect("the request is not anonymous").verify(head, SECRET)
}

/// Decodes a body that arrives in pieces of `piece_bytes`.
pub fn decode(
    mut decoder: BodyDecoder,
    body: &[u8],
    piece_bytes: usize,
) -> Result<(Vec<u8>, Trailers), Rejection> {
    let mut content = Vec::new();
    for mut piece in body.chunks(piece_bytes).map(Bytes::copy_from_slice) {
        while let Some(bytes) = decoder.decode(&mut piece)? {
            content.extend_from_slice(&bytes);
        }
    }
    Ok((content, decoder.finish()?))
}

/// Decodes a form with the boundary `b` that arrives in pieces of `piece_bytes`.
pub fn decode_form(body: &[u8], piece_bytes: usize) -> Result<(Form, Vec<u8>), Rejection> {
    let head =
        parse("POST /box\ncontent-type: multipart/form-data; charset=utf-8; boundary=\"b\"")?;
    let (mut reader, mut offset) = (FormReader::of_request(&head)?.expect("it is a form"), 0);
    for mut piece in body.chunks(piece_bytes).map(Bytes::copy_from_slice) {
        offset += piece.len();
        if let Some(form) = reader.read_fields(&mut piece)? {
            let rest = &body[offset - piece.len()..];
            return Ok((form, decode(reader.into_file(0..=u64::MAX), rest, piece_bytes)?.0));
        }
    }
    Err(FormReader::missing_file())
}

/// The canonical target means what the request meant, no parameter replaces a header, and no signature
/// leaves a header out.
pub fn check_head(input: &[u8]) -> bool {
    let text = String::from_utf8_lossy(input);
    let Ok(mut head) = parse(&text) else { return false };
    let mut again = parse(&format!("GET {}", head.canonical_target(&[]))).expect("it is canonical");
    head.params.sort();
    again.params.sort();
    assert_eq!((&again.bucket, &again.key, &again.params), (&head.bucket, &head.key, &head.params));
    drop((BodyDecoder::of_request(&head, None), FormReader::of_request(&head)));
    let Ok(signature) = Signature::of_request(&head, NOW) else { return false };
    let mut adopted = head.clone();
    adopted.adopt_query_headers(signature.as_ref()).expect("the signature check has compared them");
    assert!(head.headers.iter().all(|(name, value)| adopted.header(name) == Some(value)));
    if signature.is_some_and(|signature| signature.verify(&head, SECRET).is_ok()) {
        let widened = parse(&format!("{text}\nx-amz-meta-added: 1")).expect("it may be repeated");
        assert!(verify(&widened, NOW).is_err());
    }
    true
}

/// The first byte is the declared length. The result does not depend on how the rest is split.
pub fn check_chunks(input: &[u8]) -> bool {
    let Some((length, body)) = input.split_first() else { return false };
    let unsigned = format!(
        "PUT /box/key\nx-amz-content-sha256: STREAMING-UNSIGNED-PAYLOAD-TRAILER\n\
         x-amz-trailer: x-amz-checksum-crc32\nx-amz-decoded-content-length: {length}"
    );
    let read = |head: &Head, signer, piece_bytes| {
        decode(BodyDecoder::of_request(head, signer).expect("valid"), body, piece_bytes).ok()
    };
    if body.contains(&b';') {
        let head = parse(CHUNKED_PUT).expect("valid");
        assert_eq!(read(&head, verify(&head, NOW).expect("valid"), 7), None, "a forged signature");
    }
    let head = parse(&unsigned).expect("valid");
    let whole = read(&head, None, usize::MAX);
    assert_eq!(read(&head, None, 3), whole);
    whole.inspect(|(content, _)| assert_eq!(content.len(), usize::from(*length))).is_some()
}

/// The result does not depend on how the form is split, and the file ends at the first boundary.
pub fn check_form(input: &[u8]) -> bool {
    let whole = decode_form(input, usize::MAX).ok();
    assert_eq!(decode_form(input, 3).ok(), whole);
    let Some((form, file)) = whole else { return false };
    assert!(!file.windows(5).any(|window| window == b"\r\n--b"));
    drop((form.key(), Signature::of_form(&form), Policy::of_form(&form)));
    assert_eq!(Form::parse(input, "b"), Some(form));
    true
}

/// Returns a form with the policy `json`.
pub fn form_with_policy(json: &[u8], fields: &[(&str, &str)]) -> Form {
    let fields = fields.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
    let policy = ("policy".to_owned(), STANDARD.encode(json));
    Form { fields: fields.chain([policy]).collect(), filename: "cat.png".to_owned() }
}

/// A policy that accepts a form allows some size.
pub fn check_policy(input: &[u8]) -> bool {
    let form = form_with_policy(input, &[("key", "${filename}")]);
    let bucket = BucketName::new("box").expect("valid");
    let sizes = Policy::of_form(&form).and_then(|policy| policy.check(&form, &bucket, NOW));
    sizes.inspect(|sizes| assert!(!sizes.is_empty())).is_ok()
}

/// An accepted date can be written as an HTTP date.
pub fn check_date(input: &[u8]) -> bool {
    let date = parse_date(&String::from_utf8_lossy(input));
    date.inspect(|date| assert!(date.as_unix_millis() < 253_402_300_800_000)).is_some()
}

/// Expansion adds no markup, and a second pass finds nothing to expand.
pub fn check_references(input: &[u8]) -> bool {
    let expanded = expand_references(input);
    let markup = |text: &[u8]| text.iter().filter(|byte| b"<>\"'".contains(byte)).count();
    assert_eq!(markup(&expanded), markup(input));
    assert_eq!(expand_references(&expanded), expanded);
    expanded != input
}

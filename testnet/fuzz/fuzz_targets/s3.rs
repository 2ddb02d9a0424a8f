//! Parsers of S3 requests and part lists: none panics, and accepted values survive a round trip.
#![no_main]

use protocol_api::s3::Form;
use protocol_metadata::metadata::s3::{EtagMatch, Manifest, VersionId, check_schema, check_xml};

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    if check_xml(input).is_ok() {
        assert!(!input.starts_with(b"<![CDATA["));
    }
    if check_schema(input).is_ok() {
        assert_eq!(check_xml(input), Ok(()));
    }
    if let Some(form) = Form::parse(input, "b") {
        assert!(form.fields.iter().all(|(name, value)| name != "file" && !value.contains("--b")));
        assert!(!form.filename.contains(['/', '\\']));
    }
    if let Ok(manifest) = Manifest::decode(input) {
        assert_eq!(Manifest::decode(&manifest.encode().unwrap()), Ok(manifest));
    }
    let Ok(text) = core::str::from_utf8(input) else { return };
    if let EtagMatch::OneOf(tags) = EtagMatch::parse(text, true) {
        assert!(tags.iter().all(|tag| !tag.contains(',')));
    }
    if let Ok(id) = text.parse::<VersionId>() {
        assert_eq!(id.to_string().parse(), Ok(id));
    }
});

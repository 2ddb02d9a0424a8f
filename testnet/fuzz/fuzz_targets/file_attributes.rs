//! Modes and times from user metadata: accepted values round-trip and have no set-ID bits.
#![no_main]

use protocol_api::FileAttributes;

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    let Ok(text) = core::str::from_utf8(input) else { return };
    for name in ["mode", "mtime"] {
        let attributes = FileAttributes::parse(&[(name.to_owned(), text.to_owned())].into());
        assert!(attributes.mode().is_none_or(|mode| mode <= 0o777));
        assert!(attributes.mtime().is_none() || name == "mtime");
        assert_eq!(FileAttributes::parse(&attributes.to_metadata()), attributes);
    }
});

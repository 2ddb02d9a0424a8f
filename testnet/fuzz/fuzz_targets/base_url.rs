//! `address::parse_base_url`: an accepted URL has only an origin, and parses to itself.
#![no_main]

use protocol_metadata::metadata::address::parse_base_url;

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    let text = String::from_utf8_lossy(input);
    for scheme in ["", "http://", "https://"] {
        if let Ok(url) = parse_base_url(&format!("{scheme}{text}")) {
            assert_eq!(parse_base_url(&url).as_ref(), Ok(&url));
            let (_, authority) = url.split_once("://").unwrap();
            assert!(authority.chars().all(|c| c.is_ascii_alphanumeric() || "-.:[]".contains(c)));
        }
    }
});

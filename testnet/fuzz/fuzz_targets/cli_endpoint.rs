//! Endpoints of `shoal`: an accepted one is an HTTP base URL without credentials or a query.
#![no_main]

use cli_base::address;

libfuzzer_sys::fuzz_target!(|text: &str| {
    for url in address::parse_all(&[text.to_owned()]).unwrap_or_default() {
        assert!(matches!(url.scheme(), "http" | "https") && url.has_host());
        assert!(url.username().is_empty() && url.password().is_none() && url.query().is_none());
        assert!(url.as_str().ends_with('/'));
    }
});

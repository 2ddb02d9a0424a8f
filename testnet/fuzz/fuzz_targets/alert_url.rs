//! The URL of a receiver of alerts means the same when it is read again with its stored format.
#![no_main]

use node_parsers::alert_url::parse;

libfuzzer_sys::fuzz_target!(|text: &str| {
    if let Ok(destination) = parse(text, None) {
        assert_eq!(parse(text, Some(destination.format.name())), Ok(destination));
    }
});

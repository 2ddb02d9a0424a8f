//! `shoald`'s `log` setting: an accepted filter is unchanged by parsing it again.
#![no_main]

use node_parsers::log_filter;

libfuzzer_sys::fuzz_target!(|text: &str| {
    if let Ok(filter) = log_filter::parse(&toml::Value::String(text.to_owned())) {
        assert_eq!(log_filter::parse(&toml::Value::String(filter.clone())), Ok(filter));
    }
});

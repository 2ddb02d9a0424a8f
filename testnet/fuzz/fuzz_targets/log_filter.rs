//! `shoald`'s `log` setting: an accepted filter is unchanged by parsing it again.
#![no_main]
#![allow(dead_code, reason = "only the parser of the included modules is used")]

#[path = "../../../node/api/src/config/log_filter.rs"]
mod log_filter;
#[path = "../../../node/api/src/config/value.rs"]
mod value;

libfuzzer_sys::fuzz_target!(|text: &str| {
    if let Ok(filter) = log_filter::parse(&toml::Value::String(text.to_owned())) {
        assert_eq!(log_filter::parse(&toml::Value::String(filter.clone())), Ok(filter));
    }
});

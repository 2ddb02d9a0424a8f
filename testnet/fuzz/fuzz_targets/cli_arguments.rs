//! Arguments of `shoal`: an accepted path round-trips, and the URL path of a name cannot leave its route.
#![no_main]

use cli_base::{moment, target, value};

libfuzzer_sys::fuzz_target!(|text: &str| {
    if let Ok(path) = text.parse::<target::RemotePath>() {
        assert_eq!(path.to_string(), text);
        let (bucket, key) = path.split();
        if let Ok(name) = target::Name::new(bucket, key.unwrap_or_default()) {
            let path = name.path("objects");
            assert!(!path.contains(['?', '#']) && path.split('/').all(|part| part != ".."));
        }
    }
    if let Ok(range) = text.parse::<value::Range>() {
        assert!(range.last.is_none_or(|last| range.first <= last));
    }
    if let Ok(condition) = text.parse::<value::Match>() {
        assert!(condition.header().bytes().all(|byte| byte.is_ascii_graphic()));
    }
    if let Ok(moment) = text.parse::<moment::Moment>() {
        drop((moment.utc(), moment.to_string()));
    }
    drop(text.parse::<target::BucketPrefix>());
    drop((text.parse::<value::Tag>(), value::duration(text), value::bytes(text)));
});

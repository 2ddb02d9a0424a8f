//! Arguments of `shoal`: an accepted name round-trips, and its URL path cannot leave its route.
#![no_main]

use cli_base::{moment, target, value};

libfuzzer_sys::fuzz_target!(|text: &str| {
    if let Ok(name) = text.parse::<target::Name>() {
        let path = name.path("objects");
        assert!(!path.contains(['?', '#']) && path.split('/').all(|part| part != ".."));
        assert_eq!(format!("{}{name}", target::SCHEME).parse::<target::Name>(), Ok(name));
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
    drop((text.parse::<target::Target>(), text.parse::<target::Destination>()));
    drop((text.parse::<value::Tag>(), value::duration(text), value::bytes(text)));
});

//! Keys as local paths: an accepted key stays below its folder, and folding keeps its components.
#![no_main]

use std::path::{Component, Path};

use cli_base::platform::names::{Folding, System, check_path};

libfuzzer_sys::fuzz_target!(|key: &str| {
    for system in [System::Linux, System::MacOs, System::Windows] {
        if check_path(system, key).is_ok() {
            let expected = key.split('/').map(|name| Component::Normal(name.as_ref()));
            assert!(Path::new(key).components().eq(expected) && !key.contains('\0'));
        }
    }
    if check_path(System::Windows, key).is_ok() {
        assert!(!key.contains(['\\', ':']));
        assert!(key.split('/').all(|name| !name.ends_with(['.', ' '])));
    }
    for case in [false, true] {
        for unicode in [false, true] {
            let folding = Folding { case, unicode };
            let folded: Vec<String> = key.split('/').map(|name| folding.fold(name)).collect();
            assert!(folding.fold(key).split('/').eq(folded.iter().map(String::as_str)));
        }
    }
});

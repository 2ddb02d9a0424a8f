//! Values of `shoald`'s settings: an accepted duration can be printed and read again.
#![no_main]

use node_parsers::value;

libfuzzer_sys::fuzz_target!(|text: &str| {
    let input = toml::Value::String(text.to_owned());
    if let Ok(duration) = value::duration(&input) {
        let printed = toml::Value::String(protocol_base::duration::format(duration));
        assert_eq!(value::duration(&printed), Ok(duration));
    }
    drop((value::bytes(&input), value::number(&input), value::boolean(&input)));
    drop((value::texts(&input), value::shown(&input), value::key_path(&input)));
});

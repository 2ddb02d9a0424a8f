//! The file `blocks-dir`: an accepted list survives being written and read again.
#![no_main]

use node_parsers::disk_list;

libfuzzer_sys::fuzz_target!(|text: &str| {
    if let Some(records) = disk_list::parse(text) {
        assert_eq!(disk_list::parse(&disk_list::format(&records)), Some(records));
    }
});

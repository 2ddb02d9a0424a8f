//! `dag::directory::parse_node`: never panics, and rejects names that would escape their directory.
#![no_main]

use bytes::Bytes;
use protocol_base::dag::directory;

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    if let Ok(node) = directory::parse_node(&Bytes::copy_from_slice(input)) {
        for entry in node.entries {
            assert!(!entry.name.is_empty() && entry.name != "." && entry.name != "..");
            assert!(!entry.name.contains(['/', '\0']));
        }
    }
});

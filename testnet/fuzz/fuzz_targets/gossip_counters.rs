//! The counters that members gossip: what is accepted survives being encoded and decoded again.
#![no_main]

use protocol_base::membership::Counters;

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    if let Ok(counters) = Counters::decode(bytes) {
        let encoded = counters.encode().unwrap();
        assert_eq!(Counters::decode(&encoded[Counters::PREFIX.len()..]), Ok(counters));
    }
});

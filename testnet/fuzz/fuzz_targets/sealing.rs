//! Key files, encrypted values and encrypted backups: nothing but the valid bytes decrypts.
#![no_main]

use protocol_base::record::checksum;
use protocol_checks::sealing;

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    sealing::check_secret(input);
    // The fuzzer cannot guess a tag, so the input also serves as a mask over the valid bytes.
    let valid = [sealing::wrapped_keys(), sealing::values(), sealing::backups()].concat();
    let masked = valid.into_iter().map(|mut bytes| {
        bytes.resize(bytes.len().max(input.len()), 0);
        bytes.iter_mut().zip(input).for_each(|(byte, mask)| *byte ^= mask);
        bytes
    });
    let with_checksum = [input, &checksum(input).to_be_bytes()].concat();
    for bytes in masked.chain([input.to_vec(), with_checksum]) {
        sealing::check_wrapped_key(&bytes);
        sealing::check_value(&bytes);
        sealing::check_backup(&bytes);
    }
});

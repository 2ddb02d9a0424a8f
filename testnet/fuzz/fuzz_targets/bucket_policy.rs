//! Bucket policies. The input also serves as an edit of each valid policy.
#![no_main]

use protocol_checks::policy;

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    policy::check_policy(input);
    let [high, low, inserted @ ..] = input else { return };
    for mut valid in policy::policies() {
        let at = usize::from(u16::from_be_bytes([*high, *low])) % valid.len();
        valid.splice(at..at, inserted.iter().copied());
        policy::check_policy(&valid);
    }
});

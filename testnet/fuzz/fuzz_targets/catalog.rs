//! Catalog requests and responses from other clusters: accepted input survives a round trip.
#![no_main]

use protocol::catalog::{Answer, Head, Question};

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    let _is_signed = Head::checked(input).is_ok();
    if let Ok(question) = Question::decode(input) {
        let bytes = question.encode().expect("it was within the bound");
        assert_eq!(Question::decode(&bytes).as_ref(), Ok(&question));
    }
    if let Ok(answer) = Answer::decode(input) {
        let bytes = answer.encode().expect("it was within the bound");
        assert_eq!(Answer::decode(&bytes).as_ref(), Ok(&answer));
    }
});

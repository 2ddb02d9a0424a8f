//! `repair::{Question, Answer, RepairStatus}::decode`: accepted input survives a round trip.
#![no_main]

use protocol::repair::{Answer, Question, RepairStatus};

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    if let Ok(question) = Question::decode(input) {
        assert_eq!(question.encode(), input);
    }
    if let Ok(answer) = Answer::decode(input) {
        assert_eq!(answer.encode(), input);
    }
    if let Ok(status) = RepairStatus::decode(input) {
        let bytes = status.encode().expect("it was within the bound");
        assert_eq!(RepairStatus::decode(&bytes), Ok(status));
    }
});

//! `metadata::StampedCommand::decode`: accepted input survives a round trip.
#![no_main]

use protocol_metadata::metadata::StampedCommand;

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    if let Ok(command) = StampedCommand::decode(input) {
        // The input may use overlong varints, so re-encoding can only shorten it.
        let bytes = command.encode().expect("it was within the bound");
        assert_eq!(StampedCommand::decode(&bytes).as_ref(), Ok(&command));
    }
});

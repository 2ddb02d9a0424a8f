//! `raft::decode` for requests, responses and stored records: accepted input survives a round trip.
#![no_main]

use std::fmt::Debug;

use protocol_metadata::raft::{Ballot, Identity, LogId, Marks, Progress, RaftEnvelope, RaftResponse, Record, decode, encode, open};
use serde::Serialize;
use serde::de::DeserializeOwned;

fn check<T: Serialize + DeserializeOwned + PartialEq + Debug>(input: &[u8]) {
    if let Ok(value) = decode::<T>("value", input) {
        // The input may use overlong varints, so re-encoding can only shorten it.
        let bytes = encode("value", &value).expect("it was within the bound");
        assert_eq!(decode::<T>("value", &bytes), Ok(value));
    }
}

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    // Random input rarely passes the checksum of the network form, so also decode without it.
    drop(open::<RaftEnvelope>("letter", input));
    check::<RaftEnvelope>(input);
    check::<RaftResponse>(input);
    check::<Record>(input);
    check::<Progress>(input);
    check::<(Ballot, LogId, Identity)>(input);
    check::<Marks>(input);
});

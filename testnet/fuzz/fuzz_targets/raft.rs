//! `raft::decode` for requests, responses and stored records: accepted input survives a round trip.
#![no_main]

use protocol_checks::formats::check_raft;
use protocol_metadata::raft::{
    Ballot, Identity, LogId, Marks, Progress, RaftEnvelope, RaftResponse, Record, open,
};

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    // Random input rarely passes the checksum of the network form, so also decode without it.
    drop(open::<RaftEnvelope>("letter", input));
    check_raft::<RaftEnvelope>(input);
    check_raft::<RaftResponse>(input);
    check_raft::<Record>(input);
    check_raft::<Progress>(input);
    check_raft::<(Ballot, LogId, Identity)>(input);
    check_raft::<Marks>(input);
});

//! Replicated state rows, which arrive in snapshots from other peers: accepted input survives a
//! round trip.
#![no_main]

use protocol_base::topology::Topology;
use protocol_checks::formats::check_row;
use protocol_metadata::metadata::{
    Bucket, Due, DueEntry, Lease, Lock, LockWaiter, Member, ObjectVersion, Pin, Session, Settings,
    Ticket, Token, Totals, Upload, User,
};

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    check_row::<(Bucket, ObjectVersion)>(input);
    check_row::<Bucket>(input);
    check_row::<ObjectVersion>(input);
    check_row::<Upload>(input);
    check_row::<Pin>(input);
    check_row::<Due>(input);
    check_row::<DueEntry>(input);
    check_row::<User>(input);
    check_row::<Token>(input);
    check_row::<Lease>(input);
    check_row::<Session>(input);
    check_row::<Lock>(input);
    check_row::<LockWaiter>(input);
    check_row::<Member>(input);
    check_row::<Ticket>(input);
    check_row::<Topology>(input);
    check_row::<Settings>(input);
    check_row::<Totals>(input);
});

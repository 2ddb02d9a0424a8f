//! Golden vectors for Raft's stored values and messages.

use std::collections::BTreeMap;
use std::fmt::Debug;

use bytes::Bytes;
use protocol_base::format::{Blob, FormatError};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::{
    Appended, Ballot, Configuration, Content, Identity, LogId, Mark, Marks, Progress, RaftEnvelope,
    RaftRequest, RaftResponse, Record, StoredConfiguration, VoteRequest, Voted, decode, encode,
};

const AT: LogId = LogId { term: 3, leader: 300, index: 7 };
/// The encoding of [`AT`].
const AT_HEX: &str = "03ac0207";
const BALLOT: Ballot = Ballot { term: 3, node: 300, committed: true };

/// Asserts that a value encodes to the version byte followed by `expected`, and decodes again.
fn assert_encoding<T: Serialize + DeserializeOwned + PartialEq + Debug>(value: &T, expected: &str) {
    let bytes = encode("value", value).unwrap();
    let hex = hex::encode(&bytes);
    assert_eq!(hex, format!("01{}", expected.replace(' ', "")), "{value:?}");
    assert_eq!(decode::<T>("value", &bytes).as_ref(), Ok(value));
}

fn configuration() -> Configuration {
    let key = |id: u64| [u8::try_from(id % 256).unwrap(); 32];
    Configuration {
        voters: vec![[1].into(), [1, 300].into()],
        members: BTreeMap::from([1, 2, 300].map(|id| (id, key(id)))),
    }
}

fn configuration_hex() -> String {
    let [one, two, three] = ["01", "02", "2c"].map(|byte| byte.repeat(32));
    format!("02 0101 0201ac02 03 01{one} 02{two} ac02{three}")
}

#[test]
fn stored_values_match_golden_vectors() {
    assert_encoding(&BALLOT, "03ac0201");
    let command = Content::Command(Bytes::from_static(b"put"));
    assert_encoding(&Record { at: AT, content: command }, &format!("{AT_HEX} 0103707574"));
    assert_encoding(&Record { at: AT, content: Content::Blank }, &format!("{AT_HEX} 00"));
    let content = Content::Configuration(configuration());
    assert_encoding(&Record { at: AT, content }, &format!("{AT_HEX} 02 {}", configuration_hex()));
    let progress =
        Progress { generation: 2, applied: Some(AT), configured: StoredConfiguration::default() };
    assert_encoding(&progress, &format!("02 01{AT_HEX} 00 0000"));
    let marks = Marks { latest: Mark { number: 300, nonce: 1 }, earlier: vec![300] };
    assert_encoding(&marks, "ac02 01 01 ac02");
    assert_encoding(&marks.latest, "ac02 01");
    assert_encoding(
        &Identity { raft_id: 300, cluster: [7; 16] },
        &format!("ac02 {}", "07".repeat(16)),
    );
}

#[test]
fn requests_match_golden_vectors() {
    let assert_encoding = |ask, expected: &str| {
        let envelope = format!("{} 02 ac02", "01".repeat(16));
        let request = RaftEnvelope { cluster: [1; 16], from: 2, to: 300, request: ask };
        assert_encoding(&request, &format!("{envelope} {expected}"));
    };
    let ballot = BALLOT;
    let last = Some(AT);
    let entries = vec![Record { at: AT, content: Content::Blank }];
    let append = RaftRequest::Append { ballot, previous: None, entries, committed: last };
    assert_encoding(append, &format!("00 03ac0201 00 01{AT_HEX}00 01{AT_HEX}"));
    let candidacy = VoteRequest { ballot, last, transfer: true };
    assert_encoding(RaftRequest::Vote(candidacy), &format!("01 03ac0201 01{AT_HEX} 01"));
    assert_encoding(RaftRequest::PreVote(candidacy), &format!("02 03ac0201 01{AT_HEX} 01"));
    assert_encoding(
        RaftRequest::Transfer { ballot, to: 300, last },
        &format!("03 03ac0201 ac02 01{AT_HEX}"),
    );
    let blob = |bytes: &'static [u8]| Blob(Bytes::from_static(bytes));
    let entries = vec![(blob(b"key"), blob(b""))];
    assert_encoding(
        RaftRequest::Page { transfer: 300, number: 1, entries },
        "04 ac02 01 01 036b6579 00",
    );
    let configured = StoredConfiguration { at: last, configuration: configuration() };
    let finish = RaftRequest::Finish { transfer: 300, pages: 1, ballot, applied: last, configured };
    let configured = format!("01{AT_HEX} {}", configuration_hex());
    assert_encoding(finish, &format!("05 ac02 01 03ac0201 01{AT_HEX} {configured}"));
    assert_encoding(RaftRequest::Propose(Bytes::from_static(b"put")), "06 03707574");
    assert_encoding(RaftRequest::ReadIndex, "07");
    assert_encoding(RaftRequest::Members, "08");
    assert_encoding(RaftRequest::Version, "0a");
    assert_encoding(RaftRequest::ReadIndexAt(ballot), "0b 03ac0201");
    let marks = Marks { latest: Mark { number: 2, nonce: 300 }, earlier: vec![5, 300] };
    assert_encoding(RaftRequest::CheckIn(marks), "09 02 ac02 02 05 ac02");
}

#[test]
fn responses_match_golden_vectors() {
    assert_encoding(&RaftResponse::Appended(Appended::All), "00 00");
    assert_encoding(
        &RaftResponse::Appended(Appended::Part(Some(AT))),
        &format!("00 01 01{AT_HEX}"),
    );
    assert_encoding(&RaftResponse::Appended(Appended::Conflict), "00 02");
    assert_encoding(&RaftResponse::Appended(Appended::HigherVote(BALLOT)), "00 03 03ac0201");
    let voted = Voted { ballot: BALLOT, granted: true, last: None };
    assert_encoding(&RaftResponse::Voted(voted), "01 03ac0201 01 00");
    assert_encoding(&RaftResponse::Transfer(true), "02 01");
    assert_encoding(&RaftResponse::Page(false), "03 00");
    assert_encoding(&RaftResponse::Finished(Some(BALLOT)), "04 01 03ac0201");
    assert_encoding(&RaftResponse::Proposed(Bytes::from_static(b"done")), "05 04646f6e65");
    assert_encoding(&RaftResponse::InDoubt, "06");
    assert_encoding(&RaftResponse::ReadIndex(300), "07 ac02");
    assert_encoding(
        &RaftResponse::NotLeader(Some((300, [7; 32]))),
        &format!("08 01 ac02 {}", "07".repeat(32)),
    );
    assert_encoding(&RaftResponse::Misdelivered, "09");
    assert_encoding(
        &RaftResponse::Members(vec![(2, [3; 32])]),
        &format!("0a 01 02 {}", "03".repeat(32)),
    );
    assert_encoding(&RaftResponse::Noted, "0b");
    let level = crate::metadata::FeatureLevel(2);
    assert_encoding(&RaftResponse::Version { version: "1".to_owned(), level }, "0d013102");
    assert_encoding(&RaftResponse::Outdated(Mark { number: 2, nonce: 300 }), "0c 02 ac02");
}

#[test]
fn rejects_malformed_bytes_and_unknown_versions() {
    let is_malformed = |bytes: &[u8]| {
        matches!(decode::<Ballot>("vote", bytes), Err(FormatError::Malformed { .. }))
    };
    assert!(is_malformed(&[]));
    assert!(is_malformed(&[1, 3]));
    assert!(is_malformed(&[1, 3, 4, 1, 0]));
    let later = FormatError::Version { what: "vote", found: 2 };
    assert_eq!(decode::<Ballot>("vote", &[2, 3, 4, 1]), Err(later));
}

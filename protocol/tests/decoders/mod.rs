//! Feeds random and mutated input to every decoder of untrusted bytes.
//!
//! This is the quick version. `testnet/fuzz` runs the same checks under a coverage-guided fuzzer. A
//! new decoder needs a check here, valid bytes in `samples`, an entry in `DECODERS` and a fuzz
//! target.

mod content_search;
mod cost;
mod dav;
mod erasure;
mod feed;
mod oidc;
mod policy;
pub(crate) mod s3_request;
mod samples;
mod sealing;
mod values;

use bytes::Bytes;
use core::fmt::Debug;
use protocol_api::RangeHeader;
use protocol_base::dag::pb::Node;
use protocol_base::dag::{ByteRange, Reader, directory};
use protocol_base::format;
use protocol_base::index;
use protocol_base::invite::{
    JoinRequest, Ticket, WELCOME_PEERS_MAX, decode_answer as decode_welcome,
    encode_answer as encode_welcome,
};
use protocol_base::record::StoredHeader;
use protocol_base::topology::Zone;
use protocol_base::wire::{Frame, FrameHeader, Message};
use protocol_base::{Cid, ClusterId, Codec, OwnerId, PeerId, Prng};
use protocol_blocks::repair;
use protocol_blocks::work;
use protocol_federation::catalog;
use protocol_federation::search::{Query, Statistics, Summary, SummaryQuery};
use protocol_metadata::metadata::{
    BucketName, Command, DisplayName, ObjectKey, Pin, Tag, Totals, User, decode_answer,
    encode_answer, s3,
};
use protocol_metadata::raft::{self, RaftEnvelope, Record};
use serde::Serialize;
use serde::de::DeserializeOwned;

/// Inputs per decoder.
const INPUTS: u32 = 20_000;
/// Longest random input, in bytes.
const INPUT_BYTES_MAX: u64 = 400;

/// A decoder's seed inputs, and a check that returns whether an input was accepted.
///
/// The check panics if an accepted value does not survive a round trip.
struct Decoder {
    name: &'static str,
    valid: fn() -> Vec<Vec<u8>>,
    check: fn(&[u8]) -> bool,
}

const DECODERS: &[Decoder] = &[
    Decoder { name: "frame_header", valid: samples::headers, check: check_header },
    Decoder { name: "message", valid: samples::heads, check: check_message },
    Decoder { name: "cid_bytes", valid: samples::cids, check: check_cid_bytes },
    Decoder { name: "cid_text", valid: samples::cid_texts, check: check_cid_text },
    Decoder { name: "peer_id_text", valid: samples::peer_id_texts, check: check_peer_id_text },
    Decoder { name: "hex_id_text", valid: samples::hex_id_texts, check: check_hex_id_text },
    Decoder { name: "dag_node", valid: samples::dag_nodes, check: check_dag_node },
    Decoder { name: "dag_directory", valid: samples::directories, check: check_directory },
    Decoder { name: "dag_reader", valid: samples::dag_nodes, check: check_dag_reader },
    Decoder { name: "name", valid: samples::names, check: check_name },
    Decoder { name: "state_row", valid: samples::state_rows, check: check_state_row },
    Decoder { name: "record", valid: samples::records, check: check_record },
    Decoder { name: "index_key", valid: samples::index_keys, check: check_index_key },
    Decoder { name: "index_value", valid: samples::index_values, check: check_index_value },
    Decoder { name: "command", valid: || samples::golden("command"), check: check_command },
    Decoder { name: "answer", valid: || samples::golden("answer"), check: check_answer },
    Decoder { name: "range_text", valid: samples::range_texts, check: check_range_text },
    Decoder { name: "tag_text", valid: samples::tag_texts, check: check_tag_text },
    Decoder { name: "raft_letter", valid: samples::letters, check: check_raft::<RaftEnvelope> },
    Decoder {
        name: "raft_answer",
        valid: samples::raft_answers,
        check: check_raft::<raft::RaftResponse>,
    },
    Decoder { name: "raft_record", valid: samples::raft_records, check: check_raft::<Record> },
    Decoder { name: "repair_question", valid: samples::requests, check: check_repair_request },
    Decoder { name: "repair_answer", valid: samples::repair_answers, check: check_repair_answer },
    Decoder { name: "repair_status", valid: samples::repair_statuses, check: check_repair_status },
    Decoder {
        name: "s3_xml",
        valid: samples::s3_documents,
        check: |input| s3::check_schema(input).is_ok(),
    },
    Decoder { name: "s3_form", valid: samples::s3_forms, check: s3_request::check_form },
    Decoder { name: "ticket", valid: samples::tickets, check: check_ticket },
    Decoder { name: "join_request", valid: samples::join_requests, check: check_join_request },
    Decoder { name: "welcome", valid: samples::welcomes, check: check_welcome },
    Decoder {
        name: "work_message",
        valid: || samples::golden("work_message"),
        check: check_work_message,
    },
    Decoder { name: "work_row", valid: || samples::golden("work_row"), check: check_work_row },
    Decoder { name: "summary", valid: samples::summaries, check: check_summary },
    Decoder { name: "catalog_head", valid: samples::catalog_heads, check: check_catalog_head },
    Decoder {
        name: "catalog_question",
        valid: samples::catalog_requests,
        check: check_catalog_request,
    },
    Decoder {
        name: "catalog_answer",
        valid: samples::catalog_answers,
        check: check_catalog_answer,
    },
    Decoder { name: "s3_head", valid: samples::s3_heads, check: s3_request::check_head },
    Decoder { name: "s3_chunks", valid: samples::s3_chunks, check: s3_request::check_chunks },
    Decoder { name: "s3_policy", valid: samples::s3_policies, check: s3_request::check_policy },
    Decoder { name: "s3_date", valid: samples::s3_dates, check: s3_request::check_date },
    Decoder {
        name: "s3_references",
        valid: samples::s3_references,
        check: s3_request::check_references,
    },
    Decoder { name: "query", valid: samples::queries, check: values::check_query },
    Decoder { name: "setting", valid: samples::settings, check: values::check_setting },
    Decoder { name: "stored", valid: samples::scrub_positions, check: values::check_stored },
    Decoder { name: "fragments", valid: samples::fragments, check: erasure::check_fragments },
    Decoder { name: "class", valid: samples::classes, check: erasure::check_class },
    Decoder {
        name: "class_request",
        valid: samples::class_requests,
        check: erasure::check_class_request,
    },
    Decoder { name: "secret", valid: || vec![vec![b'a'; 33]], check: sealing::check_secret },
    Decoder {
        name: "wrapped_key",
        valid: sealing::wrapped_keys,
        check: sealing::check_wrapped_key,
    },
    Decoder { name: "sealed_value", valid: sealing::values, check: sealing::check_value },
    Decoder { name: "sealed_backup", valid: sealing::backups, check: sealing::check_backup },
    Decoder { name: "bucket_policy", valid: policy::policies, check: policy::check_policy },
    Decoder { name: "dav_body", valid: dav::bodies, check: dav::check_body },
    Decoder { name: "dav_header", valid: dav::headers, check: dav::check_header },
    Decoder { name: "network", valid: policy::networks, check: policy::check_network },
    Decoder {
        name: "sealed_manifest",
        valid: policy::sealed_manifests,
        check: policy::check_sealed_manifest,
    },
    Decoder { name: "feed_cursor", valid: || vec![vec![1; 73]], check: feed::check_cursor },
    Decoder {
        name: "content_search_request",
        valid: content_search::requests,
        check: content_search::check_request,
    },
    Decoder {
        name: "content_search_response",
        valid: content_search::responses,
        check: content_search::check_response,
    },
    Decoder { name: "oidc", valid: oidc::discovery_documents, check: oidc::check_discovery },
];

fn check_summary(input: &[u8]) -> bool {
    let Ok(summary) = Summary::decode(Bytes::copy_from_slice(input)) else { return false };
    for query in ["oslo holyday", "o* -holiday", "type:image"] {
        let query = Query::parse(query).expect("it is a query");
        let summary_query =
            SummaryQuery::of(&query, |text| text.split(' ').map(str::to_owned).collect());
        let mut statistics = Statistics::default();
        statistics.add(&summary, &summary_query);
        assert!(summary.estimate(&summary_query, &statistics).found <= summary.names());
    }
    true
}

fn check_catalog_head(input: &[u8]) -> bool {
    // An altered head has no valid signature.
    catalog::Head::checked(input).is_ok()
}

fn check_catalog_request(input: &[u8]) -> bool {
    let Ok(request) = catalog::OverlayRequest::decode(input) else { return false };
    let again = request.encode().expect("it was within the bound");
    assert_eq!(catalog::OverlayRequest::decode(&again), Ok(request));
    true
}

fn check_catalog_answer(input: &[u8]) -> bool {
    let Ok(answer) = catalog::OverlayResponse::decode(input) else { return false };
    let again = answer.encode().expect("it was within the bound");
    assert_eq!(catalog::OverlayResponse::decode(&again), Ok(answer));
    true
}

fn check_header(input: &[u8]) -> bool {
    let Some(Ok(bytes)) = input.get(..8).map(<[u8; 8]>::try_from) else { return false };
    let Ok(header) = FrameHeader::decode(bytes) else { return false };
    assert_eq!(header.encode(), bytes);
    true
}

fn check_message(input: &[u8]) -> bool {
    // The first byte chooses the length of the body, so that both kinds of message are reached.
    let (body, head) = match input {
        [first, head @ ..] => (vec![0; usize::from(first % 3)], head),
        [] => (Vec::new(), input),
    };
    let frame = Frame { head: Bytes::copy_from_slice(head), body: body.into() };
    let id = Message::request_id(&frame);
    let Ok(message) = Message::decode(&frame) else { return false };
    if let Message::Request { id: expected, .. } = &message {
        assert_eq!(id, Some(*expected));
    }
    let again = message.encode().expect("what was accepted is within the limits");
    FrameHeader::of(&again).expect("every message fits a frame");
    assert_eq!(Message::decode(&again), Ok(message));
    true
}

fn check_cid_bytes(input: &[u8]) -> bool {
    let Ok(cid) = Cid::from_bytes(input) else { return false };
    assert_eq!(Cid::from_bytes(&cid.to_bytes()), Ok(cid));
    true
}

fn check_cid_text(input: &[u8]) -> bool {
    let Ok(cid) = String::from_utf8_lossy(input).parse::<Cid>() else { return false };
    assert_eq!(cid.to_string().parse(), Ok(cid));
    true
}

fn check_peer_id_text(input: &[u8]) -> bool {
    let Ok(peer) = String::from_utf8_lossy(input).parse::<PeerId>() else { return false };
    assert_eq!(peer.to_string().parse(), Ok(peer));
    assert_eq!(PeerId::from_libp2p_bytes(&peer.to_libp2p_bytes()), Some(peer));
    true
}

fn check_hex_id_text(input: &[u8]) -> bool {
    let text = String::from_utf8_lossy(input);
    let cluster = text.parse::<ClusterId>();
    assert_eq!(cluster.is_ok(), text.parse::<OwnerId>().is_ok());
    cluster.is_ok_and(|cluster| cluster.to_string() == text)
}

fn check_dag_node(input: &[u8]) -> bool {
    let Ok(node) = Node::decode(&Bytes::copy_from_slice(input), 1024) else { return false };
    assert_eq!(Node::decode(&node.encode(), 1024), Ok(node));
    true
}

fn check_directory(input: &[u8]) -> bool {
    let Ok(node) = directory::parse_node(&Bytes::copy_from_slice(input)) else { return false };
    assert!(node.entries.iter().all(|entry| !entry.name.contains(['/', '\0'])));
    true
}

fn check_dag_reader(input: &[u8]) -> bool {
    let root = Cid::of(Codec::DagPb, input);
    let mut reader = Reader::new(root, ByteRange { start: 0, end: None });
    assert_eq!(reader.next_wanted().map(|wanted| wanted.cid), Some(root));
    if reader.supply(root, Bytes::copy_from_slice(input)).is_err() {
        return false;
    }
    let handed: u64 = std::iter::from_fn(|| reader.next_bytes()).map(|b| b.len() as u64).sum();
    assert!(reader.size().is_some_and(|size| handed <= size));
    true
}

fn check_name(input: &[u8]) -> bool {
    let Ok(text) = core::str::from_utf8(input) else { return false };
    let accepted = [
        BucketName::new(text).ok().map(String::from),
        ObjectKey::new(text).ok().map(String::from),
        DisplayName::new(text).ok().map(String::from),
        Zone::new(text).map(|zone| zone.name().to_owned()),
    ];
    let mut accepted = accepted.into_iter().flatten().peekable();
    let is_any = accepted.peek().is_some();
    accepted.for_each(|name| assert!(name == text && !name.contains('\0')));
    is_any
}

fn check_state_row(input: &[u8]) -> bool {
    fn survives<T: Serialize + DeserializeOwned + PartialEq + Debug>(input: &[u8]) -> bool {
        let Ok(value) = format::decode::<T>("a value", input, usize::MAX) else { return false };
        let again = format::encode("a value", &value, usize::MAX).expect("it has no bound");
        assert_eq!(format::decode::<T>("a value", &again, usize::MAX), Ok(value));
        true
    }
    survives::<User>(input) | survives::<Pin>(input) | survives::<Totals>(input)
}

fn check_record(input: &[u8]) -> bool {
    let Ok(header) = StoredHeader::decode(input) else { return false };
    assert_eq!(header.encode()[..], input[..header.encode().len()]);
    true
}

fn check_index_key(input: &[u8]) -> bool {
    if let Some(cid) = index::block_in(input) {
        assert!(input.ends_with(&index::block_key(&cid)));
    }
    if let Some(number) = index::segment_in(input) {
        assert_eq!(index::segment_key(number), input);
    }
    if let Some(at) = index::reference_in(input) {
        assert_eq!(index::reference_keys(&at.cid, &at.owner)[0], input);
        return true;
    }
    // An entry that is keyed by owner ends with the block.
    match (index::owner_before_block(input), index::block_in(input)) {
        (Some(owner), Some(cid)) => input == index::reference_keys(&cid, &owner)[1],
        _ => false,
    }
}

fn check_index_value(input: &[u8]) -> bool {
    let again = [
        index::BlockEntry::decode(input).map(index::BlockEntry::encode),
        index::decode_number(input).map(index::encode_number),
        index::Totals::decode(input).map(index::Totals::encode),
        index::Segment::decode(input).map(index::Segment::encode),
    ];
    // The encoding is canonical.
    assert!(again.iter().flatten().all(|value| value == input));
    again.iter().any(Option::is_some)
}

fn check_command(input: &[u8]) -> bool {
    let Ok(command) = Command::decode(input) else { return false };
    let again = command.encode().expect("what was accepted is within the limits");
    assert_eq!(Command::decode(&again), Ok(command));
    true
}

fn check_answer(input: &[u8]) -> bool {
    let Ok(answer) = decode_answer(input) else { return false };
    let again = encode_answer(&answer).expect("what was accepted is within the limits");
    assert_eq!(decode_answer(&again), Ok(answer));
    true
}

fn check_repair_request(input: &[u8]) -> bool {
    let Ok(request) = repair::InventoryRequest::decode(input) else { return false };
    // The encoding is canonical.
    assert_eq!(request.encode(), input);
    true
}

fn check_repair_answer(input: &[u8]) -> bool {
    let Ok(answer) = repair::InventoryResponse::decode(input) else { return false };
    assert_eq!(answer.encode(), input);
    true
}

fn check_ticket(input: &[u8]) -> bool {
    let Ok(text) = core::str::from_utf8(input) else { return false };
    let Ok(ticket) = Ticket::from_text(text) else { return false };
    assert_eq!(Ticket::from_text(&ticket.to_text()), Ok(ticket));
    true
}

fn check_repair_status(input: &[u8]) -> bool {
    let Ok(status) = repair::RepairStatus::decode(input) else { return false };
    let again = status.encode().expect("it was within the bound");
    assert_eq!(repair::RepairStatus::decode(&again), Ok(status));
    true
}

fn check_join_request(input: &[u8]) -> bool {
    let Ok(request) = JoinRequest::decode(input) else { return false };
    assert_eq!(JoinRequest::decode(&request.encode()), Ok(request));
    true
}

fn check_welcome(input: &[u8]) -> bool {
    let mut answer = decode_welcome(input);
    let again = decode_welcome(&encode_welcome(&answer));
    if let Ok(welcome) = &mut answer {
        // A sender never includes more peers than this.
        welcome.peers.truncate(WELCOME_PEERS_MAX);
    }
    assert_eq!(again, answer, "a welcome or a refusal");
    answer.is_ok()
}

fn check_work_message(input: &[u8]) -> bool {
    let Ok(message) = work::Message::decode(input) else { return false };
    let again = message.encode().expect("what was accepted is within the limits");
    assert_eq!(work::Message::decode(&again), Ok(message));
    true
}

fn check_work_row(input: &[u8]) -> bool {
    let Ok(row) = work::Row::decode(input) else { return false };
    let again = row.encode().expect("what was accepted is within the limits");
    assert_eq!(work::Row::decode(&again), Ok(row));
    true
}

fn check_range_text(input: &[u8]) -> bool {
    let Ok(text) = core::str::from_utf8(input) else { return false };
    let asked = RangeHeader::of(text);
    for size in [0, 1, 300, u64::MAX] {
        let Some(part) = asked.within(size) else { continue };
        assert!(part.end <= size);
        assert!(part.first < part.end || (asked == RangeHeader::All && part.first == part.end));
    }
    asked != RangeHeader::All
}

fn check_tag_text(input: &[u8]) -> bool {
    let Some(tag) = core::str::from_utf8(input).ok().and_then(|text| text.parse::<Tag>().ok())
    else {
        return false;
    };
    let again = match tag {
        Tag::Root(cid) => format!("\"{cid}\""),
        Tag::Version(version) => version.to_string(),
    };
    assert_eq!(again.parse(), Ok(tag));
    true
}

/// Checks a Raft value as it is stored or sent. The message checksum is left out, because no
/// mutated input would pass it.
fn check_raft<T: Serialize + DeserializeOwned + PartialEq + Debug>(input: &[u8]) -> bool {
    let Ok(value) = raft::decode::<T>("value", input) else { return false };
    // The input may use overlong varints, so re-encoding can shorten it but never lengthen it.
    let again = raft::encode("value", &value).expect("it was within the bound");
    assert_eq!(raft::decode::<T>("value", &again), Ok(value));
    true
}

/// Returns an input: random bytes, or a valid input with up to eight edits.
fn input(prng: &mut Prng, valid: &[Vec<u8>]) -> Vec<u8> {
    let byte = |prng: &mut Prng| prng.next_u64().to_le_bytes()[0];
    if prng.chance(1, 4) {
        return (0..prng.below(INPUT_BYTES_MAX)).map(|_| byte(prng)).collect();
    }
    let mut bytes = valid[prng.index(valid.len()).expect("there is a valid input")].clone();
    for _ in 0..prng.below(9) {
        let at = prng.index(bytes.len() + 1).unwrap_or(0);
        match (prng.below(5), bytes.get_mut(at)) {
            (0, Some(found)) => *found ^= 1 << prng.below(8),
            (1, Some(found)) => *found = byte(prng),
            (2, Some(_)) => drop(bytes.remove(at)),
            (3, Some(_)) if prng.chance(1, 4) => bytes.truncate(at),
            _ => bytes.insert(at, byte(prng)),
        }
    }
    bytes
}

#[test]
fn no_input_makes_a_decoder_panic_or_accept_what_it_cannot_repeat() {
    for (seed, decoder) in (1..).zip(DECODERS) {
        let mut prng = Prng::new(seed);
        let valid = (decoder.valid)();
        for input in &valid {
            assert!((decoder.check)(input), "{}: a valid input was refused", decoder.name);
        }
        let accepted = (0..INPUTS).filter(|_| (decoder.check)(&input(&mut prng, &valid))).count();
        // The test is meaningful only if some inputs are accepted and some are rejected.
        let share = 1..INPUTS as usize;
        assert!(share.contains(&accepted), "{}: {accepted} accepted", decoder.name);
    }
}

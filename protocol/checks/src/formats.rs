//! Checks of identifiers, DAG nodes, and the wire and disk formats.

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
use protocol_base::{Cid, ClusterId, Codec, OwnerId, PeerId};
use protocol_blocks::repair;
use protocol_blocks::work;
use protocol_federation::catalog;
use protocol_federation::search::{Query, Statistics, Summary, SummaryQuery};
use protocol_metadata::metadata::{
    BucketName, Command, DisplayName, ObjectKey, Pin, Tag, Totals, User, decode_answer,
    encode_answer,
};
use protocol_metadata::raft;
use serde::Serialize;
use serde::de::DeserializeOwned;

pub fn check_summary(input: &[u8]) -> bool {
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

pub fn check_catalog_head(input: &[u8]) -> bool {
    // An altered head has no valid signature.
    catalog::Head::checked(input).is_ok()
}

pub fn check_catalog_request(input: &[u8]) -> bool {
    let Ok(request) = catalog::OverlayRequest::decode(input) else { return false };
    let again = request.encode().expect("it was within the bound");
    assert_eq!(catalog::OverlayRequest::decode(&again), Ok(request));
    true
}

pub fn check_catalog_answer(input: &[u8]) -> bool {
    let Ok(answer) = catalog::OverlayResponse::decode(input) else { return false };
    let again = answer.encode().expect("it was within the bound");
    assert_eq!(catalog::OverlayResponse::decode(&again), Ok(answer));
    true
}

pub fn check_header(input: &[u8]) -> bool {
    let Some(Ok(bytes)) = input.get(..8).map(<[u8; 8]>::try_from) else { return false };
    let Ok(header) = FrameHeader::decode(bytes) else { return false };
    assert_eq!(header.encode(), bytes);
    true
}

pub fn check_message(input: &[u8]) -> bool {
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

pub fn check_cid_bytes(input: &[u8]) -> bool {
    let Ok(cid) = Cid::from_bytes(input) else { return false };
    assert_eq!(Cid::from_bytes(&cid.to_bytes()), Ok(cid));
    true
}

pub fn check_cid_text(input: &[u8]) -> bool {
    let Ok(cid) = String::from_utf8_lossy(input).parse::<Cid>() else { return false };
    assert_eq!(cid.to_string().parse(), Ok(cid));
    true
}

pub fn check_peer_id_text(input: &[u8]) -> bool {
    let Ok(peer) = String::from_utf8_lossy(input).parse::<PeerId>() else { return false };
    assert_eq!(peer.to_string().parse(), Ok(peer));
    assert_eq!(PeerId::from_libp2p_bytes(&peer.to_libp2p_bytes()), Some(peer));
    true
}

pub fn check_hex_id_text(input: &[u8]) -> bool {
    let text = String::from_utf8_lossy(input);
    let cluster = text.parse::<ClusterId>();
    assert_eq!(cluster.is_ok(), text.parse::<OwnerId>().is_ok());
    cluster.is_ok_and(|cluster| cluster.to_string() == text)
}

pub fn check_dag_node(input: &[u8]) -> bool {
    let Ok(node) = Node::decode(&Bytes::copy_from_slice(input), 1024) else { return false };
    assert_eq!(Node::decode(&node.encode(), 1024), Ok(node));
    true
}

pub fn check_directory(input: &[u8]) -> bool {
    let Ok(node) = directory::parse_node(&Bytes::copy_from_slice(input)) else { return false };
    assert!(node.entries.iter().all(|entry| !entry.name.contains(['/', '\0'])));
    true
}

pub fn check_dag_reader(input: &[u8]) -> bool {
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

pub fn check_name(input: &[u8]) -> bool {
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

/// Checks a row of the replicated state that has the type `T`.
pub fn check_row<T: Serialize + DeserializeOwned + PartialEq + Debug>(input: &[u8]) -> bool {
    let Ok(value) = format::decode::<T>("a value", input, usize::MAX) else { return false };
    let again = format::encode("a value", &value, usize::MAX).expect("it has no bound");
    assert_eq!(format::decode::<T>("a value", &again, usize::MAX), Ok(value));
    true
}

pub fn check_state_row(input: &[u8]) -> bool {
    check_row::<User>(input) | check_row::<Pin>(input) | check_row::<Totals>(input)
}

pub fn check_record(input: &[u8]) -> bool {
    let Ok(header) = StoredHeader::decode(input) else { return false };
    assert_eq!(header.encode()[..], input[..header.encode().len()]);
    true
}

pub fn check_index_key(input: &[u8]) -> bool {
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

pub fn check_index_value(input: &[u8]) -> bool {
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

pub fn check_command(input: &[u8]) -> bool {
    let Ok(command) = Command::decode(input) else { return false };
    let again = command.encode().expect("what was accepted is within the limits");
    assert_eq!(Command::decode(&again), Ok(command));
    true
}

pub fn check_answer(input: &[u8]) -> bool {
    let Ok(answer) = decode_answer(input) else { return false };
    let again = encode_answer(&answer).expect("what was accepted is within the limits");
    assert_eq!(decode_answer(&again), Ok(answer));
    true
}

pub fn check_repair_request(input: &[u8]) -> bool {
    let Ok(request) = repair::InventoryRequest::decode(input) else { return false };
    // The encoding is canonical.
    assert_eq!(request.encode(), input);
    true
}

pub fn check_repair_answer(input: &[u8]) -> bool {
    let Ok(answer) = repair::InventoryResponse::decode(input) else { return false };
    assert_eq!(answer.encode(), input);
    true
}

pub fn check_ticket(input: &[u8]) -> bool {
    let Ok(text) = core::str::from_utf8(input) else { return false };
    let Ok(ticket) = Ticket::from_text(text) else { return false };
    assert_eq!(Ticket::from_text(&ticket.to_text()), Ok(ticket));
    true
}

pub fn check_repair_status(input: &[u8]) -> bool {
    let Ok(status) = repair::RepairStatus::decode(input) else { return false };
    let again = status.encode().expect("it was within the bound");
    assert_eq!(repair::RepairStatus::decode(&again), Ok(status));
    true
}

pub fn check_extent(input: &[u8]) -> bool {
    let Ok(extent) = repair::Extent::decode(input) else { return false };
    let again = extent.encode().expect("it was within the bound");
    assert_eq!(repair::Extent::decode(&again), Ok(extent));
    true
}

pub fn check_join_request(input: &[u8]) -> bool {
    let Ok(request) = JoinRequest::decode(input) else { return false };
    assert_eq!(JoinRequest::decode(&request.encode()), Ok(request));
    true
}

pub fn check_welcome(input: &[u8]) -> bool {
    let mut answer = decode_welcome(input);
    let again = decode_welcome(&encode_welcome(&answer));
    if let Ok(welcome) = &mut answer {
        // A sender never includes more peers than this.
        welcome.peers.truncate(WELCOME_PEERS_MAX);
    }
    assert_eq!(again, answer, "a welcome or a refusal");
    answer.is_ok()
}

pub fn check_work_message(input: &[u8]) -> bool {
    let Ok(message) = work::Message::decode(input) else { return false };
    let again = message.encode().expect("what was accepted is within the limits");
    assert_eq!(work::Message::decode(&again), Ok(message));
    true
}

pub fn check_work_row(input: &[u8]) -> bool {
    let Ok(row) = work::Row::decode(input) else { return false };
    let again = row.encode().expect("what was accepted is within the limits");
    assert_eq!(work::Row::decode(&again), Ok(row));
    true
}

pub fn check_range_text(input: &[u8]) -> bool {
    let Ok(text) = core::str::from_utf8(input) else { return false };
    let asked = RangeHeader::of(text);
    for size in [0, 1, 300, u64::MAX] {
        let Some(part) = asked.within(size) else { continue };
        assert!(part.end <= size);
        assert!(part.first < part.end || (asked == RangeHeader::All && part.first == part.end));
    }
    asked != RangeHeader::All
}

pub fn check_tag_text(input: &[u8]) -> bool {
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
pub fn check_raft<T: Serialize + DeserializeOwned + PartialEq + Debug>(input: &[u8]) -> bool {
    let Ok(value) = raft::decode::<T>("value", input) else { return false };
    // The input may use overlong varints, so re-encoding can shorten it but never lengthen it.
    let again = raft::encode("value", &value).expect("it was within the bound");
    assert_eq!(raft::decode::<T>("value", &again), Ok(value));
    true
}

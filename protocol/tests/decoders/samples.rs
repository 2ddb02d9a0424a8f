//! Valid encodings of every kind, which seed the mutated inputs.

use bytes::Bytes;
use core::time::Duration;
use protocol_base::dag::{FileBuilder, directory};
use protocol_base::erasure::{Coding, Fragment, Point, StorageClass};
use protocol_base::format::{self, Blob};
use protocol_base::index;
use protocol_base::invite::{JoinRequest, Ticket, Welcome, encode_answer as encode_welcome};
use protocol_base::placement::Partition;
use protocol_base::record::{RecordHeader, StoredHeader};
use protocol_base::topology::{Epoch, Zone};
use protocol_base::wire::{FrameHeader, GossipEntry, GossipState, Message, Notice, Reply, Request};
use protocol_base::{Cid, ClusterId, Codec, Fault, OwnerId, PeerId, WallTime};
use protocol_blocks::repair;
use protocol_federation::catalog::{
    CatalogVersion, ClusterKey, Entry, EntryId, Head, OverlayRequest, OverlayResponse,
    RemainingEntries, SignedEntry,
};
use protocol_federation::search::SummaryBuilder;
use protocol_metadata::metadata::{
    BucketName, ContentType, DisplayName, ObjectKey, Role, Tags, Totals, User, UserName,
};
use protocol_metadata::raft::{self, Appended, Content, LogId, RaftEnvelope, RaftRequest, Record};
use serde::Serialize;

pub(super) fn summaries() -> Vec<Vec<u8>> {
    let mut outline = SummaryBuilder::default();
    for name in ["oslo holiday 2024", "oslo oslo", "homework"] {
        outline.add(name.split(' ').map(str::to_owned), ["image".to_owned()]);
    }
    vec![outline.encode().expect("it is short").to_vec()]
}

/// Returns the golden vectors of one kind. Each line has a kind, a name and hexadecimal bytes.
pub(super) fn golden(kind: &str) -> Vec<Vec<u8>> {
    let (metadata, work) = (
        include_str!("../../metadata/src/metadata/golden.txt"),
        include_str!("../../blocks/src/work/golden.txt"),
    );
    let lines = metadata.lines().chain(work.lines());
    let of_kind = lines.filter(|line| line.split(' ').next() == Some(kind));
    let digits = of_kind.filter_map(|line| line.split(' ').nth(2));
    digits.map(|digits| hex::decode(digits).expect("it is hexadecimal")).collect()
}

pub(super) fn classes() -> Vec<Vec<u8>> {
    ["replicated", "2+1", "4+2", "7+1"].map(Vec::from).into()
}

/// All fragments of a block, after their number.
pub(super) fn fragments() -> Vec<Vec<u8>> {
    let all_of = |(k, m, len): (u8, u8, u8)| {
        let (block, coding) = (Vec::from_iter(0..len), Coding::new(k, m).expect("it is a coding"));
        let fragment = |peer| {
            let (cid, peer) = (Cid::of(Codec::Raw, &block), PeerId::from_public_key([peer; 32]));
            Fragment::derive(&cid, &block, coding, Point::of(peer))
                .expect("it is small")
                .into_bytes()
        };
        [k + m].into_iter().chain((0..k + m).flat_map(fragment)).collect()
    };
    [(2, 1, 128), (2, 1, 0), (3, 2, 192), (3, 1, 200)].map(all_of).into()
}

pub(super) fn class_requests() -> Vec<Vec<u8>> {
    let coded = StorageClass::Coded(Coding::new(4, 2).expect("it is a coding"));
    let in_class = |bytes: &Vec<u8>| {
        repair::InventoryRequest::decode(bytes).expect("it is a request").encode_for(coded).to_vec()
    };
    requests().iter().map(in_class).chain(requests()).collect()
}

pub(super) fn requests() -> Vec<Vec<u8>> {
    let peer = PeerId::from_public_key([1; 32]);
    let absent = [(peer, repair::Absence::Brief)].into();
    let scope = repair::Scope { epoch: Epoch(3), absent };
    let partitions: Vec<Partition> = (0..3).filter_map(Partition::new).collect();
    let sums = partitions.iter().map(|partition| (*partition, 7)).collect();
    let cid = Cid::of(Codec::Raw, b"x");
    let after = Some(repair::RowKey { cid, owner: OwnerId::from_bytes([3; 16]) });
    let requests = [
        repair::InventoryRequest::All { scope: scope.clone(), sum: 5 },
        repair::InventoryRequest::Groups { scope, groups: vec![1, 511] },
        repair::InventoryRequest::Check { epoch: Epoch(3), sums },
        repair::InventoryRequest::Rows { epoch: Epoch(3), partitions, after },
    ];
    requests.iter().map(|request| request.encode().to_vec()).collect()
}

pub(super) fn repair_statuses() -> Vec<Vec<u8>> {
    let idle = repair::RepairStatus { left_ms: Some(0), ..Default::default() };
    let busy = repair::RepairStatus {
        blocks_missing_copies: 5,
        bytes_missing: 1 << 30,
        blocks_by_missing_copies: vec![4, 1],
        is_more: true,
        ..Default::default()
    };
    let encoded = |status: &repair::RepairStatus| status.encode().expect("it is short").to_vec();
    [idle, busy].iter().map(encoded).collect()
}

pub(super) fn repair_answers() -> Vec<Vec<u8>> {
    let partitions: Vec<Partition> = (0..3).filter_map(Partition::new).collect();
    let row = |owner, root| repair::Row {
        cid: Cid::of(Codec::DagPb, b"x"),
        owner: OwnerId::from_bytes([owner; 16]),
        root,
        bytes: 1 << 20,
    };
    let page = repair::Page { rows: vec![row(1, true), row(2, false)], is_last: true };
    let answers = [
        repair::InventoryResponse::Equal,
        repair::InventoryResponse::Epoch(Epoch(3)),
        repair::InventoryResponse::Groups(vec![(0, 1), (511, 2)]),
        repair::InventoryResponse::Partitions(
            partitions.iter().map(|partition| (*partition, 7)).collect(),
        ),
        repair::InventoryResponse::Differing(partitions),
        repair::InventoryResponse::Rows(page),
    ];
    answers.iter().map(|answer| answer.encode().to_vec()).collect()
}

pub(super) fn dag_nodes() -> Vec<Vec<u8>> {
    let mut blocks = Vec::new();
    let mut builder = FileBuilder::new();
    for leaf in 0..3u8 {
        builder.leaf(Cid::of(Codec::Raw, &[leaf]), 1, &mut blocks);
    }
    builder.finish(&mut blocks);
    blocks.into_iter().map(|block| block.bytes.to_vec()).collect()
}

pub(super) fn range_texts() -> Vec<Vec<u8>> {
    ["bytes=0-299", "bytes=5-", "bytes=-18446744073709551615"].map(|text| text.into()).into()
}

pub(super) fn tag_texts() -> Vec<Vec<u8>> {
    let cid = Cid::of(Codec::Raw, b"x");
    vec![format!("W/\"{cid}\"").into(), b"\"18446744073709551615\"".to_vec()]
}

fn encoded<T: Serialize>(values: impl IntoIterator<Item = T>) -> Vec<Vec<u8>> {
    let encode = |value| raft::encode("value", &value).expect("it is short").to_vec();
    values.into_iter().map(encode).collect()
}

const PLACE: LogId = LogId { term: 3, leader: 300, index: 7 };

pub(super) fn letters() -> Vec<Vec<u8>> {
    let ballot = raft::Ballot { term: 3, node: 300, committed: true };
    let record = Record { at: PLACE, content: Content::Command(Bytes::from_static(b"put")) };
    let (previous, committed, entries) = (Some(PLACE), None, vec![record; 2]);
    let blob = || Blob(Bytes::from_static(b"key"));
    let asks = [
        RaftRequest::Append { ballot, previous, entries, committed },
        RaftRequest::PreVote(raft::VoteRequest { ballot, last: committed, transfer: false }),
        RaftRequest::Page { transfer: 300, number: 1, entries: vec![(blob(), blob())] },
        RaftRequest::Propose(Bytes::from_static(b"put")),
        RaftRequest::Members,
        RaftRequest::CheckIn(raft::Marks::first(300).next(5)),
    ];
    encoded(asks.map(|ask| RaftEnvelope { cluster: [1; 16], from: 2, to: 300, request: ask }))
}

pub(super) fn raft_answers() -> Vec<Vec<u8>> {
    encoded([
        raft::RaftResponse::Appended(Appended::Part(Some(PLACE))),
        raft::RaftResponse::Proposed(Bytes::from_static(b"done")),
        raft::RaftResponse::NotLeader(Some((300, [7; 32]))),
        raft::RaftResponse::Members(vec![(2, [3; 32]), (300, [4; 32])]),
        raft::RaftResponse::Outdated(raft::Mark { number: 300, nonce: 5 }),
    ])
}

pub(super) fn raft_records() -> Vec<Vec<u8>> {
    let configuration = raft::Configuration {
        voters: vec![[1].into(), [1, 300].into()],
        members: [(1, [1; 32]), (300, [2; 32])].into(),
    };
    let contents = [Content::Blank, Content::Configuration(configuration)];
    encoded(contents.map(|content| Record { at: PLACE, content }))
}

pub(super) fn directories() -> Vec<Vec<u8>> {
    let entry = |name: &str| directory::Entry {
        name: name.to_owned(),
        cid: Cid::of(Codec::Raw, name.as_bytes()),
        dag_bytes: 1,
    };
    let mut blocks = Vec::new();
    directory::build(vec![entry("a"), entry("b")], &mut blocks).expect("the names are valid");
    blocks.into_iter().map(|block| block.bytes.to_vec()).collect()
}

pub(super) fn names() -> Vec<Vec<u8>> {
    ["photos", "2024/summer/beach.jpg", "zone-1"].map(Into::into).into()
}

pub(super) fn state_rows() -> Vec<Vec<u8>> {
    let user = User {
        name: UserName::new("ada").expect("valid"),
        role: Role::User,
        created: WallTime::from_unix_millis(300),
        buckets: 1,
        tokens: 2,
    };
    let row = |row: Result<Bytes, _>| row.expect("it has no bound").to_vec();
    vec![
        row(format::encode("a value", &user, usize::MAX)),
        row(format::encode("a value", &Totals::default(), usize::MAX)),
    ]
}

pub(super) fn records() -> Vec<Vec<u8>> {
    let (cid, owner) = (Cid::of(Codec::Raw, b"x"), OwnerId::from_bytes([3; 16]));
    let header = RecordHeader::of(cid, owner, true, b"x").expect("the payload is short");
    let sealed = StoredHeader::of(cid, owner, true, b"x", Some(9), Some([5; 32]));
    let sealed = sealed.expect("the payload is short");
    vec![header.encode().to_vec(), StoredHeader::new(header, Some(9)).encode(), sealed.encode()]
}

pub(super) fn index_keys() -> Vec<Vec<u8>> {
    let (cid, owner) = (Cid::of(Codec::Raw, b"x"), OwnerId::from_bytes([3; 16]));
    index::reference_keys(&cid, &owner).map(|key| key.to_vec()).into()
}

pub(super) fn index_values() -> Vec<Vec<u8>> {
    let values = [
        index::BlockLocation::Small { bytes: 5, checksum: 6 }.encode(),
        index::BlockLocation::Segment { number: 1, offset: 2, bytes: 3 }.encode(),
        index::BlockLocation::Corrupt.encode(),
        vec![1, 4, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0, 2, 0, 0, 0, 9, 0, 0, 0, 3].into(),
        index::encode_number(7),
        index::Totals { blocks: 3, small_bytes: 4 }.encode(),
        index::Segment { indexed: 9, live: 8, doomed: true }.encode(),
    ];
    values.map(|value| value.to_vec()).into()
}

pub(super) fn headers() -> Vec<Vec<u8>> {
    vec![
        FrameHeader { head_bytes: 4, body_bytes: 0 }.encode().to_vec(),
        FrameHeader { head_bytes: u16::MAX, body_bytes: 2 << 20 }.encode().to_vec(),
    ]
}

pub(super) fn heads() -> Vec<Vec<u8>> {
    let cid = Cid::of(Codec::Raw, b"x");
    let owner = OwnerId::from_bytes([3; 16]);
    let entry = GossipEntry {
        peer: PeerId::from_public_key([1; 32]),
        incarnation: 300,
        heartbeat: 2,
        state: GossipState::Alive,
        name: "a0".to_owned(),
        zone: Zone::new("z").expect("valid"),
        capacity_bytes: 1 << 30,
        used_bytes: 5,
        addresses: vec!["/ip4/127.0.0.1/tcp/4779".to_owned()],
    };
    let requests = [
        Request::PutBlock { cid, owner, root: true, bytes: Bytes::new() },
        Request::Claim { cids: vec![cid; 2], owner, root: true },
        Request::GetBlock { cid },
        Request::HasBlocks { cids: vec![cid; 3] },
        Request::Release { owner },
        Request::Owners { cid },
        Request::Referenced { cids: vec![cid], owners: vec![owner] },
        Request::Meta { body: Bytes::new() },
        Request::Inventory { body: Bytes::new() },
        Request::RepairStatus,
        Request::GetBlocks { cids: vec![cid; 2] },
        Request::PutBlocks {
            blocks: vec![protocol_base::wire::OwnedBlock { cid, owner, bytes: Bytes::new() }; 2],
        },
    ];
    let replies = [
        Err(Fault::busy("full up", Duration::from_millis(250))),
        Ok(Reply::Held { held: vec![true, false], bytes: Vec::new() }),
        Ok(Reply::Held { held: vec![true, false], bytes: vec![300, 0] }),
        Ok(Reply::Block(Bytes::new())),
        Ok(Reply::Blocks(vec![Some(Bytes::new()), None])),
        Ok(Reply::Stored(vec![Some(protocol_base::wire::BlockOutcome::Stored), None])),
        Ok(Reply::Meta { body: Bytes::new() }),
        Ok(Reply::Inventory { body: Bytes::new() }),
        Ok(Reply::RepairStatus { body: Bytes::new() }),
        Ok(Reply::Released { blocks: 3, bytes: 300 }),
        Ok(Reply::Owners(vec![owner; 2])),
    ];
    let requests = requests.into_iter().map(|request| Message::Request {
        id: 7,
        patience: Duration::from_secs(2),
        request,
    });
    let replies = replies.into_iter().map(|outcome| Message::Reply { id: 7, outcome });
    let gossip = Message::Notice(Notice::Gossip { entries: vec![entry; 2], answer: true });
    let messages = requests.chain(replies).chain([gossip]);
    messages.map(|m| [&[0], m.encode().expect("valid").head.as_ref()].concat()).collect()
}

pub(super) fn cids() -> Vec<Vec<u8>> {
    let of = |codec| Cid::of(codec, b"x").to_bytes().to_vec();
    // The last is the bare multihash of version 0.
    vec![of(Codec::Raw), of(Codec::DagPb), of(Codec::DagPb)[2..].to_vec()]
}

pub(super) fn cid_texts() -> Vec<Vec<u8>> {
    let of = |codec| Cid::of(codec, b"x").to_string().into_bytes();
    vec![
        of(Codec::Raw),
        of(Codec::DagPb),
        b"QmUNLLsPACCz1vLxQVkXqqLX5R1X345qqfHbsf67hvA3Nn".to_vec(),
    ]
}

pub(super) fn peer_id_texts() -> Vec<Vec<u8>> {
    [[0; 32], [0xA5; 32]].map(|key| PeerId::from_public_key(key).to_string().into()).into()
}

pub(super) fn hex_id_texts() -> Vec<Vec<u8>> {
    vec![ClusterId::from_bytes([0x5A; 16]).to_string().into_bytes()]
}

pub(super) fn tickets() -> Vec<Vec<u8>> {
    let peer = PeerId::from_public_key([3; 32]);
    let ticket = |addresses: usize| Ticket {
        cluster: ClusterId::from_bytes([7; 16]),
        addresses: (0..addresses)
            .map(|at| format!("/ip4/192.0.2.{at}/tcp/4779/p2p/{peer}"))
            .collect(),
        secret: [9; 32],
        expires: WallTime::from_unix_millis(1_800_000_000_000),
    };
    vec![ticket(1).to_text().into_bytes(), ticket(4).to_text().into_bytes()]
}

pub(super) fn join_requests() -> Vec<Vec<u8>> {
    let request = JoinRequest {
        cluster: ClusterId::from_bytes([7; 16]),
        secret: [9; 32],
        raft_id: 5,
        name: "attic".to_owned(),
        zone: Zone::new("home").expect("a zone"),
        capacity_bytes: 1 << 40,
        addresses: vec!["/ip4/192.0.2.2/tcp/4779".to_owned()],
    };
    vec![request.encode().to_vec()]
}

pub(super) fn welcomes() -> Vec<Vec<u8>> {
    let at = |end: usize| vec![format!("/ip4/192.0.2.{end}/tcp/4779")];
    let peers = (1..4_u8).map(|key| (PeerId::from_public_key([key; 32]), at(usize::from(key))));
    let welcome = Welcome { cluster_name: "home".to_owned(), peers: peers.collect() };
    vec![encode_welcome(&Ok(welcome)).to_vec()]
}

pub(super) fn catalog_entries() -> Vec<SignedEntry> {
    let key = ClusterKey::from_seed([7; 32]);
    let tags = [("place".to_owned(), "Oslo".to_owned())].into();
    let entry = Entry {
        epoch: 1,
        sequence: 9,
        bucket: BucketName::new("photos").expect("it keeps the rules"),
        key: ObjectKey::new("oslo.jpg").expect("it keeps the rules"),
        root: Cid::of(Codec::Raw, b"x"),
        size: 300,
        content_type: ContentType::new("image/jpeg").expect("it is one"),
        tags: Tags::new(tags).expect("they keep the rules"),
        modified: WallTime::from_unix_millis(7),
    };
    vec![entry.signed(&key)]
}

pub(super) fn catalog_heads() -> Vec<Vec<u8>> {
    let key = ClusterKey::from_seed([7; 32]);
    let peer = PeerId::from_public_key([1; 32]);
    let head = Head {
        key: key.public(),
        name: DisplayName::new("reef").expect("it keeps the rules"),
        version: CatalogVersion { epoch: 1, sequence: 9 },
        entries: 3,
        peers: 1,
        contacts: vec![format!("/ip4/192.0.2.1/tcp/4779/p2p/{peer}")],
        issued: WallTime::from_unix_millis(7),
    };
    vec![head.sign(&key).expect("it is short").to_vec()]
}

pub(super) fn catalog_requests() -> Vec<Vec<u8>> {
    let cluster = ClusterKey::from_seed([7; 32]).public().cluster();
    let cid = Cid::of(Codec::Raw, b"x");
    let requests = [
        OverlayRequest::Heads,
        OverlayRequest::Reconcile { cluster, message: Bytes::from_static(b"message") },
        OverlayRequest::Entries { cluster, ids: catalog_ids() },
        OverlayRequest::Block { root: cid, path: vec![cid; 2] },
        OverlayRequest::HeadsOf { clusters: vec![cluster] },
        OverlayRequest::Changes { cluster, after: 3, has: None },
        OverlayRequest::Summary { cluster, from: 9 },
        OverlayRequest::Search { cluster, query: "oslo holiday".to_owned(), limit: 10 },
    ];
    requests.iter().map(|request| request.encode().expect("it is short").to_vec()).collect()
}

fn catalog_ids() -> Vec<EntryId> {
    (0..3).map(|byte| EntryId([byte; 32])).collect()
}

pub(super) fn catalog_answers() -> Vec<Vec<u8>> {
    let text = || Bytes::from_static(b"message");
    let version = CatalogVersion { epoch: 1, sequence: 9 };
    let answers = [
        OverlayResponse::Heads(vec![Blob(text())]),
        OverlayResponse::Reconcile { head: text(), message: text() },
        OverlayResponse::Entries(catalog_entries()),
        OverlayResponse::Block(text()),
        OverlayResponse::NotFound,
        OverlayResponse::Busy { retry_after_ms: 500 },
        OverlayResponse::Summary { version, length: 70, part: text() },
        OverlayResponse::Found(catalog_entries()),
        OverlayResponse::Found(Vec::new()),
        OverlayResponse::Compared(text()),
        OverlayResponse::Changes {
            head: text(),
            left: RemainingEntries::All,
            entries: Vec::new(),
            next: Some(9),
        },
    ];
    answers.iter().map(|answer| answer.encode().expect("it is short").to_vec()).collect()
}

pub(super) fn s3_documents() -> Vec<Vec<u8>> {
    vec![
        b"<?xml version='1.0'?><a b='>'><!-- c --><d/>e</a>".to_vec(),
        b"<Delete xmlns='x'><Object><Key>k</Key><Size>1</Size></Object><Quiet/></Delete>".to_vec(),
    ]
}

pub(super) fn s3_forms() -> Vec<Vec<u8>> {
    let head = "--b\r\nContent-Disposition: form-data; name=";
    let form =
        format!("{head}\"key\"\r\n\r\nk\r\n{head}\"file\"; filename=\"f\"\r\n\r\ndata\r\n--b--");
    vec![form.into_bytes()]
}

fn texts(texts: &[&str]) -> Vec<Vec<u8>> {
    texts.iter().map(|text| text.as_bytes().to_vec()).collect()
}

pub(super) fn s3_heads() -> Vec<Vec<u8>> {
    texts(&[
        protocol_checks::s3_request::CHUNKED_PUT,
        "GET /a%20b?acl&Expires=2000000000&AWSAccessKeyId=K&Signature=c2ln\nhost: box.localhost",
        "POST /box\ncontent-type: multipart/form-data; boundary=b\nx-amz-meta-a: 1",
    ])
}

pub(super) fn s3_chunks() -> Vec<Vec<u8>> {
    texts(&["\x052\r\nab\r\n3\r\ncde\r\n0\r\nx-amz-checksum-crc32:AAAAAA==\r\n\r\n"])
}

pub(super) fn s3_policies() -> Vec<Vec<u8>> {
    texts(&[r#"{"expiration":"2030-01-01T00:00:00.000Z","conditions":[{"bucket":"box"},
        ["starts-with","$key",""],["content-length-range",1,"9"]]}"#])
}

pub(super) fn s3_dates() -> Vec<Vec<u8>> {
    texts(&["20130524T000000Z", "9999-12-31T23:59:59-01:00", "Sunday, 06-Nov-94 08:49:37 GMT"])
}

pub(super) fn s3_references() -> Vec<Vec<u8>> {
    texts(&["<Key>&#1;&amp;&#60;&#x1F41F;</Key>"])
}

pub(super) fn queries() -> Vec<Vec<u8>> {
    texts(&["oslo hol* -\"two words\" type:image"])
}

pub(super) fn settings() -> Vec<Vec<u8>> {
    texts(&["1.5 TiB", "500GB", "QmbFMke1KXqnYyBBWxB74N4c5SBnJMVAiMNRcGu6x1AwQH"])
}

pub(super) fn extents() -> Vec<Vec<u8>> {
    let (cid, owner) = (Cid::of(Codec::Raw, b"x"), OwnerId::from_bytes([1; 16]));
    let blocks = vec![repair::ExtentBlock { cid, owner, bytes: 1 << 20 }; 2];
    vec![repair::Extent { blocks }.encode().unwrap().to_vec()]
}

pub(super) fn scrub_positions() -> Vec<Vec<u8>> {
    let settings = repair::ScrubSettings::default();
    let (now, wall) = (protocol_base::Instant::ZERO, WallTime::default());
    let current = repair::ScrubSchedule::resume(now, wall, settings, &[]).checkpoint(now);
    // A position in digest order, which stored data may still hold.
    let numbers = [1_000u64, 1, 5, 1].map(u64::to_be_bytes).concat();
    let in_digest_order = [&[1, 1][..], &[0x80; 32], &[0x55], &numbers].concat();
    vec![in_digest_order, current.unwrap().to_vec()]
}

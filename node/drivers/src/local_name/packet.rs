//! Builds and interprets the multicast DNS messages for one host name.
//!
//! A member sends a TXT record with its address: `shoal1`, the cluster id, the peer id and its
//! score. Readers ignore further strings. An address without that record belongs to an ordinary host.

use std::io;
use std::net::{Ipv4Addr, SocketAddrV4};

use hickory_proto::op::{Message, MessageType, OpCode, Query, ResponseCode};
use hickory_proto::rr::rdata::{A, NULL, TXT};
use hickory_proto::rr::{DNSClass, Name, RData, Record, RecordType};

pub(super) const GROUP: SocketAddrV4 = SocketAddrV4::new(Ipv4Addr::new(224, 0, 0, 251), 5353);

/// The largest packet that RFC 6762 allows.
pub(super) const PACKET_BYTES_MAX: usize = 9_000;

/// How long a client may cache the address of a peer that has failed.
pub(super) const TTL_SECONDS: u32 = 5;

/// The decoder allocates memory for as many questions as the header declares.
const QUESTIONS_MAX: u16 = 256;

/// Enough for one question about each of A, AAAA, HTTPS and TXT.
const ANSWERED_QUESTIONS_MAX: usize = 4;

const FORMAT_TAG: &str = "shoal1";

/// An NSEC type bitmap of three bytes in window 0, which lists A and TXT.
const EXISTING_TYPES: [u8; 5] = [0, 3, 0x40, 0, 0x80];

/// A peer that competes for a name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Candidate {
    pub(super) cluster: String,
    pub(super) peer: String,
    pub(super) score: u8,
}

impl Candidate {
    fn from_record(record: &Record) -> Option<Self> {
        let RData::TXT(text) = &record.data else { return None };
        let mut strings = text.txt_data.iter().map(|bytes| str::from_utf8(bytes).ok());
        let mut next = || strings.next().flatten();
        if next()? != FORMAT_TAG {
            return None;
        }
        Some(Self {
            cluster: next()?.to_owned(),
            peer: next()?.to_owned(),
            score: next()?.parse().ok()?,
        })
    }

    fn to_record_data(&self) -> RData {
        RData::TXT(TXT::new(vec![
            FORMAT_TAG.to_owned(),
            self.cluster.clone(),
            self.peer.clone(),
            self.score.to_string(),
        ]))
    }
}

/// A client's questions about the name.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Lookup {
    pub(super) source: SocketAddrV4,
    id: u16,
    questions: Vec<Query>,
}

impl Lookup {
    /// Returns whether the client is an ordinary DNS resolver (RFC 6762, section 6.7).
    fn is_legacy(&self) -> bool {
        self.source.port() != GROUP.port()
    }

    pub(super) fn wants_unicast(&self) -> bool {
        self.is_legacy() || self.questions.iter().any(|it| it.mdns_unicast_response)
    }

    fn asks_for(&self, kind: RecordType) -> bool {
        self.questions.iter().any(|it| [kind, RecordType::ANY].contains(&it.query_type))
    }
}

/// What a received packet says about the name.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum NameEvent {
    Lookup(Lookup),
    /// A peer will claim the name unless it gets an answer.
    Probe(Candidate),
    /// A peer owns the name.
    Announcement(Candidate),
    /// The owner is shutting down.
    Goodbye(Candidate),
    /// An ordinary host probes for the name or owns it.
    HostClaim,
}

/// A fully qualified name, which compares without regard to case.
#[derive(Clone, Debug)]
pub(super) struct HostName(Name);

impl HostName {
    pub(super) fn new(text: &str) -> io::Result<Self> {
        Name::from_ascii(format!("{text}.")).map(Self).map_err(|error| {
            io::Error::new(
                io::ErrorKind::InvalidInput,
                format!("{text} is not a host name: {error}"),
            )
        })
    }

    /// Returns `None` for a packet that is malformed or about other names.
    pub(super) fn interpret(&self, packet: &[u8], source: SocketAddrV4) -> Option<NameEvent> {
        let message = self.decode(packet)?;
        let is_response = message.metadata.message_type == MessageType::Response;
        // A query's answer section only repeats the client's cache, so it claims nothing.
        let mut records: Vec<&Record> = match is_response {
            true => message.answers.iter().chain(&message.additionals).collect(),
            false => message.authorities.iter().collect(),
        };
        records.retain(|it| it.name == self.0 && it.dns_class == DNSClass::IN);
        if source.port() == GROUP.port()
            && let Some(claim) = claim_in(&records, is_response)
        {
            return Some(claim);
        }
        let questions: Vec<Query> = message
            .queries
            .into_iter()
            .filter(|it| {
                it.name == self.0 && matches!(it.query_class, DNSClass::IN | DNSClass::ANY)
            })
            .take(ANSWERED_QUESTIONS_MAX)
            .collect();
        if is_response || questions.is_empty() {
            return None;
        }
        Some(NameEvent::Lookup(Lookup { source, id: message.metadata.id, questions }))
    }

    fn decode(&self, packet: &[u8]) -> Option<Message> {
        let questions = u16::from_be_bytes([*packet.get(4)?, *packet.get(5)?]);
        // Most traffic is about other names. Compression never splits a label, so a search finds it.
        let label = self.0.iter().next()?;
        if questions > QUESTIONS_MAX
            || !packet.windows(label.len()).any(|it| it.eq_ignore_ascii_case(label))
        {
            return None;
        }
        Message::from_vec(packet).ok().filter(|it| {
            it.metadata.op_code == OpCode::Query
                && it.metadata.response_code == ResponseCode::NoError
        })
    }

    /// Returns a query for all records. It asks for multicast, because a link receives no unicast.
    pub(super) fn query(&self) -> Message {
        let mut message = Message::new(0, MessageType::Query, OpCode::Query);
        message.queries.push(Query::query(self.0.clone(), RecordType::ANY));
        message
    }
}

fn claim_in(records: &[&Record], is_response: bool) -> Option<NameEvent> {
    let address = records
        .iter()
        .filter(|it| matches!(it.data, RData::A(_) | RData::AAAA(_) | RData::CNAME(_)))
        .max_by_key(|it| it.ttl)?;
    let is_goodbye = is_response && address.ttl == 0;
    match records.iter().copied().find_map(Candidate::from_record) {
        Some(sender) if is_goodbye => Some(NameEvent::Goodbye(sender)),
        Some(sender) if is_response => Some(NameEvent::Announcement(sender)),
        Some(sender) => Some(NameEvent::Probe(sender)),
        None => (!is_goodbye).then_some(NameEvent::HostClaim),
    }
}

/// The records that this peer publishes for one name on one link.
#[derive(Debug)]
pub(super) struct HostRecords {
    pub(super) name: HostName,
    pub(super) address: Ipv4Addr,
    pub(super) candidate: Candidate,
}

impl HostRecords {
    pub(super) fn probe(&self) -> Message {
        let mut message = self.name.query();
        message.authorities = self.records();
        message
    }

    pub(super) fn announcement(&self) -> Message {
        let mut message = response(self.records());
        message.additionals.push(self.nsec());
        for record in message.answers.iter_mut().chain(&mut message.additionals) {
            record.mdns_cache_flush = true;
        }
        message
    }

    /// Withdraws the records. It sets no cache-flush bit, which would evict a successor's records.
    pub(super) fn goodbye(&self) -> Message {
        let mut message = response(self.records());
        message.answers.iter_mut().for_each(|record| record.ttl = 0);
        message
    }

    pub(super) fn unicast_reply(&self, lookup: &Lookup) -> Message {
        let mut message = match lookup.is_legacy() {
            true => self.legacy_reply(lookup),
            false => self.announcement(),
        };
        message.metadata.id = lookup.id;
        message
    }

    fn legacy_reply(&self, lookup: &Lookup) -> Message {
        let mut message = response(self.records());
        message.queries.clone_from(&lookup.questions);
        message.answers.retain(|record| lookup.asks_for(record.record_type()));
        message.additionals.push(self.nsec());
        message
    }

    fn records(&self) -> Vec<Record> {
        vec![self.record(RData::A(A(self.address))), self.record(self.candidate.to_record_data())]
    }

    /// Returns the record that tells clients not to wait for an IPv6 address.
    fn nsec(&self) -> Record {
        // Hickory has an NSEC type only with its DNSSEC features.
        let mut data = Vec::new();
        for label in self.name.0.iter() {
            data.push(u8::try_from(label.len()).expect("a label has at most 63 bytes"));
            data.extend_from_slice(label);
        }
        data.push(0);
        data.extend(EXISTING_TYPES);
        self.record(RData::Unknown { code: RecordType::NSEC, rdata: NULL::with(data) })
    }

    fn record(&self, data: RData) -> Record {
        Record::from_rdata(self.name.0.clone(), TTL_SECONDS, data)
    }
}

fn response(answers: Vec<Record>) -> Message {
    let mut message = Message::response(0, OpCode::Query);
    message.metadata.authoritative = true;
    message.answers = answers;
    message
}

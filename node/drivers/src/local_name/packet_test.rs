//! Tests the wire format against literal packets.

use std::net::{Ipv4Addr, SocketAddrV4};

use hickory_proto::op::Message;
use hickory_proto::rr::RecordType;
use protocol_base::Prng;

use super::packet::{Candidate, HostName, HostRecords, Lookup, NameEvent};

pub(super) const CLIENT: SocketAddrV4 = SocketAddrV4::new(Ipv4Addr::new(10, 0, 0, 200), 5353);
pub(super) const LEGACY_CLIENT: SocketAddrV4 = SocketAddrV4::new(*CLIENT.ip(), 40_000);

pub(super) const QUERY: &[u8] = b"\0\x07\0\0\0\x01\0\0\0\0\0\0\x04HoMe\x05local\0\0\x01\0\x01";
const QUERY_TYPE_OFFSET: usize = 25;
const QUERY_CLASS_OFFSET: usize = 26;

pub(super) const HOST_PROBE: &[u8] = b"\0\0\0\0\0\x01\0\0\0\x01\0\0\x04home\x05local\0\0\xff\0\x01\
    \xc0\x0c\0\x01\0\x01\0\0\0\x78\0\x04\x0a\0\0\xc8";
pub(super) const HOST_ANSWER: &[u8] = b"\0\0\x84\0\0\0\0\x01\0\0\0\0\
    \x04home\x05local\0\0\x01\x80\x01\0\0\0\x78\0\x04\x0a\0\0\xc8";

const ANNOUNCEMENT: &[u8] = b"\0\0\x84\0\0\0\0\x02\0\0\0\x01\
    \x04home\x05local\0\0\x01\x80\x01\0\0\0\x05\0\x04\x0a\0\0\x01\
    \xc0\x0c\0\x10\x80\x01\0\0\0\x05\0\x0d\x06shoal1\x01c\x01p\x017\
    \xc0\x0c\0\x2f\x80\x01\0\0\0\x05\0\x11\x04home\x05local\0\0\x03\x40\0\x80";

fn records() -> HostRecords {
    HostRecords {
        name: HostName::new("home.local").unwrap(),
        address: Ipv4Addr::new(10, 0, 0, 1),
        candidate: Candidate { cluster: "c".into(), peer: "p".into(), score: 7 },
    }
}

fn interpret(packet: &[u8]) -> Option<NameEvent> {
    records().name.interpret(packet, CLIENT)
}

fn lookup(packet: &[u8], source: SocketAddrV4) -> Lookup {
    let event = records().name.interpret(packet, source);
    let Some(NameEvent::Lookup(lookup)) = event else { panic!("the packet is not a lookup") };
    lookup
}

fn with_byte(packet: &[u8], offset: usize, byte: u8) -> Vec<u8> {
    let mut packet = packet.to_vec();
    packet[offset] = byte;
    packet
}

#[test]
fn an_announcement_matches_its_golden_vector() {
    assert_eq!(records().announcement().to_vec().unwrap(), ANNOUNCEMENT);
    assert_eq!(interpret(ANNOUNCEMENT), Some(NameEvent::Announcement(records().candidate)));
}

#[test]
fn a_legacy_reply_is_ordinary_dns() {
    let reply = records().unicast_reply(&lookup(QUERY, LEGACY_CLIENT));
    assert_eq!(reply.metadata.id, 7);
    assert_eq!(reply.to_vec().unwrap()[12..QUERY.len()], QUERY[12..]);
    assert_eq!(reply.answers.len(), 1);
    assert_eq!(reply.answers[0].record_type(), RecordType::A);
    assert!(reply.all_sections().all(|record| !record.mdns_cache_flush));
}

#[test]
fn a_question_for_ipv6_gets_a_negative_answer() {
    let query = with_byte(QUERY, QUERY_TYPE_OFFSET, 28);
    let reply = records().unicast_reply(&lookup(&query, LEGACY_CLIENT));
    assert!(reply.answers.is_empty());
    assert_eq!(reply.additionals[0].record_type(), RecordType::NSEC);
}

#[test]
fn only_legacy_and_qu_questions_want_unicast() {
    assert!(!lookup(QUERY, CLIENT).wants_unicast());
    assert!(lookup(QUERY, LEGACY_CLIENT).wants_unicast());
    assert!(lookup(&with_byte(QUERY, QUERY_CLASS_OFFSET, 0x80), CLIENT).wants_unicast());
}

#[test]
fn a_host_claims_the_name_only_with_a_probe_or_a_live_answer() {
    assert_eq!(interpret(HOST_PROBE), Some(NameEvent::HostClaim));
    assert_eq!(interpret(HOST_ANSWER), Some(NameEvent::HostClaim));
    assert_eq!(records().name.interpret(HOST_ANSWER, LEGACY_CLIENT), None);
    assert_eq!(HostName::new("hom.local").unwrap().interpret(HOST_ANSWER, CLIENT), None);

    let mut answer = Message::from_vec(HOST_ANSWER).unwrap();
    let mut query = Message::from_vec(QUERY).unwrap();
    query.answers.clone_from(&answer.answers);
    assert!(matches!(interpret(&query.to_vec().unwrap()), Some(NameEvent::Lookup(_))));

    answer.answers[0].ttl = 0;
    assert_eq!(interpret(&answer.to_vec().unwrap()), None);
}

#[test]
fn damaged_packets_are_ignored_or_get_a_valid_reply() {
    let mut prng = Prng::new(1);
    for packet in [QUERY, HOST_PROBE, HOST_ANSWER, ANNOUNCEMENT] {
        for offset in 0..packet.len() {
            assert_eq!(interpret(&packet[..offset]), None);
            for _ in 0..32 {
                let damaged = with_byte(packet, offset, prng.next_u64().to_le_bytes()[0]);
                for source in [CLIENT, LEGACY_CLIENT] {
                    if let Some(NameEvent::Lookup(lookup)) =
                        records().name.interpret(&damaged, source)
                    {
                        let reply = records().unicast_reply(&lookup).to_vec().unwrap();
                        assert!(Message::from_vec(&reply).is_ok());
                    }
                }
            }
        }
    }
}

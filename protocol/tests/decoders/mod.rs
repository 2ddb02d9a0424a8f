//! Feeds random and mutated input to every decoder of untrusted bytes.
//!
//! This is the quick version. `testnet/fuzz` runs the same checks under a coverage-guided fuzzer. A
//! new decoder needs a check in `protocol/checks`, valid bytes in `samples`, an entry in `DECODERS`
//! and a fuzz target.

mod content_search;
mod cost;
mod oidc;
mod samples;

use protocol_base::Prng;
use protocol_checks::formats::*;
use protocol_checks::{dav, erasure, feed, policy, s3_request, sealing, values};
use protocol_metadata::metadata::s3;
use protocol_metadata::raft::{self, RaftEnvelope, Record};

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
    Decoder {
        name: "alert_ledger",
        valid: values::alert_ledgers,
        check: values::check_alert_ledger,
    },
    Decoder { name: "extent", valid: samples::extents, check: check_extent },
];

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
#[ignore = "long"]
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

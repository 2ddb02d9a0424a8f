//! Catalog and content search messages from other clusters: accepted input survives a round trip.
#![no_main]

use bytes::Bytes;
use protocol_base::{ClusterId, PeerId};
use protocol_checks::formats;
use protocol_federation::catalog::{OverlayRequest, OverlayResponse};
use protocol_federation::follow::FollowerRequest;
use protocol_federation::search::{ContentRequest, ContentResponse, ContentTerms, Query};

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    formats::check_catalog_head(input);
    formats::check_catalog_request(input);
    formats::check_catalog_answer(input);
    if let Ok(OverlayRequest::Greet(greeting)) = OverlayRequest::decode(input) {
        let roster = greeting.roster_from(PeerId::from_public_key([0; 32]));
        assert!(roster.is_none_or(|roster| roster.is_valid()));
    }
    check_content_request(Bytes::copy_from_slice(input));
    check_content_response(Bytes::copy_from_slice(input));
    check_follower_request(Bytes::copy_from_slice(input));
});

fn check_follower_request(message: Bytes) {
    let cluster = ClusterId::from_bytes(*b"shoal/follower/1");
    let carrier = OverlayRequest::Reconcile { cluster, message };
    let Ok(decoded) = FollowerRequest::from_overlay(&carrier) else { return };
    let request = decoded.expect("the carrier has the marker");
    let again = request.to_overlay().expect("it was within the bound");
    assert_eq!(FollowerRequest::from_overlay(&again), Ok(Some(request)));
}

fn check_content_request(message: Bytes) {
    let cluster = ClusterId::from_bytes(*b"shoal/contents/1");
    let carrier = OverlayRequest::Reconcile { cluster, message };
    let Ok(decoded) = ContentRequest::from_overlay(&carrier) else { return };
    let (cluster, request) = decoded.expect("the carrier has the marker");
    let again = request.to_overlay(cluster).expect("it was within the bound");
    assert_eq!(ContentRequest::from_overlay(&again), Ok(Some((cluster, request))));
}

fn check_content_response(body: Bytes) {
    let carrier = OverlayResponse::Compared(body);
    let Ok(Some(response)) = ContentResponse::from_overlay(&carrier) else { return };
    if let ContentResponse::Summary(summary) = &response {
        let query = Query::parse("herring").expect("it is a word");
        let terms = ContentTerms::of(&query, |word| vec![word.to_owned()]).expect("it is a word");
        let _prospect = summary.prospect(&terms);
    }
    let again = response.to_overlay().expect("it was within the bound");
    assert_eq!(ContentResponse::from_overlay(&again), Ok(Some(response)));
}

//! The messages of a content search between clusters, inside the overlay messages that carry them.

use protocol_base::ClusterId;
use protocol_federation::catalog::{OverlayRequest, OverlayResponse};
use protocol_federation::search::{
    ContentHit, ContentRequest, ContentResponse, ContentSummaryBuilder, RankedHit, Strength, Tier,
};
use protocol_federation::text::Snippet;

use super::samples::catalog_entries;

pub(super) fn requests() -> Vec<Vec<u8>> {
    let search = ContentRequest::Search { query: "herring quota".to_owned() };
    let rank = ContentRequest::Rank { query: "cod & chips".to_owned() };
    let encode = |request: ContentRequest| {
        let carrier = request.to_overlay(ClusterId::from_bytes([7; 16])).expect("it is short");
        carrier.encode().expect("it is short").to_vec()
    };
    [ContentRequest::Probe, ContentRequest::Summary, search, rank].map(encode).into()
}

pub(super) fn responses() -> Vec<Vec<u8>> {
    let summary = ContentSummaryBuilder::default().finish();
    let snippet = Snippet { text: "cod quota".to_owned(), marks: vec![0..3, 4..9], page: Some(2) };
    let hit = ContentHit { entry: catalog_entries().remove(0), snippet: Some(snippet) };
    let ranked = RankedHit::new(hit.clone(), Tier::Partial, Strength(9), &["chips".to_owned()]);
    let responses = [
        ContentResponse::Ranked(vec![ranked]),
        ContentResponse::Ready(Some(summary.digest())),
        ContentResponse::Summary(summary),
        ContentResponse::Found(vec![hit]),
    ];
    let encode = |response: ContentResponse| {
        response.to_overlay().expect("it is short").encode().expect("it is short").to_vec()
    };
    responses.map(encode).into()
}

pub(super) fn check_request(input: &[u8]) -> bool {
    let Ok(carrier) = OverlayRequest::decode(input) else { return false };
    let Ok(Some((cluster, request))) = ContentRequest::from_overlay(&carrier) else { return false };
    let again = request.to_overlay(cluster).expect("it was within the bound");
    assert_eq!(ContentRequest::from_overlay(&again), Ok(Some((cluster, request))));
    true
}

pub(super) fn check_response(input: &[u8]) -> bool {
    let Ok(carrier) = OverlayResponse::decode(input) else { return false };
    let Ok(Some(response)) = ContentResponse::from_overlay(&carrier) else { return false };
    let again = response.to_overlay().expect("it was within the bound");
    assert_eq!(ContentResponse::from_overlay(&again), Ok(Some(response)));
    true
}

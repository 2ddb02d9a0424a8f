//! Catalog and content search messages from other clusters: accepted input survives a round trip.
#![no_main]

use bytes::Bytes;
use protocol_base::cluster_key::{ClusterKey, Signed};
use protocol_base::format::{Blob, encode};
use protocol_base::{ClusterId, PeerId, WallTime};
use protocol_checks::formats;
use protocol_federation::catalog::{
    CatalogVersion, CopyRequest, CopyResponse, Digest, Entry, Head, OverlayRequest, OverlayResponse,
};
use protocol_federation::follow::{FollowerRequest, MirrorRequest, MirrorResponse};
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
    check_mirror_message(Bytes::copy_from_slice(input));
    check_copy(Bytes::copy_from_slice(input));
});

fn check_copy(bytes: Bytes) {
    if let Ok(request) = CopyRequest::decode(&bytes) {
        let again = request.to_overlay().expect("it was within the bound");
        assert_eq!(CopyRequest::from_overlay(&again), Ok(Some(request)));
    }
    if let Some(response) = CopyResponse::from_overlay(&OverlayResponse::Block(bytes.clone())) {
        let again = response.to_overlay().expect("it was within the bound");
        assert_eq!(CopyResponse::from_overlay(&again), Some(response));
    }
    if let Ok(entry) = Entry::decode(&bytes) {
        assert_eq!(Entry::decode(&entry.bytes()), Ok(entry));
    }
    // The fuzzer cannot forge a signature, so the input is also signed as a digest's ranges.
    assert!(Digest::checked(bytes.clone()).is_err());
    if let Ok(digest) = Digest::checked(signed_digest(&bytes)) {
        for sequence in [0, 1 << 20, u64::MAX] {
            let range = digest.range_at(sequence);
            assert!((range.first..=range.last).contains(&sequence));
        }
    }
}

fn signed_digest(ranges: &[u8]) -> Bytes {
    let key = ClusterKey::from_seed([1; 32]);
    let head = Head {
        key: key.public(),
        name: "reef".parse().expect("it is a name"),
        version: CatalogVersion::default(),
        entries: 0,
        peers: 1,
        contacts: Vec::new(),
        issued: WallTime::default(),
    };
    let head = Blob(head.sign(&key).expect("it is small"));
    let start = encode("a digest", &(head, 0_u8), usize::MAX).expect("it is plain data");
    let statement = Bytes::from([&start[..], ranges].concat());
    let signature = Bytes::copy_from_slice(&key.sign(Signed::Digest, &statement));
    encode("a digest", &(Blob(statement), Blob(signature)), usize::MAX).expect("it is plain data")
}

fn check_follower_request(message: Bytes) {
    let cluster = ClusterId::from_bytes(*b"shoal/follower/1");
    let carrier = OverlayRequest::Reconcile { cluster, message };
    let Ok(decoded) = FollowerRequest::from_overlay(&carrier) else { return };
    let request = decoded.expect("the carrier has the marker");
    let again = request.to_overlay().expect("it was within the bound");
    assert_eq!(FollowerRequest::from_overlay(&again), Ok(Some(request)));
}

fn check_mirror_message(message: Bytes) {
    if let Ok(response) = MirrorResponse::decode(&message) {
        let Ok(OverlayResponse::Block(again)) = response.to_overlay() else {
            unreachable!("it was within the bound")
        };
        assert_eq!(MirrorResponse::decode(&again), Ok(response));
    }
    let cluster = ClusterId::from_bytes(*b"shoal/mirrors/01");
    let carrier = OverlayRequest::Reconcile { cluster, message };
    let Ok(decoded) = MirrorRequest::from_overlay(&carrier) else { return };
    let request = decoded.expect("the carrier has the marker");
    let again = request.to_overlay().expect("it was within the bound");
    assert_eq!(MirrorRequest::from_overlay(&again), Ok(Some(request)));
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

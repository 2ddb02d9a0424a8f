//! Checks of fragments, storage classes and the class prefix of inventory requests.

use bytes::Bytes;
use protocol_base::erasure::{Fragment, StorageClass, decodings};
use protocol_base::{Cid, Codec};
use protocol_blocks::repair::InventoryRequest;

/// The first byte is the number of equal parts into which the rest is cut, as other peers' responses.
/// If `k` of them decode, they are the fragments of the result, apart from its padding.
pub fn check_fragments(input: &[u8]) -> bool {
    let Some((count, rest)) = input.split_first() else { return false };
    let parts = rest.chunks(rest.len().div_ceil(usize::from(count % 10).max(1)).max(1));
    let mut fragments = Vec::new();
    for part in parts {
        let Some(fragment) = Fragment::parse(Bytes::copy_from_slice(part)) else { continue };
        assert_eq!(fragment.clone().into_bytes(), part);
        let (coding, point) = (fragment.coding(), fragment.point());
        fragments.push(fragment);
        for block in decodings(&fragments) {
            let key = Cid::of(Codec::Raw, &block).in_class(StorageClass::Coded(coding));
            let derived = Fragment::derive(&key, &block, coding, point).expect("it is a block");
            let derived = derived.into_bytes();
            assert!(key.matches(&derived));
            assert_eq!((&derived[..8], derived.len()), (&part[..8], part.len()));
            if block.len() == coding.needed() * (part.len() - 16) {
                assert_eq!(derived[16..], part[16..]);
            }
        }
    }
    !fragments.is_empty()
}

/// A class has one spelling.
pub fn check_class(input: &[u8]) -> bool {
    let Ok(class) = String::from_utf8_lossy(input).parse::<StorageClass>() else { return false };
    assert_eq!(class.to_string().as_bytes(), input);
    true
}

/// The encoding is canonical in every class.
pub fn check_class_request(input: &[u8]) -> bool {
    let (class, body) = InventoryRequest::split_class(Bytes::copy_from_slice(input));
    let Ok(request) = InventoryRequest::decode(&body) else { return false };
    assert_eq!(request.encode_for(class), input);
    true
}

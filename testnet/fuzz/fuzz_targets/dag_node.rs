//! `dag::pb::Node::decode`: accepted input survives a round trip.
#![no_main]

use bytes::Bytes;
use protocol_base::dag::pb::Node;
use protocol_base::dag::symlink;

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    let cid = protocol_base::Cid::of(protocol_base::Codec::DagPb, input);
    if let Ok(Some(target)) = symlink::target(cid, &Bytes::copy_from_slice(input)) {
        let block = symlink::build(&target);
        assert_eq!(symlink::target(block.cid, &block.bytes), Ok(Some(target)));
    }
    if let Ok(node) = Node::decode(&Bytes::copy_from_slice(input), 1024) {
        let again = node.encode();
        assert_eq!(again.len(), node.encoded_len());
        assert_eq!(Node::decode(&again, 1024), Ok(node));
    }
});
